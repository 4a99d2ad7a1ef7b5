/*
 * txn_internal.h - the inside of a transaction: execute.c makes and commits it,
 * txn.c reads single keys, and txn_scan.c ranges and snapshots.
 */
#ifndef EXEC_TXN_INTERNAL_H
#define EXEC_TXN_INTERNAL_H

#include "exec/exec.h"
#include "exec/fetch.h"
#include "store/access/dimension.h"
#include "store/access/request.h"
#include "store/write/expire.h"
#include "txn/txn.h"

/* An expired key that a scan has met. */
struct met_key {
	struct met_key *next;
	struct slice key;
	unsigned count; /* with those after it */
};

struct store_txn {
	struct txn txn;
	struct store *s;
	struct reply *reply;
	/* Keys that expired up to this time may lack a tombstone, which can be
	 * written; 0: none do. See backlog.c. */
	uint64_t backlog_ms;
	struct met_key *met;
	uint64_t stream; /* of the request */
	/* Of a long transaction, or txn_subkeys_from_snapshot(); or NULL. */
	struct snapshot *pinned;
	bool stops_at_miss;  /* a lookup has paused it */
	bool scans;	     /* it fetches large parts of segments */
	bool wants_sizes;    /* its scan only measures the values */
	location first_cold; /* the item that paused it */
	/* The request, if it may be detached: see long_txn.h. */
	const struct request *detachable;
	bool is_long;
	uint64_t paced_ms; /* when the run or the step began */
	/* Set if it can yield. Returns when the item is in memory; `w` is the
	 * walk that has met it, or NULL. */
	void (*await)(struct store_txn *x, location l,
		      const struct view_walk *w);
	/* Of txn.cursor: a scan of subkeys may run within one of keys. */
	struct view_walk *walk, keys, subkeys;
	bool any_expired; /* else a TTL need not be read */
	struct scan_page {
		struct snapshot *snapshot;
		uint64_t *at, count;
		unsigned skipped;
		bool met_damage;
	} page;
};

extern const struct txn_ops store_txn_ops, stream_txn_ops;
extern const struct subkey_ops store_subkey_ops;

static inline struct store_txn *txn_of(struct txn *t)
{
	return (struct store_txn *)t;
}

/* The reply reveals what that sequence number did. */
static inline void txn_depends(struct store_txn *x, uint64_t seq)
{
	if (!commit_is_revealed(x->s, seq) && seq > x->reply->after)
		x->reply->after = seq;
}

static inline void txn_depends_on_all(struct store_txn *x)
{
	txn_depends(x, store_applied(x->s));
}

static inline bool txn_has_expired(struct store_txn *x, uint64_t expires_ms)
{
	return expires_ms != 0 && expires_ms <= store_expired_to(x->s);
}

/* What came of a client's last write has a key of its own, and so has a lock.
 */
static inline bool uses_system_keys(const struct request *req)
{
	return req->once.client.len != 0 || req->lock.len != 0;
}

/* The version of a register is its tag. */
static inline void txn_stored_item(const struct stored_item *stored,
				   struct item *item)
{
	*item = (struct item){
		.key = stored->key,
		.value = stored->value,
		.vector = stored->vector,
		.version = stored->tag != 0 ? stored->tag : stored->version,
		.expires_ms = stored->expires_ms,
		.found = true,
		.typed = (stored->flags & ITEM_TYPED) != 0,
	};
}

/* Makes a compressed item plain, in the transaction's memory. False:
 * txn.failed. */
bool txn_decompress(struct txn *t, struct decompressor *d,
		    const struct dictionaries *set, struct stored_item *item);

/* The item of a key that was found at `l`, which need not be live. One that
 * cannot be read or decompressed is item.damaged. */
void txn_read_item(struct store_txn *x, struct slice key, location l,
		   struct item *item);

/* ---- cold.c, fetch.c: values that are not in the page cache ---- */

/* A size from which every item is checked. */
#define COLD_LARGE ((uint64_t)16 << 10)

/* One read in so many is checked: a prime, so as not to be in phase with a
 * workload. */
#define COLD_SAMPLE 61

bool cold_check(struct store_txn *x, location l);

/* Whether every read is checked now. */
bool cold_checks_all(const struct fetcher *f);

/* True if the item has to be fetched first. The transaction has then paused,
 * but may go on to find what else it needs. */
static inline bool cold_pauses(struct store_txn *x, location l)
{
	const struct progress *p = x->txn.progress;

	return p != NULL && p->fetcher != NULL &&
	       (p->fetcher->skip-- <= 0 || location_size(l) >= COLD_LARGE) &&
	       cold_check(x, l);
}

