/*
 * contenders.h - a front end's part in locks and queues: waiting, and expiry.
 *
 * A lock is an entry under the hash tag of its name, and each renewal gives it
 * a new stamp. A front end that has seen one stamp for a whole TTL, on its own
 * monotonic clock, releases the lock with a write that expects this stamp. The
 * holder counts from before its request, so its time is over by then.
 *
 * Waiters are served in order of arrival at this front end, one at a time for
 * each name. Changes made here, and hints from elsewhere, wake them; they also
 * poll.
 *
 * Threads: that of the coordinator.
 */
#ifndef RADOS_CONTENDERS_H
#define RADOS_CONTENDERS_H

#include "coord/ceph/pool/hints.h"
#include "coord/ceph/scheduler.h"
#include "coord/leases.h"
#include "coord/waiters.h"

struct contenders {
	struct scheduler *scheduler;
	struct hints *hints;
	struct waiters waiters;
	struct leases leases; /* `granted` is the last stamp that was seen */
	uint64_t wakes;	      /* so far */
	unsigned expiring;
	uint64_t poll_ms;
	bool closed; /* nobody is to wait any more */
};

void contenders_init(struct contenders *c, struct scheduler *scheduler,
		     struct hints *hints);

/* After the scheduler is freed. */
void contenders_release(struct contenders *c);

/* OP_LOCK, OP_UNLOCK or OP_TAKE. */
void contenders_submit(struct contenders *c, const struct request *req,
		       coord_reply_fn *fn, void *arg);

/* Notes the locks and keys of a round that has succeeded. */
void contenders_observe(struct contenders *c, struct view *v,
			const struct listing *listings);

void contenders_turn(struct contenders *c);
void contenders_tick(struct contenders *c, uint64_t now_ms);

/* Answers all waiters with KV_EUNAVAILABLE. */
void contenders_end_waits(struct contenders *c);

#endif
