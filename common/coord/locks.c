/*
 * locks.c - see locks.h.
 */
#include "coord/locks.h"

#include "base/err.h"
#include "coord/lock_table.h"
#include "coord/lock_waits.h"
#include "coord/queues.h"
#include "fs/holders.h"
#include "ops/floor.h"
#include "ops/ops.h"
#include "txn/lock_name.h"

#include <stdlib.h>
#include <sys/param.h>

/* Between two looks at the waiters. */
#define LOOK_MS 50u

/* Between two tests of a holder's flag. */
#define PROBE_MS 250u

/* The work of one call, in units of one lock or job examined: about 1 us. */
#define BUDGET 2048u
#define PURGE_COST 248u /* for reading a job that may be on disk */

/* An unlock by prefix. */
struct departure {
	struct task task;
	uint64_t request;   /* its number: later grants stay */
	struct buf after;   /* the last name that was examined */
	struct reply reply; /* so far */
};

void locks_init(struct locks *l,
		void (*run)(void *arg, const struct request *req,
			    struct reply *reply),
		void *arg)
{
	*l = (struct locks){.run = run, .arg = arg};
	buf_init(&l->load_from);
	buf_init(&l->states_from);
	STAILQ_INIT(&l->departures);
	STAILQ_INIT(&l->delayed);
	waiters_init(&l->waiters);
}

/* ---- those who wait ---- */

/* `yields`: somebody waits before it. */
static bool try_lock(struct locks *l, uint64_t now, const struct request *req,
		     bool yields, struct reply *reply)
{
	struct request own = *req;

	own.job.yields = yields;
	locks_execute(l, &own, reply);
	if (reply->code == 0)
		locks_note_grant(l, req->changes[0].key, now, req);
	return reply->code == 0;
}

/* Those who wait get the lock in their order, as long as it admits them. One
 * who has yet to ask again is passed only if the lock is free. */
static void pass_on(struct locks *l, struct slice name, uint64_t now)
{
	struct wait_queue *q = waiters_find(&l->waiters, WAIT_KEY, name);
	bool yields = false;
	struct waiter *w, *after;
	struct reply reply;

	if (q == NULL)
		return;
	for (w = TAILQ_FIRST(&q->waiters); w != NULL && !locks_is_held(l, name);
	     w = after) {
		after = TAILQ_NEXT(w, next);
		yields |= !lock_wait_is_open(w);
		if (!lock_wait_is_open(w))
			continue;
		if (!try_lock(l, now, task_request(&w->task), yields, &reply) &&
		    reply.code == KV_ECONDITION)
			break;
		waiters_remove(&l->waiters, q, w, &reply);
		if (l->budget == 0 && !locks_is_held(l, name)) {
			waiters_wake_queue(&l->waiters, q);
			break;
		}
	}
	waiters_prune(&l->waiters, q);
}

static void serve(void *arg, struct wait_queue *q, uint64_t now)
{
	if (q->kind == WAIT_KEY)
		pass_on(arg, q->key, now);
	else
		queue_hand_out(arg, q, now);
}

void locks_key_changed(void *arg, struct slice key)
{
	struct locks *l = arg;
	size_t skip = sizeof(LOCK_KEY_PREFIX) - 1;
	struct lease *job =
		l->leases.states != 0 ? lease_find(&l->leases, key) : NULL;

	if (job != NULL)
		lease_set_state(&l->leases, job, job->has_state, true);
	if (!STAILQ_EMPTY(&l->delayed))
		queue_delayed_changed(l, key);
	if (TAILQ_EMPTY(&l->waiters.all))
		return;
	/* A job is also free again when its lock goes. */
	if (slice_has_prefix(key, slice_of(LOCK_KEY_PREFIX, skip)))
		key = slice_of(key.data + skip, key.len - skip);
	waiters_key_changed(&l->waiters, key);
}

/* ---- requests ---- */

static void expire(struct locks *l, struct lease *lock, uint64_t now);

static bool is_abandoned(const struct locks *l, const struct lease *lock)
{
	return lock != NULL && lock->held &&
	       holders_is_dead(l->holders, lock->flag);
}

