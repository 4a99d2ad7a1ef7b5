/*
 * job.c - see job.h. kv-store(5) describes the record.
 *
 * A record that names a result has no limit in the field that older front ends
 * of a Ceph store read. They keep the rest of it, and never move the job
 * without its result.
 */
#include "ops/job.h"

#include "base/algo/coroutine.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/number.h"
#include "ops/floor.h"
#include "ops/job_result.h"
#include "ops/ops.h"
#include "txn/pace.h"
#include "txn/strings.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define HEADER_BYTES ((size_t)27)
#define RESULT_HEADER_BYTES ((size_t)8)

static bool read_backoff(struct slice holder, int64_t *first, int64_t *max)
{
	const struct slice mark = slice_str(JOB_BACKOFF_MARK);
	const char *at = holder.len != 0 ? memmem(holder.data, holder.len,
						  mark.data, mark.len)
					 : NULL;
	struct slice text;
	size_t comma = 0;

	if (at == NULL)
		return false;
	text = slice_from(holder, (size_t)(at - holder.data) + mark.len);
	while (comma < text.len && text.data[comma] != ',')
		comma++;
	return comma < text.len &&
	       int_from_text(slice_of(text.data, comma), first) &&
	       int_from_text(slice_from(text, comma + 1), max) && *first > 0 &&
	       *first <= *max && *max <= JOB_BACKOFF_LIMIT_MS;
}

uint64_t job_backoff_ms(struct slice holder, uint64_t n)
{
	int64_t ms, max;

	if (!read_backoff(holder, &ms, &max)) {
		ms = JOB_BACKOFF_FIRST_MS;
		max = JOB_BACKOFF_MAX_MS;
	}
	for (; n > 1 && ms < max; n--)
		ms *= 2;
	return (uint64_t)MIN(ms, max);
}

struct slice job_state_key(struct txn *t, struct slice name)
{
	size_t len = sizeof(JOB_KEY_PREFIX) - 1;
	char *key = txn_alloc(t, len + name.len);

	if (key == NULL) {
		t->failed = txn_no_memory();
		return slice_of(NULL, 0);
	}
	memcpy(mempcpy(key, JOB_KEY_PREFIX, len), name.data, name.len);
	return slice_of(key, len + name.len);
}

/* With JOB_HAS_RESULT, the limit and the result's key precede the prefix. */
static void decode_result(struct job_state *s)
{
	struct slice rest = s->dead;

	s->queue_len &= ~JOB_HAS_RESULT;
	s->dead.len = 0;
	if (rest.len < RESULT_HEADER_BYTES ||
	    get_le32(rest.data + 4) > rest.len - RESULT_HEADER_BYTES)
		return;
	s->tries = get_le32(rest.data);
	s->result = slice_of(rest.data + RESULT_HEADER_BYTES,
			     get_le32(rest.data + 4));
	s->dead = slice_from(rest, RESULT_HEADER_BYTES + s->result.len);
}

bool job_state_read(struct txn *t, struct slice name, struct job_state *s)
{
	struct txn_access before = txn_unrestrict(t, true);
	struct item item;
	bool found = txn_get(t, job_state_key(t, name), &item);
	const char *p;

	txn_restrict(t, before);
	*s = (struct job_state){0};
	if (!found || item.value.len < HEADER_BYTES)
		return found;
	p = item.value.data;
	*s = (struct job_state){
		.version = get_le64(p),
		.attempts = get_le32(p + 8),
		.failures = get_le32(p + 12),
		.tries = get_le32(p + 16),
		.queue_len = get_le32(p + JOB_QUEUE_LEN_AT),
		.running = p[24] != 0,
		.last = (enum job_end)p[25],
		.status = (uint8_t)p[26],
		.dead = slice_of(p + HEADER_BYTES,
				 item.value.len - HEADER_BYTES),
	};
	if (s->queue_len & JOB_HAS_RESULT)
		decode_result(s);
	return true;
}

static int store(struct txn *t, struct change *change, bool system)
{
	struct txn_access before = txn_unrestrict(t, system);
	int r = t->failed != 0 ? t->failed : txn_change(t, change, 1);

	txn_restrict(t, before);
	return r;
}

