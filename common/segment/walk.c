/*
 * walk.c - see walk.h.
 *
 * Torn or damaged? Each record says up to which offset its segment was on disk
 * when it was written. After a bad record at X we look on for valid ones (by
 * the segment's own magic number, at every multiple of 8): if one says that
 * all before some Y > X was on disk, then X was, and is damaged. So does the
 * mark of the last sync (kv.mark), if it is there. Otherwise X belongs to the
 * last write, of which a power cut may leave any sectors and which nobody was
 * told of.
 */
#include "segment/walk.h"

#include "base/err.h"

#include <stdlib.h>

void walk_begin(struct walk *w, const struct segment *seg, bool verify)
{
	*w = (struct walk){
		.seg = seg,
		.at = SEGMENT_RECORDS_AT,
		.end = seg->tail,
		.verify = verify,
	};
}

int walk_next(struct walk *w)
{
	if (w->at >= w->end)
		return 0;
	segment_read_ahead_record(w->seg, w->at);
	if (!codec_record(w->seg->format, w->seg->base + w->at, w->end - w->at,
			  w->seg->seed, w->verify, &w->record))
		return segment_damaged(w->seg, w->at, "no valid record");
	if (w->verify && !w->seg->header.compacted &&
	    !record_follows(&w->record, &w->version))
		return segment_damaged(w->seg, w->at,
				       "records are out of order");
	w->here = w->at;
	w->at += RECORD_HEADER + w->record.length;
	return 1;
}

int walk_items(const struct walk *w, walk_item_fn *fn, void *arg)
{
	uint64_t at = w->here + RECORD_HEADER;
	uint64_t end = at + w->record.length;
	struct stored_item item;

	for (uint32_t i = 0; i < w->record.count; i++) {
		int r;

		if (!codec_item(w->seg->format, w->seg->base + at, end - at,
				&item))
			return segment_damaged(w->seg, at, "no valid item");
		r = fn(arg, &item, at);
		if (r != 0)
			return r;
		at += item.size;
	}
	return at == end ? 0
			 : segment_damaged(w->seg, at,
					   "trailing bytes in a record");
}

static int stale_add(struct tail *tail, uint64_t at)
{
	size_t n = tail->nstale;

	if ((n & (n - 1)) == 0) { /* full at powers of two */
		uint64_t *more =
			realloc(tail->stale, (n ? 2 * n : 1) * sizeof(*more));

		if (more == NULL)
			return err_set(
				KV_ENOMEM,
				"cannot recover a segment: out of memory");
		tail->stale = more;
	}
	tail->stale[tail->nstale++] = at;
	return 0;
}

static bool is_zero_from(const struct segment *seg, uint64_t at)
{
	for (; at < seg->mapped; at += SEGMENT_STRIDE) {
		uint64_t left = seg->mapped - at;
		uint64_t n = left < SEGMENT_STRIDE ? left : SEGMENT_STRIDE;

		segment_read_ahead(seg, at, n);
		if (!bytes_all_zero(seg->base + at, n))
			return false;
	}
	return true;
}

/* Looks behind the last record that can be read for valid ones. */
static int tail_look_behind(const struct segment *seg, struct tail *tail)
{
	uint32_t magic = record_magic(seg->seed);
	struct record rec;

	if (is_zero_from(seg, tail->end))
		return 0; /* as nearly always */
	for (uint64_t at = tail->end; at + RECORD_HEADER <= seg->mapped;
	     at += RECORD_ALIGN) {
		int r;

		if (at % SEGMENT_STRIDE == 0)
			segment_read_ahead(seg, at, 0);
		if (get_le32(seg->base + at + 8) != magic)
			continue;
		if (codec_record(seg->format, seg->base + at, seg->mapped - at,
				 seg->seed, true, &rec) &&
		    rec.synced > tail->end)
			return segment_damaged(
				seg, tail->end,
				"an invalid record is followed by valid ones");
		r = stale_add(tail, at);
		if (r != 0)
			return r;
	}
	return 0;
}

static void tail_count(struct tail *tail, const struct record *rec)
{
	tail->records++;
	if (rec->count != 0 && rec->version > tail->version)
		tail->version = rec->version;
}

/* All before `to` was on disk. Counts the records up to there. */
static void tail_vouch(const struct segment *seg, struct tail *tail,
		       uint64_t to)
{
	struct record rec;

	while (tail->unsure < to &&
	       codec_record(seg->format, seg->base + tail->unsure,
			    to - tail->unsure, seg->seed, false, &rec)) {
		tail->unsure += RECORD_HEADER + rec.length;
		tail_count(tail, &rec);
	}
}

/* Ends the tail before the first record of the last writes that lacks part of a
 * value. (A damaged value in front of that is its own affair: the record says
 * whose it is.) */
static void tail_check_values(const struct segment *seg, struct tail *tail)
{
	uint64_t at = tail->unsure;
	struct record rec;

	while (at < tail->end &&
	       codec_values_sound(seg->format, seg->base + at) &&
	       codec_record(seg->format, seg->base + at, tail->end - at,
			    seg->seed, false, &rec)) {
		at += RECORD_HEADER + rec.length;
		tail_count(tail, &rec);
	}
	tail->end = at;
}

int tail_find(const struct segment *seg, uint64_t from, bool entries,
	      struct tail *tail)
{
	uint64_t at = from, last = from;
	struct record rec = {.count = 1};
	int r = 0;

	*tail = (struct tail){.unsure = from};
	segment_prefetch(seg, from, SEGMENT_STRIDE);
	segment_read_ahead_record(seg, at);
	while (codec_record(seg->format, seg->base + at, seg->mapped - at,
			    seg->seed, true, &rec)) {
		if (rec.synced <= at)
			tail_vouch(seg, tail, rec.synced);
		last = at;
		at += RECORD_HEADER + rec.length;
		segment_read_ahead_record(seg, at);
		if (at == seg->least_end)
			tail_vouch(seg, tail, at);
	}
	tail->end = at;
	tail->closed = !entries && at != from && rec.count == 0;
	tail->final = tail->closed && rec.term == RECORD_FINAL;
	if (!tail->final) {
		tail_check_values(seg, tail);
		r = tail->end < seg->least_end
			    ? segment_damaged(seg, tail->end,
					      "synced records are missing (if "
					      "the store was copied while in "
					      "use, copy it again)")
			    : tail_look_behind(seg, tail);
		if (r != 0)
			tail_release(tail);
	}
	if (tail->closed)
		tail->end = tail->unsure = last;
	return r;
}

void tail_release(struct tail *tail)
{
	free(tail->stale);
	*tail = (struct tail){0};
}
