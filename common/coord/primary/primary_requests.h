/*
 * primary_requests.h - where and when a request runs. primary_requests.c runs
 * it at once if it can. Otherwise primary_pending.c keeps it: it waits for a
 * leader, for its answer, for the store or for earlier requests.
 *
 * Pending requests (exec/executor.h) are encoded only to be forwarded. Each is
 * in the stream of its connection, which decides when it may start
 * (exec/order.h). The ID of a forwarded request names that stream, so
 * the leader keeps the order as well.
 *
 * A request is retried if the leader answers that it does not lead, or cannot
 * now. After the loss of the leader, reads and idempotent writes are retried
 * too. The outcome of any other write is unknown then, and it is fenced off
 * (coord/forward/fence.h).
 *
 * Requests that spread are answered here, by a node that does not lead, too. It
 * asks the leader only how long its log is, which the leader tells once it
 * knows that it still led; and when this node has applied as much, it knows all
 * that was acknowledged before the request came.
 *
 * Scans that may be stale stay here, too, when they meet damage: their cursors
 * name snapshots of this node's store, which no other node knows.
 */
#ifndef REPLICA_PRIMARY_REQUESTS_H
#define REPLICA_PRIMARY_REQUESTS_H

#include "coord/forward/fence.h"
#include "coord/primary/primary.h"

#include <sys/queue.h>

/* The high bits of a forwarded request's ID tell the sender's clients apart. */
#define FORWARD_STREAM_SHIFT (64u - STREAM_BITS)

/* An addition to enum forward_protocol: no request and no reply. The client of
 * the stream in the ID has disconnected. */
#define FORWARD_HANG_UP 6u

#define AWAITED_BUCKETS 4096u

struct requests {
	/* Forwarded requests that await a reply, hashed by their ID. Replies
	 * overtake those to clients that wait for a lock or a job. */
	LIST_HEAD(, route) awaited[AWAITED_BUCKETS];
	struct fences fences; /* of the requests that peers forward */
	uint32_t epoch;	      /* of those that this node forwards */
	uint64_t last_attempt;
	bool blocked;	    /* one waits while the store is busy */
	bool long_has_more; /* a long one's next step is due at once */
	uint64_t retry_ms;  /* when those that wait are tried again, */
	bool at_once;	    /* if not in this turn */
};

extern const struct executor_ops primary_executor_ops;

/* Where a request comes from decides whether it may wait here. */
enum origin {
	FROM_CLIENT,
	FROM_QUEUE,   /* it waits already, here or on another node */
	FROM_CATCH_UP /* the same, and this node has applied enough to answer */
};

/* Carries the request out, has it carried out, or keeps it. */
void primary_dispatch(struct primary *p, enum origin from,
		      const struct request *req, coord_reply_fn *fn, void *arg);

/* Delivers the reply of a run on this node's store, short or long. */
void primary_conclude(struct primary *p, enum origin from,
		      const struct request *req, struct reply *reply,
		      coord_reply_fn *fn, void *arg);

/* Whether this node answers it, even as a follower. */
bool request_is_stale_read(const struct request *req);

/* The same for what is about the node itself. A forwarded ping asks for the
 * length of the leader's log: FORWARD_LENGTH. */
bool request_is_about_node(const struct request *req);

static inline bool request_stays(const struct request *req)
{
	return req->op == OP_SCAN && req->stale_ok;
}

/* Whether a request is in that state. */
bool primary_has_pending(const struct primary *p, enum pending_state state);
/* Something has changed: those that wait are tried again in this turn. */
static inline void requests_retry(struct requests *r)
{
	r->at_once = true;
}

/* ---- for primary_dispatch() ---- */

/* Whether the request has to queue after others of its stream. */
bool primary_must_queue(const struct primary *p, const struct request *req,
			coord_reply_fn *fn);
void primary_queue(struct primary *p, const struct request *req,
		   coord_reply_fn *fn, void *arg);
/* Keeps a client's request until it can be forwarded, or run here. */
void primary_wait(struct primary *p, const struct request *req,
		  coord_reply_fn *fn, void *arg);
/* A client's pending request has met damage here. If it is refused now, it is
 * retried as after primary_wait(). */
void primary_allow_retry(struct pending *w);
/* Keeps a forwarded request that the leader cannot run for the moment: were it
 * refused, the next one of its stream would overtake it. False: it is no such
 * request, or has waited long enough. */
bool primary_defer(struct primary *p, const struct request *req,
		   coord_reply_fn *fn, void *arg);

/* ---- events ---- */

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
/* There is a new leader: nobody waits for one that had fallen silent. */
void primary_give_up_orphans(struct primary *p);
/* At shutdown: searches, and those that wait for a lock at another node. */
void primary_end_lock_waits(struct primary *p);
/* All of them: with that code those that were sent to nobody. */
void primary_fail_pending(struct primary *p, int code, const char *why);

#endif
