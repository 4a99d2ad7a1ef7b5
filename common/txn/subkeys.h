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

/* As txn_scan(). The range's prefix begins with a subkey_prefix(). */
void txn_subkey_scan(struct txn *t, const struct range *range,
		     struct slice after, txn_scan_fn *fn, void *arg);

uint64_t txn_subkey_count(struct txn *t, const struct range *range);

/* The range's key with `n` keys before it, in the transaction's memory; false:
 * there is none. range.reverse is ignored. */
bool txn_subkey_nth(struct txn *t, const struct range *range, uint64_t n,
		    struct slice *key);

#endif
