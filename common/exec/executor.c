/*
 * executor.c - see executor.h.
 */
#include "exec/executor.h"

#include "base/clock.h"
#include "exec/exec.h"
#include "ops/ops.h"

#include <assert.h>
#include <stdlib.h>

/* Work of all paused requests in one iteration, and the least that a run counts
 * as. */
#define RESUME_WORK (2 * PROGRESS_TURN)
#define RUN_WORK 16u

/* A write waits so long for compaction, which is less than clients do. */
#define SWEEP_WAIT_MS 3000u
/* The end of a long transaction unblocks all requests, itself included. */
constexpr unsigned SWEEP_RETRY_MS = 20;

#define TO(state) (1u << PENDING_##state)
#define TO_TURN (TO(PAUSED) | TO(DUE))
#define TO_WAIT_HERE (TO(BLOCKED) | TO(LONG) | TO(DEFERRED))

/* Besides, any can be put back as PENDING_HELD, or be finished. */
static const unsigned transitions[PENDING_STATES] = {
	[PENDING_RUNS] = TO(PAUSED) | TO_WAIT_HERE | TO(SENT) | TO(MENDS),
	[PENDING_HELD] = TO_TURN | TO(WAITS),
	[PENDING_BLOCKED] = TO_TURN,
	[PENDING_PAUSED] = TO(DUE),
	[PENDING_DUE] = TO(RUNS) | TO(PAUSED) | TO(WAITS) | TO(SENT),
	[PENDING_LONG] = TO(RUNS) | TO(APPLIES) | TO(BLOCKED),
	[PENDING_APPLIES] = TO(RUNS),
	[PENDING_WAITS] = TO(RUNS) | TO(SENT),
	[PENDING_SENT] = TO(ORPHANED) | TO(BEHIND),
	[PENDING_ORPHANED] = TO(BEHIND),
	[PENDING_BEHIND] = TO(RUNS),
	[PENDING_MENDS] = TO_WAIT_HERE,
	[PENDING_DEFERRED] = TO_TURN,
};

void executor_init(struct executor *e, const struct executor_ops *ops)
{
	e->ops = ops;
	for (unsigned i = 0; i < PENDING_STATES; i++)
		TAILQ_INIT(&e->lists[i]);
	long_txns_init(&e->long_txns);
}

/* ---- states ---- */

struct pending *pending_of_entry(struct order_entry *entry)
{
	if (entry == NULL)
		return NULL;
	return (struct pending *)((char *)entry -
				  offsetof(struct pending, order));
}

static void end_long(struct executor *e, struct long_txn **txn)
{
	if (*txn == NULL)
		return;
	long_txn_free(*txn);
	*txn = NULL;
	executor_unblock(e);
}

static void relist(struct pending *w, enum pending_state to)
{
	struct executor *e = w->executor;
	struct pending_list *list = &e->lists[to];
	struct pending *before;

	assert(to == PENDING_HELD || transitions[w->state] >> to & 1);
	if (to != PENDING_APPLIES)
		end_long(e, &w->txn);
	TAILQ_REMOVE(&e->lists[w->state], w, next);
	w->state = to;
	before = TAILQ_LAST(list, pending_list);
	while (to == PENDING_WAITS && before != NULL && before->id > w->id)
		before = TAILQ_PREV(before, pending_list, next);
	if (before != NULL)
		TAILQ_INSERT_AFTER(list, before, w, next);
	else
		TAILQ_INSERT_HEAD(list, w, next);
}

void pending_make_due(struct pending *w)
{
	struct executor *e = w->executor;

	assert(w->order.state == ORDER_ACTIVE);
	relist(w, e->resuming ? PENDING_DUE : PENDING_PAUSED);
	e->due |= !e->resuming;
}

static void release(struct order_entry *entry)
{
	if (entry != NULL)
		pending_make_due(pending_of_entry(entry));
}

void pending_move(struct pending *w, enum pending_state to)
{
	enum order_state state = to == PENDING_HELD   ? ORDER_HELD
				 : to == PENDING_SENT ? ORDER_SENT
						      : ORDER_ACTIVE;

	relist(w, to);
	release(order_set(&w->order, state));
}

