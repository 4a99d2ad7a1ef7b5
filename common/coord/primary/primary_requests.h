/*
 * primary_requests.h - requests that wait for a leader, or for its answer.
 *
 * They are tasks (coord/task.h), encoded only to be forwarded. Those that wait
 * stand in the order in which they came, and nothing overtakes them. A leader's
 * answer that it does not lead, or cannot now, puts a request back into its
 * place; so does the loss of the leader with what can be asked again: reads,
 * and writes that are done once. Of any other write nobody knows then what
 * became of it.
 *
 * Requests that spread are answered here, by a node that does
 * not lead, too. It asks the leader only how long its log is, which the leader
 * tells once it knows that it still led; and when this node has applied as
 * much, it knows all that was acknowledged before the request came.
 *
 * A request that the store pauses is kept here if its caller cannot keep it
 * (txn/progress.h). Later requests of its stream wait for it; others do not.
 * The ID of a forwarded request names the stream: see FORWARD_STREAM_SHIFT.
 *
 * So is one that has to wait for a long write or a rollback (primary_steps.h).
 *
 * Scans that may be stale stay here, too, when they meet damage: their cursors
 * name snapshots of this node's store, which no other node knows.
 */
#ifndef REPLICA_PRIMARY_REQUESTS_H
#define REPLICA_PRIMARY_REQUESTS_H

#include "coord/primary/primary.h"

#include <sys/queue.h>

/* The high bits of a forwarded request's ID tell the sender's clients apart.
 * Older releases leave them zero, so all their requests are one stream. */
#define FORWARD_STREAM_SHIFT (64u - STREAM_BITS)

/* An addition to enum forward_protocol: no request and no reply. The client of
 * the stream in the ID has disconnected. */
#define FORWARD_HANG_UP 6u
#define PROTOCOL_HANG_UP 6u

struct pending;
TAILQ_HEAD(pending_list, pending);

enum pending_state {
	PENDING_WAITS,	  /* in order of ids */
	PENDING_SENT,	  /* to the leader */
	PENDING_ORPHANED, /* to one that leads no more; it may still answer */
	PENDING_BEHIND,	  /* until this node has applied enough to answer it */
	PENDING_MENDS,	  /* until the damage that it met here has healed */
	/* The store has paused it, or an earlier request of its stream. These
	 * lists are a hash table by stream, each in order of arrival. */
	PENDING_PAUSED,
	PENDING_STATES = PENDING_PAUSED + 61
};

struct requests {
	struct pending_list lists[PENDING_STATES];
	uint64_t next_id;
	size_t bytes;	   /* of all of them */
	size_t largest;	   /* of one of them, which does not count */
	bool blocked;	   /* a paused one waits while the store is busy */
	uint64_t retry_ms; /* when those that wait are tried again, */
	bool at_once;	   /* if not in this turn */
	size_t paused;	   /* in all lists from PENDING_PAUSED on */
	/* Of primary_resume_paused(), which takes the lists in turn. */
	uint64_t round, work;
	unsigned last_list;
};

/* Where a request comes from decides whether it may wait here. */
enum origin {
	FROM_CLIENT,
	FROM_QUEUE,   /* it waits already, here or on another node */
	FROM_CATCH_UP /* the same, and this node has applied enough to answer */
};

/* Carries the request out, has it carried out, or keeps it. */
void primary_submit(struct coord *c, const struct request *req,
		    coord_reply_fn *fn, void *arg);
void primary_refuse(const struct request *req, coord_reply_fn *fn, void *arg,
		    int code, const char *fmt, ...)
	__attribute__((format(printf, 5, 6)));

static inline bool request_stays(const struct request *req)
{
	return req->op == OP_SCAN && req->stale_ok;
}

void requests_init(struct requests *r);
static inline bool requests_wait(const struct requests *r)
{
	return !TAILQ_EMPTY(&r->lists[PENDING_WAITS]);
}
/* Something has changed: those that wait are tried again in this turn. */
static inline void requests_retry(struct requests *r)
{
	r->at_once = true;
}
void primary_drain(struct primary *p);
/* Carries out those that were behind and are not any more. */
void primary_catch_up(struct primary *p);
/* See struct coord_ops. */
void primary_resume_paused(struct coord *c);
void primary_hang_up(struct coord *c, uint64_t stream);
/* Answers those that have waited long enough. */
void primary_expire_pending(struct primary *p);
/* An answer of another node. */
void primary_forwarded(struct primary *p, const struct frame *f);
/* Answers to requests sent to that node will not come. */
void primary_orphan(struct primary *p, uint64_t leader, bool link_lost);
/* At shutdown: searches, and those that wait for a lock at another node. */
void primary_end_lock_waits(struct primary *p);
/* All of them: with that code those that were sent to nobody. */
void primary_fail_pending(struct primary *p, int code, const char *why);

#endif
