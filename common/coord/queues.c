/*
 * queues.c - see queues.h.
 */
#include "coord/queues.h"

#include "coord/lock_table.h"
#include "coord/lock_waits.h"
#include "ops/floor.h"
#include "ops/ops.h"

#include <stdlib.h>

/* Jobs that one request to the store examines. */
#define TAKE_PAGE 128u
/* A queue gets a cursor when a take passes this many locked jobs, and loses it
 * when nobody has used it for this long and it has no locked jobs left. */
#define CURSOR_FROM 8u
#define CURSOR_KEEP_MS 60000u
/* A cursor may have this many marks, and one for each lock. The second scan
 * that an overflow causes is then O(1) for each mark. */
#define MARKS_MIN 1024u
/* A repeated take looks for its job among this many of the holder's locks. */
#define OWN_MAX 32u

/* Marks the holder's own jobs, so that a repeated take finds the same one.
 * False: out of memory. */
static bool mark_own(struct locks *l, struct job_cursor *c,
		     const struct request *req)
{
	struct slice after = {0};
	struct lease *lock;

	for (unsigned i = 0; i < OWN_MAX; i++) {
		if (!leases_next(&l->leases, req->changes[0].value,
				 req->range.prefix, after, &lock))
			return false;
		if (lock == NULL)
			break;
		job_cursor_mark(c, lock->name);
		after = lock->name;
	}
	return true;
}

/* The queue's cursor, or NULL. It is created if `wanted`. */
static struct job_cursor *cursor_of(struct locks *l, const struct request *req,
				    uint64_t now, bool wanted)
{
	enum wait_kind kind = wait_kind_of_queue(req);
	struct wait_queue *q =
		wanted ? waiters_get(&l->waiters, kind, req->range.prefix)
		       : waiters_find(&l->waiters, kind, req->range.prefix);

	if (q != NULL && q->cursor == NULL && wanted)
		q->cursor = job_cursor_new();
	if (q == NULL || q->cursor == NULL)
		return NULL;
	q->cursor->used_ms = now;
	q->cursor->marks_max = MARKS_MIN + l->leases.count;
	return q->cursor;
}

/* Examines the next jobs that may be free. True: the reply is final. */
static bool search_step(struct locks *l, uint64_t now,
			const struct request *req, struct buf *from,
			struct reply *reply)
{
	struct job_cursor *c = cursor_of(l, req, now, false);
	struct request part = *req;
	bool more, spent, lenient;

	part.range.limit =
		c != NULL && job_cursor_next(c, from) ? 1 : TAKE_PAGE;
	part.range.from = buf_slice(from);
	if (buf_failed(from)) {
		*reply = *NO_MEMORY;
		return true;
	}
	part.job.lenient = c != NULL && c->rewind_ms != 0;
	lenient = locks_execute(l, &part, reply);
	if (reply->code != 0 && reply->code != KV_ECONDITION)
		return true;
	locks_spend(l, reply->count);
	if (reply->code == 0 && req->job.action == JOB_PEEK)
		return true; /* the free job must stay ahead of the cursor */
	spent = reply->code == 0 &&
		(reply->job.moved || reply->job.wait_ms != 0);
	if (spent && !reply->job.moved)
		locks_note_wait(l, reply->cursor, now, &reply->job);
	more = reply->code != 0 && reply->count == part.range.limit;
	if (c == NULL && reply->count >= CURSOR_FROM)
		c = cursor_of(l, req, now, true);
	if (c != NULL && lenient && c->rewind_ms == 0)
		c->rewind_ms = now + CURSOR_KEEP_MS;
	if (c != NULL)
		job_cursor_pass(c, part.range.from, reply->cursor);
	else if (more)
		*reply = *NO_MEMORY;
	return !spent && (c == NULL || !more);
}

/* Locks the first free job. False: the search has to continue later. */
static bool search(struct locks *l, uint64_t now, const struct request *req,
		   struct reply *reply)
{
	struct job_cursor *c = cursor_of(l, req, now, false);
	/* A step for each of the holder's own jobs, and one that advances. */
	size_t needed = c != NULL ? (OWN_MAX + 1) * (RUN_COST + 1) : 1;
	bool done = false;
	struct buf from;

