/*
 * lock_table.c - see lock_table.h.
 */
#include "coord/lock_table.h"

#include "coord/lock_waits.h"
#include "fs/holders.h"
#include "ops/ops.h"

#include <sys/param.h>
#include <xxhash.h>

void locks_spend(struct locks *l, uint64_t work)
{
	l->budget -= work < l->budget ? (size_t)work : l->budget;
}

/* ---- damage ---- */

bool locks_is_held(const struct locks *l, struct slice name)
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
	if (locks_is_held(l, c->key))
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
		if (locks_is_held(l, req->changes[0].key))
			reply->code = KV_ECONDITION;
	} else if (req->op == OP_TAKE ||
		   (req->op == OP_UNLOCK && may_hold(l, req->changes))) {
		req->job.lenient = true;
		l->run(l->arg, req, reply);
		if (reply->code == KV_EDAMAGED && locks_is_held(l, reply->made))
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

bool locks_execute(struct locks *l, const struct request *req,
		   struct reply *reply)
{
	struct request own = *req;

	own.progress = NULL;
	locks_spend(l, RUN_COST);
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
	if (reply->job.died)
		l->deaths_until = 0;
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
		lock->renewed = false;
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

struct lease *locks_note_grant(struct locks *l, struct slice name, uint64_t now,
			       const struct request *req)
{
	struct lease *lock =
		note_held(l, name, req->changes[0].value, now, req->ttl_ms);

	if (lock != NULL) {
		lock->granted = l->requests;
		lock->renewed = req->token != 0;
	}
	return lock;
}

void locks_drop_if_idle(struct locks *l, struct lease *lock)
{
	if (lock->held)
		return;
	(void)lease_assign(&l->leases, lock, NOBODY);
	if (lock->has_state)
		(void)lease_schedule(&l->leases, lock, UINT64_MAX);
	else
		lease_drop(&l->leases, lock);
}

void locks_note_wait(struct locks *l, struct slice name, uint64_t now,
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

void locks_learn(struct locks *l, uint64_t now)
{
	struct request req = {
		.op = OP_LOCKS,
		.range = {.from = buf_slice(&l->load_from), .limit = LOAD_PAGE},
	};
	struct reply reply;

	if (l->known)
		return;
	l->damaged = l->damaged && req.range.from.len != 0;
	locks_execute(l, &req, &reply);
	l->loading = false;
	if (reply.code != 0)
		return;
	for (size_t i = 0; i < reply.nitems; i++)
		learn_one(l, &reply.items[i], now, reply.count);
	locks_spend(l, 2 * reply.nitems);
	l->known = reply.nitems < LOAD_PAGE;
	l->loaded = l->loaded || l->known;
	l->loading = !l->loaded;
	buf_clear(&l->load_from);
	if (!l->known)
		buf_append_slice(&l->load_from, reply.items[LOAD_PAGE - 1].key);
}

bool locks_begin_wait(struct locks *l, uint64_t now, const struct request *req,
		      bool searching, coord_reply_fn *fn, void *arg)
{
	return (req->wait_ms != 0 || searching) && !l->closed &&
	       lock_wait_begin(&l->waiters, now, req, searching, fn, arg);
}
