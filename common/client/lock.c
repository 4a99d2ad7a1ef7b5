/*
 * lock.c - see lock.h.
 */
#include "client/lock.h"

#include "base/err.h"
#include "client/client.h"
#include "ops/ops.h"
#include "txn/lock_name.h"
#include "txn/name.h"

#include <assert.h>
#include <bsd/stdlib.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

/* Between two tries while no server answers. */
#define PAUSE_MS 50
#define REDIAL_MS 1000u
#define HOLDS_PAGE 16u

/* A report waits this much longer for a server that cannot start yet. */
#define DELAY_MAX_MS 60000u

/* As long as it can be without an answer. */
#define FOREVER UINT64_MAX

uint64_t lock_clock_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_BOOTTIME, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

int lock_name_holder(struct buf *out)
{
	char host[256] = "";
	uint64_t random;

	gethostname(host, sizeof(host) - 1);
	arc4random_buf(&random, sizeof(random));
	buf_printf(out, "%s\t%d\t%016llx", host, (int)getpid(),
		   (unsigned long long)random);
	return buf_failed(out)
		       ? err_sys(ENOMEM,
				 "cannot build the lock holder's identity")
		       : 0;
}

int lock_refuse_masterless(kv *db, const char *what)
{
	bool has_queues;
	int r = client_has_queues(db, &has_queues);

	return r != 0 || has_queues
		       ? r
		       : err_set(KV_EUSAGE,
				 "a masterless cluster does not support %s",
				 what);
}

static int keep_job(struct client_queue *q, const struct reply *reply)
{
	const struct item *item = reply->items;

	if (reply->nitems == 0)
		return err_set(KV_ENOTFOUND, "no job is available");
	if (!slice_has_prefix(item->key, q->prefix))
		return err_set(KV_EPROTO,
			       "invalid reply: a job of another queue");
	buf_clear(&q->key);
	buf_clear(&q->value);
	buf_append_slice(&q->key, item->key);
	buf_append_slice(&q->value, item->value);
	buf_append_char(&q->key, '\0');
	buf_append_char(&q->value, '\0');
	if (buf_failed(&q->key) || buf_failed(&q->value))
		return err_sys(ENOMEM, "cannot allocate a job");
	q->version = item->version;
	q->tries = reply->count;
	q->wants_renewal = reply->job.wants_renewal;
	return 0;
}

/* For the lock or, with `q`, for a job. It points to *change. */
static struct request request_for(const struct client_lock *lock,
				  const struct client_queue *q,
				  struct change *change)
{
	struct request req = {
		.op = q != NULL ? OP_TAKE : OP_LOCK,
		.changes = change,
		.nchanges = 1,
		.ttl_ms = lock->ttl_ms,
		.token = q != NULL ? 0 : lock->token,
	};

	*change = (struct change){.key = lock->name, .value = lock->holder};
	if (q != NULL) {
		req.range.prefix = q->prefix;
		req.job.tries = q->limit;
		req.job.dead = q->limit != 0 ? q->dead : slice_of(NULL, 0);
		req.job.results = q->results;
		req.job.nested = q->nested;
		change->condition = q->endless ? KV_ALWAYS : KV_IF_PRESENT;
	}
	return req;
}

/* One request; its time runs from before it is sent. */
static int ask(kv *db, struct client_lock *lock, uint64_t wait_ms)
{
	struct client_queue *q = lock->token == 0 ? lock->queue : NULL;
	struct change change;
	struct request req = request_for(lock, q, &change);
	uint64_t began_ms = lock_clock_ms();
	struct reply reply;
	int r;

	req.wait_ms = wait_ms;
	if (q != NULL && q->asked_ms != 0) {
		assert(wait_ms == 0);
		req.was_next = true;
		began_ms = q->asked_ms;
		q->asked_ms = 0;
	}
	r = client_ask(db, &req, &reply);
	if (r == 0 && q != NULL)
		r = keep_job(q, &reply);
	if (r != 0)
		return r;
	if (q != NULL)
		lock->name = slice_of(q->key.data, q->key.len - 1);
	lock->token = reply.version;
	lock->from_ms = began_ms;
	return 0;
}

