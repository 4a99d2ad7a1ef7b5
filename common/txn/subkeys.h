/*
 * subkeys.h - a transaction's access to subkeys and owner records (typed.h).
 *
 * No rights are checked: the caller has read the head. Reads see the
 * transaction's own changes. An error is left in txn.failed, and from then on
 * these functions do nothing and find nothing.
 */
#ifndef TXN_SUBKEYS_H
#define TXN_SUBKEYS_H

#include "txn/txn.h"
#include "txn/typed.h"

bool txn_subkey_get(struct txn *t, struct slice key, struct slice *value);

/* The same without reading the value. */
bool txn_subkey_exists(struct txn *t, struct slice key);

/* The key and the value must live until the transaction's end. */
void txn_subkey_set(struct txn *t, struct slice key, struct slice value);
void txn_subkey_delete(struct txn *t, struct slice key);

/* Draws an unused generation, and writes its owner record. */
uint64_t txn_begin_generation(struct txn *t, struct slice key);

/* txn_subkey_set() for a new subkey of the generation that was just begun, with
 * no change outside it since. The subkeys are indexed only if the transaction
 * comes back to them, so this may be called in a scan of another generation. */
void txn_subkey_add(struct txn *t, struct slice key, struct slice value);

/* As txn_scan(), with txn_here() for the value. The range's prefix begins with
 * a subkey_prefix(). It may be called within a scan of keys, but not within
 * another scan of subkeys. */
void txn_subkey_scan(struct txn *t, const struct range *range,
		     struct slice after, txn_scan_fn *fn, void *arg);

/* This and the next take O(log n), times the logarithm of the transaction's
 * changes in the range. */
uint64_t txn_subkey_count(struct txn *t, const struct range *range);

/* The range's key with `n` keys before it, in the transaction's memory; false:
 * there is none. range.reverse is ignored. */
bool txn_subkey_nth(struct txn *t, const struct range *range, uint64_t n,
		    struct slice *key);

/*
 * The rest of this transaction, which only reads, sees the subkeys as they were
 * when txn_snapshot() took that snapshot. Reaching its end in
 * txn_scan_snapshot() then does not free it: call txn_snapshot_end() after the
 * last subkey. False: it is not known any more, and txn.failed is KV_ETIMEOUT.
 */
bool txn_subkeys_from_snapshot(struct txn *t, uint64_t id);

/* A back end; it does not see the transaction's own changes. Errors are left in
 * txn.failed. One that has only `get` serves only requests that look keys up.
 */
struct subkey_ops {
	/* With `value` NULL, the value is not read. */
	bool (*get)(struct txn *t, struct slice key, struct slice *value);
	/* As txn_ops.seek; the state of a scan of keys stays intact. */
	void (*seek)(struct txn *t, const struct range *range,
		     struct slice after);
	uint64_t (*count)(struct txn *t, const struct range *range);
	/* The range is a forward one. */
	bool (*nth)(struct txn *t, const struct range *range, uint64_t n,
		    struct slice *key);
	void (*from_snapshot)(struct txn *t, uint64_t id);
};

#endif
