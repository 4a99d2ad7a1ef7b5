/*
 * locks.c - see locks.h.
 */
#include "coord/locks.h"

#include "base/err.h"
#include "coord/lock_waits.h"
#include "fs/holders.h"
#include "ops/floor.h"
#include "ops/ops.h"

#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

/* Between two looks at the waiters. */
#define LOOK_MS 50u

/* Between two tests of a holder's flag. */
#define PROBE_MS 250u

/* The work of one call, in units of one lock or job examined: about 1 us. */
#define BUDGET 2048u
#define RUN_COST 8u	/* of a request to the store */
#define PURGE_COST 248u /* more, for reading a job that may be on disk */
/* Locks that one request to the store loads, and jobs that it examines. */
#define LOAD_PAGE 512u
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

#define NOBODY slice_of(NULL, 0)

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
	waiters_init(&l->waiters);
}

static void spend(struct locks *l, uint64_t work)
{
	l->budget -= work < l->budget ? (size_t)work : l->budget;
}

/* ---- damage ---- */

static bool is_held(const struct locks *l, struct slice name)
{
	const struct lease *lock = lease_find(&l->leases, name);

	return lock != NULL && lock->held;
}

static uint32_t hash_claim(const struct change *c)
{
	return (uint32_t)XXH3_64bits_withSeed(
		c->value.data, c->value.len,
		XXH3_64bits(c->key.data, c->key.len));
}

/* Whether the holder that an unlock names may have the lock. */
static bool may_hold(const struct locks *l, const struct change *c)
{
	uint32_t hash = hash_claim(c);
	struct lease *first;

	if (c->value.len == 0)
		return true;
	if (is_held(l, c->key))
		return leases_next(&l->leases, c->value, c->key, NOBODY,
				   &first) &&
		       first != NULL && slice_eq(first->name, c->key);
	for (size_t i = 0; i < LOCKS_REFUSED_MAX && i < l->refusals; i++)
		if (l->refused[i] == hash)
			return false;
	return true;
}

/* The owner's `run` reports only damage that it cannot repair. A damaged lock
 * whose lease is known is like any other that is held. */
static void meet_damage(struct locks *l, struct request *req,
			struct reply *reply)
{
	if (req->op == OP_LOCK && req->token == 0) {
		l->refused[l->refusals++ % LOCKS_REFUSED_MAX] =
			hash_claim(req->changes);
		if (is_held(l, req->changes[0].key))
			reply->code = KV_ECONDITION;
	} else if (req->op == OP_TAKE ||
		   (req->op == OP_UNLOCK && may_hold(l, req->changes))) {
		req->job.lenient = true;
		l->run(l->arg, req, reply);
		if (reply->code == KV_EDAMAGED && is_held(l, reply->made))
			reply->code = KV_ECONDITION;
	}
}

/* Its state is to be deleted when the dead letter is. */
static void note_dead_letter(struct locks *l, struct slice key)
{
	struct lease *job = lease_get(&l->leases, key);

	if (job != NULL)
		lease_set_state(&l->leases, job, true, job->suspect);
	if (job == NULL ||
	    (!job->held && !lease_schedule(&l->leases, job, UINT64_MAX)))
		l->states_known = false;
}

/* A new grant has its time in the store. */
static bool is_renewal(const struct request *req, const struct reply *reply)
{
	return reply->code == 0 && !reply->wrote &&
	       (req->op == OP_LOCK ||
		(req->op == OP_TAKE && reply->nitems != 0));
}

/* True if it had to pass over damage. */
static bool execute(struct locks *l, const struct request *req,
		    struct reply *reply)
{
	struct request own = *req;

	own.progress = NULL;
	spend(l, RUN_COST);
	l->run(l->arg, &own, reply);
	if (reply->code == KV_EDAMAGED)
		meet_damage(l, &own, reply);
	/* A full disk, for example. The job must not block its queue. */
	if (reply->code != 0 && reply->job.moved) {
		own.job.stays = true;
		l->run(l->arg, &own, reply);
	}
	if (reply->code == 0 && reply->job.moved)
		note_dead_letter(l, reply->job.dead);
	if (l->holders != NULL && is_renewal(req, reply) &&
	    holders_flag(l->holders, req->changes[0].value) == 0)
		holders_note_renewal(l->holders);
	return req->op != OP_PUSH && own.job.lenient;
}

/* ---- leases ---- */

/* Without memory to track the lock, all are loaded again later, and this is
 * NULL. */
static struct lease *hold(struct locks *l, struct slice name,
			  struct slice holder, uint64_t until_ms)
{
	struct lease *lock = lease_get(&l->leases, name);