struct pending *pending_put_back(struct pending *w)
{
	struct pending *first;

	relist(w, PENDING_HELD);
	first = pending_of_entry(order_set(&w->order, ORDER_HELD));
	if (first != NULL)
		relist(first, PENDING_WAITS);
	return first;
}

struct pending *pending_new(struct executor *e, size_t size,
			    const struct request *req, enum pending_state state,
			    coord_reply_fn *fn, void *arg)
{
	struct pending *w;

	assert(size >= sizeof(*w));
	if (req->joined) {
		fn(arg, req, &(struct reply){.code = KV_EUNAVAILABLE});
		return NULL;
	}
	w = calloc(1, size);
	if (w == NULL || task_keep(&w->task, req) != 0 ||
	    !order_append(&e->order, &w->order, req->source.stream,
			  !request_traits(req)->reads_only)) {
		if (w != NULL)
			task_release(&w->task);
		free(w);
		request_refuse(req, fn, arg, KV_ENOMEM, "out of memory");
		return NULL;
	}
	w->task.fn = fn;
	w->task.arg = arg;
	w->executor = e;
	w->state = state;
	w->id = ++e->last_id;
	w->loop = e->loop;
	w->may_pause = req->progress != NULL;
	w->progress.fetcher = &e->fetcher;
	e->bytes += w->task.size;
	if (e->largest < w->task.size)
		e->largest = w->task.size;
	TAILQ_INSERT_TAIL(&e->lists[state], w, next);
	return w;
}

struct pending *pending_keep(struct executor *e, const struct request *req,
			     coord_reply_fn *fn, void *arg)
{
	struct pending *w = pending_of_call(fn, arg);

	return w != NULL
		       ? w
		       : pending_new(e, sizeof(*w), req, PENDING_RUNS, fn, arg);
}

static void free_pending(struct pending *w)
{
	progress_release(&w->progress);
	task_release(&w->task);
	free(w);
}

/* A read that need not see the writes before it. */
static bool request_is_unordered(const struct request *req)
{
	return req->stale_ok || request_traits(req)->local;
}

void pending_finish(struct pending *w, const struct reply *reply)
{
	struct executor *e = w->executor;

	end_long(e, &w->txn);
	TAILQ_REMOVE(&e->lists[w->state], w, next);
	if (reply->code != KV_EUNAVAILABLE &&
	    (w->order.writes || !request_is_unordered(w->task.req)))
		order_note_effect(&w->order);
	release(order_remove(&w->order));
	e->bytes -= w->task.size;
	if (e->largest <= w->task.size)
		e->largest = 0;
	task_reply(&w->task, reply);
	if (!w->in_use)
		free_pending(w);
}

struct pending *executor_first(const struct executor *e,
			       enum pending_state state)
{
	struct pending *w = TAILQ_FIRST(&e->lists[state]);

	while (w != NULL && w->loop != e->loop)
		w = TAILQ_NEXT(w, next);
	return w;
}

bool executor_serves(const struct executor *e, const void *loop)
{
	const struct pending *w;

	for (unsigned i = 0; i < PENDING_STATES; i++)
		TAILQ_FOREACH (w, &e->lists[i], next)
			if (w->loop == loop)
				return true;
	return false;
}

void executor_hang_up(struct executor *e, uint64_t stream)
{
	static const struct reply gone = {
		.code = KV_ETIMEOUT, .message = "the client has disconnected"};
	struct pending *w, *after;

	for (unsigned i = PENDING_HELD; i <= PENDING_LONG; i++)
		for (w = TAILQ_FIRST(&e->lists[i]); w != NULL; w = after) {
			after = TAILQ_NEXT(w, next);
			if (!w->order.writes && w->loop == e->loop &&
			    stream_is_within(w->task.req->source.stream,
					     stream))
				pending_finish(w, &gone);
		}
}

