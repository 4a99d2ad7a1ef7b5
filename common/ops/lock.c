/*
 * lock.c - locks: names that one holder at a time has.
 *
 * A lock that is held is a system key. So it is where the log goes,
 * in snapshots too, and only what is below can change it. Its version gives the
 * token (floor.h): higher for each later holder of any lock. Its value is the
 * holder's text, since when (wall clock, for people), and its time to live,
 * with tabs between them. How much of that time is left is not stored: whoever
 * decides requests counts it (coord/locks.h), so that a renewal writes
 * nothing, except in Ceph (txn_renew()).
 *
 * A shared lock has one such key for each holder; see seats.h.
 *
 * A queue is the keys below a prefix that txn/name.h takes for jobs. A worker
 * locks the name of the first that is not locked. A job that failed or is
 * delayed is locked with nobody as the holder; job.h has its attempts. A take
 * examines at most range.limit jobs from range.from on, and reply.cursor is the
 * last of them; the coordinator knows where to look (coord/job_cursor.h).
 *
 * Damage fails a request, so that a cluster can repair it first. If it lasts,
 * the coordinator repeats the request as job.lenient. Then a take passes jobs
 * whose value or lock is damaged, an unlock releases a damaged lock, and
 * damaged job state is discarded.
 */
#include "base/algo/coroutine.h"
#include "base/err.h"
#include "base/number.h"
#include "ops/fill.h"
#include "ops/floor.h"
#include "ops/job.h"
#include "ops/ops.h"
#include "ops/seats.h"
#include "txn/range.h"
#include "txn/strings.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define PREFIX_LEN (sizeof(LOCK_KEY_PREFIX) - 1)

/* Cuts the number behind the last tab off. */
static uint64_t take_number(struct slice *text)
{
	const char *tab =
		text->len != 0 ? memrchr(text->data, '\t', text->len) : NULL;
	int64_t n = 0;

	if (tab == NULL)
		return 0;
	(void)int_from_text(
		slice_of(tab + 1, text->len - (size_t)(tab + 1 - text->data)),
		&n);
	text->len = (size_t)(tab - text->data);
	return (uint64_t)n;
}

struct lock_facts lock_read(struct slice value)
{
	struct lock_facts facts;

	facts.ttl_ms = take_number(&value);
	facts.since_ms = take_number(&value);
	facts.holder = value;
	return facts;
}

uint64_t lock_wait_left_ms(const struct lock_facts *lock, uint64_t wall_ms)
{
	uint64_t passed =
		wall_ms > lock->since_ms ? wall_ms - lock->since_ms : 0;

	return passed < lock->ttl_ms ? lock->ttl_ms - passed : 0;
}

/* From here on the transaction is about locks. *key is where the lock
 * of that name is, or how those begin whose names do. */
static int enter(struct txn *t, struct slice name, struct slice *key)
{
	char *bytes;

	if (name.len > LOCK_NAME_MAX)
		return err_set(KV_ETOOBIG,
			       "lock name too long: the limit is %u bytes",
			       LOCK_NAME_MAX);
	bytes = txn_alloc(t, PREFIX_LEN + name.len);
	if (bytes == NULL)
		return txn_no_memory();
	memcpy(bytes, LOCK_KEY_PREFIX, PREFIX_LEN);
	if (name.len != 0)
		memcpy(bytes + PREFIX_LEN, name.data, name.len);
	*key = slice_of(bytes, PREFIX_LEN + name.len);
	t->own = true;
	t->rights = NULL;
	return 0;
}

/* To lock a name takes the right to write the key of that name. */
static int may_lock(const struct rights *rights, struct slice name)
{
	return rights == NULL || rights_allow(rights, RIGHT_WRITE, name)
		       ? 0
		       : rights_refuse(rights, RIGHT_WRITE, name);
}

static int enter_one(struct txn *t, const struct request *req,
		     struct slice *key)
{
	struct slice name = req->changes[0].key;
	int r = may_lock(req->rights, name);

	return r != 0 ? r : enter(t, name, key);
}