/* On a plain directory, a request does not wait for the next probe. */
static void expire_abandoned(struct locks *l, struct slice name, uint64_t now)
{
	struct lease *lock = lease_find(&l->leases, name);
	struct buf seats = {0}, after = {0};

	if (is_abandoned(l, lock))
		expire(l, lock, now);
	buf_append_slice(&seats, name);
	buf_append_char(&seats, '\0');
	while (l->budget > 0 && !buf_failed(&seats) && !buf_failed(&after) &&
	       leases_next(&l->leases, NOBODY, buf_slice(&seats),
			   buf_slice(&after), &lock) &&
	       lock != NULL) {
		buf_clear(&after);
		buf_append_slice(&after, lock->name);
		locks_spend(l, RUN_COST);
		if (is_abandoned(l, lock))
			expire(l, lock, now);
	}
	buf_release(&seats);
	buf_release(&after);
}

static void lock_one(struct locks *l, uint64_t now, const struct request *req,
		     coord_reply_fn *fn, void *arg)
{
	const struct change *c = req->changes;
	const struct wait_queue *q;
	const struct waiter *first;
	struct reply reply;

	if (req->token == 0 && l->holders != NULL)
		expire_abandoned(l, seat_read(c->key).lock, now);
	q = req->token == 0 ? lock_wait_queue(&l->waiters, req) : NULL;
	first = q != NULL ? TAILQ_FIRST(&q->waiters) : NULL;
	if (try_lock(l, now, req,
		     first != NULL &&
			     !slice_eq(first->task.req->changes[0].value,
				       c->value),
		     &reply) &&
	    q != NULL)
		lock_wait_cancel(&l->waiters, req); /* its place */
	if (reply.code != KV_ECONDITION || req->token != 0 ||
	    !locks_begin_wait(l, now, req, false, fn, arg))
		fn(arg, req, &reply);
}

/* The lock has been released in the store. */
static void note_free(struct locks *l, struct lease *lock, uint64_t now)
{
	lock->held = false;
	pass_on(l, seat_read(lock->name).lock, now);
	locks_drop_if_idle(l, lock);
}

/* An unlock has released the lock, or left it to nobody for a backoff. */
static void note_unlock(struct locks *l, struct lease *lock, uint64_t now,
			const struct job_outcome *job)
{
	lease_set_state(&l->leases, lock, job->has_state, lock->suspect);
	if (job->wait_ms != 0)
		locks_note_wait(l, lock->name, now, job);
	else
		note_free(l, lock, now);
}

static void unlock_one(struct locks *l, uint64_t now, const struct request *req,
		       coord_reply_fn *fn, void *arg)
{
	const struct change *c = req->changes;
	struct lease *lock = lease_find(&l->leases, c->key);
	struct reply reply;

	lock_wait_cancel(&l->waiters, req);
	locks_execute(l, req, &reply);
	fn(arg, req, &reply);
	if (lock == NULL || reply.code != 0 || reply.count == 0)
		return;
	note_unlock(l, lock, now, &reply.job);
}

static void depart_from(struct locks *l, struct departure *d,
			struct lease *lock, uint64_t now,
			const struct request *req)
{
	struct change change = {
		.key = lock->name,
		.value = req->changes[0].value,
	};
	struct request part = {
		.op = OP_UNLOCK,
		.rights = req->rights,
		.changes = &change,
		.nchanges = 1,
		.job.end = req->job.end,
		.job.status = req->job.status,
	};
	struct reply one;

	locks_execute(l, &part, &one);
	if (one.code != 0 || one.count == 0)
		return;
	one.count += d->reply.count;
	d->reply = one;
	d->reply.made = slice_of(NULL, 0);
	note_unlock(l, lock, now, &one.job);
}

/* Releases some of the holder's locks. True: the reply is final. */
static bool depart(struct locks *l, struct departure *d, uint64_t now,
		   const struct request *req)
{
	struct lease *lock;

	while (!l->loading && l->budget > 0) {
		if (buf_failed(&d->after) ||
		    !leases_next(&l->leases, req->changes[0].value,
				 req->range.prefix, buf_slice(&d->after),
				 &lock)) {
			d->reply = *NO_MEMORY;
			return true;
		}
		if (lock == NULL)
			return true;
		buf_clear(&d->after);
		buf_append_slice(&d->after, lock->name);
		locks_spend(l, 1);
		if (lock->granted < d->request)
			depart_from(l, d, lock, now, req);
	}
	return false;
}

