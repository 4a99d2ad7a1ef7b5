/*
 * index_verify.h - the check of a whole tree: what every other part
 * relies on, said once more and independently.
 */
#ifndef T_INDEX_VERIFY_H
#define T_INDEX_VERIFY_H

#include "btree/index_node.h"

#include <stdlib.h>

struct walk {
	const struct node *last_leaf;
	uint64_t keys;
	size_t nodes;
	size_t long_keys;
};

/* The keys of a subtree lie in low <= key < high; no data: no bound. */
struct bounds {
	struct slice low, high;
};

static const char *check_heap(const struct node *nd)
{
	size_t live = 0;

	for (unsigned i = 0; i < nd->n; i++) {
		bool outside;
		size_t len = node_key_len(nd, i, &outside);

		if (outside != (len > KEY_INLINE_MAX))
			return "a key is stored in the wrong place";
		live += heap_bytes(len, outside, nd->prefix_len);
		if (node_slots(nd)[i] > HEAD_BYTES &&
		    node_slots(nd)[i] < nd->heap)
			return "a slot points out of the heap";
	}
	if (live + nd->dead != NODE_SIZE - nd->heap)
		return "the heap's byte counts are inconsistent";
	if (arrays_end(nd->prefix_len, nd->n) > nd->heap)
		return "the heap overlaps the arrays";
	return NULL;
}

static const char *check_node(struct walk *walk, const struct node *nd,
			      struct bounds bounds);

/* The child between key `at` - 1 and key `at` of an inner node. */
static const char *check_child(struct walk *walk, const struct node *nd,
			       unsigned at, struct bounds bounds)
{
	struct node *child = node_child(nd, (int)at - 1);
	struct held low, high;

	if (child->level + 1 != nd->level)
		return "a child is on the wrong level";
	if (at > 0) {
		node_entry(nd, at - 1, &low);
		bounds.low = low.e.key;
	}
	if (at < nd->n) {
		node_entry(nd, at, &high);
		bounds.high = high.e.key;
	}
	return check_node(walk, child, bounds);
}

static const char *check_order(struct walk *walk, const struct node *nd,
			       struct bounds bounds)
{
	struct held held[2];

	for (unsigned i = 0; i < nd->n; i++) {
		struct held *one = &held[i % 2];
		bool found;

		node_entry(nd, i, one);
		walk->long_keys += one->e.block != NULL;
		if (i > 0 &&
		    slice_cmp(held[(i + 1) % 2].e.key, one->e.key) >= 0)
			return "keys are out of order";
		if (bounds.low.data != NULL &&
		    slice_cmp(one->e.key, bounds.low) < 0)
			return "a key is below its subtree's bound";
		if (bounds.high.data != NULL &&
		    slice_cmp(one->e.key, bounds.high) >= 0)
			return "a key is above its subtree's bound";
		if (node_search(nd, one->e.key, &found) != i || !found)
			return "a search does not find a stored key";
	}
	return NULL;
}

static const char *check_leaf(struct walk *walk, const struct node *leaf)
{
	if (leaf->n == 0)
		return "a leaf is empty";
	if (leaf->prev != walk->last_leaf)
		return "a leaf's backward link is wrong";
	if (walk->last_leaf != NULL && walk->last_leaf->next != leaf)
		return "a leaf's forward link is wrong";
	walk->last_leaf = leaf;
	walk->keys += leaf->n;
	return NULL;
}

static const char *check_node(struct walk *walk, const struct node *nd,
			      struct bounds bounds)
{
	uint64_t keys_before = walk->keys;
	const char *wrong;

	walk->nodes++;
	wrong = check_heap(nd);
	if (wrong == NULL)
		wrong = check_order(walk, nd, bounds);
	if (wrong == NULL && nd->level == 0)
		wrong = check_leaf(walk, nd);
	if (nd->level == 0)
		return wrong;
	for (unsigned i = 0; wrong == NULL && i <= nd->n; i++)
		wrong = check_child(walk, nd, i, bounds);
	if (wrong == NULL && nd->keys != walk->keys - keys_before)
		return "a subtree's key count is wrong";
	return wrong;
}

/* Adds the nodes and long keys of a piece, which may be partly drained. */
static void tally(struct walk *walk, const struct node *nd)
{
	walk->nodes++;
	for (unsigned i = 0; i < nd->n; i++) {
		bool outside;

		(void)node_key_len(nd, i, &outside);
		walk->long_keys += outside;
	}
	for (int i = -1; nd->level > 0 && i < nd->n; i++)
		tally(walk, node_child(nd, i));
}

static bool finger_is_a_path(const struct index *ix)
{
	const struct path *p = &ix->finger;
	const struct node *nd = ix->root;

	for (; nd != NULL && nd->level > 0;
	     nd = node_child(nd, p->slot[nd->level]))
		if (p->node[nd->level] != nd || p->slot[nd->level] >= nd->n)
			return false;
	return nd != NULL && p->node[0] == nd;
}

/* NULL if sound, else what is wrong. */
static inline const char *index_verify(const struct index *ix)
{
	struct walk walk = {0};
	struct bounds all = {0};
	const struct index *piece;
	const char *wrong;

	if (ix->root != NULL) {
		if (ix->root->level + 1u != ix->height)
			return "the height is wrong";
		if (ix->height > 1 && ix->root->n == 0)
			return "the root has a single child";
		wrong = check_node(&walk, ix->root, all);
		if (wrong != NULL)
			return wrong;
		if (walk.last_leaf->next != NULL)
			return "the leaf chain continues after the last leaf";
	}
	if (walk.keys != ix->count)
		return "the key count is wrong";
	if (ix->has_finger && !finger_is_a_path(ix))
		return "the finger does not lead to a leaf";
	if (ix->parent != NULL)
		return NULL;
	LIST_FOREACH (piece, &ix->pieces, sibling)
		if (piece->root != NULL)
			tally(&walk, piece->root);
	if (walk.nodes != ix->pool.used)
		return "a node was leaked";
	if (walk.long_keys != ix->pool.long_keys)
		return "a long key was leaked";
	return NULL;
}

#endif