/* "web1, process 4711" where the holder's text begins like that. */
static int refuse_held(struct txn *t, struct slice name,
		       const struct lock_facts *held)
{
	const char *tab = held->holder.len != 0 ? memchr(held->holder.data,
							 '\t', held->holder.len)
						: NULL;
	size_t host = tab != NULL ? (size_t)(tab - held->holder.data) : 0;
	char lock[KEY_TEXT_MAX], who[KEY_TEXT_MAX];
	struct job_state job;
	struct slice rest;
	const char *end;
	uint64_t now = txn_now(t);
	uint64_t s = now > held->since_ms ? (now - held->since_ms) / 1000 : 0;

	if (held->holder.len == 0 && !job_state_read(t, name, &job))
		return err_set(KV_ECONDITION,
			       "'%s' is on hold for another %" PRIu64 " s",
			       key_text(name, lock),
			       MAX((held->ttl_ms + 999) / 1000, s + 1) - s);
	if (held->holder.len == 0 && job.version != 0 && job.attempts == 0)
		return err_set(KV_ECONDITION,
			       "job '%s' is waiting for its delay of %" PRIu64
			       " s",
			       key_text(name, lock), held->ttl_ms / 1000);
	if (held->holder.len == 0)
		return err_set(KV_ECONDITION,
			       "job '%s' failed and is waiting for its retry "
			       "backoff of %" PRIu64 " s",
			       key_text(name, lock), held->ttl_ms / 1000);
	if (tab == NULL)
		return err_set(KV_ECONDITION,
			       "'%s' has been held by '%s' for %" PRIu64 " s",
			       key_text(name, lock),
			       key_text(held->holder, who), s);
	rest = slice_of(tab + 1, held->holder.len - host - 1);
	end = memchr(rest.data, '\t', rest.len);
	return err_set(KV_ECONDITION,
		       "'%s' has been held by %s, process %.*s, for %" PRIu64
		       " s",
		       key_text(name, lock),
		       key_text(slice_of(held->holder.data, host), who),
		       (int)(end != NULL ? end - rest.data : 0), rest.data, s);
}

static int write_lock(struct txn *t, struct slice key, struct slice holder,
		      uint64_t since_ms, uint64_t ttl_ms)
{
	size_t room = holder.len + 2 * (1 + INT_TEXT_MAX) + 1;
	char *value = txn_alloc(t, room);
	int n;

	if (value == NULL)
		return txn_no_memory();
	if (holder.len != 0)
		memcpy(value, holder.data, holder.len);
	n = snprintf(value + holder.len, room - holder.len,
		     "\t%" PRIu64 "\t%" PRIu64, since_ms, ttl_ms);
	return txn_set(t, key, slice_of(value, holder.len + (size_t)n), 0);
}

/* A lock that nobody holds, and nobody gets for that long. */
static int write_wait(struct txn *t, struct slice key, uint64_t ms)
{
	return write_lock(t, key, slice_of(NULL, 0), txn_ttl_start(t), ms);
}

/* Whether the last read has met damage that is to be passed over. */
static bool pass_damage(struct txn *t, bool lenient)
{
	if (t->failed != KV_EDAMAGED || !lenient)
		return false;
	t->failed = 0;
	return true;
}

static int refuse_damaged_lock(struct slice key)
{
	char text[KEY_TEXT_MAX];

	return err_set(
		KV_EDAMAGED,
		"the lock '%s' is damaged: once its holder has stopped, "
		"release it as kv-troubleshooting(7) describes",
		key_text(slice_of(key.data + PREFIX_LEN, key.len - PREFIX_LEN),
			 text));
}

/* As txn_get(), but item.version is the lock's token. item.damaged tells
 * whether it is the lock that has failed the transaction. */
static bool get_lock(struct txn *t, struct slice key, struct item *item)
{
	if (txn_get(t, key, item)) {
		item->version = floor_token(t, item->version);
		return t->failed == 0;
	}
	*item = (struct item){.damaged = t->failed == KV_EDAMAGED};
	if (item->damaged)
		(void)refuse_damaged_lock(key);
	return false;
}

/* As job_state_read(). Discarded state describes no version of the job. */
static bool get_state(struct txn *t, const struct request *req,
		      struct slice name, struct job_state *s)
{
	return job_state_read(t, name, s) || pass_damage(t, req->job.lenient);
}

static int grant(struct txn *t, struct slice key, const struct request *req,
		 struct reply *reply)
{
	int r = floor_issue(t, &reply->version);