	if (lock != NULL)
		lock->held = lease_assign(&l->leases, lock, holder) &&
			     lease_schedule(&l->leases, lock, until_ms);
	if (lock != NULL && lock->held) {
		lock->flag = 0;
		lock->ends_ms = until_ms;
		return lock;
	}
	l->damaged = true;
	l->states_known = false;
	return NULL;
}

static off_t flag_of(const struct locks *l, struct slice holder)
{
	return l->holders != NULL ? holders_flag(l->holders, holder) : 0;
}

/* The holder has so much time from now on, if it lives. */
static struct lease *note_held(struct locks *l, struct slice name,
			       struct slice holder, uint64_t now,
			       uint64_t ttl_ms)
{
	uint64_t ends_ms = now + ttl_ms + LOCK_SLACK_MS;
	off_t flag = flag_of(l, holder);
	struct lease *lock = hold(l, name, holder, flag != 0 ? now : ends_ms);

	if (lock != NULL) {
		lock->flag = flag;
		lock->ends_ms = ends_ms;
	}
	return lock;
}

/* At least so much of a stored lock's lease has passed under earlier servers.
 */
static uint64_t time_used(const struct locks *l, const struct lock_facts *lock,
			  uint64_t wall_ms)
{
	if (l->holders == NULL || l->loaded || flag_of(l, lock->holder) != 0 ||
	    wall_ms < lock->since_ms)
		return 0;
	return MIN(l->holders->unrenewed_ms, wall_ms - lock->since_ms);
}

static struct lease *note_grant(struct locks *l, struct slice name,
				uint64_t now, const struct request *req)
{
	struct lease *lock =
		note_held(l, name, req->changes[0].value, now, req->ttl_ms);

	if (lock != NULL)
		lock->granted = l->requests;
	return lock;
}

/* A free lock stays in the table only while its job has state. */
static void drop_if_idle(struct locks *l, struct lease *lock)
{
	if (lock->held)
		return;
	(void)lease_assign(&l->leases, lock, NOBODY);
	if (lock->has_state)
		(void)lease_schedule(&l->leases, lock, UINT64_MAX);
	else
		lease_drop(&l->leases, lock);
}

/* The job is locked without a holder: for a delay, or a backoff. */
static void note_wait(struct locks *l, struct slice name, uint64_t now,
		      const struct job_outcome *job)
{
	struct lease *lock = hold(l, name, NOBODY, now + job->wait_ms);

	if (lock != NULL)
		lease_set_state(&l->leases, lock, job->has_state,
				lock->suspect);
}

static void learn_one(struct locks *l, const struct item *item, uint64_t now,
		      uint64_t wall_ms)
{
	const struct lease *lock = lease_find(&l->leases, item->key);
	struct lock_facts facts;

	/* What cannot be read cannot be ended either, until it heals. */
	l->damaged = l->damaged || item->damaged;
	if (item->damaged || (lock != NULL && lock->held))
		return;
	facts = lock_read(item->value);
	if (facts.holder.len == 0)
		hold(l, item->key, NOBODY,
		     now + lock_wait_left_ms(&facts, wall_ms));
	else if (time_used(l, &facts, wall_ms) > facts.ttl_ms + LOCK_SLACK_MS)
		hold(l, item->key, facts.holder, now);
	else
		note_held(l, item->key, facts.holder, now, facts.ttl_ms);
}

/* Loads the next page of the store's locks. Pages overlap by one. */
static void learn(struct locks *l, uint64_t now)
{
	struct request req = {
		.op = OP_LOCKS,
		.range = {.from = buf_slice(&l->load_from), .limit = LOAD_PAGE},
	};
	struct reply reply;

	if (l->known)
		return;
	l->damaged = l->damaged && req.range.from.len != 0;
	execute(l, &req, &reply);
	l->loading = false;
	if (reply.code != 0)
		return;
	for (size_t i = 0; i < reply.nitems; i++)
		learn_one(l, &reply.items[i], now, reply.count);
	spend(l, 2 * reply.nitems);
	l->known = reply.nitems < LOAD_PAGE;
	l->loaded = l->loaded || l->known;
	l->loading = !l->loaded;
	buf_clear(&l->load_from);
	if (!l->known)
		buf_append_slice(&l->load_from, reply.items[LOAD_PAGE - 1].key);
}

/* ---- those who wait ---- */

#define REFUSAL(code_, why) \
	(&(struct reply){.op = OP_LOCK, .code = (code_), .message = (why)})

