/*
 * salvage_collections.h - the collections among what salvage.c has found.
 */
#ifndef SALVAGE_COLLECTIONS_H
#define SALVAGE_COLLECTIONS_H

#include "segment/segment.h"
#include "store/store.h"

struct found_item {
	struct stored_item item;
	uint64_t prefix;
	const struct segment *seg;
	bool lost; /* only its index entry is left */
	/* It is the newest of its key, and part of a complete collection. */
	bool complete;
};

/* Sets `complete` on the head, the owner record and the subkeys of each
 * collection of which no item is known to be lost. The items are sorted by key,
 * newest first. */
void salvage_mark_collections(struct found_item *items, size_t n);

/* Makes a collection of the new store consistent. *changed: it was not. */
MUST_CHECK int salvage_mend_collection(struct store *to, struct slice key,
				       bool *changed);

#endif
