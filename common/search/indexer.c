/*
 * indexer.c - reads the gaps of the log into new parts, a batch at a time.
 *
 * Compaction needs no special care. Its output is a gap like any other; as it
 * switches keys to their copies, the old documents die and the new ones become
 * live.
 */
#include "search/engine.h"
#include "search/index/builder.h"
#include "txn/typed.h"

#include <sys/param.h>

int indexer_init(struct indexer *x, struct engine *e,
		 const struct log_view *view)
{
	*x = (struct indexer){.engine = e,
			      .view = view,
			      .order = e->catalog.next_order++,
			      .wants_values =
				      catalog_wants_values(&e->catalog)};
	return catalog_gaps(&e->catalog, &x->gaps);
}

void indexer_release(struct indexer *x)
{
	buf_release(&x->gaps);
}

static bool is_wanted(const struct engine *e, const struct stored_item *item)
{
	if (item->flags & ITEM_TOMBSTONE ||
	    (item->flags & ITEM_TYPED && !head_is_chunked(item->value)) ||
	    key_is_system(item->key) ||
	    item_is_deletion(item->flags, item->expires_ms))
		return false;
	for (size_t at = 0; at < e->prefixes.len;) {
		struct slice prefix = slice_of(e->prefixes.data + at + 8,
					       get_le64(e->prefixes.data + at));

		if (slice_has_prefix(item->key, prefix))
			return true;
		at += 8 + prefix.len;
	}
	return e->prefixes.len == 0;
}

/* A value with a damaged chunk is indexed without that. */
static int add(struct builder *b, const struct view_segment *vs,
	       struct stored_item *item, uint64_t offset)
{
	int r;

	if (item->flags & ITEM_TYPED && view_is_superseded(vs, item))
		return 0;
	r = view_value(vs, item);
	return r == KV_ENOMEM ? r : builder_add(b, item, offset);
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
	       view_reader_next(&reader, &item, &offset))
		if (is_wanted(x->engine, &item) &&
		    !live_is_over(vs, offset, (item.flags & ITEM_TTL) != 0))
			r = add(b, vs, &item, offset);
	if (r != 0)
		return r;
	gap->from = extent.to = MIN(reader.at, reader.to);
	gap->record = extent.record = reader.record;
	extent.damaged = reader.damaged;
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

int indexer_next(struct indexer *x, struct part **out)
{
	uint64_t room = x->engine->batch, before = x->read;
	struct builder *b = NULL;
	struct gap *gap;
	int r;

	*out = NULL;
	if (next_gap(x) == NULL)
		return 0;
	r = builder_new(&b, &x->engine->setup, x->view);
	if (r == 0 && x->wants_values)
		builder_want_values(b);
	while (r == 0 && room != 0 && !builder_is_full(b) &&
	       (gap = next_gap(x)) != NULL)
		r = read_gap(x, b, gap, &room);
	if (r == 0)
		r = builder_finish(b, x->order, out);
	builder_free(b);
	atomic_fetch_add(&x->engine->read, x->read - before);
	return r;
}
