/*
 * prefix_tombstone.c - see prefix_tombstone.h.
 *
 * In sorted order, each prefix of a key is the last entry at or before the key
 * or a prefix of that entry. So every entry links to its longest prefix in the
 * set, and a lookup is a binary search followed by those links.
 */
#include "segment/prefix_tombstone.h"

#include "base/err.h"

#include <stdlib.h>

struct prefix_entry {
	struct slice prefix;
	uint64_t version; /* after sorting: the highest with its parents' */
	const struct prefix_entry *parent;
};

bool prefix_covers(struct slice prefix, struct slice key)
{
	return slice_has_prefix(key, prefix) &&
	       (!slice_has_prefix(key, slice_str(PREFIX_TOMBSTONE_SYSTEM)) ||
		prefix_is_of_subkeys(prefix) ||
		slice_has_prefix(key, slice_str(PREFIX_TOMBSTONE_SYSTEM "db")));
}

int prefix_set_add(struct prefix_set *set, struct slice key, uint64_t version)
{
	const struct prefix_entry e = {tombstone_prefix(key), version, NULL};

	buf_append(&set->list, &e, sizeof(e));
	return buf_failed(&set->list)
		       ? err_set(KV_ENOMEM, "out of memory for the index")
		       : 0;
}

static int compare(const void *a, const void *b)
{
	return slice_cmp(((const struct prefix_entry *)a)->prefix,
			 ((const struct prefix_entry *)b)->prefix);
}

static const struct prefix_entry *longest_prefix(const struct prefix_entry *e,
						 struct slice key)
{
	while (e != NULL && !slice_has_prefix(key, e->prefix))
		e = e->parent;
	return e;
}

void prefix_set_sort(struct prefix_set *set)
{
	struct prefix_entry *list = (void *)set->list.data;
	size_t n = set->list.len / sizeof(*list);

	if (n < 2)
		return;
	qsort(list, n, sizeof(*list), compare);
	for (size_t i = 1; i < n; i++) {
		struct prefix_entry *e = &list[i];

		e->parent = longest_prefix(e - 1, e->prefix);
		if (e->parent != NULL && e->parent->version > e->version &&
		    !prefix_is_of_subkeys(e->prefix))
			e->version = e->parent->version;
	}
}

void prefix_set_release(struct prefix_set *set)
{
	buf_release(&set->list);
}

uint64_t prefix_set_version(const struct prefix_set *set, struct slice key)
{
	const struct prefix_entry *list = (void *)set->list.data, *e;
	size_t low = 0, high = set->list.len / sizeof(*list);

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (slice_cmp(list[middle].prefix, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	e = low != 0 ? longest_prefix(&list[low - 1], key) : NULL;
	return e != NULL && prefix_covers(e->prefix, key) ? e->version : 0;
}