	return r != 0 ? r
		      : write_lock(t, key, req->changes[0].value, txn_now(t),
				   req->ttl_ms);
}

/* Whether the holders of the lock admit one more. `key` is the new one's. */
static int admit(struct txn *t, const struct request *req, struct slice key)
{
	const struct seat seat = seat_read(req->changes[0].key);
	const struct slice lock =
		slice_of(key.data, PREFIX_LEN + seat.lock.len);
	char text[KEY_TEXT_MAX];
	struct lock_facts held;
	struct occupancy o = {};
	int r;

	o.is_full = seat.slots != 1 && get_lock(t, lock, &o.first);
	r = o.is_full || t->failed != 0 ? t->failed
					: seats_count(t, lock, seat.slots, &o);
	if (r != 0 || !(o.is_full || (o.is_taken && req->job.yields)))
		return r;
	if (!o.is_full)
		return err_set(KV_ECONDITION,
			       "'%s' is held, and others are waiting for it",
			       key_text(seat.lock, text));
	if (o.first.damaged)
		return err_set(KV_ECONDITION,
			       "'%s' has a holder whose record is damaged; see "
			       "kv-troubleshooting(7)",
			       key_text(seat.lock, text));
	held = lock_read(o.first.value);
	return refuse_held(t, seat.lock, &held);
}

int op_lock(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	const struct slice name = seat_read(c->key).lock;
	char text[KEY_TEXT_MAX];
	struct lock_facts held;
	struct item item;
	struct slice key;
	int r = enter_one(t, req, &key);
	bool found = r == 0 && get_lock(t, key, &item);

	if (r != 0 || t->failed != 0)
		return r != 0 ? r : t->failed;
	if (found) {
		held = lock_read(item.value);
		if (slice_eq(held.holder, c->value) &&
		    (req->token == 0 || req->token == item.version)) {
			reply->version = item.version;
			txn_renew(t, key);
			return 0;
		}
	}
	if (req->token != 0)
		return err_cause_set(
			CAUSE_LOCK_LOST, KV_ECONDITION,
			"'%s' is no longer held under fencing token %" PRIu64,
			key_text(name, text), req->token);
	r = found ? refuse_held(t, name, &held) : admit(t, req, key);
	if (r == 0)
		r = grant(t, key, req, reply);
	return r != 0 ? r : fill_begin(t, name);
}

/* The job that was locked under this name is done. If somebody has set its key
 * again meanwhile, that is another one, and so may a damaged one be. */
static int delete_done(struct txn *t, const struct request *req,
		       const struct lock_facts *lock)
{
	const struct change *c = req->changes;
	struct job_state s;
	struct item job;
	int r = 0;

	t->own = false;
	if (txn_get_any(t, c->key, &job) && !item_is_collection(&job) &&
	    job.version == c->if_version) {
		job.key = c->key;
		if (get_state(t, req, c->key, &s) && s.version == job.version)
			r = job_store_result(t, req, &s, &job, lock);
		if (r == 0 && t->failed == 0)
			r = txn_delete(t, c->key);
	}
	(void)pass_damage(t, req->job.lenient);
	t->own = true;
	return r != 0 ? r : t->failed;
}

/* Makes the job a dead letter, and stores its result. */
static int give_up(struct txn *t, const struct request *req,
		   struct job_state *s, const struct item *job,
		   const struct lock_facts *lock, struct job_outcome *out)
{
	int r;

	out->moved = true;
	out->died = s->last == JOB_DIED;
	r = job_store_result(t, req, s, job, lock);
	return r != 0 ? r : job_move(t, job->key, s, job, &out->dead);
}

/* Records in the job's state that its lock is released. A failure sets the
 * backoff or, if it is the last, moves the job. */
static int end_attempt(struct txn *t, const struct request *req,
		       struct lock_facts lock, struct reply *reply)
{
	struct slice name = req->changes[0].key;
	struct job_outcome *out = &reply->job;
	enum job_match match;
	struct job_state s;
	struct item job;

