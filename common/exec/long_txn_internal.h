/*
 * long_txn_internal.h - long_txn.c has the life of a long transaction,
 * long_read.c its reads and long_commit.c its commit.
 */
#ifndef EXEC_LONG_TXN_INTERNAL_H
#define EXEC_LONG_TXN_INTERNAL_H

#include "base/algo/coroutine.h"
#include "exec/long_txn.h"
#include "exec/txn_internal.h"
#include "store/secondary.h"
#include "store/write/collect.h"
#include "store/write/steps.h"

/* It moves down this list, or back to the top before it has committed. */
enum long_state {
	LONG_QUEUED,  /* for a coroutine */
	LONG_GATHERS, /* the keys that the request names */
	LONG_WAITS,   /* for those keys, and for the store */
	LONG_RUNS,    /* on its snapshot, with its keys reserved */
	LONG_APPLIES, /* its last record, in the store's steps */
	LONG_DONE,
};

struct long_txn {
	struct store_txn x;
	TAILQ_ENTRY(long_txn) next;
	struct long_txns *all;
	enum long_state state;
	const struct request *req;
	bool reserves; /* it is among the writes */
	bool is_bulk;
	unsigned conflicts; /* that it has met as one of them */
	bool has_shared;    /* the memory, with another of its list */
	bool runs_alone;    /* it has run out of memory that way */
	struct coroutine *coroutine;
	bool waits; /* the last step ended for an event */
	uint64_t expired;
	struct reply reply;
	struct buf messages;
	struct arena memory, record; /* the latter: see long_commit.c */

	struct store_txn probe; /* checks whether items are in memory */
	struct progress progress;
	bool has_prefetched; /* the keys that the request names */

	struct index *keys; /* that it reserves */
	bool all_keys;
	bool has_read_ttl;
	bool has_frozen; /* the expiry clock */
	struct builder builder;
	struct stepped_write write; /* its last record */
};

static inline struct long_txn *long_txn_of(struct txn *t)
{
	return (struct long_txn *)t;
}

/* ---- long_txn.c: within the coroutine; 0 or KV_E... ---- */

/* Ends the step because only an event can bring progress. */
int long_wait(struct long_txn *l);
int long_pace(struct txn *t, uint64_t units);
int long_reserve(struct long_txn *l, struct slice key);
/* Whether what it has read may have changed. */
bool long_is_outdated(const struct long_txn *l);
/* Hands the record to the store. The coroutine then ends without a yield. */
int long_begin_steps(struct long_txn *l);

/* ---- long_read.c, long_commit.c ---- */

extern const struct txn_ops long_txn_ops;

void long_await_item(struct store_txn *x, location at,
		     const struct view_walk *w);
int long_commit(struct txn *t, const struct request *req, struct reply *reply);
/* As dedup_remember_retry(). */
int long_remember_retry(struct long_txn *l, int code);

#endif