/* Whether items have been missing lately. */
bool cold_is_likely(const struct store_txn *x);
/* Checks the keys that the request names. */
void cold_check_request(struct store_txn *x, const struct request *req);
/* Checks the items with a TTL that the changes replace, because applying a
 * change reads those. True: it has paused. */
bool cold_check_writes(struct store_txn *x);
/* Queues the fetch of a transaction that has paused. */
void cold_wait(struct store_txn *x, const struct request *req);

/* False: out of memory. */
bool fetch_add(struct progress *p, const struct segment *seg, uint64_t offset,
	       uint64_t size);
bool fetch_was_started(const struct progress *p);
void fetch_drop(struct progress *p);

/* ---- backlog.c: expired keys that have not been removed ---- */

/* Removes those that the request depends on, or pauses the transaction. */
void backlog_prepare(struct store_txn *x, const struct request *req);
/* Notes one, and marks the transaction as paused if it can be. False: the scan
 * is to stop. */
bool backlog_meet(struct store_txn *x, struct slice key);
/* True: the transaction has paused until there are none. */
bool backlog_waits(struct store_txn *x);
void backlog_remove_met(struct store_txn *x);

/* ---- dedup.c: for requests with a client ---- */

/* *answered: the write was done before, and the reply is there. Or why it must
 * not be done. */
[[nodiscard]] int dedup_answered(struct store_txn *x, const struct request *req,
				 bool *answered);
/* Adds the change that remembers what came of the write. */
[[nodiscard]] int dedup_remember(struct store_txn *x,
				 const struct request *req);
/* After a retry has written nothing, with that result; returns the result for
 * the client. */
int dedup_remember_retry(struct store_txn *x, const struct request *req,
			 int code);

/* ---- execute.c ---- */

/* Whether the request only reads, and nothing that the hidden record (steps.h)
 * has touched. */
bool request_avoids_hidden(const struct store *s, const struct request *req);
/* The reply does not depend on that record, since it does not show it. */
void txn_ignore_hidden(struct store_txn *x);

/* ---- operations of struct txn_ops, and their parts ---- */

uint64_t txn_do_mark(struct txn *t, struct slice key);
void txn_do_stats(struct txn *t, struct txn_stats *stats);
uint64_t txn_do_now(struct txn *t);
bool txn_do_has_chunks(struct txn *t, size_t n);
/* Pauses a transaction that has turned out to be long, and sets is_long. */
int txn_do_pace(struct txn *t, uint64_t units);
/* txn_ops.seek and nth in any view. One that is not live is of `pinned`. */
void txn_seek_in(struct store_txn *x, struct view_walk *w, const struct view *v,
		 const struct range *range, struct slice after);
bool txn_nth_in(struct store_txn *x, const struct view *v,
		const struct range *range, uint64_t n, struct slice *key);
int txn_do_commit(struct txn *t, const struct request *req,
		  struct reply *reply);
void txn_do_seek(struct txn *t, const struct range *range, struct slice after);
/* KV_ETIMEOUT, with the text: the snapshot has ended. */
int txn_refuse_snapshot(void);
uint64_t txn_do_count(struct txn *t, const struct range *range);
bool txn_do_prefix_tombstone(struct txn *t, struct slice prefix, uint64_t keys,
			     struct slice *tombstone);
bool txn_do_nth(struct txn *t, const struct range *range, uint64_t n,
		struct slice *key);
bool txn_do_pick(struct txn *t, struct slice *key);
int txn_do_snapshot(struct txn *t, const struct range *range,
		    struct slice after, uint64_t max, uint64_t *id);
void txn_do_seek_snapshot(struct txn *t, uint64_t id, uint64_t *at);
void txn_do_end_snapshot(struct txn *t, uint64_t id);

/* dimension_check() and dimension_update() within a transaction. */
[[nodiscard]] int dimension_admit(struct store_txn *x,
				  const struct request *req,
				  struct vector_use use);

/* ---- demand.c: for a store that is opened on demand ---- */

/* Brings what the request needs into the index. */
[[nodiscard]] int demand_request(struct store *s, const struct request *req);
/* Whether it is a scan, count or prefix delete that can run on the segments'
 * indexes instead, in bounded memory, with stream_txn_ops. */
bool demand_streams(struct store *s, const struct request *req);

/* ---- search_job.c ---- */

int txn_do_search(struct txn *t, const struct search_query *query,
		  struct search_result *result);

/* For a transaction whose searches will run in place: pauses it while the index
 * lags. */
void search_await_index(struct store_txn *x, bool filters);
bool search_job_is_ready(const struct search_job *job);
/* Cancels progress.search, which must not be NULL. */
void search_job_drop(struct progress *p);

#endif
