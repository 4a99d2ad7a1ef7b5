/*
 * victims.c - which segments are worth compacting.
 *
 * Compaction starts when more than GARBAGE_PART of the bytes in full segments
 * is garbage, and takes the emptiest ones. Since the emptiest is at least as
 * empty as the average, freeing 0.4 bytes costs copying at most 0.6: all that
 * compaction writes is at most 1.5 times what clients write, and the log is at
 * most 1.67 times the live data plus the active segment.
 *
 * That limit counts all live data, and the history comes on top of it. So in a
 * busy store, the live data in the history allows for garbage elsewhere, and a
 * segment that has just left the history waits for more of its items to die.
 *
 * When disk space is low, less garbage will do. A sweep (space.c) takes any.
 *
 * A dead item in a segment that is mostly live keeps every later tombstone of
 * its key. So when tombstones outweigh the live data, such segments go as well.
 *
 * Segments are also rewritten to convert their values (convert.h), and when
 * they are outdated.
 *
 * Small segments (left by short runs, failed syncs and earlier compactions)
 * are merged when there are many, so that their number stays in proportion.
 * When inodes run out, any two that fit in one are merged.
 */
#include "store/compact/compact.h"

#include "base/memory_budget.h"
#include "store/trim.h"
#include "store/write/compression.h"

#include <stdlib.h>
#include <sys/param.h>

#define GARBAGE_PART 0.4
/* Of a segment's file: when space is low; in a sweep, without a dead item. */
#define WASTE_LOW 0.25
#define WASTE_UNUSED 0.0625
#define NEARLY_FREE 0.9
#define SMALL_MANY 8

struct candidate {
	struct segment *seg;
	uint64_t used;
	uint64_t kept;	/* what compaction would copy, about */
	uint64_t most;	/* and at most: no tombstone may turn out superfluous */
	double garbage; /* part of `used` that would be freed */
};

/* The segment that names this one as its predecessor keeps its end until the
 * seal is on disk; so a segment may go only if its predecessor is sealed, or
 * gone. */
static void note_unsealed_predecessors(struct store *s)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		seg->follows_unsealed = false;
	SEGMENTS_FOREACH (before, &s->segs) {
		struct segment *next;

		/* All but a few. */
		if (segment_sealed(before) || before->header.compacted)
			continue;
		next = before;
		do { /* an empty one may never get its file */
			next = segments_next_in_log(&s->segs, next);
			if (next != NULL)
				next->follows_unsealed = true;
		} while (next != NULL && next->durable <= SEGMENT_RECORDS_AT);
	}
}

static bool may_go(const struct segment *seg)
{
	return segment_full(seg) && !seg->victim && seg->durable == seg->tail &&
	       seg->base != NULL && !seg->damaged &&
	       (seg->failed || segment_sealed(seg)) && !seg->follows_unsealed;
}

/* Any two of its records together exceed FS_SYNC_BYTES. */
uint64_t compact_copied_size(uint64_t bytes)
{
	return SEGMENT_RECORDS_AT + bytes +
	       (((bytes / (FS_SYNC_BYTES / 4)) + 1) * RECORD_HEADER);
}

uint64_t compact_output_size(struct segment *const *victims, size_t n)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < n; i++)
		bytes += victims[i]->live + victims[i]->tombstones;
	return compact_copied_size(bytes);
}

/* What would be free of the file, where that is what counts. */
static void judge_file(struct candidate *c)
{
	uint64_t left = compact_copied_size(c->kept),
		 size = trim_disk_bytes(c->seg);

	c->garbage = left < size ? 1.0 - (double)left / (double)size : 0.0;
}

static void judge(struct candidate *c, struct segment *seg)
{
	uint64_t headers = seg->records * RECORD_HEADER;
	uint64_t items;

	c->seg = seg;
	c->used = seg->tail - SEGMENT_RECORDS_AT;
	c->most = seg->live + seg->tombstones;
	c->kept = seg->tombstones_due ? seg->live : c->most;
	items = c->used > headers ? c->used - headers : 0;
	c->garbage =
		items > c->kept ? 1.0 - (double)c->kept / (double)items : 0.0;
	if (items == 0 || seg->failed || seg->spoiled)
		c->garbage = 1.0; /* empty, or on a file that failed */
}

static int emptiest_first(const void *a, const void *b)
{
	double x = ((const struct candidate *)a)->garbage;
	double y = ((const struct candidate *)b)->garbage;

	return (x < y) - (x > y);
}

static int smallest_first(const void *a, const void *b)
{
	uint64_t x = ((const struct candidate *)a)->used;
	uint64_t y = ((const struct candidate *)b)->used;

	return (x > y) - (x < y);
}

static bool is_empty(const struct segment *seg)
{
	return seg->header.compacted && !seg->failed &&
	       seg->tail == SEGMENT_RECORDS_AT;
}

/* Compaction keeps two locations for each live item. This is an upper bound. */
static uint64_t memory_for(const struct segment *seg)
{
	return 2 * sizeof(location) *
	       MIN(segment_index_count(seg->index), seg->live / ITEM_HEAD);
}

