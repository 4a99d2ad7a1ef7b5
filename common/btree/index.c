/*
 * index.c - the ordered index: a B+tree whose nodes keep what their keys share
 * once (prefix) and what tells them apart in one array (heads), so that a
 * lookup reads few cache lines and a key costs little more than its own bytes.
 *
 * Measured at 10,000,000 keys of 16 bytes put in random order: 33 bytes a key,
 * key and location included, where the keys are random, 18 where they are
 * "key:%012d"; loaded in order, 27 and 15. Nodes of 1 KiB took a tenth more
 * memory, nodes of 4 KiB the same and more time; so it is 2 KiB.
 *
 * This file has lookups, cursors and removal. The other parts:
 *
 *	index_node.h    how a node looks; the inside interfaces
 *	index_pool.c    memory of nodes and long keys
 *	index_node.c    search and change within a node; building nodes
 *	index_put.c     insertion: splitting and sharing; loading sorted keys
 *	index_many.c    batches of lookups
 *	index_rank.c    counts and ranks
 *	index_cut.c     cutting out a range, pasting it back, freeing in steps
 *	index_compact.c moving nodes out of sparse slabs
 */
#include "btree/index_node.h"

#include "base/algo/prefetch.h"

#include <assert.h>
#include <stdlib.h>

struct index *index_new(void)
{
	struct index *ix = calloc(1, sizeof(*ix));

	if (ix != NULL)
		pool_init(&ix->pool);
	return ix;
}

void index_free(struct index *ix)
{
	if (ix == NULL)
		return;
	assert(ix->piece_count == 0);
	/* Otherwise the nodes go with their slabs. */
	if (ix->parent != NULL || ix->pool.long_keys != 0)
		(void)index_drain(ix, SIZE_MAX);
	if (ix->parent != NULL) {
		LIST_REMOVE(ix, sibling);
		/* No slab is pinned any more. */
		if (--ix->parent->piece_count == 0)
			ix->parent->pool.stuck = 0;
	}
	pool_release(&ix->pool);
	free(ix);
}

uint64_t index_count(const struct index *ix)
{
	return ix->count;
}

size_t index_memory(const struct index *ix)
{
	return (1 + ix->piece_count) * sizeof(*ix) + pool_memory(&ix->pool);
}

size_t index_memory_used(const struct index *ix)
{
	return ix->pool.used * NODE_SIZE + ix->pool.long_bytes;
}

struct node *index_leaf(const struct index *ix, struct slice key)
{
	struct node *nd = ix->root;

	while (nd != NULL && nd->level > 0) {
		nd = node_child(nd, node_descend(nd, key));
		node_prefetch(nd);
	}
	return nd;
}

/* ---- finger search ---- */

/* Whether a key below all keys of the finger's leaf belongs into that leaf. */
static bool is_above_left_fence(const struct index *ix, struct slice key)
{
	const struct path *p = &ix->finger;

	for (unsigned level = 1; level < ix->height; level++)
		if (p->slot[level] >= 0)
			return node_compare(p->node[level],
					    (unsigned)p->slot[level], key) >= 0;
	return true;
}

static bool is_below_right_fence(const struct index *ix, struct slice key)
{
	const struct path *p = &ix->finger;

	for (unsigned level = 1; level < ix->height; level++)
		if (p->slot[level] + 1 < p->node[level]->n)
			return node_compare(p->node[level],
					    (unsigned)(p->slot[level] + 1),
					    key) < 0;
	return true;
}

/* The slots, the values and some of the heap too, which a search would miss one
 * after the other. Among a million subkeys, 20 lines made a lookup a sixth
 * faster than 6 did, and 12 or 32 lines half as much. */
static void prefetch_deep(const struct node *nd)
{
#pragma GCC unroll 20
	for (size_t line = 0; line < 20; line++)
		cache_prefetch(node_at(nd, line * CACHE_LINE));
}

/* node_search() that first tries to continue a run of appends. */
static unsigned search_after_run(const struct node *leaf, struct slice key,
				 bool *found)
{
	*found = false;
	if (leaf->up > 1 && node_compare(leaf, leaf->n - 1u, key) > 0)
		return leaf->n;
	return node_search(leaf, key, found);
}

/* Moves the finger to the key's leaf, and returns node_search() of that leaf.
 * The index must not be empty. */
static unsigned finger_search(struct index *ix, struct slice key, bool *found)
{
	struct path *path = &ix->finger;
	struct node *nd = ix->root;

	if (ix->has_finger) {
		unsigned at = search_after_run(path->node[0], key, found);

		if (*found || (at == 0 ? is_above_left_fence(ix, key)
				       : at < path->node[0]->n ||
						 is_below_right_fence(ix, key)))
			return at;
	}
	for (unsigned level = ix->height - 1; level > 0; level--) {
		path->node[level] = nd;
		path->slot[level] = node_descend(nd, key);
		nd = node_child(nd, path->slot[level]);
		if (level <= 2) /* the upper levels stay in the cache */
			prefetch_deep(nd);
	}
	path->node[0] = nd;
	ix->has_finger = true;
	return node_search(nd, key, found);
}

