/*
 * index_many.c - many lookups at once, and the places that they return.
 *
 * A lookup on its own spends most of its time waiting for memory, one level
 * after the other; a group of them takes each step together, so that their
 * waits overlap: while one key is searched for in its node, the nodes of the
 * next ones are on their way. All leaves are equally deep, so the group stays
 * in step.
 */
#include "btree/index_node.h"

#include "base/algo/prefetch.h"

/* As many as keep the memory system busy without washing each other's lines
 * out of the first-level cache. */
#define GROUP 16u

/* The last steps: to the heads, to the slot and the value, to the rest of the
 * key; the search at the end then finds it all at hand. */
static void get_in_leaves(const struct index *ix, struct node *const *leaf,
			  const struct slice *keys, size_t n,
			  struct index_place *places)
{
	unsigned at[GROUP];

	for (size_t i = 0; i < n; i++) {
		at[i] = node_guess(leaf[i], keys[i]);
		cache_prefetch(node_slots(leaf[i]) + at[i]);
		cache_prefetch(node_values(leaf[i]) + at[i]);
	}
	for (size_t i = 0; i < n; i++)
		if (at[i] < leaf[i]->n)
			cache_prefetch(
				node_at(leaf[i], node_slots(leaf[i])[at[i]]));
	for (size_t i = 0; i < n; i++) {
		struct index_place *p = &places[i];

		p->leaf = NULL;
		if (!node_find(leaf[i], keys[i], &at[i]))
			continue;
		p->leaf = leaf[i];
		p->location = node_values(leaf[i])[at[i]];
		p->shape = ix->shape;
		p->slot = at[i];
	}
}

static inline struct node *step_down(const struct node *nd, struct slice key)
{
	struct node *child = node_child(nd, node_descend(nd, key));

	node_prefetch(child);
	return child;
}

static void get_group(const struct index *ix, const struct slice *keys,
		      size_t n, struct index_place *places)
{
	struct node *nd[GROUP];

	for (size_t i = 0; i < n; i++)
		nd[i] = ix->root;
	for (unsigned level = ix->height - 1; level > 0; level--) {
		for (size_t i = 0; i < n; i++)
			nd[i] = step_down(nd[i], keys[i]);
	}
	get_in_leaves(ix, nd, keys, n, places);
}

void index_get_many(const struct index *ix, const struct slice *keys, size_t n,
		    struct index_place *places)
{
	if (ix->root == NULL) {
		for (size_t i = 0; i < n; i++)
			places[i].leaf = NULL;
		return;
	}
	for (size_t done = 0; done < n; done += GROUP) {
		size_t some = n - done < GROUP ? n - done : GROUP;

		get_group(ix, keys + done, some, places + done);
	}
}

/* The keys between two that reach the same node reach it too. nd[low] and
 * nd[high] have taken the step down already. */
static void descend_between(struct node **nd, const struct slice *keys,
			    size_t low, size_t high)
{
	while (high - low > 1 && nd[low] != nd[high]) {
		size_t mid = low + (high - low) / 2;

		nd[mid] = step_down(nd[mid], keys[mid]);
		descend_between(nd, keys, low, mid);
		low = mid;
	}
	for (size_t i = low + 1; i < high; i++)
		nd[i] = nd[low];
}

/* The keys ascend, and there are 2 to GROUP of them. */
static void get_run(const struct index *ix, const struct slice *keys, size_t n,
		    struct index_place *places)
{
	struct node *nd[GROUP];

	for (size_t i = 0; i < GROUP; i++)
		nd[i] = ix->root;
	for (unsigned level = ix->height - 1; level > 0; level--) {
		nd[0] = step_down(nd[0], keys[0]);
		nd[n - 1] = step_down(nd[n - 1], keys[n - 1]);
		descend_between(nd, keys, 0, n - 1);
	}
	get_in_leaves(ix, nd, keys, n, places);
}

void index_get_sorted(const struct index *ix, const struct slice *keys,
		      size_t n, struct index_place *places)
{
	for (size_t done = 0, run; done < n; done += run) {
		const struct slice *k = keys + done;

		run = 1;
		while (run < GROUP && done + run < n &&
		       slice_cmp(k[run - 1], k[run]) <= 0)
			run++;
		if (run == 1 || ix->root == NULL)
			index_get_many(ix, k, run, places + done);
		else
			get_run(ix, k, run, places + done);
	}
}

bool index_at(const struct index *ix, const struct index_place *place,
	      uint64_t *loc)
{
	if (place->leaf == NULL || place->shape != ix->shape)
		return false;
	*loc = node_values(place->leaf)[place->slot];
	return true;
}

bool index_replace(struct index *ix, const struct index_place *place,
		   struct slice key, uint64_t loc, uint64_t *old)
{
	struct node *leaf = place->leaf;
	unsigned at = place->slot;
	value_t *value;

	if (leaf == NULL || place->shape != ix->shape ||
	    !node_find(leaf, key, &at))
		return false;
	value = node_values(leaf) + at;
	*old = *value;
	*value = loc;
	ix->changes++;
	return true;
}
