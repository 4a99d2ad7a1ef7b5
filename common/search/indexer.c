/*
 * indexer.c - reads the gaps of the log into new parts, a batch at a time.
 *
 * Compaction needs no special care. Its output is a gap like any other; as it
 * switches keys to their copies, the old documents die and the new ones become
 * live.
 *
 * What cannot be read becomes a hole of its part. Holes have no state: each
 * search examines the live items in them again. So it does not matter how a
 * value recovers, whether it is overwritten, a chunk heals in another segment,
 * or a dictionary arrives.
 */
#include "search/engine.h"
#include "search/index/builder.h"
#include "search/query/log_scan.h"

#include <stdlib.h>
#include <sys/param.h>

int indexer_init(struct indexer *x, struct engine *e, struct catalog *c,
		 const struct log_view *view)
{
	*x = (struct indexer){.engine = e,
			      .view = view,
			      .order = c->next_order++,
			      .skips_dead = e->skips_dead,
			      .wants = catalog_wants(c)};
	return catalog_gaps(c, &x->gaps);
}

static int in_log_order(const void *x, const void *y, void *arg)
{
	const struct view_segment *all =
		((struct indexer *)arg)->view->segments;
	const struct gap *a = x, *b = y;

	if (a->slot != b->slot)
		return all[a->slot].number < all[b->slot].number ? -1 : 1;
	return (a->from > b->from) - (a->from < b->from);
}

int indexer_init_narrow(struct indexer *x, struct engine *e,
			const struct log_view *view)
{
	struct gap gap = {0};
	size_t n = 0;

	*x = (struct indexer){.engine = e,
			      .view = view,
			      .wants = INDEX_WORDS,
			      .is_narrow = true};
	for (; store_narrowed_item(e->store, n, &gap.slot, &gap.from); n++) {
		gap.to = gap.from + 1;
		buf_append(&x->gaps, &gap, sizeof(gap));
	}
	if (buf_failed(&x->gaps))
		return no_memory();
	if (n > 1)
		qsort_r(x->gaps.data, n, sizeof(gap), in_log_order, x);
	return 0;
}

void indexer_release(struct indexer *x)
{
	buf_release(&x->gaps);
}

/* A dead item is indexed as long as it could become live again. Once memory has
 * run out, a large one becomes a hole instead, so that deleting its key helps.
 * That is not the default, because a restart discards parts with holes. */
static int add(const struct indexer *x, struct builder *b,
	       const struct view_segment *vs, struct stored_item *item,
	       uint64_t offset)
{
	int r;

	if (item->flags & ITEM_TYPED && view_is_superseded(vs, item))
		return 0;
	r = view_value(vs, item);
	if (r != 0 && r != KV_EDAMAGED)
		return r;
	if (r == 0 && (!x->skips_dead || item->value.len <= x->engine->batch ||
		       view_is_live(vs, offset)))
		return builder_add(b, item, offset);
	builder_add_hole(b, offset, offset + 1);
	return 0;
}

/* Reads about *room bytes at most, and shortens the gap and *room by them. */
static int read_gap(struct indexer *x, struct builder *b, struct gap *gap,
		    uint64_t *room)
{
	const struct view_segment *vs = &x->view->segments[gap->slot];
	struct extent extent = {.number = vs->number,
				.from = gap->from,
				.slot = gap->slot,
				.epoch = vs->epoch};
	struct view_reader reader;
	struct stored_item item;
	uint64_t offset;
	int r = 0;

	view_reader_begin(&reader, vs, gap->from, gap->record, gap->to);
	while (r == 0 && reader.at - gap->from < *room && !builder_is_full(b) &&
	       reader.at < reader.to) {
		bool found = view_reader_next(&reader, &item, &offset);

		if (reader.skipped_to != 0)
			builder_add_hole(b, reader.skipped_from,
					 reader.skipped_to);
		if (found &&
		    index_wants_item(buf_slice(&x->engine->prefixes), &item) &&
		    !live_is_over(vs, offset, (item.flags & ITEM_TTL) != 0))
			r = add(x, b, vs, &item, offset);
	}
	if (r != 0)
		return r;
	gap->from = extent.to = MIN(reader.at, reader.to);
	gap->record = extent.record = reader.record;
	*room -= MIN(*room, extent.to - extent.from);
	x->read += extent.to - extent.from;
	return builder_end_extent(b, &extent);
}

