/*
 * index_cut.c - moving a range of keys out of the tree and back, and freeing a
 * tree in steps.
 *
 * Cut and paste are built from the classic split and join of B-trees. A split
 * divides each node on the path to a rank; a join hangs the lower tree into the
 * facing edge of the higher one. Both leave sparse nodes along the seam, which
 * are then merged with their neighbours. A sparse node remains only beside one
 * too full to take it, which bounds the height and the wasted space.
 *
 * Nodes and separators are allocated first, so a failure changes nothing. In
 * between, a tree is just its root (NULL if empty), and ix->root is scratch.
 */
#include "btree/index_node.h"

#include "kv.h"

#include <assert.h>
#include <stdlib.h>

struct halves {
	struct node *left, *right;
};

static void set_root(struct index *ix, struct node *root)
{
	ix->root = root;
	ix->height = root != NULL ? root->level + 1u : 0;
}

/* The tree without the single-child nodes at its top. */
static struct node *lowered(struct index *ix, struct node *root)
{
	set_root(ix, root);
	index_lower_root(ix);
	return ix->root;
}

/* ---- split ---- */

/* Moves the entries from `at` on to a new node, which it returns. */
static struct node *divide(struct pool *pool, struct node *nd, unsigned at)
{
	struct node old = *nd, *right = node_new(pool, nd->level);
	struct source src = {.left = &old};

	node_build(nd, &src, 0, at);
	node_build(right, &src, at, old.n);
	return right;
}

static struct halves split_node(struct pool *pool, struct node *nd,
				uint64_t rank)
{
	uint64_t within = rank;
	struct halves below;
	struct node *right;
	unsigned from;

	if (rank == 0)
		return (struct halves){NULL, nd};
	if (nd->level == 0) {
		right = divide(pool, nd, (unsigned)rank);
		link_after(nd, right);
		return (struct halves){nd, right};
	}
	from = (unsigned)(node_descend_rank(nd, &within) + 1);
	below = split_node(pool, node_child(nd, (int)from - 1), within);
	/* The whole child goes right: its separator is not needed. */
	if (below.left == NULL)
		long_key_free(pool, node_remove(nd, --from));
	right = divide(pool, nd, from);
	right->first = below.right;
	right->keys = nd->keys - rank;
	nd->keys = rank;
	return (struct halves){nd, right};
}

/* Splits a tree after its first `rank` keys. Takes a node per level. */
static struct halves split(struct index *ix, struct node *root, uint64_t rank)
{
	struct node *leaf;
	struct halves h;

	if (root == NULL || rank == node_keys(root))
		return (struct halves){.left = root};
	h = split_node(&ix->pool, root, rank);
	leaf = edge_leaf(h.right, false);
	if (leaf->prev != NULL)
		leaf->prev->next = NULL;
	leaf->prev = NULL;
	return (struct halves){lowered(ix, h.left), lowered(ix, h.right)};
}

/* ---- join ---- */

/* The separator between the key of rank i in a and the greater one of rank j in
 * b; an empty one if either does not exist. False: out of memory. */
static bool separate(struct index *ix, const struct index *a, uint64_t i,
		     const struct index *b, uint64_t j, struct held *sep)
{
	struct index_cursor low, high;
	struct held below;

	sep->e = (struct entry){0};
	index_seek_rank(a, i, &low);
	index_seek_rank(b, j, &high);
	if (!low.valid || !high.valid)
		return true;
	node_entry(low.leaf, low.slot, &below);
	node_entry(high.leaf, high.slot, sep);
	assert(slice_cmp(below.e.key, sep->e.key) < 0);
	held_shorten(sep, below.e.key);
	return index_make_outside(ix, sep);
}

/* Joins two trees; the separator is used if neither is empty. Takes a node per
 * level and one more. */
static struct node *join(struct index *ix, struct node *left, struct held *sep,
			 struct node *right)
{
	struct node *nd, *lower;
	struct path path;
	bool append;

	if (left == NULL || right == NULL)
		return left != NULL ? left : right;
	edge_leaf(left, true)->next = edge_leaf(right, false);
	edge_leaf(right, false)->prev = edge_leaf(left, true);
	append = left->level >= right->level;
	lower = append ? right : left;
	set_root(ix, append ? left : right);
	for (nd = ix->root; nd->level > lower->level;) {
		int slot = append ? (int)nd->n - 1 : -1;

		path.node[nd->level] = nd;
		path.slot[nd->level] = slot;
		nd->keys += node_keys(lower);
		nd = node_child(nd, slot);
		if (!append && nd->level == lower->level)
			path.node[nd->level + 1]->first = left;
	}
	sep->e.value = child_value(append ? right : nd);
	index_insert_up(ix, &path, lower->level + 1u, sep);
	return ix->root;
}

/* ---- the seam ---- */

/* Merges the child that holds the key of this rank with its neighbours for as
 * long as that is possible. */
