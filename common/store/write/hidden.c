/*
 * hidden.c - see hidden.h.
 */
#include "store/write/hidden.h"

#include <stdlib.h>
#include <xxhash.h>

/* The first tombstone that removed a key. Open addressing, at most half full.
 */
struct deletion {
	uint32_t tag;	 /* the upper half of the key's hash */
	uint32_t number; /* of its undo entry, from 1; 0: a free slot */
};

int hidden_init(struct hidden *h, const struct segment *seg, uint64_t at,
		size_t n, uint64_t seq, struct undo *undo)
{
	size_t slots = 2;

	while (slots < 2 * n)
		slots *= 2;
	*h = (struct hidden){
		.seg = seg,
		.seq = seq,
		.from = at + RECORD_HEADER,
		.to = at + RECORD_HEADER,
		.undo = undo,
		/* Pages that no deletion touches cost nothing. */
		.deletions = calloc(slots, sizeof(*h->deletions)),
		.mask = slots - 1,
	};
	return h->deletions != NULL
		       ? 0
		       : err_set(KV_ENOMEM, "out of memory for a write");
}

void hidden_release(struct hidden *h)
{
	free(h->deletions);
	*h = (struct hidden){0};
}

/* A tombstone that is damaged since it was applied is judged by its tag. */
static bool has_key(const struct store *s, location l, struct slice key)
{
	struct stored_item item;
	uint64_t seq;

	return store_item(s, l, &item, &seq) != 0 || slice_eq(item.key, key);
}

/* The slot of the key, or the free one for it, with its tag filled in. */
static struct deletion *slot_of(const struct store *s, const struct hidden *h,
				struct slice key, uint32_t *tag)
{
	uint64_t hash = XXH3_64bits_withSeed(key.data, key.len, s->ident.id);

	*tag = (uint32_t)(hash >> 32);
	for (size_t i = hash & h->mask;; i = (i + 1) & h->mask) {
		struct deletion *d = &h->deletions[i];

		if (d->number == 0 ||
		    (d->tag == *tag &&
		     has_key(s, h->undo[d->number - 1].now, key)))
			return d;
	}
}

int hidden_apply(struct store *s, struct hidden *h, const char *bytes,
		 const struct stored_item *item)
{
	uint64_t last_delete = s->commit.last_delete;
	struct undo *u = &h->undo[h->applied];
	int r = store_apply(s, h->seg, bytes, h->to, 1, h->seq, u);
	struct deletion *d;
	uint32_t tag;

	if (r != 0)
		return r;
	s->commit.last_delete = last_delete;
	h->applied++;
	h->to += item->size;
	if (!(item->flags & ITEM_TOMBSTONE))
		return 0;
	h->deletes = true;
	if (u->before == UNDO_ABSENT)
		return 0;
	d = slot_of(s, h, item->key, &tag);
	if (d->number == 0)
		*d = (struct deletion){tag, (uint32_t)h->applied};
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
	uint32_t tag, number;

	if (!h->deletes)
		return false;
	/* A prefix tombstone precedes the other items of its record. */
	if (history_get(&s->history, key, h->seq - 1, h->seq, l) != NULL)
		return true;
	number = slot_of(s, h, key, &tag)->number;
	if (number == 0 || number > h->applied) /* or it was rolled back */
		return false;
	*l = h->undo[number - 1].before;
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
