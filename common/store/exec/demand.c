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
 * goes as in any store. Who asks for much, or for what cannot be named (a count
 * of all, say), gets the whole index. All that was written must be on disk when
 * the next request comes.
 */
#include "ops/ops.h"
#include "segment/merge.h"
#include "store/exec/exec.h"

#include <stdlib.h>

/* From so many keys on it is cheaper to read all. */
#define KEYS_MAX 1000u

/* So many small segments are left to be compacted later. */
#define SMALL_MAX 32u

struct demand {
	struct segment **segs; /* those that there were at first */
	struct merge merge;
	/* Keys that were brought in, there or not: length (8), key. So few that
	 * looking at all is less than to make an index. */
	struct buf known;
	size_t nknown;
};

static int no_memory(const struct store *s)
{
	return err_set(KV_ENOMEM, "cannot open '%s': out of memory", s->dir);
}

void demand_end(struct store *s)
{
	struct demand *d = s->demand;

	if (d == NULL)
		return;
	merge_end(&d->merge);
	buf_release(&d->known);
	free(d->segs);
	free(d);
	s->demand = NULL;
}

static bool is_known(const struct demand *d, struct slice key)
{
	const char *at = d->known.data;

	for (size_t i = 0; i < d->nknown; i++) {
		uint64_t len = get_le64(at);

		if (slice_eq(slice_of(at + 8, len), key))
			return true;
		at += 8 + len;
	}
	return false;
}

static int note_known(struct store *s, struct slice key)
{
	struct demand *d = s->demand;
	char len[8];

	put_le64(len, key.len);
	if (buf_reserve(&d->known, sizeof(len) + key.len) == NULL)
		return no_memory(s);
	buf_append(&d->known, len, sizeof(len));
	buf_append_slice(&d->known, key);
	d->nknown++;
	return 0;
}

/* An item that the segments' indexes tell of, in key order or not. */
static int store_learn(struct store *s, struct segment *seg,
		       const struct index_entry *e, bool in_order)
{
	location l =
		item_location(seg, e->offset, e->flags, e->expires_ms, e->size);
	uint64_t old;
	bool existed;
	int r;

	if (e->flags & ITEM_TOMBSTONE) {
		segment_add_tombstone(seg, location_size(l), e->version);
		return 0;
	}
	r = in_order ? index_load(keydir_index(&s->keys, e->key), e->key, l)
		     : index_put(keydir_index(&s->keys, e->key), e->key, l,
				 &existed, &old);
	if (r != 0)
		return err_set(r, "out of memory for the index");
	store_account(s, l, true);
	return location_has_ttl(l)
		       ? keydir_expiry_put(&s->keys, e->key, e->expires_ms)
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
	if (r == 0)
		r = store_check_fit(s);
	if (r == 0 && (index_load_end(s->keys.index) != 0 ||
		       index_load_end(s->keys.system) != 0))
		r = err_set(KV_ENOMEM, "out of memory for the index");
	if (merge_newest(&m) > s->commit.version)
		s->commit.version = merge_newest(&m);
	merge_end(&m);
	free(merged);
	return r;
}

int demand_begin(struct store *s)
{
	struct demand *d = calloc(1, sizeof(*d));
	size_t n = 0;
	int r;

	if (d == NULL)
		return no_memory(s);
	s->demand = d;
	d->segs = calloc(s->segs.nslots + 1, sizeof(struct segment *));
	if (d->segs == NULL)
		return no_memory(s);
	while (n < s->segs.nslots && s->segs.slots[n] != NULL) {
		d->segs[n] = s->segs.slots[n];
		n++;
	}
	r = merge_begin(&d->merge, d->segs, n);
	if (r == 0 && merge_newest(&d->merge) > s->commit.version)
		s->commit.version = merge_newest(&d->merge);
	return r;
}

