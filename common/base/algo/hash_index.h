/*
 * hash_index.h - a hash table over an array that the caller owns.
 *
 * It maps 32-bit hashes to places in the array and holds no keys, so the array
 * may move, and the caller compares the keys:
 *
 *	for (size_t probe = 0; hash_index_next(index, hash, &probe, &place);)
 *		if (slice_eq(list[place].key, key))
 *			return &list[place];
 *
 * Linear probing; half of the slots stay free. Start with {0} or {.seed}: it
 * takes no memory until the first reservation.
 */
#ifndef BASE_HASH_INDEX_H
#define BASE_HASH_INDEX_H

#include "base/slice.h"

#include <stddef.h>
#include <stdint.h>

struct hash_index {
	uint64_t *slots; /* hash, place + 1: 32 bits each; 0: free */
	size_t size;	 /* a power of two, or 0 */
	size_t used;
	uint64_t seed; /* so that nobody can choose keys that all collide */
};

void hash_index_release(struct hash_index *index);

/* A seeded hash, for callers that have none of their own. */
uint32_t hash_index_hash(const struct hash_index *index, struct slice key);

/* Makes space for `more` entries. While it rehashes it calls pace(), if not
 * NULL, every 8 slots. 0, or KV_ENOMEM with the index unchanged. */
int hash_index_reserve(struct hash_index *index, size_t more,
		       void (*pace)(void));

/* Needs a reservation. */
void hash_index_add(struct hash_index *index, uint32_t hash, size_t place);

/* The next place that was added with this hash; *probe starts at 0. */
static inline bool hash_index_next(const struct hash_index *index,
				   uint32_t hash, size_t *probe, size_t *place)
{
	while (index->size != 0) {
		uint64_t slot =
			index->slots[(hash + (*probe)++) & (index->size - 1)];

		if (slot == 0)
			break;
		if (slot >> 32 == hash) {
			*place = (uint32_t)slot - 1;
			return true;
		}
	}
	return false;
}

#endif