static void absorb(struct index *ix, struct node *nd, uint64_t rank)
{
	int slot = node_descend_rank(nd, &rank);

	while (slot >= 0 && index_merge_sparse(ix, nd, slot))
		slot--;
	while (slot + 1 < nd->n && index_merge_sparse(ix, nd, slot + 1))
		continue;
}

/* Merges on the way down, which makes siblings of the nodes below, and on the
 * way up, because merging those shrinks their parent. */
static void mend_path(struct index *ix, struct node *nd, uint64_t rank)
{
	uint64_t within = rank;
	int slot;

	if (nd->level == 0)
		return;
	absorb(ix, nd, rank);
	slot = node_descend_rank(nd, &within);
	mend_path(ix, node_child(nd, slot), within);
	absorb(ix, nd, rank);
}

/* Merges the sparse nodes on both sides of the seam after `rank` keys. */
static void mend(struct index *ix, uint64_t rank)
{
	if (rank > 0)
		mend_path(ix, ix->root, rank - 1);
	if (rank < ix->count)
		mend_path(ix, ix->root, rank);
	index_lower_root(ix);
}

/* ---- cut and paste ---- */

/* Reserves nodes for three splits or joins of trees of this height. */
static bool reserve(struct index *ix, unsigned height)
{
	return height + 2 <= INDEX_HEIGHT_MAX &&
	       pool_reserve(&ix->pool, 3 * ((size_t)height + 2));
}

static void install(struct index *ix, struct node *root)
{
	set_root(ix, root);
	ix->count = root != NULL ? node_keys(root) : 0;
	ix->changes++;
	ix->shape++;
	ix->has_finger = false;
}

int index_cut(struct index *ix, struct slice from, struct slice to,
	      struct index **piece)
{
	uint64_t low = index_rank(ix, from);
	uint64_t high = to.len != 0 ? index_rank(ix, to) : ix->count;
	struct halves head, tail;
	struct index *cut;
	struct held sep;

	assert(!ix->loading && ix->parent == NULL);
	*piece = NULL;
	if (high <= low)
		return 0;
	cut = index_new();
	if (cut == NULL || !reserve(ix, ix->height) ||
	    !separate(ix, ix, low - 1, ix, high, &sep)) {
		index_free(cut);
		return KV_ENOMEM;
	}
	tail = split(ix, ix->root, high);
	head = split(ix, tail.left, low);
	install(ix, join(ix, head.left, &sep, tail.right));
	mend(ix, low);
	install(cut, head.right);
	cut->parent = ix;
	LIST_INSERT_HEAD(&ix->pieces, cut, sibling);
	ix->piece_count++;
	*piece = cut;
	return 0;
}

int index_paste(struct index *ix, struct index *piece)
{
	struct held first, before, after;
	struct node *root;
	struct halves h;
	uint64_t rank;

	if (piece == NULL)
		return 0;
	assert(piece->parent == ix);
	node_entry(edge_leaf(piece->root, false), 0, &first);
	rank = index_rank(ix, first.e.key);
	if (!reserve(ix,
		     ix->height > piece->height ? ix->height : piece->height) ||
	    !separate(ix, ix, rank - 1, piece, 0, &before))
		return KV_ENOMEM;
	if (!separate(ix, piece, piece->count - 1, ix, rank, &after)) {
		long_key_free(&ix->pool, before.e.block);
		return KV_ENOMEM;
	}
	h = split(ix, ix->root, rank);
	root = join(ix, h.left, &before, piece->root);
	install(ix, join(ix, root, &after, h.right));
	mend(ix, rank);
	mend(ix, rank + piece->count);
	piece->root = NULL;
	index_free(piece);
	return 0;
}

/* ---- freeing in steps ---- */

static void free_long_keys(struct pool *pool, const struct node *leaf)
{
	for (unsigned i = 0; pool->long_keys != 0 && i < leaf->n; i++) {
		struct held one;

		node_entry(leaf, i, &one);
		long_key_free(pool, one.e.block);
	}
}

/* Frees a subtree from the right; true if all of it is gone. */
static bool drain_node(struct pool *pool, struct node *nd, size_t *budget)
{
	if (*budget == 0)
		return false;
	if (nd->level == 0) {
		free_long_keys(pool, nd);
	} else {
		while (nd->n > 0) {
			if (!drain_node(pool, node_child(nd, nd->n - 1),
					budget))
				return false;
			long_key_free(pool, node_remove(nd, nd->n - 1u));
		}
		if (!drain_node(pool, nd->first, budget))
			return false;
	}
	node_free(pool, nd);
	*budget -= *budget > 0;
	return true;
}

bool index_drain(struct index *ix, size_t nodes)
{
	struct pool *pool = ix->parent != NULL ? &ix->parent->pool : &ix->pool;

	ix->changes++;
	ix->shape++;
	ix->has_finger = false;
	if (ix->root != NULL && drain_node(pool, ix->root, &nodes))
		install(ix, NULL);
	return ix->root == NULL;
}
