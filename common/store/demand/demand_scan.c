/*
 * demand_scan.c - scans, counts and prefix deletes in a store without a key
 * directory: a cursor over the merge of the segments' indexes.
 *
 * Entries are taken from the merge in batches, and the reads of a batch's
 * values are started together. The next page of a scan continues in the same
 * merge. Scans need no snapshot, because they are streamed only from a store
 * that is open for reading, which nobody can change.
 */
#include "base/algo/prefetch.h"
#include "store/demand/demand.h"
#include "txn/typed.h"

#include <stdlib.h>
#include <sys/param.h>

#define BATCH 256u
#define BATCH_BYTES (4u << 20)
#define SAMPLES 8u /* per batch */
/* A prefetch holds up the processor while it misses the TLB, so many are issued
 * together. */
#define ITEMS_AHEAD 32u
#define COLD_BATCHES 64u
#define GAP_MAX 4096u /* between items that are read from disk together */

struct stream_item {
	struct slice key; /* see index_key_keep() */
	location at;
	uint64_t version, expires_ms;
	uint32_t size;
};

struct stream {
	struct stream_item batch[BATCH];
	char keys[BATCH][INDEX_SHARED_MAX], passed_key[INDEX_SHARED_MAX];
	size_t next, count;
	size_t fetched; /* items before this one are prefetched; 0: none is */
	struct slice passed; /* the key before batch[next]; empty: unknown */
	bool ended;	     /* no batch follows */
	unsigned cold;	     /* batches to prefetch without sampling */
	uint64_t clock_ms;   /* for expiry: when the scan began */
	/* Of one request: */
	const struct range *range;
	bool reads_values;
	uint64_t bytes;		    /* of the items in the range so far */
	struct stream_item expired; /* the last to expire of those skipped */
};

static bool is_resident(const struct store *s, const struct stream_item *item)
{
	return segment_is_resident(store_segment(s, item->at),
				   location_offset(item->at), item->size);
}

/* A system call per item would slow down a store that is in memory, so a sample
 * decides. Few misses escape it, because one counts for many batches. */
static void prefetch_batch(const struct store *s, struct stream *st)
{
	for (size_t i = 0; i < st->count && st->cold == 0; i += BATCH / SAMPLES)
		if (!is_resident(s, &st->batch[st->count - 1 - i]))
			st->cold = COLD_BATCHES;
	if (st->cold == 0)
		return;
	st->cold--;
	for (size_t i = st->next, first = i; i < st->count; first = i) {
		const struct segment *seg = store_segment(s, st->batch[i].at);
		uint64_t from = location_offset(st->batch[i].at), to = from;

		for (; i < st->count &&
		       store_segment(s, st->batch[i].at) == seg &&
		       location_offset(st->batch[i].at) - to <= GAP_MAX;
		     i++)
			to = location_offset(st->batch[i].at) +
			     st->batch[i].size;
		segment_prefetch(seg, from, to - from);
		if (i - first >= BATCH / 2) /* the log is in key order */
			segment_read_ahead(seg, from, to - from);
	}
}

static int fill(struct store *s, struct stream *st)
{
	struct merge *m = &s->demand->merge;
	uint64_t limit = st->range->limit, bytes = 0;
	size_t max = limit != 0 && limit < BATCH ? limit + 1 : BATCH;
	struct segment *seg;
	struct index_entry e;
	int r;

	/* Moves the merge back to where the last batch ended. */
	if (s->demand->interrupted) {
		s->demand->interrupted = false;
		r = demand_seek(s, st->range, st->batch[st->count - 1].key);
		if (r != 0 ||
		    (!st->range->reverse && (r = merge_next(m, &seg, &e)) < 0))
			return r;
	}
	r = 1;
	st->next = st->count = st->fetched = 0;
	while (st->count < max && bytes < BATCH_BYTES &&
	       (r = merge_next(m, &seg, &e)) == 1) {
		location at = item_location(seg, e.offset, e.flags,
					    e.expires_ms, e.size);

		if (!range_contains(st->range, e.key)) {
			r = 0;
			break;
		}
		/* Else every page near the end would pass all subkeys. */
		if (key_is_subkey(e.key)) {
			r = demand_seek(s, st->range,
					slice_str(st->range->reverse
							  ? SUBKEY_PREFIX
							  : SUBKEYS_END));
			if (r != 0)
				break;
			continue;
		}
		if ((e.flags & ITEM_TOMBSTONE) || location_is_deleted(at) ||
		    key_is_system(e.key))
			continue;
		e.key = index_key_keep(e.key, st->keys[st->count]);
		st->batch[st->count++] = (struct stream_item){
			e.key, at, e.version, e.expires_ms, e.size};
		bytes += e.size;
	}
	st->ended = r != 1;
	st->bytes += bytes;
	return r < 0 ? r : 0;
}

