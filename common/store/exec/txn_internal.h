/*
 * txn_internal.h - the inside of a transaction: execute.c makes and commits it,
 * txn.c reads single keys, and txn_scan.c ranges and snapshots.
 */
#ifndef STORE_TXN_INTERNAL_H
#define STORE_TXN_INTERNAL_H

#include "store/exec/exec.h"
#include "txn/txn.h"

struct store_txn {
	struct txn txn;
	struct store *s;
	struct reply *reply;
	/* Where txn.cursor stands: in the index, or in a snapshot. */
	location here;
	union {
		struct range_walk walk;
		struct {
			struct snapshot *snapshot;
			struct view_walk view;
			uint64_t *at, count;
			unsigned skipped;
			bool met_damage;
		};
	};
};

extern const struct txn_ops store_txn_ops;

static inline struct store_txn *txn_of(struct txn *t)
{
	return (struct store_txn *)t;
}

/* The reply reveals what that sequence number did. */
static inline void txn_depends(struct store_txn *x, uint64_t seq)
{
	if (seq > x->s->commit.revealed && seq > x->reply->after)
		x->reply->after = seq;
}

static inline bool txn_has_expired(struct store_txn *x, uint64_t expires_ms)
{
	return expires_ms != 0 && expires_ms <= store_expired_to(x->s);
}

/* The version of a register is its tag. */
static inline void txn_stored_item(const struct stored_item *stored,
				   struct item *item)
{
	*item = (struct item){
		.key = stored->key,
		.value = stored->value,
		.version = stored->tag != 0 ? stored->tag : stored->version,
		.expires_ms = stored->expires_ms,
		.found = true,
	};
}

/* ---- dedup.c: for requests with a client ---- */

/* *answered: the write was done before, and the reply is there. Or why it must
 * not be done. */
MUST_CHECK int dedup_answered(struct store_txn *x, const struct request *req,
			      bool *answered);
/* Adds the change that remembers what came of the write. */
MUST_CHECK int dedup_remember(struct store_txn *x, const struct request *req);

/* ---- execute.c, txn_scan.c, txn_count.c: operations of struct txn_ops ---- */

int txn_do_commit(struct txn *t, const struct request *req,
		  struct reply *reply);
void txn_do_seek(struct txn *t, const struct range *range, struct slice after);
void txn_do_item(struct txn *t, struct item *item);
uint64_t txn_do_count(struct txn *t, const struct range *range);
bool txn_do_prefix_tombstone(struct txn *t, struct slice prefix, uint64_t keys,
			     struct slice *tombstone);
bool txn_do_pick(struct txn *t, struct slice *key);
int txn_do_snapshot(struct txn *t, const struct range *range,
		    struct slice after, uint64_t max, uint64_t *id);
void txn_do_seek_snapshot(struct txn *t, uint64_t id, uint64_t *at);
void txn_do_end_snapshot(struct txn *t, uint64_t id);

/* ---- secondary.c: the same ---- */

int txn_do_search(struct txn *t, const struct search_query *query,
		  struct search_result *result);

#endif
