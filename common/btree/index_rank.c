/*
 * index_rank.c - counts and ranks.
 *
 * An inner node stores the number of keys in its subtree, not one number per
 * child: that keeps the fanout, and an insertion updates one word per level. A
 * rank query pays for it by reading the headers of the siblings on its path.
 */
#include "btree/index_node.h"

/* Leaves that index_footprint() looks at. */
#define FOOTPRINT_SAMPLES 8u

/* The keys in the children before `slot`. */
static uint64_t keys_before(const struct node *nd, int slot)
{
	uint64_t keys = 0;

	for (int i = -1; i < slot; i++)
		keys += node_keys(node_child(nd, i));
	return keys;
}

void node_recount(struct node *nd)
{
	nd->keys = keys_before(nd, nd->n);
}

int node_descend_rank(const struct node *nd, uint64_t *rank)
{
	for (int slot = -1;; slot++) {
		uint64_t keys = node_keys(node_child(nd, slot));

		if (*rank < keys)
			return slot;
		*rank -= keys;
	}
}

uint64_t index_rank(const struct index *ix, struct slice key)
{
	const struct node *nd = ix->root;
	uint64_t rank = 0;
	bool found;

	if (nd == NULL || key.len == 0)
		return 0;
	while (nd->level > 0) {
		int slot = node_descend(nd, key);

		rank += keys_before(nd, slot);
		nd = node_child(nd, slot);
	}
	return rank + node_search(nd, key, &found);
}

uint64_t index_count_range(const struct index *ix, struct slice from,
			   struct slice to)
{
	uint64_t low = index_rank(ix, from);
	uint64_t high = to.len != 0 ? index_rank(ix, to) : ix->count;

	return high > low ? high - low : 0;
}

void index_seek_rank(const struct index *ix, uint64_t rank,
		     struct index_cursor *cur)
{
	struct node *nd = ix->root;

	*cur = (struct index_cursor){.ix = ix};
	if (rank >= ix->count)
		return;
	while (nd->level > 0)
		nd = node_child(nd, node_descend_rank(nd, &rank));
	cur->leaf = nd;
	cur->slot = (unsigned)rank;
	cur->valid = true;
}

static size_t leaf_bytes(const struct node *leaf)
{
	size_t bytes = NODE_SIZE;

	for (unsigned i = 0; i < leaf->n; i++) {
		bool outside;
		size_t len = node_key_len(leaf, i, &outside);

		if (outside)
			bytes += sizeof(struct long_key) + len;
	}
	return bytes;
}

size_t index_footprint(const struct index *piece)
{
	double per_key = 0;

	if (piece->root == NULL)
		return 0;
	for (unsigned i = 0; i < FOOTPRINT_SAMPLES; i++) {
		struct index_cursor cur;
		const struct node *leaf;

		index_seek_rank(piece,
				piece->count * (2 * i + 1) / FOOTPRINT_SAMPLES /
					2,
				&cur);
		leaf = cur.leaf;
		if (leaf != NULL)
			per_key += (double)leaf_bytes(leaf) / leaf->n;
	}
	return (size_t)(per_key / FOOTPRINT_SAMPLES * (double)piece->count) +
	       (size_t)(piece->height - 1) * NODE_SIZE;
}
