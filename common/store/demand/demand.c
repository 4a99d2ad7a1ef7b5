/*
 * demand.c - a store that is opened for a few requests: keys come into the
 * index when they are asked for.
 *
 * Opening one for a single get must not cost what is stored in it. The
 * segments' own indexes are sorted, so a key is looked up in each of them
 * (merge.h), and the highest version counts. Only of a segment without an
 * index, the one that was written to last, the keys are sorted here.
 *
 * What a request names is brought in before it is executed; then everything
 * goes as in any store. Ranges are read from the indexes (demand_scan.c).
 * The subkeys of a collection are brought in together, at their first use.
 * Who asks for much else, or for what cannot be named, gets the whole index.
 * So does a search, unless the saved liveness bitmaps serve (live_replay.c).
 *
 * A program syncs each write before its next request, and so may start over
 * with a new merge at any time. A server (store_serve()) keeps its first merge.
 */
#include "store/demand/demand.h"
#include "store/write/collect.h"
#include "store/write/tidy.h"

#include <assert.h>
#include <stdlib.h>

static void demand_release(struct demand *d)
{
	merge_end(&d->merge);
	index_free(d->ranges);
	census_reset(&d->census);
	free(d->stream);
	free(d->segs);
	*d = (struct demand){
		.garbage = d->garbage, .named = d->named, .stale = true};
}

void demand_end(struct store *s)
{
	if (s->demand == NULL)
		return;
	demand_release(s->demand);
	free(s->demand);
	s->demand = NULL;
	index_free(s->keys.removed);
	s->keys.removed = NULL;
}

int store_learn(struct store *s, struct segment *seg,
		const struct index_entry *e, bool in_order)
{
	location l =
		item_location(seg, e->offset, e->flags, e->expires_ms, e->size);
	uint64_t old;
	bool existed;
	int r;

	store_note_tag(s, e->key, e->tag);
	if (e->flags & ITEM_TOMBSTONE) {
		segment_add_tombstone(seg, location_size(l), e->version);
		return 0;
	}
	r = in_order ? index_load(keydir_index(&s->keys, e->key), e->key, l)
		     : index_put(keydir_index(&s->keys, e->key), e->key, l,
				 &existed, &old);
	if (r != 0)
		return err_set(r, "out of memory for the index");
	if (!in_order && location_has_ttl(l) &&
	    (r = expiry_put(s, e->key, l, e->expires_ms)) != 0) {
		(void)index_delete(keydir_index(&s->keys, e->key), e->key,
				   &old);
		return r;
	}
	store_account(s, l, true);
	if (s->demand != NULL)
		s->demand->learned += location_size(l);
	return in_order && location_has_ttl(l)
		       ? store_load_expiry(s, e->key, l, e->expires_ms)
		       : 0;
}

int store_build_index(struct store *s)
{
	struct segment **merged =
		calloc(s->segs.nslots + 1, sizeof(struct segment *));
	struct segment *seg;
	struct index_entry e;
	struct merge m;
	size_t n = 0;
	int r;

	if (merged == NULL)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       s->dir);
	SEGMENTS_FOREACH (one, &s->segs)
		if (!retention_replays(s) || segment_sealed(one))
			merged[n++] = one;
	r = merge_begin(&m, merged, n);
	if (r == 0)
		r = merge_seek(&m, slice_of(NULL, 0));
	while (r == 0 && (r = merge_next(&m, &seg, &e)) == 1) {
		r = store_learn(s, seg, &e, true);
		if (r == 0)
			r = store_limit_load(s);
	}
	if (r == 0 && (index_load_end(s->keys.index) != 0 ||
		       index_load_end(s->keys.system) != 0))
		r = err_set(KV_ENOMEM, "out of memory for the index");
	if (r == 0)
		r = store_finish_load(s);
	if (merge_newest(&m) > s->commit.version)
		s->commit.version = merge_newest(&m);
	merge_end(&m);
	free(merged);
	return r;
}

static int begin_merge(struct store *s)
{
	struct demand *d = s->demand;
	size_t n = 0;
	int r;

	d->segs = calloc(s->segs.nslots + 1, sizeof(struct segment *));
	d->ranges = index_new();
	s->keys.removed = index_new();
	if (d->segs == NULL || d->ranges == NULL || s->keys.removed == NULL)
		return err_no_memory("the index");
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (seg->file != NULL)
			d->segs[n++] = seg;
		if (seg->index != NULL)
			d->entries += segment_index_count(seg->index);
		else if (seg->front != NULL)
			d->entries += segment_index_count(seg->front);
	}
	r = merge_begin(&d->merge, d->segs, n);
	if (r == 0 && merge_newest(&d->merge) > s->commit.version)
		s->commit.version = merge_newest(&d->merge);
	d->version = s->commit.version;
	d->written = s->stats.written_bytes;
	d->stale = r != 0;
	return r;
}

/* Once, because the key directory is emptied now and then. */
static int load_compression(struct store *s)
{
	char room[DICTIONARY_KEY_BYTES];
	struct segment *seg;
	struct index_entry e;
	int r = s->segs.format < FORMAT_4
			? 0
			: merge_find(&s->demand->merge,
				     dictionary_key(room, 0, 0), &seg, &e);

	if (r == 1)
		r = demand_range(
			s, &(struct range){
				   .prefix = slice_str(DICTIONARY_PREFIX)});
	compression_load(s);
	s->compression.is_current = true;
	return r;
}

