/*
 * key_map.h - where in a list of changes a key is.
 *
 * A hash index whose list is given with each call, and may move between two of
 * them. Free it with hash_index_release().
 *
 * Threads: one at a time.
 */
#ifndef STORE_KEY_MAP_H
#define STORE_KEY_MAP_H

#include "base/algo/hash_index.h"
#include "txn/request.h"

/* Room for as many more keys. 0, or KV_ENOMEM with the map unchanged. */
int key_map_reserve(struct hash_index *map, size_t more);

/* Notes list[place].key, which is not in the map yet. Needs a reservation. */
void key_map_add(struct hash_index *map, const struct change *list,
		 size_t place);

/* True and *place if the key is there. */
bool key_map_find(const struct hash_index *map, const struct change *list,
		  struct slice key, size_t *place);

#endif
