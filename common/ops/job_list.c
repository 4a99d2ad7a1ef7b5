/*
 * job_list.c - a page of locks and jobs, with the state of each.
 *
 * The names come from three ranges: locks, job states and, with a prefix, the
 * keys themselves. The first N names of their union are among the first N of
 * each, so a page reads no more than that.
 */
#include "ops/floor.h"
#include "ops/job.h"
#include "ops/ops.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SOURCES 3u
#define FACTS_MAX 96u /* bytes of a value, without the lock */
/* A page ends when it has read this many bytes of jobs to check their versions.
 */
#define READ_MAX ((size_t)4 << 20)

struct names {
	struct txn *t;
	const struct rights *rights;
	struct slice *list;
	size_t n, end, skip;
};

static bool may_see(const struct rights *rights, struct slice name)
{
	return rights == NULL || rights_allow(rights, RIGHT_WRITE, name) ||
	       rights_allow(rights, RIGHT_READ, name);
}

static bool add_name(void *arg, struct slice key)
{
	struct names *names = arg;
	struct slice name =
		slice_of(key.data + names->skip, key.len - names->skip);

	if (may_see(names->rights, name))
		names->list[names->n++] = txn_copy(names->t, name);
	return names->t->failed == 0 && names->n < names->end;
}

static struct slice join(struct txn *t, struct slice a, struct slice b)
{
	char *bytes = txn_alloc(t, a.len + b.len + 1);

	if (bytes == NULL) {
		t->failed = txn_no_memory();
		return a;
	}
	if (a.len != 0)
		memcpy(bytes, a.data, a.len);
	if (b.len != 0)
		memcpy(bytes + a.len, b.data, b.len);
	return slice_of(bytes, a.len + b.len);
}

/* Adds the first names of the range below a system prefix, or below "". */
static int collect(struct names *names, const char *space,
		   const struct range *wanted, size_t limit)
{
	struct txn *t = names->t;
	const struct slice base = slice_str(space);
	const struct range range = {
		.prefix = join(t, base, wanted->prefix),
		.from = join(t, base, wanted->from),
	};
	int r = t->failed;

	t->own = base.len != 0;
	t->rights = t->own ? NULL : names->rights;
	names->skip = base.len;
	names->end = names->n + limit;
	if (r == 0)
		r = txn_scan(t, &range, slice_of(NULL, 0), add_name, names);
	return r != 0 ? r : t->failed;
}

/* `lock` is NULL if there is none. */
static const char *state_name(const struct job_state *s, enum job_match match,
			      const struct lock_facts *lock)
{
	if (lock != NULL && lock->holder.len != 0 && !s->running)
		return "held";
	if (lock != NULL && lock->holder.len == 0 && s->version == 0)
		return "hold";
	if (match == JOB_DELETED)
		return "deleted";
	if (lock == NULL)
		return "ready";
	if (lock->holder.len != 0)
		return "running";
	return s->attempts == 0 ? "delayed" : "backoff";
}

static void describe(struct txn *t, struct item *item,
		     const struct job_state *s, const char *state)
{
	char facts[FACTS_MAX], last[8] = "";

	if (s->last == JOB_EXITED)
		snprintf(last, sizeof(last), "%u", s->status);
	snprintf(facts, sizeof(facts), "%s\t%" PRIu32 "\t%" PRIu32 "\t%s\t",
		 state, s->attempts, s->failures,
		 s->last == JOB_DIED ? "died" : last);
	item->value = join(t, slice_str(facts), item->value);
}

/* Returns the bytes of the job's value that it has read. */
static size_t examine(struct txn *t, struct slice name, struct item *item)
{
	struct item job = {0}, lock = {0};
	enum job_match match = JOB_SAME;
	struct lock_facts facts;
	struct job_state s;
	bool known = job_state_read(t, name, &s), locked;

	(void)txn_unrestrict(t, true);
	locked = txn_get(t, join(t, slice_str(LOCK_KEY_PREFIX), name), &lock);
	facts = lock_read(lock.value);
	if (known || !locked || facts.holder.len == 0)
		match = job_find(t, name, &s, &job);
	if (known && match == JOB_REPLACED && facts.holder.len == 0) {
		s = (struct job_state){0};
		locked = locked && lock.version >= job.version;
	}
	*item = (struct item){.key = name, .found = true};
	if (locked) {
		item->value = lock.value;
		item->version = floor_token(t, lock.version);
	}
	describe(t, item, &s, state_name(&s, match, locked ? &facts : NULL));
	if (t->failed == KV_EDAMAGED) {
		t->failed = 0;
		item->damaged = true;
	}
	return job.value.len;
}

/* For JOB_RESULTS and JOB_DEATHS. Damaged state names no key. */
static void add_related_key(struct txn *t, const struct request *req,
			    struct item *item)
{
	struct job_state s;

	if (!job_state_read(t, item->key, &s) && t->failed == KV_EDAMAGED)
		t->failed = 0;
	item->value = slice_str("");
	if (req->job.action == JOB_RESULTS) {
		if (s.result.len != 0)
			item->value = s.result;
	} else if (s.attempts == 0 && s.dead.len != 0 &&
		   may_see(req->rights, s.dead)) {
		item->value = s.dead;
		item->version = floor_token(t, s.version);
	}
}

static int by_name(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

int job_list(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct range *range = &req->range;
	bool full = req->job.action == JOB_LIST;
	size_t limit = range->limit != 0 && range->limit < JOB_LIST_PAGE
			       ? (size_t)range->limit
			       : JOB_LIST_PAGE;
	struct names names = {
		.t = t,
		.rights = req->rights,
		.list = txn_alloc(t, SOURCES * limit * sizeof(struct slice)),
	};
	struct item *items = txn_alloc(t, limit * sizeof(*items));
	size_t n = 0, read = 0;
	int r;

	if (names.list == NULL || items == NULL)
		return txn_no_memory();
	r = collect(&names, JOB_KEY_PREFIX, range, limit);
	if (r == 0 && full)
		r = collect(&names, LOCK_KEY_PREFIX, range, limit);
	if (r == 0 && full && range->prefix.len != 0)
		r = collect(&names, "", range, limit);
	if (r != 0)
		return r;
	qsort(names.list, names.n, sizeof(*names.list), by_name);
	/* Pages overlap by one name, so each has two if it can. */
	for (size_t i = 0; i < names.n && n < limit && t->failed == 0 &&
			   (read < READ_MAX || n < 2);
	     i++) {
		if (n != 0 && slice_eq(items[n - 1].key, names.list[i]))
			continue;
		items[n] = (struct item){.key = names.list[i], .found = true};
		if (full) {
			read += examine(t, names.list[i], &items[n]);
		} else if (req->job.action != JOB_NAMES) {
			add_related_key(t, req, &items[n]);
			read += items[n].value.len;
		}
		n++;
	}
	reply->items = items;
	reply->nitems = n;
	return t->failed;
}