int job_state_write(struct txn *t, struct slice name, const struct job_state *s)
{
	bool has_result = s->result.len != 0;
	size_t dead_at = HEADER_BYTES +
			 (has_result ? RESULT_HEADER_BYTES + s->result.len : 0);
	char *p = txn_alloc(t, dead_at + s->dead.len);
	struct change change = {
		.key = job_state_key(t, name),
		.value = slice_of(p, dead_at + s->dead.len),
	};

	if (p == NULL)
		return txn_no_memory();
	put_le64(p, s->version);
	put_le32(p + 8, s->attempts);
	put_le32(p + 12, s->failures);
	put_le32(p + 16, has_result ? 0 : s->tries);
	put_le32(p + JOB_QUEUE_LEN_AT,
		 s->queue_len | (has_result ? JOB_HAS_RESULT : 0));
	p[24] = (char)s->running;
	p[25] = (char)s->last;
	p[26] = (char)s->status;
	if (has_result) {
		put_le32(p + HEADER_BYTES, s->tries);
		put_le32(p + HEADER_BYTES + 4, (uint32_t)s->result.len);
		memcpy(p + dead_at - s->result.len, s->result.data,
		       s->result.len);
	}
	if (s->dead.len != 0)
		memcpy(p + dead_at, s->dead.data, s->dead.len);
	return store(t, &change, true);
}

int job_states_create(struct txn *t, const struct change *jobs, size_t n)
{
	char *p = t->version_slot != NULL ? t->version_slot
					  : txn_alloc(t, HEADER_BYTES);
	int r = 0;

	if (p == NULL)
		return txn_no_memory();
	memset(p, 0, HEADER_BYTES);
	put_le64(p, t->version);
	t->version_slot = p;
	for (size_t i = 0; r == 0 && i < n; i++) {
		struct change change = {.key = job_state_key(t, jobs[i].key),
					.value = slice_of(p, HEADER_BYTES)};

		r = store(t, &change, true);
		(void)coroutine_spend(1);
	}
	return r;
}

int job_state_delete(struct txn *t, struct slice name)
{
	struct change change = {
		.key = job_state_key(t, name),
		.kind = CHANGE_DELETE,
	};

	return store(t, &change, true);
}

enum job_match job_find(struct txn *t, struct slice name,
			const struct job_state *s, struct item *job)
{
	struct txn_access before;
	bool found;

	if (t->failed != 0)
		return JOB_DELETED;
	before = txn_unrestrict(t, false);
	found = txn_get_any(t, name, job) && !item_is_collection(job);
	txn_restrict(t, before);
	if (t->failed == KV_EDAMAGED) {
		t->failed = 0;
		return JOB_DAMAGED;
	}
	if (!found)
		return JOB_DELETED;
	return job->version == s->version ? JOB_SAME : JOB_REPLACED;
}

static bool overlap(struct slice a, struct slice b)
{
	return a.len != 0 && b.len != 0 &&
	       (slice_has_prefix(a, b) || slice_has_prefix(b, a));
}

static int check_prefix(const struct request *take, struct slice prefix,
			const char *what)
{
	const struct range range = {.prefix = prefix};

	if (prefix.len == 0)
		return 0;
	if (prefix.len > LOCK_NAME_MAX)
		return err_set(KV_ETOOBIG,
			       "%s prefix too long: the limit is %u bytes",
			       what, LOCK_NAME_MAX);
	if (key_is_system(prefix))
		return key_refuse_system();
	if (overlap(prefix, take->range.prefix))
		return err_set(KV_EUSAGE,
			       "the %s prefix overlaps the queue: "
			       "neither prefix may begin with the other",
			       what);
	if (take->rights != NULL &&
	    !rights_cover(take->rights, RIGHT_WRITE, &range))
		return rights_refuse_range(take->rights, RIGHT_WRITE, &range);
	return 0;
}

int job_check_take(const struct request *take)
{
	const struct job_options *job = &take->job;
	int r;

	if ((job->tries != 0) != (job->dead.len != 0))
		return err_set(KV_EUSAGE,
			       "a limit of tries and a non-empty dead-letter "
			       "prefix must be given together");
	r = check_prefix(take, job->dead, "dead-letter");
	if (r == 0)
		r = check_prefix(take, job->results, "results");
	if (r == 0 && overlap(job->results, job->dead))
		return err_set(KV_EUSAGE,
			       "the results prefix overlaps the dead letters: "
			       "neither prefix may begin with the other");
	return r;
}