	if (!get_state(t, req, name, &s) && req->job.end != JOB_EXITED)
		return t->failed;
	match = job_find(t, name, &s, &job);
	out->is_gone = match == JOB_DELETED && req->job.end == JOB_EXITED;
	if (match == JOB_DELETED || match == JOB_REPLACED || s.attempts == 0) {
		/* What failed is not in the queue any more. */
		if (s.running || out->is_gone)
			out->wait_ms = 0;
		return job_state_delete(t, name);
	}
	out->has_state = true;
	if (!s.running)
		return 0;
	s.running = false;
	if (req->job.end == JOB_RELEASED && req->ttl_ms == 0)
		return job_state_write(t, name, &s);
	/* Not twice in a row: the job may be what kills its workers. */
	if (!req->job.unconfirmed || s.tries == 0 || s.last == JOB_DIED)
		s.failures += s.failures != UINT32_MAX;
	s.last = req->job.end;
	s.status = req->job.status;
	if (req->job.tries != 0 && s.tries != 0)
		s.tries = req->job.tries;
	if (job_is_spent(&s) && match == JOB_SAME && !req->job.stays) {
		int r;

		*out = (struct job_outcome){0};
		job.key = name;
		r = give_up(t, req, &s, &job, &lock, out);
		reply->made = out->dead;
		return r;
	}
	lock.ttl_ms = job_backoff_ms(lock.holder, s.failures);
	if (req->job.found_dead)
		out->wait_ms = lock_wait_left_ms(&lock, txn_now(t));
	else if (out->wait_ms == 0)
		out->wait_ms = lock.ttl_ms;
	return job_state_write(t, name, &s);
}

/* Deletes the state of a job that was deleted or written again, with its delay
 * or backoff. `lock` may be NULL. The state of a running job stays until the
 * attempt ends. */
static int purge(struct txn *t, const struct request *req, struct slice key,
		 const struct item *lock, struct reply *reply)
{
	struct slice name = req->changes[0].key;
	struct job_state s;
	struct item job;
	enum job_match match;
	bool waits;
	int r;

	/* Without its state, a delay must run its course. */
	if (!job_state_read(t, name, &s))
		return pass_damage(t, req->job.lenient)
			       ? job_state_delete(t, name)
			       : t->failed;
	waits = lock != NULL &&
		(lock->damaged ? !s.running
			       : lock_read(lock->value).holder.len == 0);
	match = lock != NULL && !waits && s.running
			? JOB_SAME
			: job_find(t, name, &s, &job);
	reply->job.has_state = match == JOB_SAME || match == JOB_DAMAGED;
	reply->job.is_gone = match == JOB_DELETED;
	if (reply->job.has_state)
		return 0;
	reply->count = waits;
	r = job_state_delete(t, name);
	return r != 0 || !waits ? r : txn_delete(t, key);
}

static int release(struct txn *t, const struct request *req, struct slice key,
		   const struct item *lock, struct reply *reply)
{
	struct lock_facts facts = lock_read(lock->value);
	int r = 0;

	reply->count = 1;
	reply->job.wait_ms = req->ttl_ms;
	if (req->changes[0].condition == KV_IF_VERSION && req->ttl_ms == 0)
		r = delete_done(t, req, &facts);
	if (r == 0)
		r = end_attempt(t, req, facts, reply);
	if (r != 0)
		return r;
	return reply->job.wait_ms != 0 ? write_wait(t, key, reply->job.wait_ms)
				       : txn_delete(t, key);
}

/* A lock that has a holder stays, because its command may be running. So does a
 * damaged one, whose holder is unknown. */
static int end_hold(struct txn *t, const struct request *req, struct slice key,
		    struct reply *reply)
{
	struct slice name = req->changes[0].key;
	struct lock_facts held;
	struct job_state job;
	struct item lock;

	if (!get_lock(t, key, &lock) ||
	    (req->token != 0 && req->token != lock.version))
		return t->failed;
	held = lock_read(lock.value);
	if (held.holder.len != 0 || job_state_read(t, name, &job))
		return refuse_held(t, seat_read(name).lock, &held);
	reply->count = 1;
	return t->failed != 0 ? t->failed : txn_delete(t, key);
}