/* Takes candidates from the front while they qualify, and fit on the disk and
 * in the memory for background work. Several must fit in one segment. */
static size_t take(struct store *s, const struct candidate *list, size_t n,
		   double garbage, uint64_t used, struct segment **victims,
		   size_t max)
{
	uint64_t bytes = 0, indexes = 0, memory = 0;
	size_t taken = 0;

	for (size_t i = 0; i < n && taken < max; i++) {
		uint64_t size = compact_copied_size(bytes + list[i].most);
		uint64_t index = s->space.tight
					 ? MIN(list[i].most,
					       space_index_bytes(list[i].seg))
					 : 0;

		if (list[i].garbage < garbage || list[i].used > used)
			break;
		if (size > space_for_output(s) ||
		    (bytes != 0 && size + indexes + index > space_for_merge(s)))
			continue;
		if (memory != 0 &&
		    memory + memory_for(list[i].seg) >
			    memory_background_max(s->options.memory))
			continue;
		memory += memory_for(list[i].seg);
		bytes += list[i].most;
		indexes += index;
		victims[taken++] = list[i].seg;
	}
	/* An empty one by itself would be replaced by another. */
	return taken == 1 && is_empty(victims[0]) ? 0 : taken;
}

/* Nobody can tell which keys an opaque segment deletes. So it may go when all
 * that could have older items of them have been compacted, which this asks for.
 */
static bool hides_nothing(struct store *s, const struct segment *opaque)
{
	bool nothing = true;

	SEGMENTS_FOREACH (seg, &s->segs) {
		if (seg != opaque &&
		    seg->header.base_version < opaque->tombstone_newest) {
			seg->spoiled = true;
			nothing = false;
		}
	}
	return nothing;
}

/* Of a replicated log other nodes make it whole, or fill this one anew. */
static struct segment *choose_opaque(struct store *s)
{
	if (retention_heals(s) || store_is_partial(s))
		return NULL;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (segment_is_opaque(seg) && may_go(seg) &&
		    hides_nothing(s, seg))
			return seg;
	return NULL;
}

static bool has_index(const struct store *s, const struct segment *seg)
{
	return seg->index != NULL &&
	       (retention_heals(s) || !segment_is_opaque(seg));
}

/* Segments with fewer bytes of records are small. Programs that open the store
 * on demand write the shortest segments, however large the store is. */
static uint64_t small_size(const struct store *s)
{
	uint64_t size, most = space_for_merge(s) / 4;

	if (!store_is_partial(s))
		return store_segment_size(s, 0) / 4;
	size = segments_used_bytes(&s->segs) / 8 + 4 * s->options.segment_min;
	return size < most ? size : most;
}

/* Only shorter ones make a merge due. A program that wrote little counts only
 * such segments as it leaves itself, or it would copy a whole import. */
static uint64_t short_size(const struct store *s)
{
	uint64_t least = 4 * s->options.segment_min;

	return store_is_partial(s) && s->stats.written_bytes < least
		       ? MIN(least, small_size(s))
		       : small_size(s);
}

bool compact_wants_merge(const struct store *s)
{
	uint64_t small = short_size(s);
	unsigned n = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		n += segment_sealed(seg) &&
		     seg->tail - SEGMENT_RECORDS_AT < small &&
		     (s->history.backed_up == 0 || !retention_keeps(s, seg));
	return n >= SMALL_MANY;
}

static size_t take_small(struct store *s, struct candidate *list, size_t n,
			 struct segment **victims, size_t max)
{
	bool is_urgent = s->space.lacks_inodes && space_is_wanted(s);
	uint64_t small = is_urgent ? UINT64_MAX : small_size(s);
	uint64_t due = short_size(s);
	size_t nsmall = 0, taken;

	for (size_t i = 0; i < n; i++)
		nsmall += list[i].used < due;
	if (nsmall < SMALL_MANY && !is_urgent)
		return 0;
	qsort(list, n, sizeof(*list), smallest_first);
	taken = take(s, list, n, 0.0, small, victims, max);
	return taken >= (is_urgent ? 2 : SMALL_MANY / 2) ? taken : 0;
}

uint64_t compact_backlog(const struct store *s)
{
	uint64_t used = segments_used_bytes(&s->segs);
	uint64_t bound = (uint64_t)((double)segments_live_bytes(&s->segs) /
				    (1 - GARBAGE_PART));

	used -= MIN(used, retention_keep_bytes(s));
	return used > bound ? (used - bound) / s->options.segment_max : 0;
}

/* Takes the segments with dead items, if too many tombstones are being kept.
 */
static size_t take_pinning(struct store *s, struct candidate *list, size_t n,
			   struct segment **victims, size_t max)
{
	uint64_t tombstones = 0;
	size_t pinning = 0;

