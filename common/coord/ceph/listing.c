/*
 * listing.c - see listing.h.
 *
 * Each bucket has a cursor. Keys up to the lowest cursor are ready; the others
 * wait behind them in the same array.
 */
#include "coord/ceph/listing.h"

#include "base/clock.h"

#include <stdlib.h>
#include <sys/param.h>

/* Nobody knows how large the values are. So what is wanted, and each page,
 * begins small and grows by this factor. */
#define GROWTH 8u
#define WANTED_FIRST 64u
#define PAGE_FIRST 16u
#define PAGE_BYTES (1u << 20)
/* The pages of all buckets together, however many there are. */
#define PAGES_KEYS 16384u
#define PAGES_BYTES (16u << 20)
/* A window that moves grows by this many keys at a time. */
#define WINDOW_KEYS 4096u

/* In reverse each attempt reads everything, so it keeps more. */
#define REVERSE_KEYS 65536u
#define REVERSE_BYTES (32u << 20)

#define READS_MAX 64u /* at once */

struct listing_cursor {
	struct listing_cursor *next;
	struct listing *listing;
	struct bucket *bucket;
	struct buf last; /* the name that it has read last; empty: none yet */
	unsigned page;
	size_t waiting; /* of its keys, those that are not ready */
	bool has_ended;
};

static bool is_reverse(const struct listing *l)
{
	return l->query.range.reverse && l->query.kind != LIST_COUNT;
}

static struct slice name_of(struct listing *l, struct slice key)
{
	return view_name(l->view, l->query.is_system ? NAME_SYSTEM : NAME_KEY,
			 key);
}

static void no_memory(struct listing *l)
{
	view_fail(l->view, err_set(KV_ENOMEM, "out of memory for a scan"));
}

/* ---- cursors ---- */

static void move_cursor(struct listing_cursor *c, struct slice name)
{
	buf_clear(&c->last);
	buf_append_slice(&c->last, name);
	if (buf_failed(&c->last))
		no_memory(c->listing);
}

static void add_cursors(struct listing *l, struct bucket *b, struct slice last)
{
	struct listing_cursor *c;

	if (b->halves != NULL && l->view->bucket == NULL) {
		add_cursors(l, &b->halves[0], last);
		add_cursors(l, &b->halves[1], last);
		return;
	}
	c = view_alloc(l->view, sizeof(*c));
	if (c == NULL)
		return;
	*c = (struct listing_cursor){.next = l->cursors,
				     .listing = l,
				     .bucket = b,
				     .page = PAGE_FIRST};
	move_cursor(c, last);
	l->cursors = c;
	l->ncursors++;
}

static void drop_cursors(struct listing *l)
{
	for (; l->cursors != NULL; l->cursors = l->cursors->next)
		buf_release(&l->cursors->last);
	l->ncursors = 0;
}

static void open_cursors(struct listing *l)
{
	const struct listing_query *q = &l->query;
	const struct layout *layout = l->view->layout;
	struct slice last = {0};

	if (!is_reverse(l) && q->after.len != 0 &&
	    slice_cmp(q->after, q->range.from) >= 0)
		last = name_of(l, q->after);
	if (l->view->bucket != NULL)
		add_cursors(l, l->view->bucket, last);
	else if (key_has_braces(q->range.prefix))
		add_cursors(l,
			    layout_find(layout,
					layout_hash(layout,
						    key_tag(q->range.prefix))),
			    last);
	else
		for (size_t i = 0; i < layout->nbuckets; i++)
			add_cursors(l, &layout->buckets[i], last);
}

/* ---- items ---- */

static size_t size_of(const struct listed *item)
{
	return sizeof(*item) + item->key.len + item->entry.value.len;
}

static bool reserve_item(struct listing *l)
{
	size_t cap = 2 * l->cap + WANTED_FIRST;
	struct listed **more;

	if (l->nitems < l->cap)
		return true;
	more = reallocarray(l->items, cap, sizeof(*more));
	if (more == NULL)
		return false;
	l->items = more;
	l->cap = cap;
	return true;
}

static void add_item(struct listing_cursor *c, struct slice key,
		     const struct entry *e)
{
	struct listing *l = c->listing;
	size_t len = l->query.kind == LIST_VALUES ? e->value.len : 0;
	struct listed *item =
		reserve_item(l) ? malloc(sizeof(*item) + key.len + len) : NULL;

	if (item == NULL) {
		no_memory(l);
		return;
	}
	item->key = slice_of(memcpy(item->bytes, key.data, key.len), key.len);
	item->entry = *e;
	item->entry.value = slice_of(item->bytes + key.len, len);
	if (len != 0)
		memcpy(item->bytes + key.len, e->value.data, len);
	item->cursor = c;
	c->waiting++;
	l->items[l->nitems++] = item;
	(void)view_charge(l->view, size_of(item));
}

static void drop_items(struct listing *l, size_t keep)
{
	while (l->nitems > keep) {
		l->view->bytes -= size_of(l->items[--l->nitems]);
		free(l->items[l->nitems]);
	}
}