int op_unlock(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	bool done = c->condition == KV_IF_VERSION, found;
	struct item item;
	struct slice key;
	int r = enter_one(t, req, &key);

	if (r != 0)
		return r;
	if (req->job.action == JOB_END_HOLD)
		return end_hold(t, req, key, reply);
	found = get_lock(t, key, &item) ||
		(item.damaged && pass_damage(t, req->job.lenient));
	if (t->failed != 0)
		return t->failed;
	if (req->job.action == JOB_PURGE)
		return purge(t, req, key, found ? &item : NULL, reply);
	if (item.damaged)
		return release(t, req, key, &item, reply);
	/* The report is late, but nobody is running that job again. */
	if (!found || (done && req->ttl_ms == 0 && c->value.len != 0 &&
		       lock_read(item.value).holder.len == 0))
		return done ? delete_done(t, req, &(struct lock_facts){0}) : 0;
	if ((c->value.len != 0 &&
	     !slice_eq(lock_read(item.value).holder, c->value)) ||
	    (req->token != 0 && req->token != item.version))
		return 0;
	return release(t, req, key, &item, reply);
}

/* ---- queues ---- */

struct choice {
	struct txn *t;
	const struct request *req;
	struct slice holder;
	struct slice job;  /* empty: none yet */
	struct slice lock; /* of the last job that was examined */
	uint64_t token;	   /* 0: it was free */
	uint64_t passed, limit;
	uint64_t issued;   /* see name_covers(); 0: not read yet */
	uint64_t unusable; /* among those passed: other keys, damaged jobs */
	struct slice
		skip; /* a probe continues after the keys with this prefix */
	bool lenient;
	struct slice damaged; /* the lock's key of the first damaged job */
	bool lock_is_damaged;
};

/* The key at the cursor is no job. */
static bool is_collection(struct txn *t)
{
	struct item item;

	if (!txn_has_types(t))
		return false;
	txn_here(t, &item);
	return item_is_collection(&item);
}

/* The job at the cursor failed, and its key was set since: that is another job.
 */
static bool is_renewed(struct txn *t, const struct item *lock)
{
	struct item job;

	if (lock_read(lock->value).holder.len != 0)
		return false;
	txn_here(t, &job);
	return !job.damaged && job.version > lock->version;
}

static bool is_damaged(struct txn *t)
{
	struct item job;

	txn_here(t, &job);
	return job.damaged;
}

static bool pass_unusable(struct choice *c)
{
	c->unusable++;
	return ++c->passed != c->limit;
}

static bool pass_damaged(struct choice *c, bool lock_is_damaged)
{
	if (c->damaged.len == 0) {
		c->damaged = c->lock;
		c->lock_is_damaged = lock_is_damaged;
	}
	return pass_unusable(c);
}

/* Few keys need the store's own floor. */
static bool is_foreign(struct choice *c, struct slice key)
{
	struct slice queue = c->req->range.prefix;

	if (c->req->job.nested || name_has_job(queue, key, ISSUED_UNKNOWN))
		return false;
	if (!name_has_job(queue, key, FLOOR_DEFAULT))
		return true;
	if (c->issued == 0)
		c->issued = floor_issued(c->t);
	return !name_has_job(queue, key, c->issued);
}

/* Whether to look further. */
static bool choose(void *arg, struct slice job)
{
	struct choice *c = arg;
	struct txn *t = c->t;
	struct item item;
	int r = enter(t, job, &c->lock);
	bool foreign = is_foreign(c, job);
	bool held = r == 0 && !foreign && txn_get(t, c->lock, &item), mine;

	t->own = false;
	if (r != 0)
		t->failed = r;
	if (pass_damage(t, c->lenient))
		return pass_damaged(c, true);
	if (t->failed != 0)
		return false;
	mine = held && c->holder.len != 0 &&
	       slice_eq(lock_read(item.value).holder, c->holder);
	if (held && !mine && !is_renewed(t, &item))
		return ++c->passed != c->limit;
	if (foreign || is_collection(t))
		return pass_unusable(c);
	if (c->lenient && is_damaged(t))
		return pass_damaged(c, false);
	c->token = mine ? floor_token(t, item.version) : 0;
	c->job = txn_copy(t, job);
	return false;
}

/* Who takes a job reads it, locks it and deletes it. */
static int check_queue(const struct request *req)
{
	const struct range queue = {.prefix = req->range.prefix};

	if (req->rights == NULL)
		return 0;
	for (int right = RIGHT_READ; right <= RIGHT_WRITE; right++)
		if (!rights_cover(req->rights, (enum right)right, &queue))
			return rights_refuse_range(req->rights,
						   (enum right)right, &queue);
	return 0;
}

