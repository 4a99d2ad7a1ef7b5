/*
 * hint.c - looking keys up before they are asked for.
 *
 * With a million keys, a lookup mostly waits for memory: for the nodes of the
 * index, then for the record. When many requests are at hand, their keys are
 * looked up together (index_get_many() lets the waits overlap) and their
 * records are called into the cache; the requests then find both.
 *
 * What was found is kept, so that it is not looked up again. It holds as long
 * as no key comes or goes. For a read, whose key it was is told by where the
 * key's bytes lay, which says nothing for sure: the caller compares the key of
 * the item. If that is the key, then so is the location, for the index had it
 * for this very key. A write, whose key lies elsewhere by then, tries the place
 * whose turn it is, and the index compares.
 */
#include "store/access/access.h"

#include "base/algo/prefetch.h"

#define CACHE_LINE 64u

/* More of a value comes by itself: the processor sees where it goes. */
#define LINES_MAX 4u

static inline void prefetch_item(const struct store *s, location l)
{
	const struct segment *seg = store_segment(s, l);
	uint64_t at = location_offset(l), end = at + location_size(l);

	/* The flusher sets `base` while nothing is durable yet. */
	if (seg == NULL || at >= seg->durable || seg->base == NULL)
		return;
	at &= ~(uint64_t)(CACHE_LINE - 1);
	for (unsigned i = 0; i < LINES_MAX && at < end; i++, at += CACHE_LINE)
		cache_prefetch(seg->base + at);
}

/* Items lie in no order, so each is a miss in the CPU's caches. */
#define ITEMS_AHEAD 8u

void store_hint_ahead(const struct view_walk *w)
{
	bool has_cursor = /* a yield may have invalidated it */
		w->changes == index_changes(keydir_index(&w->s->keys, w->key));
	location l;

	if (has_cursor &&
	    index_cursor_peek(&w->sources->cursor, ITEMS_AHEAD, &l))
		prefetch_item(w->s, l);
}

/* As in a pipeline that fills or drains a collection. */
static bool are_one_key(const struct slice *keys, size_t n)
{
	for (size_t i = 1; i < n; i++)
		if (keys[i].len != keys[0].len ||
		    !bytes_equal(keys[i].data, keys[0].data, keys[0].len))
			return false;
	return true;
}

void hints_fill(struct hints *h, const struct store *s,
		const struct slice *keys, size_t n, bool values)
{
	size_t distinct;

	h->next = h->n = 0;
	if (n == 0)
		return;
	if (n > STORE_HINTS_MAX)
		n = STORE_HINTS_MAX;
	distinct = are_one_key(keys, n) ? 1 : n;
	index_get_many(s->keys.index, keys, distinct, h->places);
	for (size_t i = distinct; i < n; i++)
		h->places[i] = h->places[0];
	memcpy(h->keys, keys, n * sizeof(*keys));
	h->changes = index_changes(s->keys.index);
	h->n = (unsigned)n;
	for (size_t i = 0; i < distinct && values; i++)
		if (h->places[i].leaf != NULL)
			prefetch_item(s, h->places[i].location);
}

void store_hint(struct store *s, const struct slice *keys, size_t n,
		bool values)
{
	hints_fill(&s->keys.hints, s, keys, n, values);
}

bool hints_find(struct hints *h, const struct store *s, struct slice key,
		location *l)
{
	for (unsigned i = h->next; i < h->n; i++) {
		const struct index_place *place = &h->places[i];

		if (h->keys[i].data != key.data || h->keys[i].len != key.len)
			continue;
		h->next = i; /* it may be written next */
		if (h->changes != index_changes(s->keys.index))
			return index_at(s->keys.index, place, l);
		*l = place->location;
		return place->leaf != NULL;
	}
	return false;
}

bool store_hinted_at(const struct store *s, unsigned i, location *l)
{
	const struct hints *h = &s->keys.hints;

	return i < h->n && index_at(s->keys.index, &h->places[i], l);
}

int store_look_up(struct store *s, struct slice key, location *l,
		  struct stored_item *item, uint64_t *seq)
{
	if (!steps_find(s, key, l))
		return KV_ENOTFOUND;
	return store_item_of(s, key, *l, item, seq) == 0
		       ? 0
		       : damage_note(s, key, *l);
}

static bool is_live(struct store *s, const struct stored_item *item)
{
	return item->expires_ms == 0 || item->expires_ms > store_expired_to(s);
}

int store_find_system(struct store *s, struct slice key, location *l,
		      struct stored_item *item, uint64_t *seq)
{
	int r = demand_key(s, key);

	*seq = s->commit.last_delete; /* which it may be missing for */
	if (r != 0)
		return r;
	if (key.len == 0 || !index_get(s->keys.system, key, l))
		return KV_ENOTFOUND;
	if (store_item_of(s, key, *l, item, seq) != 0)
		return damage_note(s, key, *l);
	return is_live(s, item) ? 0 : KV_ENOTFOUND;
}

int store_system_get(struct store *s, struct slice key, struct slice *value)
{
	struct stored_item item;
	uint64_t seq;
	location l;
	int r = store_find_system(s, key, &l, &item, &seq);

	if (r == 0)
		*value = item.value;
	return r;
}
