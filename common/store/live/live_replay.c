/*
 * live_replay.c - brings saved liveness bitmaps up to date, in a store opened
 * on demand.
 *
 * The records after the saved extents are newer than all in them. Of each key
 * there, the last item is live unless it is a tombstone or has expired, and
 * every older item is dead. Those are found in the segments' indexes, or by
 * reading what no index covers. Anything else that has happened takes a pass
 * over all keys: a compaction, a prefix tombstone, the expiry of an item whose
 * bit was saved, damage or many writes.
 */
#include "base/algo/prefetch.h"
#include "segment/prefix_tombstone.h"
#include "segment/walk.h"
#include "store/demand/demand.h"
#include "store/live/liveness.h"
#include "store/secondary.h"
#include "txn/range.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <sys/param.h>

/* New items that are replayed at once, times options.step. */
#define NEW_ITEMS_MAX 5u

/* Passes over the indexes that cost about as much as loading the keys. */
#define PASSES_PER_LOAD 4u

/* In replay.keys, in place of a location: the last item of that key is dead.
 * The lower bits have its size if it is a tombstone. */
#define DEAD (UINT64_MAX << 32)

struct replay {
	struct store *s;
	struct segment *seg; /* being read */
	struct index *keys;  /* of the new items -> location of the last one */
	uint64_t items;
};

/* Whether an item with that expiry time is live. Narrows the period in which
 * the bitmaps hold. */
static bool note_expiry(struct live_snapshot *snap, uint64_t ms, uint64_t now)
{
	if (ms > now)
		snap->next_expiry_ms = MIN(snap->next_expiry_ms, ms);
	else
		snap->last_expiry_ms = MAX(snap->last_expiry_ms, ms);
	return ms > now;
}

/* `n` is 1 for an item that gets its bit, and -1 for one that loses it. */
static void count_live(struct live_totals *t, struct slice key, location at,
		       uint64_t n)
{
	t->live_bytes += n * location_size(at);
	if (key_is_system(key))
		return;
	t->keys += n;
	t->ttls += n * location_has_ttl(at);
}

/* What only a pass over all keys can account for. */
static void doubt_bytes(struct store *s)
{
	struct live_totals *t = &s->segs.live.snapshot.totals;

	t->state = MIN(t->state, TOTALS_OF_KEYS);
}

static int note_new(void *arg, const struct stored_item *item, uint64_t offset)
{
	struct replay *p = arg;
	struct live_snapshot *snap = &p->s->segs.live.snapshot;
	location l = item_location(p->seg, offset, item->flags,
				   item->expires_ms, item->size),
		 old;
	bool existed;

	if (++p->items > (uint64_t)NEW_ITEMS_MAX * p->s->options.step ||
	    (is_prefix_tombstone(item->key) &&
	     !prefix_is_of_subkeys(tombstone_prefix(item->key))))
		return KV_EUNAVAILABLE;
	if (is_prefix_tombstone(item->key) || key_is_subkey(item->key) ||
	    (key_is_system(item->key) && item->flags & ITEM_TTL)) {
		doubt_bytes(p->s);
		return 0;
	}
	if (item->flags & ITEM_TOMBSTONE)
		l = DEAD | location_size(l);
	else if (item->flags & ITEM_TTL &&
		 !note_expiry(snap, item->expires_ms, store_expiry_clock(p->s)))
		l = DEAD;
	return index_put(p->keys, item->key, l, &existed, &old);
}

/* Takes an older item of a key that has a new one. False: out of memory. */
static bool hide(struct replay *p, const struct index_entry *e)
{
	if (e->flags & ITEM_TOMBSTONE)
		doubt_bytes(p->s);
	if (!segment_is_live(p->seg, e->offset))
		return true;
	count_live(&p->s->segs.live.snapshot.totals, e->key,
		   item_location(p->seg, e->offset, e->flags, e->expires_ms,
				 e->size),
		   (uint64_t)-1);
	return segment_set_live(p->seg, e->offset, false);
}

static int hide_old(void *arg, const struct stored_item *item, uint64_t offset)
{
	struct replay *p = arg;
	location l;

	p->s->segs.live.snapshot.replayed++;
	if ((!segment_is_live(p->seg, offset) &&
	     !(item->flags & ITEM_TOMBSTONE)) ||
	    !index_get(p->keys, item->key, &l))
		return 0;
	return hide(p, &(struct index_entry){.key = item->key,
					     .expires_ms = item->expires_ms,
					     .offset = offset,
					     .size = item->size,
					     .flags = item->flags})
		       ? 0
		       : KV_ENOMEM;
}

/* Reads p->seg in [from, to); *last gets the offset of the last record. */
static bool read_records(struct replay *p, uint64_t from, uint64_t to,
			 walk_item_fn *fn, uint64_t *last)
{
	struct walk w;
	int r;

	walk_begin(&w, p->seg, true);
	w.at = from;
	w.end = to;
	while ((r = walk_next(&w)) == 1)
		if (walk_items(&w, fn, p) != 0)
			return false;
	*last = w.here;
	return r == 0;
}