int demand_begin(struct store *s)
{
	int r;

	s->demand = calloc(1, sizeof(*s->demand));
	s->collector.swept = true; /* a sweep reads more than was asked for */
	r = s->demand == NULL ? err_no_memory("the index") : begin_merge(s);
	return r != 0 ? r : load_compression(s);
}

uint64_t demand_garbage(const struct store *s)
{
	const struct demand *d = s->demand;
	uint64_t all = d->learned + s->stats.written_bytes - d->written;
	uint64_t live = segments_live_bytes(&s->segs);

	return d->garbage + (d->segs != NULL && all > live ? all - live : 0);
}

/* Leaves no key, no account and no merge. */
static int forget_keys(struct store *s)
{
	/* The deletion of an expired key may wait to be written. What cannot be
	 * is taken back. */
	int r = TAILQ_EMPTY(&s->commit.groups) ? 0 : store_sync(s);

	assert(!s->serves);
	if (r != 0 && !TAILQ_EMPTY(&s->commit.groups))
		return r;
	s->demand->garbage = demand_garbage(s);
	demand_release(s->demand);
	if (!TAILQ_EMPTY(&s->history.ranges))
		snapshots_drop(s);
	history_clear(&s->history);
	if (!keydir_clear(&s->keys))
		return err_no_memory("the index");
	SEGMENTS_FOREACH (seg, &s->segs)
		seg->live = seg->tombstones = 0;
	return 0;
}

int demand_restart(struct store *s)
{
	int r = forget_keys(s);

	return r == 0 ? begin_merge(s) : r;
}

void demand_expire_entry(struct store *s, struct index_entry *e)
{
	struct stored_item tombstone = {.key = e->key,
					.flags = ITEM_TOMBSTONE | ITEM_EXPIRED};

	if (!demand_has_expired(s, e) || (e->flags & ITEM_TYPED) ||
	    e->expires_ms > s->work.drops_until_ms)
		return;
	history_note_freed(&s->history, e->expires_ms, s->commit.version);
	e->flags = tombstone.flags;
	e->size = (uint32_t)item_size(&tombstone);
	e->expires_ms = 0;
}

int demand_account(struct store *s, bool exact)
{
	struct demand *d = s->demand;
	bool has_unlogged = false;
	struct segment *seg;
	struct index_entry e;
	int r = demand_restart(s);

	if (r != 0)
		return r;
	r = merge_seek(&d->merge, slice_of(NULL, 0));
	while (r == 0 && exact && (r = merge_next(&d->merge, &seg, &e)) == 1) {
		uint64_t size;

		demand_expire_entry(s, &e);
		has_unlogged |= demand_must_log(s, &e);
		size = location_size(item_location(seg, e.offset, e.flags,
						   e.expires_ms, e.size));
		if (e.flags & ITEM_TOMBSTONE)
			segment_add_tombstone(seg, size, e.version);
		else
			seg->live += size;
		r = 0;
	}
	if (exact) {
		d->garbage = 0;
	} else {
		SEGMENTS_FOREACH (one, &s->segs)
			one->live = one->tail - SEGMENT_RECORDS_AT;
	}
	demand_release(d);
	d->has_unlogged = has_unlogged;
	return r;
}

int demand_prepare(struct store *s)
{
	int r = s->demand->stale ? demand_restart(s) : 0;

	s->demand->interrupted = true;
	return r;
}

static struct slice lower_end(struct slice a, struct slice b)
{
	return a.len == 0 || (b.len != 0 && slice_cmp(b, a) < 0) ? b : a;
}

int demand_seek(struct store *s, const struct range *range, struct slice after)
{
	struct merge *m = &s->demand->merge;
	struct slice at = range_start(range);
	struct buf end = {0};
	int r;

	if (!range->reverse)
		return merge_seek(m, slice_cmp(after, at) > 0 ? after : at);
	at = lower_end(range->to, after);
	if (prefix_end(range->prefix, &end))
		at = lower_end(at, buf_slice(&end));
	r = buf_failed(&end) ? err_no_memory("the index")
			     : merge_seek_before(m, at);
	buf_release(&end);
	return r;
}

/* A program has nobody to answer meanwhile, and builds a denser index at once.
 */
int demand_all_step(struct store *s)
{
	int r = s->serves ? demand_range_step(s, &(struct range){0})
			  : forget_keys(s);

	if (r != 0)
		return r;
	liveness_forget(s);
	if (!s->serves && (r = store_build_index(s)) != 0) {
		/* It stays on demand: missing keys would count as deleted. */
		(void)forget_keys(s);
		return r;
	}
	demand_end(s);
	if (!s->duties.is_program)
		collect_request_sweep(s);
	return 0;
}

int demand_all(struct store *s)
{
	int r;

	do
		r = demand_all_step(s);
	while (r == 1);
	return r;
}

bool demand_needs_all(const struct store *s)
{
	return demand_has_written_much(s) ||
	       tidy_is_worth(s, demand_garbage(s),
			     segments_used_bytes(&s->segs)) ||
	       s->work.survey_ms <= store_now(s) || space_is_low(s) ||
	       s->health.ndamaged != 0 || s->scrub.hurries;
}

bool store_load_step(struct store *s)
{
	int r;

	if (s->demand == NULL || s->demand->cannot_load_all ||
	    !demand_needs_all(s))
		return false;
	r = demand_all_step(s);
	if (r < 0)
		s->demand->cannot_load_all = true;
	return r == 1;
}