static bool is_unused(struct txn *t, struct slice key)
{
	const struct job_state none = {0};
	struct item item;

	return key_can_exist(key) &&
	       job_find(t, key, &none, &item) == JOB_DELETED;
}

/* Appends a serial number, which no earlier write has used. If there is no room
 * for it, it follows the first `prefix_len` bytes. */
static int make_unique(struct txn *t, struct slice *key, size_t prefix_len)
{
	const size_t suffix = 1 + SERIAL_DIGITS;
	size_t len = key->len + suffix > KV_KEY_MAX || key_is_system(*key)
			     ? prefix_len
			     : key->len;
	char *bytes = txn_alloc(t, len + suffix + 1);
	uint64_t serial;
	int r;

	if (bytes == NULL)
		return txn_no_memory();
	r = floor_issue(t, &serial);
	if (r != 0)
		return r;
	snprintf(mempcpy(bytes, key->data, len), suffix + 1, ".%0*" PRIu64,
		 (int)SERIAL_DIGITS, serial);
	*key = slice_of(bytes, len + suffix);
	return is_unused(t, *key)
		       ? t->failed
		       : err_set(KV_ECONDITION,
				 "the key for a dead letter or result exists");
}

/* The dead-letter prefix and the rest of the job's name, made unique. */
static int name_dead(struct txn *t, struct slice name,
		     const struct job_state *s, struct slice *key)
{
	size_t rest = name.len > s->queue_len ? name.len - s->queue_len : 0;
	char *bytes = txn_alloc(t, s->dead.len + rest);

	if (bytes == NULL)
		return txn_no_memory();
	memcpy(mempcpy(bytes, s->dead.data, s->dead.len),
	       name.data + name.len - rest, rest);
	*key = slice_of(bytes, s->dead.len + rest);
	return is_unused(t, *key) ? t->failed
				  : make_unique(t, key, s->dead.len);
}

int job_move(struct txn *t, struct slice name, const struct job_state *s,
	     const struct item *job, struct slice *moved)
{
	struct change gone = {.key = name, .kind = CHANGE_DELETE};
	struct change dead = {
		.value = txn_read_at(t, job, 0, KV_VALUE_MAX),
		.vector = job->vector,
		.expires_ms = job->expires_ms,
	};
	const struct job_state end = {
		.version = t->version,
		.last = s->last,
		.status = s->status,
		.dead = slice_of(name.data, s->last == JOB_DIED ? name.len : 0),
		.result = s->result,
	};
	int r = t->failed != 0 ? t->failed : name_dead(t, name, s, &dead.key);

	*moved = dead.key;
	if (r == 0)
		r = store(t, &dead, false);
	if (r == 0)
		r = store(t, &gone, false);
	if (r == 0)
		r = job_state_write(t, dead.key, &end);
	return r != 0 ? r : job_state_delete(t, name);
}

int job_name_result(struct txn *t, const struct request *take,
		    struct slice name, struct job_state *s)
{
	struct slice prefix = take->job.results;
	struct slice rest = slice_from(name, take->range.prefix.len);
	char text[KEY_TEXT_MAX], *key;

	s->result = prefix;
	if (prefix.len == 0)
		return 0;
	key = txn_alloc(t, prefix.len + rest.len);
	if (key == NULL)
		return txn_no_memory();
	memcpy(mempcpy(key, prefix.data, prefix.len), rest.data, rest.len);
	s->result = slice_of(key, prefix.len + rest.len);
	if (key_is_system(s->result))
		return key_refuse_system();
	return s->result.len <= KV_KEY_MAX
		       ? 0
		       : err_set(KV_ETOOBIG,
				 "the key for the result of '%s' is too long: "
				 "use a shorter results prefix",
				 key_text(name, text));
}