/* The server may be back, or another one lead, a moment later. */
static bool passes(int r)
{
	return r == KV_EUNREACHABLE || r == KV_EUNAVAILABLE ||
	       r == KV_ETIMEOUT || r == KV_EUNKNOWN;
}

static bool is_old(const struct client_lock *lock)
{
	return lock_clock_ms() - lock->from_ms > lock->ttl_ms / 3;
}

/* Has the lock, and most of its time. The server counts that from when it gave
 * the lock, which may be later than anybody here can know. */
static int take_fresh(kv *db, struct client_lock *lock, uint64_t wait_ms)
{
	int r = ask(db, lock, wait_ms);

	if (r == 0 && (is_old(lock) ||
		       (lock->queue != NULL && lock->queue->wants_renewal)))
		r = lock_renew(db, lock);
	if (r == 0 && is_old(lock))
		r = err_set(KV_ETIMEOUT, "cannot acquire the lock: the server "
					 "responds too slowly for its TTL");
	if (r != 0)
		lock->token = 0;
	return r;
}

/* Perhaps only the connection has died during a wait. */
static int take_anew(kv *db, struct client_lock *lock)
{
	unsigned timeout_ms = client_timeout_ms(db);
	int r;

	client_set_timeout(db, timeout_ms < REDIAL_MS ? timeout_ms : REDIAL_MS);
	r = take_fresh(db, lock, 0);
	client_set_timeout(db, timeout_ms);
	return r;
}

/* Whether asking again can have another result. */
static bool may_change(const struct client_lock *lock, int r)
{
	return r == KV_ECONDITION || passes(r) ||
	       (r == KV_ENOTFOUND && lock->queue->endless);
}

int lock_take(kv *db, struct client_lock *lock, uint64_t wait_ms,
	      uint64_t patience_ms)
{
	uint64_t third = lock->ttl_ms / 3;
	uint64_t longest = third < patience_ms ? third : patience_ms;
	/* A server that lets us wait is as silent as one that hangs: only one
	 * that has just answered is asked to. */
	uint64_t step = 0, now = lock_clock_ms(), heard = now;
	uint64_t until = wait_ms < FOREVER - now ? now + wait_ms : FOREVER;
	bool has_wait = until != FOREVER ||
			(lock->queue != NULL && lock->queue->endless);
	bool notify = lock->on_held != NULL && wait_ms != 0;
	int r;

	lock->token = 0;
	do {
		uint64_t left = until - now, asked = now, retry_ms;

		r = take_fresh(db, lock, left < step ? left : step);
		if ((r == KV_ETIMEOUT || r == KV_EUNREACHABLE) && step != 0 &&
		    lock_clock_ms() < until)
			r = take_anew(db, lock);
		if (r == KV_ECONDITION && notify) {
			notify = false;
			lock->on_held();
		}
		if (r != 0 && lock->queue != NULL &&
		    lock->queue->before_wait != NULL)
			lock->queue->before_wait(db, r);
		now = lock_clock_ms();
		/* Without a quorum, the next attempt would take as long. It may
		 * outlast the timeout only if the user has asked to wait. */
		retry_ms = r == KV_EUNAVAILABLE && step == 0 && !has_wait
				   ? now - asked
				   : 0;
		step = passes(r) ? 0 : longest;
		if (!passes(r) || client_server_is_delayed(db))
			heard = now;
		else if (now + retry_ms - heard < patience_ms)
			poll(NULL, 0, PAUSE_MS);
		else
			break;
	} while (now < until && may_change(lock, r));
	if (passes(r))
		return KV_EUNREACHABLE; /* err_text() says more */
	/* The last answer says who has it. */
	return r == KV_ECONDITION && wait_ms != 0 ? ask(db, lock, 0) : r;
}

int lock_renew(kv *db, struct client_lock *lock)
{
	return ask(db, lock, 0);
}

int lock_keep(kv *db, struct client_lock *lock)
{
	unsigned timeout_ms = client_timeout_ms(db);
	int r;

	client_set_timeout(db, (unsigned)(lock->ttl_ms / 6));
	r = lock_renew(db, lock);
	client_set_timeout(db, timeout_ms);
	return r;
}

/* Its lock is listed without a running attempt. Damage to the job's state has
 * that effect too, but leaves its key. */
