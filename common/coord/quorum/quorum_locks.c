/*
 * quorum_locks.c - lock requests, which the Raft group serves as it would in
 * primary mode: it forwards them to its leader, and keeps leases and waiters.
 *
 * A leader's reply must wait for a commit or a confirmation (coord/coord.h).
 * Sessions compare those numbers with this coordinator's, which count the
 * writes to the registers, so the reply waits here instead.
 */
#include "coord/quorum/quorum_impl.h"

#include <stdlib.h>

/* Beyond this many bytes of waiting replies, listings are refused. */
#define HELD_MAX ((size_t)64 << 20)

struct lock_reply {
	TAILQ_ENTRY(lock_reply) next;
	struct quorum *q;
	coord_reply_fn *fn;
	void *arg;
	struct reply reply;
	struct arena memory; /* of the reply */
};

static bool may_leave(const struct quorum *q, const struct reply *reply)
{
	return coord_may_tell(quorum_group_coord(&q->group), reply->after,
			      reply->confirm);
}

/* Frees `r`. */
static void deliver(struct lock_reply *r, const struct request *req,
		    const struct reply *reply)
{
	struct reply ready = *reply;

	ready.after = ready.confirm = 0;
	r->fn(r->arg, req, &ready);
	arena_release(&r->memory);
	free(r);
}

/* Any lock request may be repeated, whether or not it took effect. */
static void fail(struct lock_reply *r, const struct request *req,
		 const struct reply *reply, const char *why)
{
	deliver(r, req,
		&(struct reply){
			.op = reply->op,
			.code = reply->wrote ? KV_EUNKNOWN : KV_EUNAVAILABLE,
			.message = why,
		});
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct lock_reply *r = arg;
	struct lock_replies *held = &r->q->lock_replies;

	/* A session that lacks buffer space repeats the request after
	 * KV_ETOOBIG, but only if that comes during the call. */
	if (may_leave(r->q, reply) || reply->code == KV_ETOOBIG) {
		deliver(r, req, reply);
	} else if ((reply->op == OP_LOCKS && held->bytes > HELD_MAX) ||
		   !reply_clone(&r->reply, reply, &r->memory)) {
		fail(r, req, reply, "no memory for the reply; try again");
	} else {
		held->bytes += r->memory.bytes;
		TAILQ_INSERT_TAIL(&held->list, r, next);
	}
}

void quorum_submit_lock(struct quorum *q, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	struct lock_reply *r = malloc(sizeof(*r));
	struct request own = *req;

	if (r == NULL) {
		fn(arg, req,
		   &(struct reply){.op = req->op,
				   .code = KV_ENOMEM,
				   .message = "out of memory"});
		return;
	}
	*r = (struct lock_reply){.q = q, .fn = fn, .arg = arg};
	own.progress = NULL; /* its fetcher belongs to the other store */
	coord_submit(quorum_group_coord(&q->group), &own, on_reply, r);
}

/* A reply can bring further requests, so the list is settled first. */
static void release(struct quorum *q, bool lost)
{
	struct lock_reply_list due = TAILQ_HEAD_INITIALIZER(due);
	struct lock_replies *held = &q->lock_replies;
	struct lock_reply *r, *after;

	for (r = TAILQ_FIRST(&held->list); r != NULL; r = after) {
		after = TAILQ_NEXT(r, next);
		if (!lost && !may_leave(q, &r->reply))
			continue;
		TAILQ_REMOVE(&held->list, r, next);
		held->bytes -= r->memory.bytes;
		TAILQ_INSERT_TAIL(&due, r, next);
	}
	for (r = TAILQ_FIRST(&due); r != NULL; r = after) {
		after = TAILQ_NEXT(r, next);
		if (lost)
			fail(r, NULL, &r->reply,
			     "the lock leader was lost before it replied; try "
			     "again");
		else
			deliver(r, NULL, &r->reply);
	}
}

void quorum_send_lock_replies(struct quorum *q)
{
	release(q, false);
}

void quorum_fail_lock_replies(struct quorum *q)
{
	release(q, true);
}