/* Moves a departure to the list. False: its reply says why not. */
static bool keep_departure(struct locks *l, struct departure *d,
			   const struct request *req)
{
	struct departure *kept = l->closed ? NULL : malloc(sizeof(*kept));

	if (kept == NULL || task_keep(&d->task, req) != 0) {
		d->reply = l->closed ? *LEADER_CHANGED : *NO_MEMORY;
		free(kept);
		return false;
	}
	*kept = *d;
	STAILQ_INSERT_TAIL(&l->departures, &kept->task, next);
	return true;
}

static struct departure *first_departure(const struct locks *l)
{
	return (struct departure *)STAILQ_FIRST(&l->departures);
}

static void end_departure(struct locks *l, const struct reply *reply)
{
	struct departure *d = first_departure(l);

	STAILQ_REMOVE_HEAD(&l->departures, next);
	task_reply(&d->task, reply);
	task_release(&d->task);
	buf_release(&d->after);
	free(d);
}

/* Whatever that holder has of the queue, or waits for. */
static void leave_queue(struct locks *l, uint64_t now,
			const struct request *req, coord_reply_fn *fn,
			void *arg)
{
	struct departure d = {
		.task = {.fn = fn, .arg = arg},
		.request = l->requests,
		.reply.op = OP_UNLOCK,
	};

	buf_init(&d.after);
	lock_wait_cancel(&l->waiters, req);
	if (!depart(l, &d, now, req) && keep_departure(l, &d, req))
		return;
	fn(arg, req, &d.reply);
	buf_release(&d.after);
}

/* Each worker asks when it ends, and there may be many old dead letters. */
static void list_deaths(struct locks *l, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	struct request own = *req;
	struct reply reply;

	if (l->deaths_until != 0 && req->job.after >= l->deaths_until)
		own.job.after = UINT64_MAX;
	locks_execute(l, &own, &reply);
	if (reply.code == 0 && l->deaths_until == 0)
		l->deaths_until = reply.version;
	fn(arg, req, &reply);
}

void locks_submit(struct locks *l, uint64_t now_ms, const struct request *req,
		  coord_reply_fn *fn, void *arg)
{
	l->budget = BUDGET;
	l->requests++;
	/* The ticks continue that. A renewal may run during a long write. */
	if (!l->loading && !request_renews(req))
		locks_learn(l, now_ms);
	if (req->op == OP_LOCK)
		lock_one(l, now_ms, req, fn, arg);
	else if (req->op == OP_TAKE)
		queue_take(l, now_ms, req, fn, arg);
	else if (req->op == OP_PUSH)
		queue_push_delayed(l, now_ms, req, fn, arg);
	else if (req->op == OP_LOCKS)
		list_deaths(l, req, fn, arg);
	else if (req->range.prefix.len != 0)
		leave_queue(l, now_ms, req, fn, arg);
	else
		unlock_one(l, now_ms, req, fn, arg);
}

/* ---- stale job state ---- */

/* Loads the next page of the jobs that have state. Any of them may have changed
 * while nobody was watching. Pages overlap by one. */
static void learn_states(struct locks *l)
{
	const struct request req = {
		.op = OP_LOCKS,
		.range = {.from = buf_slice(&l->states_from),
			  .limit = LOAD_PAGE},
		.job.action = JOB_NAMES,
	};
	struct reply reply;

	locks_execute(l, &req, &reply);
	l->stalled = reply.code != 0;
	for (size_t i = 0; !l->stalled && i < reply.nitems; i++) {
		struct lease *job = lease_get(&l->leases, reply.items[i].key);

		l->stalled = job == NULL;
		if (job == NULL)
			break;
		lease_set_state(&l->leases, job, true, true);
		locks_drop_if_idle(l, job);
		locks_spend(l, 2);
	}
	if (l->stalled)
		return;
	l->states_known = reply.nitems < LOAD_PAGE;
	buf_clear(&l->states_from);
	if (!l->states_known)
		buf_append_slice(&l->states_from,
				 reply.items[LOAD_PAGE - 1].key);
}