/* Reads the records after the extents `old`, which are by slot, and makes the
 * snapshot's extents those of the whole log. */
static bool read_new(struct replay *p, const struct live_extent *old)
{
	struct buf *extents = &p->s->segs.live.snapshot.extents;
	uint64_t number = 0;

	buf_clear(extents);
	SEGMENTS_FOREACH (seg, &p->s->segs) {
		struct live_extent x = {seg->header.number, seg->tail,
					old[seg->slot].last, seg->slot};
		uint64_t from = MAX(old[seg->slot].end, SEGMENT_RECORDS_AT);

		if (seg->tail == SEGMENT_RECORDS_AT)
			continue;
		p->seg = seg;
		if (from != seg->tail) {
			if (seg->header.compacted || x.number < number ||
			    seg->durable != seg->tail ||
			    segment_need_map(seg) != 0 ||
			    !read_records(p, from, seg->tail, note_new,
					  &x.last))
				return false;
			number = x.number;
		}
		buf_append(extents, &x, sizeof(x));
	}
	return !buf_failed(extents);
}

static bool hide_indexed(struct replay *p, struct segment_index *ix)
{
	struct index_cursor cur;
	struct buf key = {0};
	bool ok = segment_index_map(ix, p->seg) == 0;

	index_seek(p->keys, slice_of(NULL, 0), &cur);
	for (; ok && cur.valid; index_next(&cur)) {
		struct index_entry e;
		int r;

		index_cursor_key(&cur, &key);
		r = buf_failed(&key)
			    ? KV_ENOMEM
			    : segment_index_find(ix, buf_slice(&key), &e);
		e.key = buf_slice(&key);
		ok = r == 0 || (r == 1 && hide(p, &e));
	}
	buf_release(&key);
	return ok;
}

/* An index that goes beyond the extent has new items in place of old ones. */
static bool hide_replaced(struct replay *p, const struct live_extent *x)
{
	struct segment_index *ix;
	uint64_t last;

	p->seg = p->s->segs.slots[x->slot];
	ix = live_index_of(p->seg);
	if (ix == NULL || segment_index_end(ix) > x->end)
		return read_records(p, SEGMENT_RECORDS_AT, x->end, hide_old,
				    &last);
	return hide_indexed(p, ix) &&
	       read_records(p, segment_index_end(ix), x->end, hide_old, &last);
}

static bool apply(struct replay *p, const struct live_extent *old)
{
	struct store *s = p->s;
	struct live_totals *totals = &s->segs.live.snapshot.totals;
	struct index_cursor cur;
	struct buf key = {0};
	bool ok = true;

	s->segs.live.snapshot.saved = false;
	s->segs.live.changes++;
	for (unsigned slot = 0; slot < s->segs.nslots && ok; slot++)
		ok = old[slot].end == 0 || hide_replaced(p, &old[slot]);
	index_seek(p->keys, slice_of(NULL, 0), &cur);
	for (; ok && cur.valid; index_next(&cur)) {
		location l = index_cursor_location(&cur);

		if ((l & DEAD) == DEAD) {
			totals->tombstone_bytes += l & ~DEAD;
			continue;
		}
		index_cursor_key(&cur, &key);
		count_live(totals, buf_slice(&key), l, 1);
		ok = !buf_failed(&key) &&
		     segment_set_live(store_segment(s, l), location_offset(l),
				      true);
	}
	buf_release(&key);
	return ok;
}

/* Whether the bitmaps hold at this time. What they hide must stay hidden if the
 * clock steps back: a reader raises the floor, but a writer needs the keys. */
static bool is_current(const struct store *s)
{
	const struct live_snapshot *snap = &s->segs.live.snapshot;
	uint64_t now = store_expiry_clock(s);

	return snap->last_expiry_ms <=
		       (s->duties.writes ? s->keys.expiry_floor : now) &&
	       now < snap->next_expiry_ms;
}

/* Whether replays and passes have not yet cost this handle what loading the
 * keys does. */
static bool is_cheaper(const struct store *s)
{
	return s->segs.live.snapshot.replayed <=
	       s->demand->entries + (uint64_t)NEW_ITEMS_MAX * s->options.step;
}

static bool replay(struct store *s, const struct live_extent *old)
{
	struct replay p = {.s = s, .keys = index_new()};
	bool ok = p.keys != NULL && read_new(&p, old) && is_current(s) &&
		  (p.items == 0 || (is_cheaper(s) && apply(&p, old)));

	index_free(p.keys);
	return ok;
}

bool liveness_restore(struct store *s)
{
	struct live_extent *old = calloc(s->segs.nslots + 1, sizeof(*old));
	bool ok = old != NULL &&
		  (s->segs.live.snapshot.valid || liveness_load(s));
	size_t n;
	const struct live_extent *extents = live_extents(s, &n);

	for (size_t i = 0; i < n && ok; i++) {
		ok = live_extent_segment(s, &extents[i]) != NULL;
		old[extents[i].slot] = extents[i];
	}
	ok = ok && is_current(s) && replay(s, old);
	free(old);
	if (!ok)
		liveness_forget(s);
	return ok;
}

