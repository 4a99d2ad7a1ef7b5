/*
 * key_map.c - see key_map.h.
 */
#include "txn/key_map.h"

#include "base/algo/coroutine.h"

static void pace(void)
{
	coroutine_spend(1);
}

int key_map_reserve(struct hash_index *map, size_t more)
{
	return hash_index_reserve(map, more, pace);
}

void key_map_add(struct hash_index *map, const struct change *list,
		 size_t place)
{
	hash_index_add(map, hash_index_hash(map, list[place].key), place);
}

bool key_map_find(const struct hash_index *map, const struct change *list,
		  struct slice key, size_t *place)
{
	uint32_t hash = hash_index_hash(map, key);

	for (size_t probe = 0; hash_index_next(map, hash, &probe, place);)
		if (slice_eq(list[*place].key, key))
			return true;
	return false;
}
