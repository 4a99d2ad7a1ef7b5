/*
 * tag_groups.c - see tag_groups.h.
 *
 * An open-addressed hash table has a slot for each tag, which begins a list of
 * that tag's changes. The number of changes is known, so it never grows.
 * Changes are numbered from 1, and 0 ends a list.
 */
#include "coord/ceph/tag_groups.h"

#include "base/algo/coroutine.h"
#include "base/err.h"

#include <assert.h>
#include <stdlib.h>

struct tag_groups {
	struct view *view;
	struct listed *const *deletions;
	size_t ndeletions;
	struct change *changes;
	size_t left; /* changes that are not grouped yet: the first ones */
	uint32_t *slots;
	size_t nslots;	/* a power of two; at most half are used */
	uint32_t *next; /* by change; shares the allocation of `slots` */
	size_t visited; /* slots */
};

static struct change change_at(const struct tag_groups *g, uint32_t number)
{
	if (number > g->ndeletions)
		return g->changes[number - 1 - g->ndeletions];
	return (struct change){.key = g->deletions[number - 1]->key,
			       .kind = CHANGE_DELETE};
}

static void copy_changes(struct tag_groups *g, const struct write_set *changes)
{
	struct view *v = g->view;
	size_t n = 0;

	g->changes = view_alloc(v, (changes->n + 1) * sizeof(*g->changes));
	for (size_t i = 0; i < changes->n && v->failed == 0; i++) {
		struct change c = changes->list[i];

		if (!key_can_exist(c.key))
			continue;
		c.key = view_copy(v, c.key);
		c.value = view_copy(v, c.value);
		g->changes[n++] = c;
		(void)coroutine_spend(1 + c.value.len / COROUTINE_UNIT_BYTES);
	}
	g->left = g->ndeletions + n;
}

struct tag_groups *tag_groups_new(struct view *v,
				  const struct listing *deletions,
				  const struct write_set *changes)
{
	struct tag_groups *g = view_alloc(v, sizeof(*g));

	if (g == NULL)
		return NULL;
	*g = (struct tag_groups){.view = v, .nslots = 1};
	if (deletions != NULL) {
		g->deletions = deletions->items;
		g->ndeletions = deletions->ready;
	}
	copy_changes(g, changes);
	if (v->failed != 0)
		return NULL;
	assert(g->left < UINT32_MAX); /* the view's memory is limited */
	while (g->nslots < 2 * g->left)
		g->nslots *= 2;
	g->slots = calloc(g->nslots + g->left + 1, sizeof(*g->slots));
	if (g->slots == NULL) {
		view_fail(v, err_set(KV_ENOMEM, "out of memory"));
		return NULL;
	}
	g->next = g->slots + g->nslots;
	return g;
}

void tag_groups_release(struct tag_groups *g)
{
	if (g != NULL)
		free(g->slots);
}

static uint32_t *slot_of(const struct tag_groups *g, struct slice tag)
{
	for (uint64_t at = layout_hash(g->view->layout, tag);; at++) {
		uint32_t *slot = &g->slots[at & (g->nslots - 1)];

		if (*slot == 0 ||
		    slice_eq(key_tag(change_at(g, *slot).key), tag))
			return slot;
	}
}

/* Backwards, because each goes to the front of its list. */
bool tag_groups_build(struct tag_groups *g, size_t max)
{
	for (; g->left != 0 && max != 0; g->left--, max--) {
		uint32_t number = (uint32_t)g->left;
		uint32_t *slot = slot_of(g, key_tag(change_at(g, number).key));

		g->next[number] = *slot;
		*slot = number;
	}
	return g->left == 0;
}

size_t tag_groups_next(struct tag_groups *g, struct change **changes)
{
	uint32_t first = 0;
	size_t n = 0;

	assert(g->left == 0);
	while (first == 0 && g->visited < g->nslots)
		first = g->slots[g->visited++];
	for (uint32_t i = first; i != 0; i = g->next[i])
		n++;
	*changes = n != 0 ? view_alloc(g->view, n * sizeof(**changes)) : NULL;
	if (*changes == NULL)
		return 0;
	n = 0;
	for (uint32_t i = first; i != 0; i = g->next[i])
		(*changes)[n++] = change_at(g, i);
	return n;
}