	for (size_t i = 0; i < n; i++)
		tombstones += list[i].kept - list[i].seg->live;
	if (store_is_partial(s) || tombstones < s->options.segment_min ||
	    tombstones <= segments_live_bytes(&s->segs))
		return 0;
	for (size_t i = 0; i < n; i++) {
		struct candidate c = list[i];

		if (!space_has_dead(c.seg))
			continue;
		list[i] = list[pinning];
		list[pinning++] = c;
	}
	return take(s, list, pinning, 0.0, UINT64_MAX, victims, max);
}

static size_t take_outdated(struct store *s, struct candidate *list, size_t n,
			    struct segment **victims, size_t max)
{
	size_t due = 0;

	for (size_t i = 0; i < n; i++) {
		struct candidate c = list[i];

		if (!c.seg->outdated && !segment_needs_converting(s, c.seg))
			continue;
		list[i] = list[due];
		list[due++] = c;
	}
	return take(s, list, due, 0.0, UINT64_MAX, victims, max);
}

/* Tombstones come last, when they hide nothing any more. None may have to be
 * copied, so they are tried even where all would not fit. */
static size_t take_any(struct store *s, struct candidate *list, size_t n,
		       struct segment **victims, size_t max)
{
	size_t due = 0, taken;

	for (size_t i = 0; i < n; i++) {
		struct candidate c = list[i];

		c.kept = c.most;
		judge_file(&c);
		if (!space_has_dead(c.seg) && c.garbage < WASTE_UNUSED)
			continue;
		list[i] = list[due];
		list[due++] = c;
	}
	qsort(list, due, sizeof(*list), emptiest_first);
	taken = take(s, list, due, 0.0, UINT64_MAX, victims, max);
	for (size_t i = 0; i < n && taken == 0; i++) {
		struct candidate c = list[i];

		c.most = c.seg->live;
		if (c.seg->tombstones != 0 && c.seg->tombstones_due)
			taken = take(s, &c, 1, 0.0, UINT64_MAX, victims, max);
	}
	return taken;
}

/* How many of the emptiest segments it takes to get below GARBAGE_PART. The
 * others wait, unless they are nearly free: more of their items will die. */
static size_t count_due(const struct candidate *list, size_t n, double used,
			double garbage)
{
	size_t due = 0;

	for (; due < n; due++) {
		double freed = list[due].garbage * (double)list[due].used;

		if (garbage <= GARBAGE_PART * used &&
		    list[due].garbage < NEARLY_FREE)
			break;
		garbage -= freed;
		used -= freed;
	}
	return due;
}

/* The garbage that may stay because of the live data in the history. */
static double garbage_allowed(const struct store *s, uint64_t keep_from)
{
	uint64_t live = 0;

	if (!s->work.tidy.is_busy || s->space.tight)
		return 0;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (segment_full(seg) && !retention_may_go(s, seg, keep_from))
			live += seg->live;
	return (double)live;
}

static size_t choose_indexed(struct store *s, struct segment **victims,
			     size_t max)
{
	struct candidate *list = malloc((s->segs.nslots + 1) * sizeof(*list));
	uint64_t keep_from = retention_keep_from(s);
	double used = 0, garbage = 0;
	size_t n = 0, taken = 0;
	double waste = space_is_low(s) ? WASTE_LOW : 0;
	bool failed = false;

	if (list == NULL)
		return 0;
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (!has_index(s, seg) ||
		    !retention_may_go(s, seg, keep_from) || !may_go(seg))
			continue;
		judge(&list[n], seg);
		if (!s->compression.setting.on && !s->space.tight)
			list[n].most += segment_saved_bytes(seg);
		if (waste != 0 && !seg->failed && !seg->spoiled)
			judge_file(&list[n]);
		used += (double)list[n].used;
		garbage += list[n].garbage * (double)list[n].used;
		failed = failed || seg->failed || seg->spoiled;
		n++;
	}
	if (n != 0 && !failed && space_is_wanted(s)) {
		if (s->space.lacks_inodes)
			taken = take_small(s, list, n, victims, max);
		if (taken == 0)
			taken = take_any(s, list, n, victims, max);
	} else if (n != 0 && (failed || waste != 0 ||
			      (garbage > GARBAGE_PART * used &&
			       garbage >= (double)s->options.segment_min))) {
		qsort(list, n, sizeof(*list), emptiest_first);
		garbage -= garbage_allowed(s, keep_from);
		taken = take(s, list,
			     waste != 0 ? n : count_due(list, n, used, garbage),
			     waste != 0 ? waste : GARBAGE_PART, UINT64_MAX,
			     victims, max);
	}
	if (taken == 0)
		taken = take_small(s, list, n, victims, max);
	if (taken == 0)
		taken = take_pinning(s, list, n, victims, max);
	if (taken == 0)
		taken = take_outdated(s, list, n, victims, max);
	free(list);
	return taken;
}

size_t compact_choose(struct store *s, struct segment **victims, size_t max)
{
	struct segment *opaque;
	size_t n;

	note_unsealed_predecessors(s);
	opaque = choose_opaque(s);
	n = choose_indexed(s, victims, max);
	if (n == 0 && opaque != NULL)
		victims[n++] = opaque;
	return n;
}