/* Not before a value is read: a scan may only count, as for a listing. */
static void prefetch_items(const struct store *s, struct stream *st)
{
	if (st->fetched == 0)
		prefetch_batch(s, st);
	st->fetched = MIN(st->next + ITEMS_AHEAD, st->count);
	for (size_t i = st->next; i < st->fetched; i++) {
		const struct stream_item *item = &st->batch[i];
		const char *base = store_segment(s, item->at)->base;

		if (base != NULL)
			slice_prefetch(slice_of(
				base + location_offset(item->at), item->size));
	}
}

/* Moves to the first key that is after `after` and has not expired. */
static void settle(struct store *s, struct txn_cursor *c, struct slice after)
{
	struct stream *st = s->demand->stream;

	for (c->valid = false; c->failed == 0; st->next++) {
		const struct stream_item *item;

		if (st->next == st->count && !st->ended)
			c->failed = fill(s, st);
		if (st->next == st->count || c->failed != 0)
			break;
		item = &st->batch[st->next];
		if (after.len != 0 && slice_eq(item->key, after))
			continue;
		c->key = item->key;
		c->valid = item->expires_ms == 0 ||
			   item->expires_ms > st->clock_ms;
		if (c->valid)
			return;
		if (item->expires_ms > st->expired.expires_ms)
			st->expired = *item;
	}
	st->passed = slice_of(NULL, 0);
}

void demand_scan_next(struct store *s, struct txn_cursor *c)
{
	struct stream *st = s->demand->stream;

	st->passed = index_key_keep(st->batch[st->next++].key, st->passed_key);
	settle(s, c, slice_of(NULL, 0));
}

location demand_scan_here(const struct store *s)
{
	return s->demand->stream->batch[s->demand->stream->next].at;
}

bool demand_scan_key(struct store *s, struct item *item)
{
	struct stream *st = s->demand->stream;
	const struct stream_item *here = &st->batch[st->next];

	*item = (struct item){.key = here->key,
			      .version = here->version,
			      .expires_ms = here->expires_ms,
			      .found = true};
	if (st->reads_values && st->next >= st->fetched)
		prefetch_items(s, st);
	return !st->reads_values;
}

/* Whether the last request stopped just where this one begins, and the rest of
 * its batch is in this one's range. */
static bool continues(const struct stream *st, const struct range *range,
		      struct slice after)
{
	return after.len != 0 && slice_eq(after, st->passed) && !st->ended &&
	       range_contains(range, after) &&
	       range_contains(range, st->batch[st->count - 1].key);
}

void demand_scan_seek(struct store *s, struct txn_cursor *c,
		      const struct range *range, struct slice after)
{
	struct stream *st = s->demand->stream;

	st->expired.expires_ms = 0;
	st->range = range;
	st->bytes = 0;
	if (after.len == 0 || st->clock_ms == 0)
		st->clock_ms = store_expiry_clock(s);
	if (s->demand->interrupted ||
	    s->demand->merge.reverse != range->reverse ||
	    !continues(st, range, after)) {
		st->next = st->count = st->passed.len = 0;
		st->ended = s->demand->interrupted = false;
		c->failed = demand_seek(s, range, after);
	}
	settle(s, c, after);
}

/* Notes the expiry for store_raise_expiry_floor(). */
int demand_scan_end(struct store *s)
{
	const struct stream_item *last = &s->demand->stream->expired;

	if (last->expires_ms <= s->keys.expiry_floor)
		return 0;
	return expiry_put(s, slice_of(NULL, 0), last->at, last->expires_ms);
}

int demand_scan_finds(struct store *s, struct slice prefix,
		      bool (*is_wanted)(struct slice key))
{
	struct segment *seg;
	struct index_entry e;
	int r = demand_scan_prepare(s, false);

	s->demand->interrupted = true;
	if (r == 0)
		r = merge_seek(&s->demand->merge, prefix);
	while (r >= 0 && (r = merge_next(&s->demand->merge, &seg, &e)) == 1 &&
	       slice_has_prefix(e.key, prefix))
		if ((e.flags & ITEM_TOMBSTONE) == 0 && is_wanted(e.key))
			return 1;
	return MIN(r, 0);
}

int demand_scan_delete(struct store *s, const struct change *changes, size_t n)
{
	int r = store_append(s, changes, n);

	if (r == 0) {
		s->demand->stale = true;
		s->demand->garbage += s->demand->stream->bytes;
	}
	return r;
}

bool demand_can_scan(const struct store *s, enum op op)
{
	if (s->serves)
		return false;
	/* An open snapshot needs the keys that are deleted. */
	if (op == OP_DELETE)
		return !s->ident.registers && LIST_EMPTY(&s->history.views);
	return op == OP_COUNT || (op == OP_SCAN && !s->duties.writes);
}

int demand_scan_prepare(struct store *s, bool reads_values)
{
	struct demand *d = s->demand;
	int r = d->stale || d->version != s->commit.version ? demand_restart(s)
							    : 0;

	if (r != 0)
		return r;
	if (d->stream == NULL)
		d->stream = calloc(1, sizeof(*d->stream));
	if (d->stream == NULL)
		return txn_no_memory();
	d->stream->reads_values = reads_values;
	return 0;
}
