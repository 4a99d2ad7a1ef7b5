/*
 * index_compact.c - returning memory after many keys were removed.
 *
 * Nodes of different key ranges share slabs, so removing one range can leave
 * every slab half full and none empty. A pass closes the emptier slabs to new
 * nodes, then walks the tree by rank and moves their nodes to the others. What
 * it misses (a piece's nodes, or those that shifted past it) keeps its slab.
 */
#include "btree/index_node.h"

/* The node, at a new address if its slab is closed. */
static struct node *relocate(struct index *ix, struct node *nd)
{
	struct node *moved;

	if (!node_must_move(nd) || ix->pool.spare == 0)
		return nd;
	moved = node_new(&ix->pool, nd->level);
	*moved = *nd;
	if (nd->level == 0 && nd->prev != NULL)
		nd->prev->next = moved;
	if (nd->level == 0 && nd->next != NULL)
		nd->next->prev = moved;
	node_free(&ix->pool, nd);
	return moved;
}

static struct node *relocate_child(struct index *ix, struct node *nd, int slot)
{
	struct node *child = relocate(ix, node_child(nd, slot));

	if (slot < 0)
		nd->first = child;
	else
		node_values(nd)[slot] = child_value(child);
	return child;
}

/* Moves the path to the next parent of leaves, and its leaves. Returns the
 * number of nodes that it examined. */
static size_t compact_step(struct index *ix)
{
	uint64_t within = ix->compacted;
	struct node *nd = ix->root = relocate(ix, ix->root);

	while (nd->level > 1)
		nd = relocate_child(ix, nd, node_descend_rank(nd, &within));
	for (int slot = -1; nd->level == 1 && slot < nd->n; slot++)
		(void)relocate_child(ix, nd, slot);
	ix->compacted += node_keys(nd) - within;
	return ix->height + (size_t)nd->n;
}

bool index_is_fragmented(const struct index *ix)
{
	return ix->compacting || pool_is_fragmented(&ix->pool);
}

void index_compact(struct index *ix, size_t nodes)
{
	if (!index_is_fragmented(ix))
		return;
	if (!ix->compacting) {
		pool_close_slabs(&ix->pool);
		ix->compacting = true;
		ix->compacted = 0;
	}
	ix->changes++;
	ix->shape++;
	ix->has_finger = false;
	for (size_t done = 0; done < nodes && ix->compacted < ix->count;)
		done += compact_step(ix);
	if (ix->compacted >= ix->count) {
		pool_reopen_slabs(&ix->pool);
		ix->compacting = false;
	}
}