#define NO_MEMORY REFUSAL(KV_ENOMEM, "out of memory")
#define LEADER_CHANGED \
	REFUSAL(KV_EUNAVAILABLE, "the leader changed; request the lock again")

/* False: it does not wait. */
static bool begin_wait(struct locks *l, uint64_t now, const struct request *req,
		       bool searching, coord_reply_fn *fn, void *arg)
{
	return (req->wait_ms != 0 || searching) && !l->closed &&
	       lock_wait_begin(&l->waiters, now, req, searching, fn, arg);
}

/* If the lock is free, the first who waits gets it. */
static void pass_on(struct locks *l, struct slice name, uint64_t now)
{
	struct wait_queue *q = waiters_find(&l->waiters, WAIT_KEY, name);
	bool held = is_held(l, name);
	struct waiter *w, *after;
	struct reply reply;

	if (q == NULL)
		return;
	for (w = TAILQ_FIRST(&q->waiters); w != NULL && !held; w = after) {
		after = TAILQ_NEXT(w, next);
		if (!lock_wait_is_open(w))
			continue;
		execute(l, task_request(&w->task), &reply);
		/* Its lease has not been loaded yet. */
		if (l->loading && reply.code == KV_ECONDITION)
			break;
		held = reply.code == 0;
		if (held)
			note_grant(l, name, now, w->task.req);
		waiters_remove(&l->waiters, q, w, &reply);
	}
	waiters_prune(&l->waiters, q);
}