static bool has_seen_job(const struct choice *c)
{
	return c->job.len != 0 || c->passed != c->unusable;
}

/* Looks for any job that is free or will be. */
static bool probe(void *arg, struct slice job)
{
	struct choice *c = arg;

	if (is_foreign(c, job)) {
		c->skip = name_foreign_range(c->req->range.prefix, job);
		if (c->skip.len != 0)
			c->skip = txn_copy(c->t, c->skip);
		return c->skip.len == 0;
	}
	if (c->lenient)
		return choose(c, job) && !has_seen_job(c);
	c->passed += !is_collection(c->t);
	return !has_seen_job(c);
}

/* An idle worker repeats this, so it skips the jobs of nested queues. */
static int probe_queue(struct choice *c)
{
	struct range rest = {.prefix = c->req->range.prefix};
	struct buf from = {0};
	int r;

	for (;;) {
		c->skip = slice_of(NULL, 0);
		r = txn_scan(c->t, &rest, slice_of(NULL, 0), probe, c);
		if (r != 0 || c->t->failed != 0 || !prefix_end(c->skip, &from))
			break;
		rest.from = txn_copy(c->t, buf_slice(&from));
	}
	if (buf_failed(&from))
		r = txn_no_memory();
	buf_release(&from);
	return r != 0 ? r : c->t->failed;
}

/* A worker that is to empty the queue cannot; any other may go on waiting. */
static int refuse_damaged_job(const struct request *req, const struct choice *c,
			      struct reply *reply)
{
	char text[KEY_TEXT_MAX];

	reply->made = slice_of(c->damaged.data + PREFIX_LEN,
			       c->damaged.len - PREFIX_LEN);
	if (c->lock_is_damaged)
		(void)refuse_damaged_lock(c->damaged);
	else
		(void)err_set(KV_EDAMAGED,
			      "the job '%s' is damaged: set or delete its key",
			      key_text(reply->made, text));
	return req->changes[0].condition == KV_IF_PRESENT ? KV_EDAMAGED
							  : KV_ECONDITION;
}

/* The result of a take that has found no free job. One that has reached its
 * limit may have more to examine. */
static int refuse_take(struct txn *t, const struct request *req,
		       const struct choice *c, struct reply *reply)
{
	struct choice whole = {.t = t, .req = req, .lenient = c->lenient};
	bool any = has_seen_job(c) || (c->passed != 0 && c->passed == c->limit);
	char text[KEY_TEXT_MAX];

	if (!any && req->range.from.len != 0) {
		int r = probe_queue(&whole);

		if (r != 0)
			return r;
		c = &whole;
		any = has_seen_job(c);
	}
	if (!any)
		return c->damaged.len != 0 ? refuse_damaged_job(req, c, reply)
					   : 0;
	return err_set(KV_ECONDITION,
		       "all jobs with prefix '%s' are held or in retry backoff",
		       key_text(req->range.prefix, text));
}

int op_delay_jobs(struct txn *t, const struct change *jobs, size_t n,
		  uint64_t delay_ms, struct reply *reply)
{
	struct slice *keys = txn_alloc(t, n * sizeof(*keys));
	bool restores = delay_ms == DELAY_UNTIL_DUE;
	char text[KEY_TEXT_MAX];
	struct item lock;
	int r = 0;

	if (keys == NULL)
		return txn_no_memory();
	/* All reads come first, so that Ceph fetches the locks together. */
	for (size_t i = 0; r == 0 && i < n; i++) {
		r = enter(t, jobs[i].key, &keys[i]);
		if (r == 0 && txn_get(t, keys[i], &lock) &&
		    (!restores || lock_read(lock.value).holder.len != 0))
			r = err_set(
				KV_ECONDITION,
				"cannot delay the job: its key '%s' is locked",
				key_text(jobs[i].key, text));
		if (r == 0)
			r = coroutine_spend(1);
	}
	if (r == 0)
		r = job_states_create(t, jobs, n);
	for (size_t i = 0; r == 0 && i < n; i++) {
		r = restores
			    ? write_lock(t, keys[i], slice_of(NULL, 0),
					 txn_now(t),
					 op_delay_left_ms(&jobs[i], txn_now(t)))
			    : write_wait(t, keys[i], delay_ms);
		(void)coroutine_spend(1);
	}
	reply->job.wait_ms = delay_ms;
	reply->job.wall_ms = txn_now(t);
	reply->job.has_state = true;
	return r;
}