void executor_stop(struct executor *e)
{
	static const struct reply stopping = {
		.code = KV_EUNKNOWN, .message = "the server is stopping"};
	struct pending *w;

	for (unsigned i = 0; i < PENDING_STATES; i++)
		while ((w = TAILQ_FIRST(&e->lists[i])) != NULL)
			/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
			pending_finish(w, &stopping);
}

/* ---- runs ---- */

void pending_on_reply(void *arg, const struct request *req,
		      const struct reply *reply)
{
	struct pending *w = arg;

	(void)req;
	if (reply->stage == REPLY_INTERIM)
		w->task.fn(w->task.arg, NULL, reply);
	else
		w->executor->ops->replied(w, reply);
}

static bool is_cancelled(struct pending *w)
{
	if (!task_cancel_if_abandoned(&w->task))
		return false;
	pending_finish(w, &(struct reply){0});
	return true;
}

const struct request *pending_enter(struct pending *w)
{
	bool mends = w->state == PENDING_MENDS;

	if (!mends)
		pending_move(w, PENDING_RUNS);
	w->task.req->progress = w->may_pause && !mends ? &w->progress : NULL;
	w->in_use = true;
	return is_cancelled(w) ? NULL : task_request(&w->task);
}

bool pending_leave(struct pending *w)
{
	w->in_use = false;
	w->executor->work += w->progress.spent;
	if (w->task.fn != NULL)
		return true;
	free_pending(w);
	return false;
}

struct pending *executor_keep(struct executor *e, const struct request *req,
			      enum pending_state state, coord_reply_fn *fn,
			      void *arg)
{
	struct pending *w = e->ops->keep(e, req, fn, arg);

	if (w != NULL)
		pending_move(w, state);
	return w;
}

void executor_unblock(struct executor *e)
{
	struct pending *w;

	e->wakes_all = true;
	while ((w = TAILQ_FIRST(&e->lists[PENDING_BLOCKED])) != NULL) {
		relist(w, PENDING_PAUSED);
		e->due = true;
	}
}

/* True: there is room only for a small reply. A peer's are not counted. */
static bool limit_reply(struct pending *w, bool may_wait)
{
	struct executor *e = w->executor;
	struct request *req = w->task.req;

	return e->limit_reply != NULL && req->progress != NULL &&
	       !req->source.from_peer && e->limit_reply(w->loop, req, may_wait);
}

/* True: the disk is full, but the request waits for compaction to make room. */
static bool awaits_sweep(struct executor *e, const struct store *s,
			 const struct request *req, coord_reply_fn *fn,
			 void *arg)
{
	struct pending *w = pending_of_call(fn, arg);
	uint64_t now = clock_monotonic_ms();

	if (!store_awaits_room(s) || !request_may_rerun(req) ||
	    (w != NULL && w->sweep_ms != 0 &&
	     now - w->sweep_ms >= SWEEP_WAIT_MS))
		return false;
	w = executor_keep(e, req, PENDING_BLOCKED, fn, arg);
	if (w != NULL && w->sweep_ms == 0)
		w->sweep_ms = now;
	if (w != NULL)
		w->retry_ms = now + SWEEP_RETRY_MS;
	e->awaits_sweep = true;
	return true;
}

bool executor_run(struct executor *e, struct store *s,
		  const struct request *req, struct reply *reply,
		  coord_reply_fn *fn, void *arg)
{
	struct pending *w = pending_of_call(fn, arg);
	bool tight = w != NULL && limit_reply(w, true), needs_room;

	if (e->ops->may_step != NULL)
		(void)store_execute_short(s, req, reply);
	else
		store_execute(s, req, reply);
	if (tight)
		(void)limit_reply(w, false);
	needs_room = tight && reply->code == KV_ETOOBIG;
	if (reply->stage == REPLY_FINAL && !needs_room)
		return reply->code != KV_EFULL ||
		       !awaits_sweep(e, s, req, fn, arg);
	assert(reply->stage == REPLY_LONG || req->progress != NULL);

	w = executor_keep(e, req,
			  reply->stage == REPLY_LONG ? PENDING_LONG
						     : PENDING_PAUSED,
			  fn, arg);
	if (w == NULL)
		return false;
	e->due = true;
	w->needs_room = needs_room;
	if (w->state == PENDING_LONG) {
		progress_release(&w->progress);
		w->txn = long_txn_new(&e->long_txns, task_request(&w->task),
				      w->may_pause ? &e->fetcher : NULL);
		if (w->txn == NULL)
			request_refuse(req, pending_on_reply, w, KV_ENOMEM,
				       "out of memory");
	} else if (req->progress != &w->progress) {
		progress_move(&w->progress, req->progress);
	}
	return false;
}

