/*
 * salvage_collections.h - the collections among what salvage.c has found.
 */
#ifndef SALVAGE_COLLECTIONS_H
#define SALVAGE_COLLECTIONS_H

#include "salvage/salvage_scan.h"

/* Sets `kept` and `partial` in the items, which are sorted. */
[[nodiscard]] int salvage_mark_collections(struct salvage *v);

/* Makes a collection of the new store consistent. *changed: it was not. */
[[nodiscard]] int salvage_mend_collection(struct store *to, struct slice key,
					  bool *changed);

#endif