/* No worker has reported this end, so there is no output. */
static struct slice describe_end(struct txn *t, const struct request *req,
				 const struct job_state *s,
				 const struct item *job,
				 const struct lock_facts *lock)
{
	bool failed = req->changes[0].condition != KV_IF_VERSION;
	const struct job_result result = {
		.key = job->key,
		.job = txn_read_at(t, job, 0, KV_VALUE_MAX),
		.status = !failed		  ? 0
			  : s->last == JOB_EXITED ? s->status
						  : JOB_RESULT_DIED,
		.worker_died = failed && s->last == JOB_DIED,
		.attempts = s->attempts,
		.started_ms = lock->since_ms,
		.elapsed_ms = txn_now(t) - MIN(txn_now(t), lock->since_ms),
		.holder = lock->holder,
	};
	struct buf text = {0};
	struct slice value;

	job_result_write(&text, &result);
	value = txn_copy(t, buf_slice(&text));
	if (buf_failed(&text))
		t->failed = txn_no_memory();
	buf_release(&text);
	return value;
}

/* A damaged value is of no use to anybody. */
static bool may_replace(struct txn *t, const struct change *result)
{
	const struct job_state none = {0};
	struct item old = {0};
	enum job_match match = job_find(t, result->key, &none, &old);

	if (item_is_collection(&old))
		return false;
	return match == JOB_DELETED || match == JOB_DAMAGED ||
	       job_results_share_key(txn_read_at(t, &old, 0, KV_VALUE_MAX),
				     result->value);
}

int job_store_result(struct txn *t, const struct request *req,
		     struct job_state *s, const struct item *job,
		     const struct lock_facts *lock)
{
	struct change result = {.key = s->result, .value = req->job.result};
	int r = 0;

	if (result.key.len == 0)
		return 0;
	if (result.value.len == 0)
		result.value = describe_end(t, req, s, job, lock);
	else if (req->rights != NULL &&
		 !rights_allow(req->rights, RIGHT_WRITE, result.key))
		return rights_refuse(req->rights, RIGHT_WRITE, result.key);
	if (!may_replace(t, &result))
		r = make_unique(t, &result.key, KV_KEY_MAX - 1 - SERIAL_DIGITS);
	s->result = result.key;
	return r != 0 ? r : store(t, &result, false);
}

int job_cancel(struct txn *t, struct slice name, uint64_t *cancelled)
{
	struct job_state s;
	struct item job;
	bool exists;
	int r;

	if (t->rights != NULL && !rights_allow(t->rights, RIGHT_WRITE, name))
		return rights_refuse(t->rights, RIGHT_WRITE, name);
	if (name.len > LOCK_NAME_MAX || key_is_system(name))
		return op_delete(t, name, cancelled);
	if (!job_state_read(t, name, &s) && t->failed == KV_EDAMAGED) {
		t->failed = 0;
		s.running = true; /* it may be */
	}
	exists = job_find(t, name, &s, &job) != JOB_DELETED;
	r = exists ? txn_delete(t, name) : t->failed;
	if (r == 0 && s.running)
		r = job_state_delete(t, name);
	*cancelled += exists || s.running;
	return r != 0 ? r : coroutine_spend(1);
}

static bool check_unlocked(void *arg, struct slice lock)
{
	struct txn *t = arg;
	struct slice name = slice_from(lock, strlen(LOCK_KEY_PREFIX));
	char text[KEY_TEXT_MAX];
	struct job_state s;
	struct item job;

	if (job_state_read(t, name, &s) &&
	    job_find(t, name, &s, &job) == JOB_SAME)
		t->failed = err_set(KV_ECONDITION,
				    "'%s' is a job that is running, delayed or "
				    "in its backoff: wait for it, or cancel it",
				    key_text(name, text));
	return t->failed == 0 && !txn_pace(t, 1);
}

int job_check_idle(struct txn *t, struct slice name, bool is_prefix)
{
	size_t len = strlen(LOCK_KEY_PREFIX);
	char *key = txn_alloc(t, len + name.len);
	const struct range locks = {.prefix = slice_of(key, len + name.len)};
	struct txn_access before;
	int r = 0;

	if (key == NULL)
		return txn_no_memory();
	if (name.len > LOCK_NAME_MAX)
		return 0;
	memcpy(mempcpy(key, LOCK_KEY_PREFIX, len), name.data, name.len);
	before = txn_unrestrict(t, true);
	if (is_prefix)
		r = txn_scan(t, &locks, slice_of(NULL, 0), check_unlocked, t);
	else if (txn_get(t, locks.prefix, &(struct item){0}))
		(void)check_unlocked(t, locks.prefix);
	txn_restrict(t, before);
	return r != 0 ? r : t->failed;
}