	if (l->budget < needed || (c != NULL && l->loading))
		return false;
	if (c != NULL && !mark_own(l, c, req)) {
		*reply = *NO_MEMORY;
		return true;
	}
	buf_init(&from);
	while (!done && l->budget > 0)
		done = search_step(l, now, req, &from, reply);
	buf_release(&from);
	return done;
}

enum take_result {
	TAKE_ANSWERED, /* with a job, an error or the wanted end of the queue */
	TAKE_EMPTY,
	TAKE_LOCKED,
	TAKE_UNFINISHED,
};

static enum take_result take(struct locks *l, uint64_t now,
			     const struct request *req, struct reply *reply)
{
	struct lease *lock;

	if (!search(l, now, req, reply))
		return TAKE_UNFINISHED;
	if (reply->code != 0)
		return reply->code == KV_ECONDITION ? TAKE_LOCKED
						    : TAKE_ANSWERED;
	if (reply->nitems == 0)
		return req->changes[0].condition == KV_IF_PRESENT
			       ? TAKE_ANSWERED
			       : TAKE_EMPTY;
	lock = locks_note_grant(l, reply->items[0].key, now, req);
	reply->count = reply->job.attempts - 1;
	reply->job.wants_renewal = req->job.tries != 0;
	if (lock != NULL)
		lease_set_state(&l->leases, lock, true, false);
	return TAKE_ANSWERED;
}

/* Whether a waiter's take can end, given the result for the one before it. */
static bool may_end(const struct waiter *w, enum take_result before)
{
	return lock_wait_is_open(w) &&
	       (before == TAKE_ANSWERED || w->searching ||
		(before == TAKE_EMPTY &&
		 w->task.req->changes[0].condition == KV_IF_PRESENT));
}

void queue_hand_out(struct locks *l, struct wait_queue *q, uint64_t now)
{
	enum take_result result = TAKE_ANSWERED;
	struct waiter *w, *after;
	struct reply reply;

	for (w = TAILQ_FIRST(&q->waiters); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if (!may_end(w, result))
			continue;
		result = take(l, now, task_request(&w->task), &reply);
		if (result == TAKE_UNFINISHED) {
			waiters_wake_queue(&l->waiters, q);
			break;
		}
		if (result == TAKE_ANSWERED || w->task.req->wait_ms == 0)
			waiters_remove(&l->waiters, q, w, &reply);
		else
			w->searching = false;
	}
	waiters_prune(&l->waiters, q);
}

void queue_take(struct locks *l, uint64_t now, const struct request *req,
		coord_reply_fn *fn, void *arg)
{
	struct reply reply;
	enum take_result result = take(l, now, req, &reply);
	bool searching = result == TAKE_UNFINISHED;

	if (searching) /* for the case that it cannot wait */
		reply = l->closed ? *LEADER_CHANGED : *NO_MEMORY;
	if (result == TAKE_ANSWERED ||
	    !locks_begin_wait(l, now, req, searching, fn, arg))
		fn(arg, req, &reply);
	else if (searching)
		waiters_wake_queue(&l->waiters,
				   lock_wait_queue(&l->waiters, req));
}

/* The jobs of one push. */
struct delayed_jobs {
	STAILQ_ENTRY(delayed_jobs) next;
	struct slice made; /* see push_key() */
	size_t n, timed;
	uint64_t since_ms; /* 0: until the first is timed */
	struct job_outcome job;
	bool has_changed; /* one of them */
	char bytes[];
};

static void note_restored(struct locks *l, uint64_t now,
			  const struct request *req, struct job_outcome job)
{
	for (size_t i = 0; i < req->nchanges; i++) {
		job.wait_ms = op_delay_left_ms(&req->changes[i], job.wall_ms);
		locks_note_wait(l, req->changes[i].key, now, &job);
	}
}