bool index_get_near(struct index *ix, struct slice key, uint64_t *loc)
{
	bool found;
	unsigned at;

	if (ix->root == NULL)
		return false;
	at = finger_search(ix, key, &found);
	if (found)
		*loc = node_values(ix->finger.node[0])[at];
	return found;
}

/* ---- single keys ---- */

bool index_get(const struct index *ix, struct slice key, uint64_t *loc)
{
	const struct node *leaf = index_leaf(ix, key);
	bool found = false;
	unsigned at;

	if (leaf == NULL)
		return false;
	at = node_search(leaf, key, &found);
	if (found)
		*loc = node_values(leaf)[at];
	return found;
}

uint64_t index_changes(const struct index *ix)
{
	return ix->changes;
}

int index_put(struct index *ix, struct slice key, uint64_t loc, bool *existed,
	      uint64_t *old)
{
	struct node *leaf;
	unsigned at;

	assert(!ix->loading && ix->parent == NULL);
	ix->changes++;
	*existed = false;
	if (ix->root == NULL)
		return index_insert_first(ix, key, loc);
	at = finger_search(ix, key, existed);
	if (!*existed)
		return index_insert(ix, &ix->finger, at, key, loc);
	leaf = ix->finger.node[0];
	*old = node_values(leaf)[at];
	node_values(leaf)[at] = loc;
	return 0;
}

/* ---- walking in order, along the chain of leaves ---- */

static void stand(struct index_cursor *cur, const struct index *ix,
		  struct node *leaf, unsigned slot)
{
	*cur = (struct index_cursor){
		.ix = ix, .leaf = leaf, .slot = slot, .valid = leaf != NULL};
}

void index_seek(const struct index *ix, struct slice key,
		struct index_cursor *cur)
{
	struct node *leaf;
	bool found;
	unsigned at;

	if (key.len == 0)
		key = slice_str(""); /* not NULL, which has no offsets */
	leaf = index_leaf(ix, key);
	at = leaf != NULL ? node_search(leaf, key, &found) : 0;

	if (leaf != NULL && at == leaf->n) {
		leaf = leaf->next;
		at = 0;
	}
	stand(cur, ix, leaf, at);
}

void index_seek_before(const struct index *ix, struct slice key,
		       struct index_cursor *cur)
{
	struct node *leaf;
	bool found;
	unsigned at;

	if (key.len == 0) {
		leaf = edge_leaf(ix->root, true);
		at = leaf != NULL ? leaf->n : 0;
	} else {
		leaf = index_leaf(ix, key);
		at = leaf != NULL ? node_search(leaf, key, &found) : 0;
	}
	if (leaf != NULL && at == 0) {
		leaf = leaf->prev;
		at = leaf != NULL ? leaf->n : 0;
	}
	stand(cur, ix, leaf, leaf != NULL ? at - 1 : 0);
}

void index_next(struct index_cursor *cur)
{
	struct node *leaf = cur->leaf;

	if (++cur->slot < leaf->n)
		return;
	stand(cur, cur->ix, leaf->next, 0);
	if (cur->valid && leaf->next->next != NULL)
		for (size_t at = 0; at < NODE_SIZE; at += CACHE_LINE)
			cache_prefetch(node_at(leaf->next->next, at));
}

void index_prev(struct index_cursor *cur)
{
	struct node *leaf = cur->leaf;

	if (cur->slot-- > 0)
		return;
	leaf = leaf->prev;
	stand(cur, cur->ix, leaf, leaf != NULL ? leaf->n - 1u : 0);
}

uint64_t index_cursor_location(const struct index_cursor *cur)
{
	return node_values(cur->leaf)[cur->slot];
}

bool index_cursor_peek(const struct index_cursor *cur, unsigned n,
		       uint64_t *loc)
{
	const struct node *leaf = cur->valid ? cur->leaf : NULL;

	n += cur->slot;
	if (leaf != NULL && n >= leaf->n) {
		n -= leaf->n;
		leaf = leaf->next;
	}
	if (leaf == NULL || n >= leaf->n)
		return false;
	*loc = node_values(leaf)[n];
	return true;
}

void index_cursor_key(const struct index_cursor *cur, struct buf *key)
{
	struct held one;

	node_entry(cur->leaf, cur->slot, &one);
	buf_clear(key);
	buf_append_slice(key, one.e.key);
}

/* ---- removal ---- */