/* ---- an iteration ---- */

void executor_resume(struct executor *e, uint64_t now_ms)
{
	struct pending *w, *after;

	for (w = TAILQ_FIRST(&e->lists[PENDING_PAUSED]); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		e->awaits_sweep |= now_ms < w->retry_ms;
		if (w->loop != e->loop || now_ms < w->retry_ms ||
		    (w->needs_room && limit_reply(w, true)))
			continue;
		if (w->progress.done != 0)
			task_progress(&w->task, w->progress.done, now_ms);
		if (progress_is_ready(&w->progress))
			relist(w, PENDING_DUE);
	}
	e->work = 0;
	e->resuming = true;
	e->has_woken = false;
	while (e->work < RESUME_WORK && !e->has_woken &&
	       (w = executor_first(e, PENDING_DUE)) != NULL) {
		w->progress.spent = 0;
		e->work += RUN_WORK;
		/* Clients may be blocked on its keys. */
		e->wakes_all |= w->order.writes;
		e->ops->start(w);
	}
	e->resuming = false;
	e->due |= executor_first(e, PENDING_DUE) != NULL;
}

static void conclude(struct pending *w, struct reply *reply,
		     void (*fn)(struct pending *w, struct reply *reply))
{
	struct executor *e = w->executor;
	struct long_txn *txn = w->txn; /* the reply points into it */

	w->txn = NULL;
	pending_move(w, PENDING_RUNS);
	w->in_use = true;
	fn(w, reply);
	end_long(e, &txn);
	(void)pending_leave(w);
}

void executor_end_apply(struct executor *e,
			void (*fn)(struct pending *w, struct reply *reply))
{
	struct pending *w = TAILQ_FIRST(&e->lists[PENDING_APPLIES]);
	struct reply reply;

	if (w == NULL)
		return;
	assert(TAILQ_NEXT(w, next) == NULL);
	long_txn_end_apply(w->txn, &reply);
	conclude(w, &reply, fn);
}

/* True if it has more work. */
static bool step(struct pending *w, struct store *s, uint64_t now_ms)
{
	struct reply reply;
	enum long_step next = long_txn_step(w->txn, s, &reply);

	if (w->order.writes &&
	    (next == LONG_STEP_MORE || next == LONG_STEP_APPLIES))
		w->executor->advanced_ms = now_ms;
	if (next == LONG_STEP_DONE && reply.code == KV_EFULL && s != NULL &&
	    awaits_sweep(w->executor, s, w->task.req, pending_on_reply, w))
		return false;
	if (next == LONG_STEP_DONE)
		conclude(w, &reply, w->executor->ops->conclude);
	else if (next == LONG_STEP_APPLIES)
		pending_move(w, PENDING_APPLIES);
	else if (w->state == PENDING_LONG)
		task_progress(&w->task, long_txn_work(w->txn), now_ms);
	return next == LONG_STEP_MORE || next == LONG_STEP_APPLIES;
}

bool executor_step(struct executor *e, uint64_t now_ms)
{
	struct pending *w, *after;
	bool more = false;

	for (w = TAILQ_FIRST(&e->lists[PENDING_LONG]); w != NULL; w = after) {
		struct store *s;

		after = TAILQ_NEXT(w, next);
		if (w->loop == e->loop && !is_cancelled(w) &&
		    (s = e->ops->may_step(w)) != NULL)
			more |= step(w, s, now_ms);
	}
	w = executor_first(e, PENDING_APPLIES);
	return (w != NULL && step(w, NULL, now_ms)) || more;
}
