/*
 * lock_waits.c - see lock_waits.h.
 */
#include "coord/lock_waits.h"

#include "txn/lock_name.h"
#include "txn/rights.h"

/* The place of a waiter that was told to ask again is kept for this long. */
#define KEEP_MS 1000u

#define REFUSAL(why)      \
	(&(struct reply){ \
		.op = OP_LOCK, .code = KV_ECONDITION, .message = (why)})

static enum wait_kind kind_of(const struct request *req)
{
	return req->op == OP_TAKE || (req->op == OP_UNLOCK &&
				      req->range.prefix.len != 0)
		       ? wait_kind_of_queue(req)
		       : WAIT_KEY;
}

static struct slice key_of(const struct request *req)
{
	return kind_of(req) != WAIT_KEY ? req->range.prefix
					: seat_read(req->changes[0].key).lock;
}

struct wait_queue *lock_wait_queue(const struct waiters *t,
				   const struct request *req)
{
	return waiters_find(t, kind_of(req), key_of(req));
}

struct waiter *lock_wait_find(const struct wait_queue *q, struct slice holder)
{
	struct waiter *w = q != NULL ? TAILQ_FIRST(&q->waiters) : NULL;

	while (w != NULL && !slice_eq(w->task.req->changes[0].value, holder))
		w = TAILQ_NEXT(w, next);
	return w;
}

bool lock_wait_is_open(const struct waiter *w)
{
	enum presence presence = request_presence(w->task.req);

	return w->task.fn != NULL &&
	       (w->searching ? presence != CLIENT_GONE
			     : presence == CLIENT_CONNECTED);
}

bool lock_wait_begin(struct waiters *t, uint64_t now_ms,
		     const struct request *req, bool searching,
		     coord_reply_fn *fn, void *arg)
{
	struct waiter *w =
		lock_wait_find(lock_wait_queue(t, req), req->changes[0].value);

	if (w != NULL)
		waiters_answer(t, w,
			       REFUSAL("lock request superseded by a newer one "
				       "from the same holder"));
	w = waiters_add(t, kind_of(req), key_of(req), w, req, fn, arg);
	if (w == NULL)
		return false;
	w->until_ms = now_ms + req->wait_ms;
	w->searching = searching;
	return true;
}

/* Those who have waited behind it may be able to join the holders. */
static void withdraw(struct waiters *t, struct wait_queue *q, struct waiter *w,
		     const struct reply *reply)
{
	const struct waiter *behind = TAILQ_NEXT(w, next);

	if (q->kind == WAIT_KEY && behind != NULL &&
	    name_is_seat(behind->task.req->changes[0].key))
		waiters_wake_queue(t, q);
	waiters_remove(t, q, w, reply);
}

void lock_wait_cancel(struct waiters *t, const struct request *req)
{
	struct wait_queue *q = lock_wait_queue(t, req);
	struct waiter *w = lock_wait_find(q, req->changes[0].value);

	if (w == NULL || (req->rights != NULL &&
			  !rights_allow(req->rights, RIGHT_WRITE, key_of(req))))
		return;
	withdraw(t, q, w, REFUSAL("lock request cancelled by its holder"));
	waiters_prune(t, q);
}

void lock_waits_time_out(struct waiters *t, struct wait_queue *q,
			 uint64_t now_ms)
{
	const struct reply *again =
		REFUSAL("the lock is still held by another client");
	struct waiter *w, *after;

	for (w = TAILQ_FIRST(&q->waiters); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if ((w->until_ms > now_ms || w->searching) &&
		    (w->task.fn == NULL || lock_wait_is_open(w)))
			continue;
		w->searching = false;
		w->until_ms = now_ms + KEEP_MS;
		if (w->task.fn == NULL)
			withdraw(t, q, w, again);
		else
			waiters_answer(t, w, again);
	}
}