/*
 * Removal needs no memory: entries only ever move into nodes that are there,
 * and a merge takes a separator out of the parent but never needs a new one. So
 * a node that is nearly empty is merged with a neighbour if both go into one
 * and leave some room, and else left alone until it is empty.
 */

/* Below this a node looks for a neighbour to merge with; up to that the two
 * may fill one, so that the next insertion does not split it again. */
#define MERGE_BELOW (NODE_SIZE / 4)
#define MERGED_MAX (NODE_SIZE * 3 / 4)

static void unlink_leaf(struct node *leaf)
{
	if (leaf->prev != NULL)
		leaf->prev->next = leaf->next;
	if (leaf->next != NULL)
		leaf->next->prev = leaf->prev;
}

void index_lower_root(struct index *ix)
{
	while (ix->height > 1 && ix->root->n == 0) {
		struct node *root = ix->root;

		ix->has_finger = false;
		ix->root = root->first;
		ix->height--;
		node_free(&ix->pool, root);
	}
}

/* Merges the child at `slot` of the parent into its left neighbour if the two
 * fit well within one. */
static bool merge_into_left(struct index *ix, struct node *parent, int slot)
{
	struct node *left = node_child(parent, slot - 1);
	struct node *right = node_child(parent, slot);
	struct node old_left, old_right;
	struct source src = {.left = left, .right = right};
	struct long_key *block;
	struct held sep;
	unsigned total;

	/* Merging saves one header and one prefix, and rarely more. */
	if (node_live(left) + node_live(right) >
	    MERGED_MAX + heads_at(right->prefix_len))
		return false;
	node_entry(parent, (unsigned)slot, &sep);
	if (right->level > 0) {
		/* What was the border becomes the key of right's first. */
		sep.e.value = child_value(right->first);
		src.extra = &sep.e;
		src.extra_at = left->n;
	}
	total = source_count(&src);
	if (source_bytes(&src, 0, total) > MERGED_MAX)
		return false;
	ix->has_finger = false;
	old_left = *left;
	old_right = *right;
	src.left = &old_left;
	src.right = &old_right;
	node_build(left, &src, 0, total);
	if (right->level == 0)
		unlink_leaf(right);
	else
		left->keys += right->keys;
	node_free(&ix->pool, right);
	block = node_remove(parent, (unsigned)slot);
	if (src.extra == NULL)
		long_key_free(&ix->pool, block);
	return true;
}

bool index_merge_sparse(struct index *ix, struct node *parent, int slot)
{
	return (node_live(node_child(parent, slot - 1)) < MERGE_BELOW ||
		node_live(node_child(parent, slot)) < MERGE_BELOW) &&
	       merge_into_left(ix, parent, slot);
}

/* Looks after the nodes of the path from `level` up: merges what has become
 * too small. */
static void merge_up(struct index *ix, struct path *path, unsigned level)
{
	for (; level + 1 < ix->height; level++) {
		struct node *parent = path->node[level + 1];
		int slot = path->slot[level + 1];

		if (node_live(path->node[level]) >= MERGE_BELOW)
			break;
		if (!(slot >= 0 && merge_into_left(ix, parent, slot)) &&
		    !(slot + 1 < parent->n &&
		      merge_into_left(ix, parent, slot + 1)))
			break;
	}
	index_lower_root(ix);
}

/* Takes the node of the path at `level`, which has become empty, out of the
 * tree, and what is empty above it as well. */
static void drop_up(struct index *ix, struct path *path, unsigned level)
{
	ix->has_finger = false;
	for (;; level++) {
		struct node *parent;
		int slot;

		node_free(&ix->pool, path->node[level]);
		if (level + 1 == ix->height) {
			ix->root = NULL;
			ix->height = 0;
			return;
		}
		parent = path->node[level + 1];
		slot = path->slot[level + 1];
		if (slot < 0 && parent->n == 0)
			continue;
		if (slot < 0) {
			parent->first = node_child(parent, 0);
			slot = 0;
		}
		long_key_free(&ix->pool, node_remove(parent, (unsigned)slot));
		merge_up(ix, path, level + 1);
		return;
	}
}

bool index_delete(struct index *ix, struct slice key, uint64_t *old)
{
	struct path *path = &ix->finger;
	bool found = false;
	struct node *leaf;
	unsigned at;

	assert(!ix->loading && ix->parent == NULL);
	ix->changes++;
	if (ix->root == NULL)
		return false;
	at = finger_search(ix, key, &found);
	if (!found)
		return false;
	leaf = path->node[0];
	ix->shape++;
	*old = node_values(leaf)[at];
	long_key_free(&ix->pool, node_remove(leaf, at));
	ix->count--;
	path_count(ix, path, -1);
	if (leaf->n > 0) {
		merge_up(ix, path, 0);
	} else {
		unlink_leaf(leaf);
		drop_up(ix, path, 0);
	}
	return true;
}
