/*
 * range.c - stepping through the keys of a range, in either direction.
 */
#include "txn/range.h"

#include <assert.h>

bool prefix_end(struct slice prefix, struct buf *b)
{
	size_t len = prefix.len;

	while (len > 0 && (unsigned char)prefix.data[len - 1] == 0xff)
		len--;
	buf_clear(b);
	if (len == 0)
		return false;
	buf_append(b, prefix.data, len);
	if (!buf_failed(b))
		b->data[len - 1]++;
	return !buf_failed(b);
}

bool range_contains(const struct range *range, struct slice key)
{
	return slice_has_prefix(key, range->prefix) &&
	       (range->from.len == 0 || slice_cmp(key, range->from) >= 0) &&
	       (range->to.len == 0 || slice_cmp(key, range->to) < 0);
}

/* The key of the current entry into w->key. */
static bool read_key(struct range_walk *w)
{
	index_cursor_key(&w->cursor, &w->key);
	w->failed = w->failed || buf_failed(&w->key);
	return !w->failed;
}

static void settle(struct range_walk *w)
{
	w->inside = !w->failed && w->cursor.valid && read_key(w) &&
		    range_contains(w->range, buf_slice(&w->key));
}

static struct slice greater(struct slice a, struct slice b)
{
	return slice_cmp(a, b) >= 0 ? a : b;
}

struct slice range_start(const struct range *range)
{
	return greater(range->prefix, range->from);
}

static void seek_forward(const struct index *ix, struct range_walk *w,
			 struct slice after)
{
	index_seek(ix, greater(range_start(w->range), after), &w->cursor);
	if (w->cursor.valid && after.len != 0 && read_key(w) &&
	    slice_eq(buf_slice(&w->key), after))
		index_next(&w->cursor);
}

static void seek_backward(const struct index *ix, struct range_walk *w,
			  struct slice after)
{
	struct slice end = w->range->to;

	if (prefix_end(w->range->prefix, &w->key) &&
	    (end.len == 0 || slice_cmp(buf_slice(&w->key), end) < 0))
		end = buf_slice(&w->key);
	w->failed = buf_failed(&w->key);
	if (after.len != 0 && (end.len == 0 || slice_cmp(after, end) < 0))
		end = after;
	index_seek_before(ix, end, &w->cursor);
}

void range_first(const struct index *ix, struct range_walk *w,
		 const struct range *range, struct slice after)
{
	*w = (struct range_walk){.range = range};
	if (range->reverse)
		seek_backward(ix, w, after);
	else
		seek_forward(ix, w, after);
	settle(w);
}

void range_next(struct range_walk *w)
{
	if (w->range->reverse)
		index_prev(&w->cursor);
	else
		index_next(&w->cursor);
	settle(w);
}

void range_resume(const struct index *ix, struct range_walk *w)
{
	assert(!w->range->reverse);
	index_seek(ix, buf_slice(&w->key), &w->cursor);
	settle(w);
}

uint64_t range_count(const struct index *ix, const struct range *range,
		     bool *failed)
{
	struct slice from = range_start(range), to = range->to;
	struct buf end = {0};
	uint64_t n = 0;

	if (prefix_end(range->prefix, &end) &&
	    (to.len == 0 || slice_cmp(buf_slice(&end), to) < 0))
		to = buf_slice(&end);
	*failed = buf_failed(&end);
	if (to.len == 0 || slice_cmp(from, to) < 0)
		n = index_count_range(ix, from, to);
	buf_release(&end);
	return n;
}

uint64_t range_rank(const struct index *ix, const struct range *range)
{
	struct slice from = range_start(range);

	return from.len != 0 ? index_count_range(ix, slice_of(NULL, 0), from)
			     : 0;
}

void range_end(struct range_walk *w)
{
	buf_release(&w->key);
}