/* ---- queues ---- */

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
static struct job_cursor *cursor_of(struct locks *l, struct slice prefix,
				    uint64_t now, bool wanted)
{
	struct wait_queue *q =
		wanted ? waiters_get(&l->waiters, WAIT_PREFIX, prefix)
		       : waiters_find(&l->waiters, WAIT_PREFIX, prefix);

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
	struct job_cursor *c = cursor_of(l, req->range.prefix, now, false);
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
	lenient = execute(l, &part, reply);
	if (reply->code != 0 && reply->code != KV_ECONDITION)
		return true;
	spend(l, reply->count);
	if (reply->code == 0 && req->job.action == JOB_PEEK)
		return true; /* the free job must stay ahead of the cursor */
	spent = reply->code == 0 &&
		(reply->job.moved || reply->job.wait_ms != 0);
	if (spent && !reply->job.moved)
		note_wait(l, reply->cursor, now, &reply->job);
	more = reply->code != 0 && reply->count == part.range.limit;
	if (c == NULL && reply->count >= CURSOR_FROM)
		c = cursor_of(l, req->range.prefix, now, true);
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
	struct job_cursor *c = cursor_of(l, req->range.prefix, now, false);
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
	lock = note_grant(l, reply->items[0].key, now, req);
	reply->count = reply->job.attempts - 1;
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

static void hand_out_jobs(struct locks *l, struct wait_queue *q, uint64_t now)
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

static void serve(void *arg, struct wait_queue *q, uint64_t now)
{
	if (q->kind == WAIT_KEY)
		pass_on(arg, q->key, now);
	else
		hand_out_jobs(arg, q, now);
}

void locks_key_changed(void *arg, struct slice key)
{
	struct locks *l = arg;
	size_t skip = sizeof(LOCK_KEY_PREFIX) - 1;
	struct lease *job =
		l->leases.states != 0 ? lease_find(&l->leases, key) : NULL;

	if (job != NULL)
		lease_set_state(&l->leases, job, job->has_state, true);
	if (TAILQ_EMPTY(&l->waiters.all))
		return;
	/* A job is also free again when its lock goes. */
	if (slice_has_prefix(key, slice_of(LOCK_KEY_PREFIX, skip)))
		key = slice_of(key.data + skip, key.len - skip);
	waiters_key_changed(&l->waiters, key);
}

static void take_one(struct locks *l, uint64_t now, const struct request *req,
		     coord_reply_fn *fn, void *arg)
{
	struct reply reply;
	enum take_result result = take(l, now, req, &reply);
	bool searching = result == TAKE_UNFINISHED;

	if (searching) /* for the case that it cannot wait */
		reply = l->closed ? *LEADER_CHANGED : *NO_MEMORY;
	if (result == TAKE_ANSWERED ||
	    !begin_wait(l, now, req, searching, fn, arg))
		fn(arg, req, &reply);
	else if (searching)
		waiters_wake_queue(&l->waiters,
				   waiters_find(&l->waiters, WAIT_PREFIX,
						req->range.prefix));
}

/* Also moves the queue's cursor past the jobs that were delayed before, so that
 * the next take need not pass them all. */
static void push_delayed(struct locks *l, uint64_t now,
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

	buf_init(&from);
	if (req->rights == NULL ||
	    rights_cover(req->rights, RIGHT_WRITE, &peek.range))
		(void)search_step(l, now, &peek, &from, &reply);
	buf_release(&from);
	execute(l, req, &reply);
	if (reply.code == 0 && reply.job.wait_ms != 0) { /* else a repeat */
		char key[LOCK_NAME_MAX + SERIAL_DIGITS];

		for (size_t i = 0; i < req->nchanges; i++)
			note_wait(l,
				  push_key(reply.made, i, req->nchanges, key),
				  now, &reply.job);
	}
	fn(arg, req, &reply);
}

/* ---- requests ---- */

static void expire(struct locks *l, struct lease *lock, uint64_t now);

static bool is_abandoned(const struct locks *l, const struct lease *lock)
{
	return lock != NULL && lock->held &&
	       holders_is_dead(l->holders, lock->flag);
}

static void lock_one(struct locks *l, uint64_t now, const struct request *req,
		     coord_reply_fn *fn, void *arg)
{
	struct lease *lock = lease_find(&l->leases, req->changes[0].key);
	struct reply reply;

	if (req->token == 0 && is_abandoned(l, lock))
		expire(l, lock, now);
	execute(l, req, &reply);
	if (reply.code == 0)
		note_grant(l, req->changes[0].key, now, req);
	if (reply.code != KV_ECONDITION || req->token != 0 ||
	    !begin_wait(l, now, req, false, fn, arg))
		fn(arg, req, &reply);
}

/* The lock has been released in the store. */
static void note_free(struct locks *l, struct lease *lock, uint64_t now)
{
	lock->held = false;
	pass_on(l, lock->name, now);
	drop_if_idle(l, lock);
}

/* An unlock has released the lock, or left it to nobody for a backoff. */
static void note_unlock(struct locks *l, struct lease *lock, uint64_t now,
			const struct job_outcome *job)
{
	lease_set_state(&l->leases, lock, job->has_state, lock->suspect);
	if (job->wait_ms != 0)
		note_wait(l, lock->name, now, job);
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
	execute(l, req, &reply);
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

	execute(l, &part, &one);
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
		spend(l, 1);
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

void locks_submit(struct locks *l, uint64_t now_ms, const struct request *req,
		  coord_reply_fn *fn, void *arg)
{
	l->budget = BUDGET;
	l->requests++;
	/* The ticks continue that. A renewal may run during a long write. */
	if (!l->loading && !request_renews(req))
		learn(l, now_ms);
	if (req->op == OP_LOCK)
		lock_one(l, now_ms, req, fn, arg);
	else if (req->op == OP_TAKE)
		take_one(l, now_ms, req, fn, arg);
	else if (req->op == OP_PUSH)
		push_delayed(l, now_ms, req, fn, arg);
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

	execute(l, &req, &reply);
	l->stalled = reply.code != 0;
	for (size_t i = 0; !l->stalled && i < reply.nitems; i++) {
		struct lease *job = lease_get(&l->leases, reply.items[i].key);

		l->stalled = job == NULL;
		if (job == NULL)
			break;
		lease_set_state(&l->leases, job, true, true);
		drop_if_idle(l, job);
		spend(l, 2);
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

	spend(l, PURGE_COST);
	execute(l, &req, &reply);
	l->stalled = reply.code != 0 && reply.code != KV_EDAMAGED;
	lease_set_state(&l->leases, job, reply.code != 0 || reply.job.has_state,
			l->stalled);
	if (reply.code == 0 && reply.count != 0)
		note_free(l, job, now);
	else
		drop_if_idle(l, job);
}

void locks_look(struct locks *l, uint64_t now_ms)
{
	l->budget = BUDGET;
	waiters_serve(&l->waiters, now_ms, serve, l);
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
	};
	struct reply reply;

	execute(l, &req, &reply);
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
		spend(l, 1);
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

/* Without its cursor, the next take would pass all locked jobs again. */
static bool needs_cursor(const struct locks *l, const struct wait_queue *q)
{
	struct lease *first;

	return leases_next(&l->leases, NOBODY, q->key, NOBODY, &first) &&
	       first != NULL && (first->held || first->has_state);
}

static void look_at_waiters(struct locks *l, struct wait_queue *q, uint64_t now)
{
	lock_waits_time_out(&l->waiters, q, now);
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
	learn(l, now_ms);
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
	leases_release(&l->leases);
	buf_release(&l->load_from);
	buf_release(&l->states_from);
	l->states_known = l->stalled = false;
	l->known = l->loading = l->loaded = l->backlog = false;
}
