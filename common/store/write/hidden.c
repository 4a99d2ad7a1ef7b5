/*
 * hidden.c - see hidden.h.
 */
#include "store/write/hidden.h"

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

int hidden_apply(struct store *s, struct hidden *h, const char *bytes,
		 const struct stored_item *item)
{
	uint64_t last_delete = s->commit.last_delete;
	struct undo *u = &h->undo[h->applied];
	int r = store_apply(s, h->seg, bytes, h->to, 1, h->seq, u);

	if (r != 0)
		return r;
	s->commit.last_delete = last_delete;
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
	if (h->deletes)
		s->commit.last_delete = h->seq;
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