static int by_key(const void *a, const void *b, void *listing)
{
	int order = slice_cmp((*(struct listed *const *)a)->key,
			      (*(struct listed *const *)b)->key);

	return is_reverse(listing) ? -order : order;
}

static void sort_waiting(struct listing *l)
{
	if (l->nitems > l->ready)
		qsort_r(l->items + l->ready, l->nitems - l->ready,
			sizeof(*l->items), by_key, l);
}

/* The one that is furthest behind; NULL: all have ended. */
static const struct listing_cursor *lowest_cursor(const struct listing *l)
{
	const struct listing_cursor *lowest = NULL;

	for (const struct listing_cursor *c = l->cursors; c != NULL;
	     c = c->next)
		if (!c->has_ended &&
		    (lowest == NULL || slice_cmp(buf_slice(&c->last),
						 buf_slice(&lowest->last)) < 0))
			lowest = c;
	return lowest;
}

static void merge_forward(struct listing *l)
{
	const struct listing_cursor *lowest = lowest_cursor(l);

	l->is_complete = lowest == NULL;
	if (lowest != NULL && lowest->last.len == 0)
		return;
	sort_waiting(l);
	for (; l->ready < l->nitems; l->ready++) {
		struct listed *item = l->items[l->ready];

		if (lowest != NULL &&
		    slice_cmp(item->key, name_rest(buf_slice(&lowest->last))) >
			    0)
			break;
		item->cursor->waiting--;
		l->ready_bytes += item->key.len + item->entry.value.len;
	}
}

/* Keeps the highest keys. They are ready when all have been seen. */
static void merge_reverse(struct listing *l)
{
	size_t keep = l->ready, bytes = 0;

	sort_waiting(l);
	while (keep < MIN(l->nitems, l->wanted) && bytes < REVERSE_BYTES)
		bytes += size_of(l->items[keep++]);
	if (keep < l->nitems) {
		/* No key below one that is dropped may come in later. */
		l->wanted = keep;
		l->has_dropped = true;
		drop_items(l, keep);
	}
	if (lowest_cursor(l) != NULL)
		return;
	l->ready = keep;
	l->is_complete = !l->has_dropped;
}

/* ---- reading ---- */

/* After a page of `n` entries and so many bytes. */
static unsigned next_page(const struct listing_cursor *c, size_t n,
			  size_t bytes)
{
	const struct listing *l = c->listing;
	/* A count keeps nothing but the pages that are being read. */
	size_t shares = l->query.kind == LIST_COUNT || is_reverse(l)
				? MIN(l->ncursors, READS_MAX)
				: l->ncursors;
	size_t keys = MIN(MAX(PAGES_KEYS / shares, PAGE_FIRST), CEPH_PAGE_MAX);

	return (unsigned)MIN(MIN(GROWTH * c->page, keys),
			     1 + n * MIN(PAGE_BYTES, PAGES_BYTES / shares) /
					     bytes);
}

static void on_page(struct view_call *read)
{
	const struct pairs *page = &read->call.listed;
	struct listing_cursor *c = read->arg;
	struct listing *l = c->listing;
	size_t n = pairs_count(page), bytes = 0;
	uint64_t now = clock_wall_ms();

	c->has_ended = !read->call.more;
	if (read->head.head.state == BUCKET_SPLIT)
		add_cursors(l, c->bucket, buf_slice(&c->last));
	for (size_t i = 0; i < n; i++) {
		struct pair p = pairs_at(page, i);
		struct entry e = entry_decode(p.name, p.value);

		if (l->to.len != 0 &&
		    slice_cmp(name_rest(p.name), l->to) >= 0) {
			c->has_ended = true;
			break;
		}
		bytes += p.name.len + p.value.len;
		if (layout_is_stray(l->view->layout, c->bucket, p.name))
			continue;
		if (l->query.kind == LIST_COUNT)
			l->ready += entry_is_live(&e, now);
		else if (entry_is_live(&e, now))
			add_item(c, name_rest(p.name), &e);
	}
	if (c->has_ended) {
		l->ncursors--;
		return;
	}
	move_cursor(c, pairs_at(page, n - 1).name);
	c->page = next_page(c, n, bytes);
}

static void read_page(struct listing_cursor *c)
{
	struct listing *l = c->listing;
	struct view_call *read = view_read(l->view, c->bucket, on_page, c);

	if (read == NULL)
		return;
	if (l->guard != NULL)
		pairs_add_name(&read->call.get, cell_name(l->guard));
	read->call.list.prefix = l->prefix;
	read->call.list.behind = c->last.len != 0;
	read->call.list.from = c->last.len != 0 ? buf_slice(&c->last) : l->from;
	read->call.list.max = c->page;
	view_start(read);
}

static bool is_enough(const struct listing *l)
{
	return l->is_complete || l->ready >= l->wanted;
}

static bool has_moved(const struct listing *l)
{
	return l->unused != 0 && l->unused <= l->ready;
}

