/*
 * long_txn.h - a request of much work, such as a union of large sets.
 *
 * How long an operation takes shows only while it runs. So it starts in place,
 * and is discarded when it exceeds a limit: its reply is REPLY_LONG. Its
 * coordinator then runs a clone from the beginning, one step per iteration of
 * the event loop, as a coroutine that reads a snapshot.
 *
 * A long read delays nobody. A long write reserves its keys, and other writes
 * to them wait. The reservation only avoids conflicts: a write commits if its
 * keys have not changed since the snapshot. Otherwise it starts over, and also
 * holds up the writes that do not name their keys. After a second conflict it
 * reserves all keys. One that runs out of memory beside others starts over, and
 * then runs alone.
 *
 * A bulk write (request_is_bulk()) has too many keys to reserve them one by
 * one. If it reads any, it reserves all keys; otherwise it cannot conflict.
 *
 * The subkeys of new collections are written ahead in small records, and stay
 * invisible until the last record stores their heads. If that record is long
 * itself, it is applied in steps (store/write/steps.h).
 *
 * Threads: inside the coordinator's.
 */
#ifndef EXEC_LONG_TXN_H
#define EXEC_LONG_TXN_H

#include "exec/fetch.h"
#include "txn/request.h"

#include <sys/queue.h>

/* So many reads run at a time, and so many writes. The others queue. */
#define LONG_TXNS_MAX 8u

struct long_txn;
TAILQ_HEAD(long_txn_list, long_txn);

/* Those of one coordinator, oldest first. */
struct long_txns {
	struct long_txn_list reads, writes;
	/* Bytes of replies that reads may build; set by the server. A read
	 * whose reply is large waits while earlier ones use them up. */
	size_t room;
	size_t count;
};

void long_txns_init(struct long_txns *all);

/* Bytes of the replies that are being built. */
size_t long_txns_held(const struct long_txns *all);

static inline bool long_txns_write(const struct long_txns *all)
{
	return !TAILQ_EMPTY(&all->writes);
}

bool long_txns_reserve(const struct long_txns *all, const struct request *req);

/* Whether the request has to wait for reserved keys. */
static inline bool long_txns_block(const struct long_txns *all,
				   const struct request *req)
{
	return long_txns_write(all) && long_txns_reserve(all, req);
}

/* The request is a clone, and must outlive the transaction. Without a fetcher,
 * reads from disk block. NULL: out of memory. */
struct long_txn *long_txn_new(struct long_txns *all, const struct request *req,
			      struct fetcher *fetcher);

enum long_step {
	LONG_STEP_MORE,	 /* step it again in the next iteration */
	LONG_STEP_WAITS, /* ... after any event, or a millisecond */
	LONG_STEP_DONE,	 /* the reply lasts until long_txn_free() */
	/* As LONG_STEP_MORE, but from now on it may take effect even if it is
	 * freed, and its store must stay open. */
	LONG_STEP_APPLIES,
};

/* After LONG_STEP_APPLIES, `s` is ignored. */
enum long_step long_txn_step(struct long_txn *l, struct store *s,
			     struct reply *reply);

/* After LONG_STEP_APPLIES: makes it done at once. */
void long_txn_end_apply(struct long_txn *l, struct reply *reply);

/* About how many keys it has dealt with, for interim replies. */
uint64_t long_txn_work(const struct long_txn *l);

/* Unless it applies or is done, it is cancelled and has no effect. NULL is
 * allowed. */
void long_txn_free(struct long_txn *l);

#endif
