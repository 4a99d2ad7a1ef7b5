/*
 * hash_index.c - see hash_index.h.
 */
#include "base/algo/hash_index.h"

#include "base/err.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SLOTS_MIN 32
#define SLOTS_PER_PACE 8

void hash_index_release(struct hash_index *index)
{
	free(index->slots);
	index->slots = NULL;
	index->size = index->used = 0;
}

uint32_t hash_index_hash(const struct hash_index *index, struct slice key)
{
	return (uint32_t)XXH3_64bits_withSeed(key.data, key.len, index->seed);
}

static void insert(uint64_t *slots, size_t size, uint64_t slot)
{
	size_t i = slot >> 32 & (size - 1);

	while (slots[i] != 0)
		i = (i + 1) & (size - 1);
	slots[i] = slot;
}

int hash_index_reserve(struct hash_index *index, size_t more,
		       void (*pace)(void))
{
	size_t size = index->size != 0 ? index->size : SLOTS_MIN;
	uint64_t *slots;

	while (size / 2 < index->used + more)
		size *= 2;
	if (size == index->size)
		return 0;
	slots = calloc(size, sizeof(*slots));
	if (slots == NULL)
		return err_set(KV_ENOMEM, "out of memory for a hash table");
	for (size_t i = 0; i < index->size; i++) {
		if (index->slots[i] != 0)
			insert(slots, size, index->slots[i]);
		if (i % SLOTS_PER_PACE == 0 && pace != NULL)
			pace();
	}
	free(index->slots);
	index->slots = slots;
	index->size = size;
	return 0;
}

void hash_index_add(struct hash_index *index, uint32_t hash, size_t place)
{
	assert(index->used < index->size / 2 && place < UINT32_MAX);
	insert(index->slots, index->size, (uint64_t)hash << 32 | (place + 1));
	index->used++;
}