/* Drops the items that the operation has skipped in its last run. */
static void move_window(struct listing *l)
{
	size_t n = l->unused;

	buf_clear(&l->start);
	buf_append_slice(&l->start, l->items[n - 1]->key);
	if (buf_failed(&l->start))
		no_memory(l);
	l->query.after = buf_slice(&l->start);
	for (size_t i = 0; i < n; i++) {
		l->ready_bytes -=
			l->items[i]->key.len + l->items[i]->entry.value.len;
		l->view->bytes -= size_of(l->items[i]);
		free(l->items[i]);
	}
	l->nitems -= n;
	memmove(l->items, l->items + n, l->nitems * sizeof(struct listed *));
	l->ready -= n;
	l->wanted -= MIN(l->wanted, n);
	l->passed += n;
}

bool listing_fetch(struct listing *l)
{
	struct view *v = l->view;

	if (has_moved(l))
		move_window(l);
	l->unused = SIZE_MAX;
	if (v->failed != 0 || is_enough(l))
		return false;
	if (is_reverse(l))
		merge_reverse(l);
	else
		merge_forward(l);
	if (is_enough(l))
		return false;
	for (struct listing_cursor *c = l->cursors;
	     c != NULL && v->busy < READS_MAX; c = c->next)
		if (!c->has_ended &&
		    (is_reverse(l) || c->waiting < MIN(c->page, PAGE_FIRST)))
			read_page(c);
	return v->busy != 0;
}

void listing_want_more(struct listing *l)
{
	const struct listing_query *q = &l->query;

	if (!is_enough(l))
		return;
	l->wanted = MAX(GROWTH * l->ready, WANTED_FIRST);
	if (is_reverse(l)) {
		l->to = l->items[l->ready - 1]->key;
		l->has_dropped = false;
		drop_cursors(l);
		open_cursors(l);
	} else if (has_moved(l)) {
		l->wanted = l->ready + WINDOW_KEYS;
	} else if (l->ready_bytes < q->bytes_max) {
		l->wanted =
			MIN(l->wanted,
			    2 + l->ready * q->bytes_max / (l->ready_bytes + 1));
	}
}

static size_t first_wanted(const struct listing *l)
{
	const struct listing_query *q = &l->query;
	size_t most = is_reverse(l) ? REVERSE_KEYS : WANTED_FIRST;

	if (q->kind == LIST_COUNT || q->range.to_write)
		return SIZE_MAX;
	/* One more shows whether the range goes on. */
	return q->range.limit != 0 ? MIN(q->range.limit, most) + 1 : most;
}

struct listing *listing_new(struct view *v, const struct listing_query *query)
{
	struct listing *l = view_alloc(v, sizeof(*l));
	struct listing_query *q;

	if (l == NULL)
		return NULL;
	*l = (struct listing){.view = v, .query = *query};
	q = &l->query;
	l->prefix = name_of(l, q->range.prefix);
	l->from = name_of(l, q->range.from);
	l->to = q->range.to = view_copy(v, q->range.to);
	q->after = view_copy(v, q->after);
	if (v->failed != 0)
		return NULL;
	q->range.prefix = name_rest(l->prefix);
	q->range.from = name_rest(l->from);
	if (is_reverse(l) && q->after.len != 0 &&
	    (l->to.len == 0 || slice_cmp(q->after, l->to) < 0))
		l->to = q->after;
	if (key_has_braces(q->range.prefix) && !q->stale_ok)
		l->guard = view_cell(v, NAME_TAG, key_tag(q->range.prefix));
	l->wanted = first_wanted(l);
	open_cursors(l);
	return l;
}

void listing_release(struct listing *l)
{
	drop_cursors(l);
	drop_items(l, 0);
	free(l->items);
	buf_release(&l->start);
}

size_t listing_seek(struct listing *l, struct slice after)
{
	size_t low = 0, high = is_reverse(l) || after.len == 0 ? 0 : l->ready;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (slice_cmp(l->items[middle]->key, after) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	l->unused = MIN(l->unused, low);
	return low;
}

/* The keys that follow `after` are in the window, or come next. */
static bool has_position(const struct listing *l, struct slice after)
{
	int order = slice_cmp(l->query.after, after);

	if (order >= 0 || is_reverse(l) || l->query.kind == LIST_COUNT)
		return order == 0;
	return l->is_complete ||
	       (l->ready != 0 &&
		slice_cmp(after, l->items[l->ready - 1]->key) <= 0);
}

bool listing_answers(const struct listing *l, const struct listing_query *query)
{
	const struct range *a = &l->query.range, *b = &query->range;

	return l->query.kind == query->kind &&
	       l->query.is_system == query->is_system &&
	       a->reverse == b->reverse && a->to_write == b->to_write &&
	       slice_eq(a->prefix, b->prefix) && slice_eq(a->from, b->from) &&
	       slice_eq(a->to, b->to) && has_position(l, query->after);
}