bool lock_job_is_cancelled(kv *db, const struct client_lock *lock)
{
	struct slice name = lock->name;
	const struct request list = {.op = OP_LOCKS,
				     .range = {.prefix = name, .limit = 1},
				     .job.action = JOB_LIST};
	const struct request get = {.op = OP_GET, .keys = &name, .nkeys = 1};
	struct reply reply;

	if (client_ask(db, &list, &reply) != 0 || reply.nitems == 0 ||
	    reply.items->version != lock->token ||
	    !slice_has_prefix(reply.items->value, slice_str("held\t")))
		return false;
	return client_ask(db, &get, &reply) == 0 &&
	       (!reply.items->found ||
		reply.items->version != lock->queue->version);
}

/* What an unlock reports, and its result. */
struct release {
	struct change change;
	uint64_t pause_ms;
	struct job_options job;
	bool takes_next;
	struct slice dead;
	bool is_gone;
};

static int unlock(kv *db, const struct client_lock *lock, struct release *how)
{
	struct request req = {
		.op = OP_UNLOCK,
		.changes = &how->change,
		.nchanges = 1,
		.token = lock->token,
		.ttl_ms = how->pause_ms,
		.job = how->job,
	};
	uint64_t began_ms = lock_clock_ms();
	struct change worker;
	struct request take;
	struct reply reply;
	int r;

	if (how->takes_next) {
		take = request_for(lock, lock->queue, &worker);
		req.next = &take;
	}
	how->change.value = lock->holder;
	if (how->change.key.len == 0) {
		req.range.prefix = lock->queue->prefix;
		req.job.nested = lock->queue->nested;
	}
	r = client_ask(db, &req, &reply);
	if (r == 0) {
		how->dead = reply.made;
		how->is_gone = reply.job.is_gone;
	}
	if (r == 0 && how->takes_next)
		lock->queue->asked_ms = began_ms;
	return r;
}

static int leave(kv *db, const struct client_lock *lock, enum job_end end)
{
	struct client_lock all = *lock;
	struct release how = {0};

	if (lock->queue == NULL)
		how.change.key = lock->name;
	else
		how.job.end = end;
	all.token = 0;
	return unlock(db, &all, &how);
}

int lock_leave(kv *db, const struct client_lock *lock)
{
	return leave(db, lock, JOB_RELEASED);
}

int lock_report_death(kv *db, const struct client_lock *lock)
{
	return leave(db, lock, JOB_DIED);
}

/* The server may be about to start again, and what is asked here can be asked
 * twice. Nobody renews the lock meanwhile: a node that hangs is left in time to
 * ask another. */
static int insist(kv *db, const struct client_lock *lock, struct release *how)
{
	unsigned patience_ms = client_timeout_ms(db);
	unsigned sixth = (unsigned)(lock->ttl_ms / 6);
	uint64_t until;
	int r;

	client_set_timeout(db, sixth < patience_ms ? sixth : patience_ms);
	r = unlock(db, lock, how);
	how->takes_next = false; /* after an outage it may not be wanted */
	until = lock_clock_ms() + patience_ms;
	while (passes(r) &&
	       lock_clock_ms() < until + (client_server_is_delayed(db)
						  ? DELAY_MAX_MS
						  : 0)) {
		poll(NULL, 0, PAUSE_MS);
		r = unlock(db, lock, how);
	}
	client_set_timeout(db, patience_ms);
	return passes(r) ? KV_EUNREACHABLE : r; /* err_text() says more */
}

int lock_insist(kv *db, const struct request *req)
{
	uint64_t until = lock_clock_ms() + client_timeout_ms(db);
	struct reply reply;
	int r;

	while (passes(r = client_ask(db, req, &reply)) &&
	       lock_clock_ms() < until)
		poll(NULL, 0, PAUSE_MS);
	return r;
}

int lock_leave_after(kv *db, const struct client_lock *lock, uint64_t ms)
{
	struct release how = {.change.key = lock->name, .pause_ms = ms};

	return insist(db, lock, &how);
}

/* The unlock names the hold's token, so that a retry cannot end a later hold.
 */
static int end_hold(kv *db, struct client_lock lock, struct slice name,
		    uint64_t token)
{
	struct release how = {.change.key = name, .job.action = JOB_END_HOLD};

	lock.token = token;
	return insist(db, &lock, &how);
}

