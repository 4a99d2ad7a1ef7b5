/*
 * segments.c - see segments.h.
 */
#include "store/segments.h"

#include "base/err.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int segments_add(struct segment_table *t, struct segment *seg, const char *dir)
{
	unsigned slot = 0, more;
	struct segment **slots;

	while (slot < t->nslots && t->slots[slot] != NULL)
		slot++;
	if (slot == LOCATION_SLOTS)
		return err_set(KV_EFULL, "'%s' has too many segments", dir);
	if (slot == t->nslots) {
		more = t->nslots ? 2 * t->nslots : 16;
		slots = realloc(t->slots, more * sizeof(struct segment *));
		if (slots == NULL)
			return err_set(KV_ENOMEM,
				       "out of memory for a segment");
		memset(slots + t->nslots, 0,
		       (more - t->nslots) * sizeof(struct segment *));
		t->slots = slots;
		t->nslots = more;
	}
	seg->slot = slot;
	t->slots[slot] = seg;
	return 0;
}

struct segment *segments_numbered(const struct segment_table *t,
				  uint64_t number)
{
	SEGMENTS_FOREACH (seg, t)
		if (seg->header.number == number)
			return seg;
	return NULL;
}

const struct segment *segments_successor(const struct segment_table *t,
					 const struct segment *seg)
{
	SEGMENTS_FOREACH (next, t)
		if (!next->header.compacted &&
		    next->header.prev_number == seg->header.number &&
		    next->durable != SEGMENT_RECORDS_AT)
			return next;
	return NULL;
}

void segments_forget(struct segment_table *t, struct segment *seg)
{
	assert(t->slots[seg->slot] == seg);
	t->slots[seg->slot] = NULL;
}

void segments_retire(struct segment_table *t, struct segment *seg)
{
	if (t->active == seg) {
		t->log_end = seg->log_at + seg->tail;
		t->active = NULL;
	}
	segments_forget(t, seg);
}

void segments_drop(struct segment_table *t, struct segment *seg)
{
	segments_forget(t, seg);
	segment_free(seg);
}

uint64_t segments_live_bytes(const struct segment_table *t)
{
	uint64_t sum = 0;

	SEGMENTS_FOREACH (seg, t)
		sum += seg->live;
	return sum;
}

uint64_t segments_used_bytes(const struct segment_table *t)
{
	uint64_t sum = 0;

	SEGMENTS_FOREACH (seg, t)
		if (seg->state != SEGMENT_FORMING)
			sum += seg->tail - SEGMENT_RECORDS_AT;
	return sum;
}

void segments_mark_live(struct segment_table *t, location l, bool live)
{
	t->live.changes++;
	if (!segment_set_live(t->slots[location_slot(l)], location_offset(l),
			      live && !location_is_deleted(l)))
		t->live.tracked = false;
}
