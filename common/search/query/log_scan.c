/*
 * log_scan.c - see log_scan.h.
 */
#include "search/query/log_scan.h"

#include "base/algo/prefetch.h"
#include "search/text/words.h"
#include "txn/typed.h"

/* Bytes. The processor's own prefetching stops at the end of each page. */
#define AHEAD 2048u

bool index_wants_key(struct slice prefixes, struct slice key)
{
	if (key_is_system(key))
		return false;
	for (size_t at = 0; at < prefixes.len;) {
		struct slice prefix = slice_of(prefixes.data + at + 8,
					       get_le64(prefixes.data + at));

		if (slice_has_prefix(key, prefix))
			return true;
		at += 8 + prefix.len;
	}
	return prefixes.len == 0;
}

bool index_wants_item(struct slice prefixes, const struct stored_item *item)
{
	return !(item->flags & ITEM_TOMBSTONE) &&
	       (!(item->flags & ITEM_TYPED) || head_is_chunked(item->value)) &&
	       !item_is_deletion(item->flags, item->expires_ms) &&
	       index_wants_key(prefixes, item->key);
}

bool scan_is_document(const struct log_scan *scan)
{
	return scan->has_vector || text_is_searchable(scan->value);
}

#define FOUND 1

/* Makes a live item the current one: FOUND, 0 if it is not wanted, or an error.
 */
static inline int open_document(const struct scope *s, unsigned slot,
				uint64_t offset, struct stored_item *item)
{
	struct log_scan *scan = s->scan;
	int r = scope_check(s);

	if (r != 0 || !index_wants_item(scan->prefixes, item) ||
	    !query_has_key(s->query, item->key))
		return r;
	if (item->flags & (ITEM_TYPED | ITEM_COMPRESSED))
		r = view_value(&s->view->segments[slot], item);
	if (r != 0)
		return r == KV_EDAMAGED ? scope_cannot_read(s, item->key) : r;
	scan->hit = hit_of(slot, 0, (uint32_t)(offset / 8));
	scan->key = item->key;
	scan->value = item->value;
	scan->has_vector = item->vector.len != 0;
	scan->is_open = false;
	return FOUND;
}

/* Fails if the reader has skipped a live item that the search could find. */
static int check_skipped(const struct scope *s,
			 const struct view_reader *reader)
{
	const struct view_segment *vs = reader->segment;
	uint64_t span = live_span(vs->format);
	struct stored_item item;

	for (uint64_t at = reader->skipped_from / span * span;
	     at < reader->skipped_to; at += span)
		if (view_is_live(vs, at) &&
		    !view_live_item(vs, &(uint64_t){at}, &item) &&
		    (item.key.len == 0 ||
		     (index_wants_key(s->scan->prefixes, item.key) &&
		      query_has_key(s->query, item.key))))
			return scope_cannot_read(s, item.key);
	return 0;
}

__attribute__((flatten)) static int read_range(const struct scope *s,
					       struct scan_range range,
					       int (*fn)(void *arg), void *arg)
{
	const struct view_segment *vs = &s->view->segments[range.slot];
	struct view_reader reader;
	struct stored_item item;
	uint64_t offset;
	int r = 0;

	if (range.is_inside)
		view_reader_begin_inside(&reader, vs, range.from, range.to);
	else
		view_reader_begin(&reader, vs, range.from, 0, range.to);
	while (r == 0 && reader.at < reader.to) {
		bool found = view_reader_next(&reader, &item, &offset);

		if (found && reader.at + AHEAD < vs->durable)
			slice_prefetch(
				slice_of(vs->base + offset + AHEAD, item.size));
		if (reader.skipped_to != 0) {
			s->scan->has_skipped = true;
			r = check_skipped(s, &reader);
		}
		if (r == 0 && found && view_is_live(vs, offset))
			r = open_document(s, range.slot, offset, &item);
		if (r == FOUND) {
			scan_add_sample(s->scan, s->scan->hit);
			r = fn(arg);
		}
	}
	s->scan->hit = HIT_NONE;
	s->scan->stopped_at = reader.at;
	return r;
}

static int open_hit(const struct scope *s, uint64_t hit)
{
	uint64_t offset;
	const struct view_segment *vs = hit_place(s, hit, &offset);
	struct stored_item item;

	return view_item(vs, offset, &item)
		       ? open_document(s, (unsigned)(hit >> 32), offset, &item)
		       : scope_cannot_read(s, item.key);
}

int scan_hit(const struct scope *s, uint64_t hit, int (*fn)(void *arg),
	     void *arg)
{
	const int r = open_hit(s, hit);

	return r == FOUND ? fn(arg) : r;
}

int scan_range(const struct scope *s, struct scan_range range,
	       int (*fn)(void *arg), void *arg)
{
	int r;

	if (!range.is_item)
		return read_range(s, range, fn, arg);
	r = open_hit(s, hit_of(range.slot, 0, (uint32_t)(range.from / 8)));
	if (r == FOUND) {
		scan_add_sample(s->scan, s->scan->hit);
		r = fn(arg);
	}
	s->scan->hit = HIT_NONE;
	return r;
}

int scan_documents(const struct scope *s, const struct buf *hits,
		   int (*fn)(void *arg), void *arg)
{
	const struct scan_range *ranges = (const void *)s->scan->ranges.data;
	size_t n = hits != NULL ? hits->len / 8
				: s->scan->ranges.len / sizeof(*ranges);
	int r = 0;

	if (hits == NULL)
		buf_release(&s->scan->sample);
	for (size_t i = 0; i < n && r == 0; i++)
		r = hits != NULL ? scan_hit(s,
					    ((const uint64_t *)(const void *)
						     hits->data)[i],
					    fn, arg)
				 : scan_range(s, ranges[i], fn, arg);
	s->scan->hit = HIT_NONE;
	return r;
}