static void purge(struct locks *l, struct lease *job, uint64_t now)
{
	struct change change = {.key = job->name};
	const struct request req = {
		.op = OP_UNLOCK,
		.changes = &change,
		.nchanges = 1,
		.job.action = JOB_PURGE,
	};
	struct reply reply;

	locks_execute(l, &req, &reply);
	if (reply.code != 0 || !reply.job.is_gone)
		locks_spend(l, PURGE_COST);
	l->stalled = reply.code != 0 && reply.code != KV_EDAMAGED;
	lease_set_state(&l->leases, job, reply.code != 0 || reply.job.has_state,
			l->stalled);
	if (reply.code == 0 && reply.count != 0)
		note_free(l, job, now);
	else
		locks_drop_if_idle(l, job);
}

void locks_look(struct locks *l, uint64_t now_ms)
{
	l->budget = BUDGET;
	waiters_serve(&l->waiters, now_ms, serve, l);
	queue_time_delayed(l, now_ms);
	while (l->budget > 0 && locks_check_states(l)) {
		if (LIST_EMPTY(&l->leases.suspects))
			learn_states(l);
		else
			purge(l, LIST_FIRST(&l->leases.suspects), now_ms);
	}
}

/* ---- time ---- */

static void expire(struct locks *l, struct lease *lock, uint64_t now)
{
	struct change change = {.key = lock->name};
	struct request req = {
		.op = OP_UNLOCK,
		.changes = &change,
		.nchanges = 1,
		.job.end = JOB_DIED,
		.job.unconfirmed = !lock->renewed,
		.job.found_dead = lock->flag != 0 && lock->granted == 0,
	};
	struct reply reply;

	locks_execute(l, &req, &reply);
	if (reply.code == 0) {
		/* Without a lock in the store, its state was not examined. */
		reply.job.has_state |= reply.count == 0 && lock->has_state;
		note_unlock(l, lock, now, &reply.job);
	} else if (!lease_schedule(&l->leases, lock, now + LOOK_MS)) {
		lock->held = false;
		l->damaged = true;
	}
}

static void expire_leases(struct locks *l, uint64_t now)
{
	struct lease *lock;

	while ((lock = leases_due(&l->leases, now)) != NULL && l->budget > 0) {
		locks_spend(l, 1);
		if (!lock->held) {
			lease_drop(&l->leases, lock);
		} else if (now >= lock->ends_ms || is_abandoned(l, lock)) {
			expire(l, lock, now);
		} else if (!lease_schedule(
				   &l->leases, lock,
				   MIN(now + PROBE_MS, lock->ends_ms))) {
			lock->held = false;
			l->damaged = true;
		}
	}
	l->backlog = lock != NULL;
}

static void look_at_waiters(struct locks *l, struct wait_queue *q, uint64_t now)
{
	lock_waits_time_out(&l->waiters, q, now);
	queue_age_cursor(l, q, now);
	waiters_prune(&l->waiters, q);
}

void locks_tick(struct locks *l, uint64_t now_ms)
{
	struct wait_queue *q, *next_queue;
	struct departure *d;

	if (now_ms < l->look_ms && !locks_have_work(l))
		return;
	l->budget = BUDGET;
	if (now_ms >= l->look_ms) {
		l->look_ms = now_ms + LOOK_MS;
		l->known = l->known && !l->damaged;
		l->stalled = false;
		for (q = TAILQ_FIRST(&l->waiters.all); q != NULL;
		     q = next_queue) {
			next_queue = TAILQ_NEXT(q, all);
			look_at_waiters(l, q, now_ms);
		}
	}
	locks_learn(l, now_ms);
	expire_leases(l, now_ms);
	while ((d = first_departure(l)) != NULL &&
	       depart(l, d, now_ms, task_request(&d->task)))
		end_departure(l, &d->reply);
	locks_look(l, now_ms);
}

void locks_end(struct locks *l)
{
	waiters_end(&l->waiters, LEADER_CHANGED);
	while (first_departure(l) != NULL)
		end_departure(l, LEADER_CHANGED);
	queue_forget_delayed(l);
	leases_release(&l->leases);
	buf_release(&l->load_from);
	buf_release(&l->states_from);
	l->deaths_until = 0;
	l->states_known = l->stalled = false;
	l->known = l->loading = l->loaded = l->backlog = false;
}
