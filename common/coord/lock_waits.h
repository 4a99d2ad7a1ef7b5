/*
 * lock_waits.h - the rules by which OP_LOCK and OP_TAKE wait in a waiter table,
 * in every coordinator that grants locks.
 *
 * A holder has at most one place in a queue. After wait_ms its request is
 * answered with KV_ECONDITION, and the place is kept for a moment, for the same
 * holder to ask again.
 *
 * Threads: those of the coordinator.
 */
#ifndef COORD_LOCK_WAITS_H
#define COORD_LOCK_WAITS_H

#include "coord/waiters.h"

/* A holder has a little more than its TTL: the coordinator may have read the
 * clock a moment ago. */
#define LOCK_SLACK_MS 250u

/* The queue that a lock, take or unlock is about, or NULL. */
struct wait_queue *lock_wait_queue(const struct waiters *t,
				   const struct request *req);

/* The holder's waiter, or NULL. `q` may be NULL. */
struct waiter *lock_wait_find(const struct wait_queue *q, struct slice holder);

/* False if it has been answered or its connection has ended: its client would
 * not know what it has. A half-closed connection still gets its first answer.
 */
bool lock_wait_is_open(const struct waiter *w);

/* In the place that the holder had, or last. False: out of memory. */
bool lock_wait_begin(struct waiters *t, uint64_t now_ms,
		     const struct request *req, bool searching,
		     coord_reply_fn *fn, void *arg);

/* For an OP_UNLOCK: its holder stops waiting. */
void lock_wait_cancel(struct waiters *t, const struct request *req);

/* Ends the waits that are over. The caller prunes the queue. */
void lock_waits_time_out(struct waiters *t, struct wait_queue *q,
			 uint64_t now_ms);

#endif