/* Whether a key's newest item is live at that time. */
static bool lives(struct live_snapshot *snap, const struct index_entry *e,
		  location at, uint64_t now)
{
	if (e->flags & ITEM_TOMBSTONE || location_is_deleted(at))
		return false;
	return !location_has_ttl(at) || key_is_system(e->key) ||
	       note_expiry(snap, e->expires_ms, now);
}

/* Sets the bits of the next keys together, so that their cache misses overlap.
 * Returns as merge_next(). */
static int mark_batch(struct store *s, uint64_t now)
{
	struct live_snapshot *snap = &s->segs.live.snapshot;
	location batch[256];
	struct segment *seg;
	struct index_entry e;
	size_t n = 0;
	int r = 1;

	while (n < countof(batch) &&
	       (r = merge_next(&s->demand->merge, &seg, &e)) == 1) {
		uint64_t word = live_bit(seg->format, e.offset) / 64;

		if (seg->live_bits != NULL && word < seg->live_bits->nwords)
			cache_prefetch(&seg->live_bits->words[word]);
		batch[n] = item_location(seg, e.offset, e.flags, e.expires_ms,
					 e.size);
		if (e.flags & ITEM_TOMBSTONE)
			snap->totals.tombstone_bytes += location_size(batch[n]);
		if (lives(snap, &e, batch[n], now))
			count_live(&snap->totals, e.key, batch[n++], 1);
	}
	while (n-- > 0)
		if (!segment_set_live(store_segment(s, batch[n]),
				      location_offset(batch[n]), true))
			return KV_ENOMEM;
	return r;
}

bool liveness_rebuild_to_save(struct store *s)
{
	struct live_snapshot *snap = &s->segs.live.snapshot;
	uint64_t now = store_expiry_clock(s);
	int r;

	/* That also brings a writer's own records into the merge. */
	if (demand_scan_prepare(s, false) != 0 || !is_cheaper(s))
		return false;
	liveness_forget(s);
	*snap = (struct live_snapshot){
		.next_expiry_ms = UINT64_MAX,
		.totals.state = TOTALS_EXACT,
		.replayed =
			snap->replayed + s->demand->entries / PASSES_PER_LOAD,
	};
	s->demand->interrupted = true;
	r = merge_seek(&s->demand->merge, slice_of(NULL, 0));
	while (r == 0 && (r = mark_batch(s, now)) == 1)
		r = 0;
	snap->valid = r == 0 && liveness_list_extents(s);
	return snap->valid;
}

bool liveness_rebuild(struct store *s)
{
	return !s->duties.writes && liveness_rebuild_to_save(s);
}

static bool has_more_entries(struct store *s, struct slice prefix, size_t most)
{
	struct buf end = {0};
	bool has_more;

	(void)prefix_end(prefix, &end);
	has_more = buf_failed(&end) ||
		   liveness_estimate(s, prefix, buf_slice(&end)) > most;
	buf_release(&end);
	return has_more;
}

/* Appends their locations, and starts reading those that are not in memory.
 * Chunks would need bits too. */
static bool list_few(struct store *s, struct slice prefix, size_t most,
		     uint64_t share, struct buf *list)
{
	const struct range range = {prefix, .limit = most};
	const uint64_t bytes_max =
		MAX(SECONDARY_LARGE / 4, segments_used_bytes(&s->segs) / share);
	struct txn_cursor c = {0};
	uint64_t bytes = 0;

	if (has_more_entries(s, prefix, most) ||
	    demand_scan_prepare(s, true) != 0)
		return false;
	for (demand_scan_seek(s, &c, &range, slice_of(NULL, 0)); c.valid;
	     demand_scan_next(s, &c)) {
		location at = demand_scan_here(s);

		bytes += location_size(at);
		if (most-- == 0 || bytes > bytes_max || location_is_typed(at))
			return false;
		(void)demand_scan_key(s, &(struct item){0});
		buf_append(list, &at, sizeof(at));
	}
	return c.failed == 0 && demand_scan_end(s) == 0 && !buf_failed(list);
}

bool liveness_narrow(struct store *s, struct slice prefix, size_t most,
		     uint64_t share)
{
	struct liveness *v = &s->segs.live;
	struct buf list = {0};
	const location *all;

	if (v->snapshot.valid || !demand_can_scan(s, OP_SCAN) ||
	    !store_is_large(s) || !list_few(s, prefix, most, share, &list)) {
		buf_release(&list);
		return false;
	}
	liveness_forget(s);
	v->narrowed = list;
	v->is_narrow = true;
	all = (const void *)list.data;
	for (size_t i = 0; i < list.len / sizeof(*all); i++)
		v->is_narrow &= segment_set_live(store_segment(s, all[i]),
						 location_offset(all[i]), true);
	return v->is_narrow;
}
