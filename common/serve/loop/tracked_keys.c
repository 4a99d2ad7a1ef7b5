/*
 * tracked_keys.c - see tracked_keys.h.
 */
#include "serve/loop/tracked_keys.h"

#include <stdlib.h>

static int compare(const struct tracked_key *a, const struct tracked_key *b)
{
	int order = slice_cmp(a->key, b->key);

	return order != 0 ? order
			  : (a->holder->id > b->holder->id) -
				    (a->holder->id < b->holder->id);
}

/* NOLINTNEXTLINE: libbsd's code */
RB_GENERATE_INTERNAL(tracked_tree, tracked_key, node, compare,
		     __attribute__((unused)) static)

static bool is_only_entry(struct tracked_key *k)
{
	const struct tracked_key *a = RB_PREV(tracked_tree, NULL, k);
	const struct tracked_key *b = RB_NEXT(tracked_tree, NULL, k);

	return (a == NULL || !slice_eq(a->key, k->key)) &&
	       (b == NULL || !slice_eq(b->key, k->key));
}

bool tracked_add(struct tracked_keys *t, struct key_holder *h, struct slice key,
		 uint64_t read_at)
{
	struct tracked_key *k = malloc(sizeof(*k) + key.len), *old;

	if (k == NULL)
		return false;
	k->holder = h;
	k->key = slice_of(memcpy(k + 1, key.data, key.len), key.len);
	old = RB_INSERT(tracked_tree, &t->tree, k);
	if (old != NULL) {
		free(k);
		k = old;
		TAILQ_REMOVE(&h->keys, k, link);
	} else {
		h->bytes += sizeof(*k) + key.len;
		t->bytes += sizeof(*k) + key.len;
		t->nkeys += is_only_entry(k);
		t->nentries++;
	}
	if (old == NULL || read_at > k->read_at)
		k->read_at = read_at;
	TAILQ_INSERT_TAIL(&h->keys, k, link);
	return true;
}

struct tracked_key *tracked_find(struct tracked_keys *t, struct slice key)
{
	struct key_holder lowest = {0};
	struct tracked_key wanted = {.holder = &lowest, .key = key};
	struct tracked_key *k = RB_NFIND(tracked_tree, &t->tree, &wanted);

	return k != NULL && slice_eq(k->key, key) ? k : NULL;
}

struct tracked_key *tracked_find_of(struct tracked_keys *t,
				    struct key_holder *h, struct slice key)
{
	struct tracked_key wanted = {.holder = h, .key = key};

	return RB_FIND(tracked_tree, &t->tree, &wanted);
}

void tracked_remove(struct tracked_keys *t, struct tracked_key *k)
{
	t->nkeys -= is_only_entry(k);
	t->nentries--;
	RB_REMOVE(tracked_tree, &t->tree, k);
	TAILQ_REMOVE(&k->holder->keys, k, link);
	k->holder->bytes -= sizeof(*k) + k->key.len;
	t->bytes -= sizeof(*k) + k->key.len;
	free(k);
}