/* Whether the change edits a job that still waits for its delay. */
static bool edits_delayed_job(struct txn *t, const struct change *c,
			      struct slice *key, struct lock_facts *delay)
{
	struct job_state s;
	struct item lock;

	if (c->kind != CHANGE_SET || c->condition != KV_IF_VERSION ||
	    c->key.len > LOCK_NAME_MAX || !job_state_read(t, c->key, &s) ||
	    s.version != c->if_version || s.attempts != 0 ||
	    enter(t, c->key, key) != 0 || !txn_get(t, *key, &lock))
		return false;
	*delay = lock_read(lock.value);
	return delay->holder.len == 0 && lock.version == s.version;
}

int op_keep_delay(struct txn *t, const struct change *c)
{
	const struct txn_access before = {t->rights, t->own};
	struct lock_facts delay;
	struct slice key;
	int r = 0;

	if (edits_delayed_job(t, c, &key, &delay)) {
		r = write_lock(t, key, delay.holder, delay.since_ms,
			       delay.ttl_ms);
		if (r == 0)
			r = job_states_create(t, c, 1);
		t->keeps_delays = true;
	}
	txn_restrict(t, before);
	(void)pass_damage(t, true);
	return r != 0 ? r : t->failed;
}

void op_drop_ended_delays(struct txn *t)
{
	const struct txn_access before = txn_unrestrict(t, true);
	struct write_set *w = &t->writes;
	size_t kept = 0;

	for (size_t i = 0; i < w->n; i++) {
		const struct change *c = &w->list[i];
		struct item lock;

		if (key_is_system(c->key) &&
		    slice_has_prefix(c->key, slice_str(LOCK_KEY_PREFIX)) &&
		    !(t->ops->get(t, c->key, &lock) &&
		      slice_eq(lock.value, c->value)))
			i++; /* the job's state follows its lock */
		else
			w->list[kept++] = *c;
	}
	write_set_shrink(w, kept);
	txn_restrict(t, before);
	(void)pass_damage(t, true);
}

/* Counts an attempt, unless the take is a repeated one. A job that could not be
 * moved after its last attempt is not handed out: reply.nitems becomes 0. Under
 * a new limit, a job gets one more attempt, so that a worker reports its end.
 */
static int begin_attempt(struct txn *t, const struct request *req,
			 const struct choice *c, struct reply *reply)
{
	const struct item *job = reply->items;
	struct job_state s;
	bool was_spent;
	int r;

	if (!get_state(t, req, c->job, &s) || s.version != job->version)
		s = (struct job_state){.version = job->version};
	reply->job.has_state = true;
	reply->job.attempts = s.attempts;
	if (t->failed != 0 || (c->token != 0 && s.running))
		return t->failed;
	was_spent = job_is_spent(&s);
	s.tries = req->job.tries;
	s.dead = req->job.dead;
	s.queue_len = (uint32_t)req->range.prefix.len;
	r = job_name_result(t, req, c->job, &s);
	if (r != 0)
		return r;
	if (c->token != 0 || !was_spent || !job_is_spent(&s)) {
		s.running = true;
		s.attempts += s.attempts != UINT32_MAX;
		reply->job.attempts = s.attempts;
		return job_state_write(t, c->job, &s);
	}
	reply->nitems = 0;
	if (req->job.stays) {
		reply->job.wait_ms = job_backoff_ms(c->holder, s.failures);
		return write_wait(t, c->lock, reply->job.wait_ms);
	}
	return give_up(t, req, &s, job, &(struct lock_facts){0}, &reply->job);
}