/* The next gap that has something to read in this view; or NULL. */
static struct gap *next_gap(struct indexer *x)
{
	struct gap *gaps = (void *)x->gaps.data;

	for (; x->next < x->gaps.len / sizeof(*gaps); x->next++) {
		struct gap *gap = &gaps[x->next];

		if (gap->from <
		    MIN(gap->to, view_readable(&x->view->segments[gap->slot])))
			return gap;
	}
	return NULL;
}

/* Instead of read_gap(): reads this item, and the next ones in its segment. */
static int read_items(struct indexer *x, struct builder *b, struct gap *gap)
{
	const struct view_segment *vs = &x->view->segments[gap->slot];
	struct extent extent = {.number = vs->number,
				.from = gap->from,
				.slot = gap->slot,
				.epoch = vs->epoch};
	struct stored_item item;
	int r = 0;

	do {
		if (!view_item(vs, gap->from, &item))
			builder_add_hole(b, gap->from, gap->to);
		else if (index_wants_item(buf_slice(&x->engine->prefixes),
					  &item))
			r = add(x, b, vs, &item, gap->from);
		extent.to = gap->from = gap->to;
	} while (r == 0 && !builder_is_full(b) && (gap = next_gap(x)) != NULL &&
		 gap->slot == extent.slot);
	return r != 0 ? r : builder_end_extent(b, &extent);
}

int indexer_next(struct indexer *x, struct part **out)
{
	uint64_t room = x->engine->batch, before = x->read;
	struct builder *b = NULL;
	struct gap *gap;
	int r;

	*out = NULL;
	if (next_gap(x) == NULL)
		return 0;
	r = builder_new(&b, &x->engine->setup, x->view, x->wants);
	while (r == 0 && room != 0 && !builder_is_full(b) &&
	       (gap = next_gap(x)) != NULL)
		r = x->is_narrow ? read_items(x, b, gap)
				 : read_gap(x, b, gap, &room);
	if (r == 0)
		r = builder_finish(b, x->order, out);
	builder_free(b);
	atomic_fetch_add(&x->engine->read, x->read - before);
	return r;
}

/* ---- holes ---- */

/* Checks the live item that has the bit of that offset. Sets *recovered if it
 * lacks a document, and could have one now. */
static int check_item(const struct engine *e, const struct scope *s,
		      unsigned slot, uint64_t offset, bool *recovered)
{
	const struct view_segment *vs = &s->view->segments[slot];
	struct slice prefixes = buf_slice(&e->prefixes);
	struct stored_item item;
	int r;

	if (!view_live_item(vs, &offset, &item))
		return item.key.len == 0 ||
				       (index_wants_key(prefixes, item.key) &&
					query_has_key(s->query, item.key))
			       ? scope_cannot_read(s, item.key)
			       : 0;
	if (!index_wants_item(prefixes, &item) ||
	    !query_has_key(s->query, item.key) ||
	    hit_at(s, slot, offset) != HIT_NONE)
		return 0;
	r = view_value(vs, &item);
	if (r == 0 && (item.vector.len != 0 || text_is_searchable(item.value)))
		*recovered = true;
	return r == KV_EDAMAGED ? scope_cannot_read(s, item.key) : r;
}

int indexer_check_holes(const struct engine *e, const struct scope *s,
			struct part *p)
{
	const struct hole *holes = (const void *)p->holes.data;
	bool recovered = false;
	int r = 0;

	for (size_t i = 0; i < p->holes.len / sizeof(*holes) && r == 0; i++) {
		const struct extent *x = &p->extents[holes[i].extent];
		const struct view_segment *vs = extent_segment(s->view, x);
		uint64_t span;

		if (vs == NULL)
			continue;
		span = live_span(vs->format);
		r = scope_check(s);
		for (uint64_t at = holes[i].from / span * span;
		     at < holes[i].to && r == 0; at += span)
			if (view_is_live(vs, at))
				r = check_item(e, s, x->slot, at, &recovered);
	}
	if (r == 0 && recovered)
		part_fail(p);
	return r;
}
