/*
 * keeper.c - see keeper.h.
 *
 * Large values are collected by mark and sweep. First they are listed. Then the
 * head of each bucket is changed, and its entries are read. A writer reads the
 * head before it stores a value, so it cannot refer to a listed value after
 * that change. What was listed and not met is garbage, if all could be read.
 * Logged changes move from the buckets to the journal, so that is read last.
 */
#include "coord/ceph/keeper.h"

#include "base/clock.h"
#include "base/thread.h"
#include "coord/ceph/attempt.h"
#include "coord/ceph/census.h"
#include "coord/ceph/pool/publisher.h"
#include "coord/ceph/split.h"
#include "ops/job.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#define LEASE_MS 6000u
#define RENEW_MS 2000u
#define PAGE_PAUSE_MS 20u /* a sweep reads 50,000 keys a second at most */
#define TRIES 10u	  /* to remove what lies in a busy tag */
#define ALERTS_MAX 256u

struct large {
	uint64_t id;
	bool is_used;
};

/* What is remembered of a bucket with a large tag: its bucket.user. */
struct large_tag {
	enum census_level level;
	uint64_t measured_ms;
};

struct keeper {
	struct keeper_options options;
	struct layout layout;
	struct publisher publisher;
	pthread_t thread;
	_Atomic uint64_t splits, sweeps, swept;
	atomic_bool stops, wants_upgrade;
	bool is_upgraded;

	pthread_mutex_t lock; /* of the alerts */
	pthread_cond_t wake;
	uint64_t alerts[ALERTS_MAX];
	size_t nalerts;
	uint64_t tickets;	 /* alerts accepted */
	_Atomic uint64_t served; /* and finished, in the same order */

	/* The bucket that is worked on */
	struct split work;
	uint64_t count, renewed_ms;
	struct census census;
	bool is_urgent; /* writers are throttled until it is done */

	/* The sweep that is under way */
	bool is_sweeping;
	bool has_gaps;	   /* not all entries could be read */
	struct buf larges; /* struct large, by id */
};

/* Until then, or until there is something else to do. */
static void rest(struct keeper *k, uint64_t until_ms)
{
	struct timespec until = {(time_t)(until_ms / 1000),
				 (long)(until_ms % 1000 * 1000000)};

	pthread_mutex_lock(&k->lock);
	if (!k->stops && k->nalerts == 0)
		pthread_cond_clockwait(&k->wake, &k->lock, CLOCK_MONOTONIC,
				       &until);
	pthread_mutex_unlock(&k->lock);
}

/* That others do the work is no failure. */
static void complain(struct keeper *k, int code)
{
	if (code == 0 || code == KV_ELOCKED || code == KV_ECONDITION)
		return;
	log_printf(k->options.log, k->options.log_arg,
		   "background work failed and will be retried: %s",
		   err_text());
}

/* The root's lock is never given back: it keeps others from sweeping before the
 * time. */
static int lock_root(struct keeper *k)
{
	return ceph_lock(k->layout.ceph, LAYOUT_ROOT, KEEPER_LOCK,
			 MAX(k->options.sweep_ms, LEASE_MS));
}

/* Takes or keeps the locks. KV_ELOCKED: the work is left to others. */
static int goes_on(void *arg)
{
	struct keeper *k = arg;
	uint64_t now = clock_monotonic_ms();
	int r;

	if (k->stops)
		return KV_ELOCKED;
	if (now - k->renewed_ms < RENEW_MS)
		return 0;
	k->renewed_ms = now;
	r = ceph_lock(k->layout.ceph, k->work.bucket->object, KEEPER_LOCK,
		      LEASE_MS);
	return r == 0 && k->is_sweeping ? lock_root(k) : r;
}

/* ---- entries ---- */