int op_take(struct txn *t, const struct request *req, struct reply *reply)
{
	struct choice c = {
		.t = t,
		.req = req,
		.holder = req->changes[0].value,
		.limit = req->range.limit,
		.lenient = req->job.lenient,
	};
	struct item *item = txn_alloc(t, sizeof(*item));
	int r = item != NULL ? check_queue(req) : txn_no_memory();

	t->rights = NULL;
	if (r == 0)
		r = job_check_take(req);
	if (r == 0)
		r = txn_scan(t, &req->range, slice_of(NULL, 0), choose, &c);
	if (r != 0 || t->failed != 0)
		return r != 0 ? r : t->failed;
	reply->count = c.passed;
	if (c.lock.len != 0)
		reply->cursor = slice_of(c.lock.data + PREFIX_LEN,
					 c.lock.len - PREFIX_LEN);
	if (c.job.len == 0)
		return refuse_take(t, req, &c, reply);
	if (req->job.action == JOB_PEEK || !txn_get(t, c.job, item))
		return t->failed;
	/* It may lie where the lock is going to be written. */
	item->key = c.job;
	item->value = txn_copy(t, item->value);
	reply->items = item;
	reply->nitems = 1;
	reply->version = c.token;
	if (c.token != 0)
		txn_renew(t, c.lock);
	t->own = true;
	r = begin_attempt(t, req, &c, reply);
	return r != 0 || c.token != 0 || reply->nitems == 0
		       ? r
		       : grant(t, c.lock, req, reply);
}

struct listing {
	struct txn *t;
	const struct rights *rights;
	struct reply *reply;
	size_t cap, bytes, max;
	uint64_t limit; /* 0: none */
};

static int add_lock(struct listing *l, struct slice name)
{
	struct reply *reply = l->reply;
	struct item *item;

	if (reply->nitems == l->cap) {
		size_t cap = 2 * l->cap + 16;
		struct item *more = txn_alloc(l->t, cap * sizeof(*more));

		if (more == NULL)
			return txn_no_memory();
		if (l->cap != 0)
			memcpy(more, reply->items, l->cap * sizeof(*more));
		reply->items = more;
		l->cap = cap;
	}
	item = &reply->items[reply->nitems];
	txn_here(l->t, item);
	item->version = floor_token(l->t, item->version);
	if (l->t->failed != 0)
		return l->t->failed;
	name.data = item->key.data + PREFIX_LEN;
	item->key = name;
	l->bytes += item->key.len + item->value.len;
	reply->nitems++;
	return l->max != 0 && l->bytes > l->max ? op_refuse_values(l->max) : 0;
}

static bool list_one(void *arg, struct slice key)
{
	struct listing *l = arg;
	struct slice name =
		slice_of(key.data + PREFIX_LEN, key.len - PREFIX_LEN);

	if (l->rights == NULL || rights_allow(l->rights, RIGHT_WRITE, name) ||
	    rights_allow(l->rights, RIGHT_READ, name))
		l->t->failed = add_lock(l, name);
	return l->t->failed == 0 &&
	       (l->limit == 0 || l->reply->nitems < l->limit);
}

int op_locks(struct txn *t, const struct request *req, struct reply *reply)
{
	struct listing l = {
		.t = t,
		.rights = req->rights,
		.reply = reply,
		.max = req->reply_max,
		.limit = req->range.limit,
	};
	struct range range = {0};
	int r;

	if (req->job.action == JOB_CENSUS)
		return job_census(t, req, reply);
	if (req->job.action != JOB_PLAIN)
		return job_list(t, req, reply);
	reply->count = txn_now(t);
	r = enter(t, req->range.prefix, &range.prefix);
	if (r == 0)
		r = enter(t, req->range.from, &range.from);
	return r != 0 ? r
		      : txn_scan(t, &range, slice_of(NULL, 0), list_one, &l);
}

int op_check_lock(struct txn *t, struct slice name, uint64_t token)
{
	const struct rights *rights = t->rights;
	char text[KEY_TEXT_MAX];
	struct item item;
	struct slice key;
	int r = may_lock(rights, name);
	bool holds = false;

	if (r == 0)
		r = enter(t, name, &key);
	if (r == 0)
		holds = get_lock(t, key, &item) && item.version == token;
	if (r == 0 && t->failed == 0)
		r = holds ? fill_check(t, name)
			  : seats_have_token(t, key, token, &holds);
	t->own = false;
	t->rights = rights;
	if (r != 0 || t->failed != 0)
		return r != 0 ? r : t->failed;
	return holds ? 0
		     : err_cause_set(
			       CAUSE_LOCK_LOST, KV_ECONDITION,
			       "the lock '%s' is no longer held under fencing "
			       "token %" PRIu64 ", or is in another store",
			       key_text(name, text), token);
}
