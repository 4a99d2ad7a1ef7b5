/*
 * hidden.c - see hidden.h.
 */
#include "store/write/hidden.h"

#include "segment/prefix_tombstone.h"
#include "store/write/collect.h"

#include <sys/param.h>

/* Keys of a range that are checked for changes of their subkeys. */
#define RANGE_KEYS_MAX 256u

int hidden_init(struct hidden *h, const struct segment *seg, uint64_t at,
		size_t n, uint64_t seq, struct undo *undo, uint64_t seed)
{
	*h = (struct hidden){
		.seg = seg,
		.seq = seq,
		.from = at + RECORD_HEADER,
		.to = at + RECORD_HEADER,
		.undo = undo,
		.deletions.seed = seed,
	};
	/* Pages that no deletion touches cost nothing. */
	return hash_index_reserve(&h->deletions, n, NULL);
}

void hidden_release(struct hidden *h)
{
	hash_index_release(&h->deletions);
	buf_release(&h->first);
	buf_release(&h->last);
	index_free(h->generations);
	*h = (struct hidden){0};
}

/* A tombstone that is damaged since it was applied is judged by its hash. */
static bool has_key(const struct store *s, location l, struct slice key)
{
	struct stored_item item;
	uint64_t seq;

	return store_item(s, l, &item, &seq) != 0 || slice_eq(item.key, key);
}

/* The first tombstone that removed the key, unless it was rolled back. */
static const struct undo *deletion_of(const struct store *s,
				      const struct hidden *h, struct slice key)
{
	uint32_t hash = hash_index_hash(&h->deletions, key);
	size_t probe = 0, place;

	while (hash_index_next(&h->deletions, hash, &probe, &place))
		if (place < h->applied && has_key(s, h->undo[place].now, key))
			return &h->undo[place];
	return NULL;
}

static bool is_after(struct slice key, struct slice prefix)
{
	return slice_cmp(key, prefix) > 0 && !slice_has_prefix(key, prefix);
}

static void set_bound(struct hidden *h, struct buf *bound, struct slice key)
{
	buf_clear(bound);
	buf_append_slice(bound, key);
	h->touches_all |= buf_failed(bound);
}

static void note_touched(struct hidden *h, struct slice key)
{
	location unused;
	bool existed;

	if (is_prefix_tombstone(key)) {
		key = tombstone_prefix(key);
		h->touches_all |= key.len == 0 || prefix_is_of_subkeys(key);
	}
	if (!key_is_system(key)) {
		struct slice last = buf_slice(&h->last);

		if (last.len == 0 || slice_cmp(key, buf_slice(&h->first)) < 0)
			set_bound(h, &h->first, key);
		if (last.len == 0 || is_after(key, last) ||
		    slice_has_prefix(last, key))
			set_bound(h, &h->last, key);
	} else if (key_generation(key) != h->generation) {
		h->generation = key_generation(key);
		if (h->generations == NULL)
			h->generations = index_new();
		h->touches_all |=
			h->generations == NULL ||
			index_put(h->generations,
				  slice_of(&h->generation, GENERATION_BYTES), 0,
				  &existed, &unused) != 0;
	}
}

int hidden_apply(struct store *s, struct hidden *h, const char *bytes,
		 const struct stored_item *item)
{
	uint64_t last_delete = s->commit.last_delete;
	struct undo *u = &h->undo[h->applied];
	int r = store_apply(s, h->seg, bytes, h->to, 1, h->seq, u);

	if (r != 0)
		return r;
	h->last_delete = MAX(h->last_delete, s->commit.last_delete);
	s->commit.last_delete = last_delete;
	note_touched(h, item->key);
	h->applied++;
	h->to += item->size;
	if (!(item->flags & ITEM_TOMBSTONE))
		return 0;
	h->deletes = true;
	if (u->before != UNDO_ABSENT && deletion_of(s, h, item->key) == NULL)
		hash_index_add(&h->deletions,
			       hash_index_hash(&h->deletions, item->key),
			       h->applied - 1);
	return 0;
}

void hidden_reveal(struct store *s, const struct hidden *h)
{
	s->commit.last_delete = MAX(s->commit.last_delete, h->last_delete);
}

/* The undo entries are in the order of their items. */
static const struct undo *undo_of(const struct hidden *h, location l)
{
	size_t from = 0, to = h->applied;

	while (to - from > 1) {
		size_t middle = from + (to - from) / 2;

		if (location_offset(h->undo[middle].now) <= location_offset(l))
			from = middle;
		else
			to = middle;
	}
	return &h->undo[from];
}

static bool find_deleted(const struct store *s, const struct hidden *h,
			 struct slice key, location *l)
{
	const struct undo *u;

	if (!h->deletes)
		return false;
	/* A prefix tombstone precedes the other items of its record. */
	if (history_get(&s->history, key, h->seq - 1, h->seq, l) != NULL)
		return true;
	u = deletion_of(s, h, key);
	if (u == NULL)
		return false;
	*l = u->before;
	return true;
}

bool hidden_find(const struct store *s, const struct hidden *h,
		 struct slice key, location *l)
{
	if (!find_deleted(s, h, key, l) && !keydir_get(&s->keys, key, l))
		return false;
	/* A key may come more than once in the record. */
	while (h->applied != 0 && location_slot(*l) == h->seg->slot &&
	       location_offset(*l) >= h->from) {
		*l = undo_of(h, *l)->before;
		if (*l == UNDO_ABSENT)
			return false;
	}
	return true;
}

bool hidden_touches(const struct store *s, const struct hidden *h,
		    struct slice key)
{
	location then, now, unused;
	bool exists = keydir_get(&s->keys, key, &now);
	struct stored_item head;
	uint64_t generation, seq;

	if (h->touches_all || hidden_find(s, h, key, &then) != exists ||
	    (exists && then != now))
		return true;
	if (!exists || !location_is_typed(now) || h->generations == NULL)
		return false;
	/* The record has a head after its subkeys. */
	if (store_item(s, now, &head, &seq) != 0)
		return true;
	generation = stored_generation(&head);
	return generation != 0 &&
	       index_get(h->generations,
			 slice_of(&generation, GENERATION_BYTES), &unused);
}

bool hidden_touches_range(const struct store *s, const struct hidden *h,
			  const struct range *range)
{
	struct slice first = buf_slice(&h->first), last = buf_slice(&h->last);
	bool is_apart =
		last.len == 0 || is_after(range->prefix, last) ||
		is_after(range->from, last) || is_after(first, range->prefix) ||
		(range->to.len != 0 && slice_cmp(first, range->to) >= 0);
	bool touches = h->touches_all || !is_apart;
	struct range_walk w;

	if (touches || h->generations == NULL)
		return touches;
	range_first(s->keys.index, &w, range, slice_of(NULL, 0));
	for (unsigned n = 0; w.inside && !touches; range_next(&w))
		touches = n++ == RANGE_KEYS_MAX ||
			  hidden_touches(s, h, buf_slice(&w.key));
	range_end(&w);
	return touches || w.failed;
}