static int by_id(const void *a, const void *b)
{
	const struct large *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

static void mark(struct keeper *k, const struct entry *e)
{
	struct large *found;

	k->has_gaps |= e->kind == ENTRY_DAMAGED;
	if (e->kind != ENTRY_LARGE || k->larges.len == 0)
		return;
	found = bsearch(&(struct large){.id = e->large.id}, k->larges.data,
			k->larges.len / sizeof(*found), sizeof(*found), by_id);
	if (found != NULL)
		found->is_used = true;
}

static bool is_dead(struct slice name, const struct entry *e, uint64_t now_ms)
{
	return name.data[0] == NAME_DIRTY || e->kind == ENTRY_TOMBSTONE ||
	       (e->kind == ENTRY_TAG && e->tag.keys == 0) ||
	       entry_has_expired(e, now_ms);
}

/* Removes those of the names that are still dead. */
static int remove_dead(struct keeper *k, const struct pairs *names)
{
	struct view v = {
		.layout = &k->layout, .bucket = k->work.bucket, .writes = true};
	struct cell *cells[CEPH_PAGE_MAX];
	size_t n = pairs_count(names), removed = 0;
	uint64_t now = clock_wall_ms();

	for (size_t i = 0; i < n; i++) {
		struct slice name = pairs_at(names, i).name;

		cells[i] = view_cell(&v, (enum name_kind)name.data[0],
				     name_rest(name));
	}
	while (view_fetch(&v))
		ceph_drain(k->layout.ceph);
	if (v.head.head.state != BUCKET_OPEN)
		view_fail(&v, KV_ELOCKED);
	v.version++;
	for (size_t i = 0; i < n && v.failed == 0; i++) {
		if (!is_dead(cell_name(cells[i]), &cells[i]->entry, now))
			continue;
		view_put(&v, cells[i],
			 &(struct entry){.kind = ENTRY_NONE,
					 .version = v.version});
		removed++;
	}
	while (view_commit(&v))
		ceph_drain(k->layout.ceph);
	view_release(&v);
	if (v.failed != 0)
		return err_set(v.failed, "%s", v.why);
	k->swept += removed;
	return 0;
}

/* Deletes the state of those jobs that were deleted or written again. */
static int purge_jobs(struct keeper *k, const struct pairs *names)
{
	struct view v = {
		.layout = &k->layout, .bucket = k->work.bucket, .writes = true};
	bool lacks = true;

	while (lacks && v.failed == 0) {
		lacks = false;
		for (size_t i = 0; i < pairs_count(names); i++) {
			struct change job = {.key = pairs_at(names, i).name};
			struct request purge = {.op = OP_UNLOCK,
						.changes = &job,
						.nchanges = 1,
						.job.action = JOB_PURGE};

			lacks |= !attempt_run(&v, key_tag(job.key), &purge,
					      NULL, NULL);
		}
		while (view_fetch(&v))
			ceph_drain(k->layout.ceph);
		if (v.head.head.state != BUCKET_OPEN)
			view_fail(&v, KV_ELOCKED);
	}
	while (view_commit(&v))
		ceph_drain(k->layout.ceph);
	view_release(&v);
	return v.failed == 0 || v.failed == KV_ECONDITION
		       ? 0
		       : err_set(v.failed, "%s", v.why);
}

/* Nobody reads or writes a stray, so its removal needs no guard. */
static int sweep_system(struct keeper *k, const struct pairs *page)
{
	struct ceph_call strays = bucket_call(k->work.bucket, CEPH_UPDATE);
	struct pairs jobs = {0};
	int r;

	for (size_t i = 0; i < pairs_count(page); i++) {
		struct slice name = pairs_at(page, i).name;

		if (layout_is_stray(&k->layout, k->work.bucket, name))
			pairs_add_name(&strays.unset, name);
		else if (name_is_system(name) &&
			 slice_has_prefix(name_rest(name),
					  slice_str(JOB_KEY_PREFIX)))
			pairs_add_name(&jobs,
				       system_key_subject(name_rest(name)));
	}
	r = pairs_count(&strays.unset) != 0 ? ceph_run(k->layout.ceph, &strays)
					    : 0;
	if (r == 0)
		r = purge_jobs(k, &jobs);
	ceph_call_release(&strays);
	buf_release(&jobs.buf);
	return r;
}

static int sweep_page(void *arg, const struct pairs *page)
{
	struct keeper *k = arg;
	size_t i = 0, n = pairs_count(page);
	uint64_t now = clock_wall_ms();
	int r = goes_on(k);

	if (r == 0)
		r = sweep_system(k, page);
	while (i < n && r == 0) {
		struct pairs dead = {0};

		for (size_t bytes = 0; i < n && bytes < CEPH_WRITE_BYTES; i++) {
			struct pair p = pairs_at(page, i);
			struct entry e = entry_decode(p.name, p.value);

			if (p.name.data[0] == NAME_KEY ||
			    p.name.data[0] == NAME_CHANGES)
				mark(k, &e);
			if (is_dead(p.name, &e, now))
				pairs_add_name(&dead, p.name);
			else
				census_add(&k->census, &k->layout, p);
			bytes += p.name.len + p.value.len;
		}
		r = pairs_count(&dead) != 0 ? KV_ECONDITION : 0;
		for (unsigned t = 0; t < TRIES && r == KV_ECONDITION; t++)
			r = remove_dead(k, &dead);
		if (r == KV_ECONDITION)
			r = 0; /* the next sweep may be luckier */
		buf_release(&dead.buf);
	}
	if (n == CEPH_PAGE_MAX && !k->is_urgent)
		rest(k, clock_monotonic_ms() + PAGE_PAUSE_MS);
	return r;
}

/* ---- buckets ---- */

static int read_head(struct keeper *k, struct bucket *b)
{
	struct ceph_call call = bucket_call(b, CEPH_READ);
	int r;

	pairs_add_name(&call.get, COUNT_NAME);
	(void)ceph_run(k->layout.ceph, &call);
	r = bucket_result(b, &call, &k->work.head);
	k->count = bucket_count(&call);
	ceph_call_release(&call);
	return r;
}

/* A tag over the threshold can be many gigabytes, and nothing can be done about
 * it: its bucket is measured only once per sweep interval. */
static bool needs_work(const struct keeper *k, const struct bucket *b)
{
	const struct large_tag *known = b->user;

	if (k->work.head.head.family != 0 ||
	    layout_is_overfull(&k->layout, k->count))
		return true;
	if (known != NULL && known->level == CENSUS_OVER &&
	    clock_monotonic_ms() - known->measured_ms < k->options.sweep_ms)
		return false;
	return census_is_needed(k->count, ceph_omap_limit(k->layout.ceph));
}

/* Warns whenever the level rises. */
static void note_large_tag(struct keeper *k, struct bucket *b)
{
	struct omap_size limit = ceph_omap_limit(k->layout.ceph);
	struct slice tag;
	enum census_level level = census_level(&k->census, limit, &tag);
	char text[KEY_TEXT_MAX];
	struct large_tag *known;

	if (b->user == NULL && level != CENSUS_SAFE)
		b->user = calloc(1, sizeof(*known));
	known = b->user;
	if (known == NULL)
		return;
	if (level > known->level) {
		log_printf(k->options.log, k->options.log_arg,
			   "hash tag {%s} cannot be split, and its bucket '%s' "
			   "has at least %" PRIu64 " entries and %" PRIu64
			   " bytes, %s "
			   "Ceph's large-omap threshold of %" PRIu64
			   " entries or %" PRIu64
			   " bytes: spread the keys over more hash tags",
			   key_text(tag, text), b->object,
			   k->census.entries.total, k->census.bytes.total,
			   level == CENSUS_OVER ? "over" : "near",
			   limit.entries, limit.bytes);
	}
	*known = (struct large_tag){level, clock_monotonic_ms()};
}

static int publish(void *arg)
{
	struct keeper *k = arg;

	bucket_queue_add(&k->publisher.queue, k->work.bucket);
	return publisher_run(&k->publisher);
}

/* With its lock. What is dead goes first: that may spare a split. */
static int work_on(struct keeper *k, struct bucket *b)
{
	int r = 0;

	k->census = (struct census){0};
	if (k->work.head.head.family != 0 || k->larges.len != 0)
		r = split_cancel(&k->work);
	if (r == 0)
		r = bucket_each_page(k->layout.ceph, b, slice_of(NULL, 0),
				     sweep_page, k);
	/* Keys have expired, and a writer may have died unnoticed. */
	if (r == 0 && head_logs(&k->work.head))
		complain(k, publish(k));
	if (r == 0)
		r = read_head(k, b);
	if (r != 0 || k->work.head.head.family != 0)
		return r;
	if (!layout_is_overfull(&k->layout, k->count) &&
	    !census_wants_split(&k->census, ceph_omap_limit(k->layout.ceph))) {
		note_large_tag(k, b);
		return 0;
	}
	r = split_run(&k->work);
	k->splits += r == 0;
	return r != 0 ? r : read_head(k, b);
}

static void take_alerts(struct keeper *k);

/* Works on the bucket, or on what has become of it: `always`, or if need be. */
static void tend(struct keeper *k, struct bucket *b, bool always)
{
	int r;

	if (always)
		take_alerts(k);
	r = k->stops ? KV_ELOCKED : b->halves == NULL ? read_head(k, b) : 0;
	if (r == 0 && b->halves == NULL && (always || needs_work(k, b))) {
		k->work.bucket = b;
		k->is_urgent =
			!always || layout_is_overfull(&k->layout, k->count);
		k->renewed_ms = clock_monotonic_ms() - RENEW_MS;
		r = goes_on(k);
		if (r == 0) {
			r = work_on(k, b);
			ceph_unlock(k->layout.ceph, b->object, KEEPER_LOCK);
		}
	}
	complain(k, r);
	k->has_gaps |= r != 0;
	for (unsigned side = 0; side < 2 && b->halves != NULL; side++)
		tend(k, &b->halves[side], always);
}

/* Follows the splits of other front ends, so that an alert measures one bucket
 * and not all that its ancestor has become. */
static int find_bucket(struct keeper *k, uint64_t hash, struct bucket **b)
{
	int r;

	do {
		*b = layout_find(&k->layout, hash);
		r = k->stops ? KV_ELOCKED : read_head(k, *b);
	} while (r == 0 && (*b)->halves != NULL);
	return r;
}

static void take_alerts(struct keeper *k)
{
	uint64_t alerts[ALERTS_MAX];
	bool is_done[ALERTS_MAX] = {0};
	size_t n;

	pthread_mutex_lock(&k->lock);
	n = k->nalerts;
	memcpy(alerts, k->alerts, n * sizeof(*alerts));
	k->nalerts = 0;
	pthread_mutex_unlock(&k->lock);
	for (size_t i = 0; i < n; i++, k->served++) {
		struct bucket *b;
		int r;

		if (is_done[i])
			continue;
		r = find_bucket(k, alerts[i], &b);
		for (size_t j = i + 1; j < n; j++)
			is_done[j] |= layout_find(&k->layout, alerts[j]) == b;
		complain(k, r);
		if (r == 0)
			tend(k, b, false);
	}
}

/* ---- sweeps ---- */

/* One that there is no memory for is kept. */
static int note_large(void *arg, const char *object)
{
	struct keeper *k = arg;
	struct large large = {.id = large_id(object)};

	if (large.id != 0)
		buf_append(&k->larges, &large, sizeof(large));
	return k->stops ? KV_ELOCKED : 0;
}

static void remove_unused(struct keeper *k, const struct large *list, size_t n)
{
	for (size_t i = 0; i < n && !k->stops; i++) {
		struct ceph_call call = {.verb = CEPH_REMOVE};

		large_name(list[i].id, call.object);
		if (!list[i].is_used && ceph_write(k->layout.ceph, &call) == 0)
			k->swept++;
	}
}

/* A listing may tell an object twice, and only one of the two would be marked.
 */
static size_t sort_unique(struct large *list, size_t n)
{
	size_t kept = 0;

	if (n != 0)
		qsort(list, n, sizeof(*list), by_id);
	for (size_t i = 0; i < n; i++)
		if (kept == 0 || list[kept - 1].id != list[i].id)
			list[kept++] = list[i];
	return kept;
}

static int mark_piece(void *arg, const struct entry *piece)
{
	struct keeper *k = arg;

	mark(k, piece);
	return k->stops ? KV_ELOCKED : 0;
}

static int sweep(struct keeper *k)
{
	struct large *list;
	size_t n;
	int r = lock_root(k);

	if (r == 0)
		r = ceph_each_object(k->layout.ceph, note_large, k);
	list = (struct large *)k->larges.data;
	n = sort_unique(list, k->larges.len / sizeof(*list));
	k->larges.len = n * sizeof(*list);
	k->has_gaps = false;
	k->is_sweeping = true;
	for (size_t i = 0; i < k->layout.nbuckets && r == 0; i++)
		tend(k, &k->layout.buckets[i], true);
	k->is_sweeping = false;
	if (r == 0 && n != 0)
		r = journal_each_piece(k->layout.ceph, mark_piece, k);
	if (r == 0 && !k->has_gaps)
		remove_unused(k, list, n);
	k->sweeps += r == 0;
	buf_release(&k->larges);
	return r;
}

static void upgrade(struct keeper *k)
{
	int r = layout_upgrade(&k->layout, LAYOUT_FORMAT);

	k->is_upgraded = r == 0;
	complain(k, r);
}

static void *run(void *arg)
{
	struct keeper *k = arg;

	while (!k->stops) {
		uint64_t due = clock_monotonic_ms() + k->options.sweep_ms;

		while (!k->stops && clock_monotonic_ms() < due) {
			rest(k, due);
			if (k->wants_upgrade && !k->is_upgraded)
				upgrade(k);
			take_alerts(k);
		}
		if (!k->stops)
			complain(k, sweep(k));
	}
	return NULL;
}

/* ---- for the front end ---- */

static void keeper_free(struct keeper *k)
{
	publisher_release(&k->publisher);
	layout_close(&k->layout);
	ceph_close(k->layout.ceph);
	pthread_cond_destroy(&k->wake);
	pthread_mutex_destroy(&k->lock);
	free(k);
}

int keeper_start(struct keeper **out, struct ceph *ceph,
		 const struct keeper_options *options)
{
	struct keeper *k = calloc(1, sizeof(*k));
	struct ceph *own = k != NULL ? ceph_share(ceph) : NULL;
	int r, e;

	if (own == NULL) {
		free(k);
		return err_set(KV_ENOMEM, "out of memory");
	}
	k->options = *options;
	k->work = (struct split){.layout = &k->layout,
				 .goes_on = goes_on,
				 .publish = publish,
				 .arg = k};
	k->publisher =
		(struct publisher){.layout = &k->layout, .is_thorough = true};
	pthread_mutex_init(&k->lock, NULL);
	pthread_cond_init(&k->wake, NULL);
	r = layout_open(&k->layout, own, 0, 0);
	if (r == 0 && (e = thread_start(&k->thread, run, k)) != 0)
		r = err_sys(e, "cannot start a thread");
	if (r != 0)
		keeper_free(k);
	else
		*out = k;
	return r;
}

void keeper_stop(struct keeper *k)
{
	if (k == NULL)
		return;
	pthread_mutex_lock(&k->lock);
	k->stops = true;
	pthread_cond_signal(&k->wake);
	pthread_mutex_unlock(&k->lock);
	pthread_join(k->thread, NULL);
	keeper_free(k);
}

uint64_t keeper_alert(struct keeper *k, uint64_t hash)
{
	uint64_t ticket = 0;

	pthread_mutex_lock(&k->lock);
	if (k->nalerts < ALERTS_MAX) {
		k->alerts[k->nalerts++] = hash;
		ticket = ++k->tickets;
	}
	pthread_cond_signal(&k->wake);
	pthread_mutex_unlock(&k->lock);
	return ticket;
}

void keeper_upgrade(struct keeper *k)
{
	if (!atomic_exchange(&k->wants_upgrade, true))
		(void)keeper_alert(k, 0); /* wakes it */
}

bool keeper_is_pending(struct keeper *k, uint64_t ticket)
{
	return ticket > k->served;
}

struct keeper_stats keeper_stats(struct keeper *k)
{
	return (struct keeper_stats){k->splits, k->sweeps, k->swept};
}