void locks_note_push(struct locks *l, const struct request *req,
		     const struct reply *reply)
{
	struct delayed_jobs *d;

	if (!request_is_delayed(req) || request_restores_jobs(req) ||
	    reply->code != 0 || reply->job.wait_ms == 0 /* a repeat */ ||
	    l->closed)
		return;
	d = malloc(sizeof(*d) + reply->made.len);
	if (d == NULL) {
		locks_reload(l);
		return;
	}
	*d = (struct delayed_jobs){.made = slice_of(d->bytes, reply->made.len),
				   .n = req->nchanges,
				   .job = reply->job};
	memcpy(d->bytes, reply->made.data, reply->made.len);
	STAILQ_INSERT_TAIL(&l->delayed, d, next);
}

static void drop_delayed(struct locks *l)
{
	struct delayed_jobs *d = STAILQ_FIRST(&l->delayed);

	STAILQ_REMOVE_HEAD(&l->delayed, next);
	free(d);
}

void queue_time_delayed(struct locks *l, uint64_t now)
{
	char key[LOCK_NAME_MAX + SERIAL_DIGITS];
	struct delayed_jobs *d;

	while (l->budget > 0 && (d = STAILQ_FIRST(&l->delayed)) != NULL) {
		struct slice name = push_key(d->made, d->timed++, d->n, key);
		struct lease *job;

		if (d->since_ms == 0)
			d->since_ms = now;
		if (!locks_is_held(l, name))
			locks_note_wait(l, name, d->since_ms, &d->job);
		job = lease_find(&l->leases, name);
		if (job != NULL)
			lease_set_state(&l->leases, job, true,
					job->suspect || d->has_changed);
		locks_spend(l, 1);
		if (d->timed == d->n)
			drop_delayed(l);
	}
}

void queue_delayed_changed(struct locks *l, struct slice key)
{
	struct delayed_jobs *d;

	STAILQ_FOREACH (d, &l->delayed, next)
		d->has_changed |= slice_has_prefix(key, d->made);
}

void queue_forget_delayed(struct locks *l)
{
	while (!STAILQ_EMPTY(&l->delayed))
		drop_delayed(l);
}

void queue_push_delayed(struct locks *l, uint64_t now,
			const struct request *req, coord_reply_fn *fn,
			void *arg)
{
	struct change nobody = {0};
	const struct request peek = {
		.op = OP_TAKE,
		.range.prefix = req->changes[0].key,
		.changes = &nobody,
		.nchanges = 1,
		.job.action = JOB_PEEK,
	};
	struct reply reply;
	struct buf from;

	if (request_restores_jobs(req)) {
		locks_execute(l, req, &reply);
		if (reply.code == 0 && reply.job.wait_ms != 0 && !l->closed)
			note_restored(l, now, req, reply.job);
		fn(arg, req, &reply);
		return;
	}
	buf_init(&from);
	if (req->rights == NULL ||
	    rights_cover(req->rights, RIGHT_WRITE, &peek.range))
		(void)search_step(l, now, &peek, &from, &reply);
	buf_release(&from);
	locks_execute(l, req, &reply);
	locks_note_push(l, req, &reply);
	queue_time_delayed(l, now);
	fn(arg, req, &reply);
}

/* Without its cursor, the next take would pass all locked jobs again. */
static bool needs_cursor(const struct locks *l, const struct wait_queue *q)
{
	struct lease *first;

	return leases_next(&l->leases, NOBODY, q->key, NOBODY, &first) &&
	       first != NULL && (first->held || first->has_state);
}

void queue_age_cursor(const struct locks *l, struct wait_queue *q, uint64_t now)
{
	/* A repair changes no key, so it marks no job. */
	if (q->cursor != NULL && q->cursor->rewind_ms != 0 &&
	    now >= q->cursor->rewind_ms) {
		q->cursor->rewind_ms = 0;
		job_cursor_rewind(q->cursor, q->key);
	}
	if (q->cursor != NULL && now >= q->cursor->used_ms + CURSOR_KEEP_MS) {
		q->cursor->used_ms = now;
		if (!needs_cursor(l, q)) {
			job_cursor_free(q->cursor);
			q->cursor = NULL;
		}
	}
}
