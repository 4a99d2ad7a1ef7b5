/*
 * salvage.h - the items that salvage.c has found, for salvage_collections.c.
 */
#ifndef STORE_SALVAGE_H
#define STORE_SALVAGE_H

#include "segment/segment.h"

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

#endif