/* Finds the next hold among the lock and its seats, from the name *at on. It
 * stops at any lock if `takes_any`. *token stays 0 if there is none. */
static int find_hold(kv *db, struct slice lock, bool takes_any, struct buf *at,
		     uint64_t *token)
{
	struct request find = {.op = OP_LOCKS,
			       .range = {.prefix = lock, .limit = HOLDS_PAGE}};
	struct reply reply = {.nitems = HOLDS_PAGE};
	int r = 0;

	*token = 0;
	while (r == 0 && reply.nitems == HOLDS_PAGE && !buf_failed(at)) {
		find.range.from = buf_slice(at);
		r = client_ask(db, &find, &reply);
		for (size_t i = 0; r == 0 && i < reply.nitems; i++) {
			const struct item *item = &reply.items[i];

			if (!slice_eq(seat_read(item->key).lock, lock))
				return 0;
			buf_clear(at);
			buf_append_slice(at, item->key);
			if (!item->damaged &&
			    (takes_any ||
			     lock_read(item->value).holder.len == 0)) {
				*token = item->version;
				return buf_failed(at) ? err_no_memory("a name")
						      : 0;
			}
		}
	}
	return r == 0 && buf_failed(at) ? err_no_memory("a name") : r;
}

/* Without a hold, one unlock is sent all the same. The server checks the
 * rights, and says who has the lock. */
int lock_end_hold(kv *db, const struct client_lock *lock)
{
	char text[KEY_TEXT_MAX];
	struct buf name = {0};
	uint64_t token;
	bool has_ended = false;
	int r;

	while ((r = find_hold(db, lock->name, false, &name, &token)) == 0 &&
	       token != 0 &&
	       (r = end_hold(db, *lock, buf_slice(&name), token)) == 0) {
		has_ended = true;
		buf_append_char(&name, '\0');
	}
	buf_clear(&name);
	if (r == 0 && !has_ended)
		r = find_hold(db, lock->name, true, &name, &token);
	if (r == 0 && !has_ended) /* no lock has the highest token */
		r = token != 0 ? end_hold(db, *lock, buf_slice(&name), token)
			       : end_hold(db, *lock, lock->name, INT64_MAX);
	buf_release(&name);
	return r != 0 || has_ended
		       ? r
		       : err_set(KV_ECONDITION, "'%s' is not on hold",
				 key_text(lock->name, text));
}

int lock_end_job(kv *db, const struct client_lock *lock, bool takes_next)
{
	struct release how = {
		.change.key = lock->name,
		.change.condition = KV_IF_VERSION,
		.change.if_version = lock->queue->version,
		.job.result = buf_slice(&lock->queue->result),
		.takes_next = takes_next,
	};

	return insist(db, lock, &how);
}

int lock_fail_job(kv *db, const struct client_lock *lock, uint8_t status,
		  bool gives_up, uint64_t pause_ms, struct slice *dead)
{
	struct release how = {
		.change.key = lock->name,
		.pause_ms = pause_ms,
		.job = {.end = JOB_EXITED,
			.status = status,
			.tries = gives_up,
			.result = buf_slice(&lock->queue->result)},
	};
	int r = insist(db, lock, &how);

	*dead = how.dead;
	lock->queue->is_gone = how.is_gone;
	return r;
}

int lock_push_jobs(kv *db, struct change *jobs, size_t n,
		   const struct kv_write *write, const struct push_options *how,
		   struct slice *key)
{
	const struct request req = {
		.op = OP_PUSH,
		.changes = jobs,
		.nchanges = n,
		.keys = how->deleted,
		.nkeys = how->ndeleted,
		.delay_ms = how->delay_ms,
		.is_first = how->is_first,
		.lock = how->fence != NULL ? how->fence->name
					   : slice_of(NULL, 0),
		.token = how->fence != NULL ? how->fence->token : 0,
		.debug_unreliable = write->debug_unreliable,
	};
	uint64_t expires_ms = client_expiry(write->ttl_ms);
	struct reply reply;
	int r;

	for (size_t i = 0; i < n; i++)
		jobs[i].expires_ms = expires_ms;
	r = client_ask(db, &req, &reply);
	if (r == 0)
		*key = reply.made;
	return r;
}
