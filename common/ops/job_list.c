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
		return b; /* a may be on the caller's stack */
	}
	if (a.len != 0)
		memcpy(bytes, a.data, a.len);
	if (b.len != 0)
		memcpy(bytes + a.len, b.data, b.len);
	return slice_of(bytes, a.len + b.len);
}

/* Adds the first names of the range below a system prefix, or below "". */
static int collect(struct names *names, const char *space,
		   const struct range *wanted, size_t limit, txn_scan_fn *add)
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
		r = txn_scan(t, &range, slice_of(NULL, 0), add, names);
	return r != 0 ? r : t->failed;
}

/* `lock` is NULL if there is none. */
static const char *state_name(const struct job_state *s, enum job_match match,
			      const struct lock_facts *lock)
{
	if (lock != NULL && lock->holder.len != 0 &&
	    (!s->running || s->attempts == 0))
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

/* Damaged state counts as none. */
static struct job_state read_state(struct txn *t, struct slice name)
{
	struct job_state s;

	if (!job_state_read(t, name, &s) && t->failed == KV_EDAMAGED)
		t->failed = 0;
	return s;
}

static size_t page_limit(const struct range *range)
{
	return range->limit != 0 && range->limit < JOB_LIST_PAGE
		       ? (size_t)range->limit
		       : JOB_LIST_PAGE;
}

/* ---- dead letters whose worker died ---- */

struct recent {
	struct names names; /* first, for collect() */
	uint64_t after;
	struct reply *reply;
};

static bool add_if_recent(void *arg, struct slice key)
{
	struct recent *x = arg;
	struct names *names = &x->names;
	struct slice name = slice_from(key, names->skip);
	struct item state;

	if (!may_see(names->rights, name))
		return true;
	if (x->reply->count == names->end) {
		x->reply->cursor = txn_copy(names->t, name);
		return false;
	}
	txn_here(names->t, &state);
	x->reply->count++;
	if (state.version > x->after)
		names->list[names->n++] = txn_copy(names->t, name);
	return names->t->failed == 0;
}

static uint64_t last_death(struct txn *t, struct slice prefix, uint64_t *last)
{
	struct txn_stats stats;

	if (t->ops->last_death != NULL)
		return t->ops->last_death(t, prefix, last);
	txn_stats(t, &stats);
	return *last = stats.version;
}

static int list_deaths(struct txn *t, const struct request *req,
		       struct reply *reply)
{
	size_t limit = page_limit(&req->range), read = 0;
	struct slice *list = txn_alloc(t, limit * sizeof(*list));
	struct recent x = {
		.names = {.t = t, .rights = req->rights, .list = list},
		.after = req->job.after,
		.reply = reply};
	int r;

	if (req->job.after >= last_death(t, req->range.prefix, &reply->version))
		return t->failed;
	reply->items = txn_alloc(t, limit * sizeof(*reply->items));
	if (list == NULL || reply->items == NULL)
		return txn_no_memory();
	r = collect(&x.names, JOB_KEY_PREFIX, &req->range, limit,
		    add_if_recent);
	for (size_t i = 0; r == 0 && i < x.names.n; i++) {
		struct job_state s;

		if (read >= READ_MAX) {
			reply->cursor = list[i];
			break;
		}
		s = read_state(t, list[i]);
		read += s.dead.len + s.result.len;
		if (s.attempts == 0 && s.dead.len != 0 &&
		    may_see(req->rights, s.dead))
			reply->items[reply->nitems++] =
				(struct item){.key = list[i],
					      .value = s.dead,
					      .version = s.version,
					      .found = true};
		r = t->failed;
	}
	return r;
}

/* ---- all names ---- */

static int by_name(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

static int list_names(struct txn *t, const struct request *req,
		      struct reply *reply)
{
	const struct range *range = &req->range;
	bool full = req->job.action == JOB_LIST;
	size_t limit = page_limit(range);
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
	r = collect(&names, JOB_KEY_PREFIX, range, limit, add_name);
	if (r == 0 && full)
		r = collect(&names, LOCK_KEY_PREFIX, range, limit, add_name);
	if (r == 0 && full && range->prefix.len != 0)
		r = collect(&names, "", range, limit, add_name);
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
		} else if (req->job.action == JOB_RESULTS) {
			struct slice key = read_state(t, names.list[i]).result;

			items[n].value = key.len != 0 ? key : slice_str("");
			read += key.len;
		}
		n++;
	}
	reply->items = items;
	reply->nitems = n;
	return t->failed;
}

int job_list(struct txn *t, const struct request *req, struct reply *reply)
{
	return req->job.action == JOB_DEATHS ? list_deaths(t, req, reply)
					     : list_names(t, req, reply);
}