/* Brings in the next key of the merge; *key is it. 1, 0 at the end. */
static int bring_next(struct store *s, struct slice *key, bool *live)
{
	struct demand *d = s->demand;
	struct segment *seg;
	struct index_entry e;
	location at;
	int r = merge_next(&d->merge, &seg, &e);

	if (r != 1)
		return r;
	*key = e.key;
	if (!is_known(d, e.key)) {
		r = store_learn(s, seg, &e, false);
		if (r == 0)
			r = note_known(s, e.key);
	}
	*live = keydir_get(&s->keys, e.key, &at) &&
		(e.expires_ms == 0 || e.expires_ms > store_expiry_clock(s));
	return r < 0 ? r : 1;
}

static int bring_key(struct store *s, struct slice key)
{
	struct demand *d = s->demand;
	struct segment *seg;
	struct index_entry e;
	int r;

	if (key.len == 0 || is_known(d, key))
		return 0;
	r = merge_find(&d->merge, key, &seg, &e);
	if (r == 1)
		r = store_learn(s, seg, &e, false);
	if (r < 0)
		return r;
	/* Where there is none, there is none next time. */
	return note_known(s, key);
}

static bool ends(const struct range *range, struct slice key)
{
	return (range->prefix.len != 0 &&
		!slice_has_prefix(key, range->prefix) &&
		slice_cmp(key, range->prefix) > 0) ||
	       (range->to.len != 0 && slice_cmp(key, range->to) >= 0);
}

/* A range from its beginning, up to one living key more than were asked for. */
static int bring_range(struct store *s, const struct range *range, bool *all)
{
	struct slice from = slice_cmp(range->prefix, range->from) > 0
				    ? range->prefix
				    : range->from;
	uint64_t living = 0, n = 0;
	struct slice key;
	bool live;
	int r = merge_seek(&s->demand->merge, from);

	while (r == 0 && (range->limit == 0 || living <= range->limit)) {
		r = bring_next(s, &key, &live);
		if (r != 1)
			break;
		r = 0;
		if (ends(range, key))
			break;
		living += live;
		if (++n == KEYS_MAX) {
			*all = true;
			break;
		}
	}
	return r;
}

/* Everything, as any other store has it. */
int demand_all(struct store *s)
{
	/* The deletion of an expired key may wait to be written. What cannot be
	 * is taken back. */
	int r = TAILQ_EMPTY(&s->commit.groups) ? 0 : store_sync(s);

	if (r != 0 && !TAILQ_EMPTY(&s->commit.groups))
		return r;
	demand_end(s);
	if (!TAILQ_EMPTY(&s->history.ranges))
		snapshots_drop(s);
	history_clear(&s->history);
	if (!keydir_clear(&s->keys))
		return no_memory(s);
	s->segs.live_known = false;
	SEGMENTS_FOREACH (seg, &s->segs)
		seg->live = seg->tombstones = 0;
	return store_build_index(s);
}

struct bringing {
	struct store *s;
	int result;
};

static void bring_named(void *arg, struct slice key)
{
	struct bringing *b = arg;

	/* Of more than that, all are brought in. */
	if (b->result == 0 && b->s->demand->nknown <= KEYS_MAX)
		b->result = bring_key(b->s, key);
}

int demand_request(struct store *s, const struct request *req)
{
	struct bringing b = {.s = s};
	enum reach reach = request_reach(req, bring_named, &b);
	/* What came of the client's last write has a key of its own, and so has
	 * a lock. */
	bool all = reach == REACH_ALL || req->once.client.len != 0 ||
		   req->lock.len != 0;

	if (reach == REACH_RANGE) {
		all = req->op != OP_SCAN || req->range.reverse ||
		      req->cursor.len != 0;
		if (!all)
			b.result = bring_range(s, &req->range, &all);
	}
	if (b.result == 0 && (all || s->demand->nknown > KEYS_MAX))
		b.result = demand_all(s);
	return b.result;
}

/* Those who come for a write each leave small segments, and each costs all who
 * come later a look. */
int demand_maintain(struct store *s)
{
	unsigned small = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		small += seg->tail <= s->options.segment_min;
	return small > SMALL_MAX ? demand_all(s) : 0;
}
