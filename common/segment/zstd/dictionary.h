/*
 * dictionary.h - the zstd dictionaries of a store, in memory.
 *
 * An ID is a hash of the dictionary's bytes, so it means the same after a
 * rollback and on any node. ID 0 stands for no dictionary.
 *
 * Threads: a dictionary is immutable; a set belongs to one thread at a time.
 */
#ifndef SEGMENT_DICTIONARY_H
#define SEGMENT_DICTIONARY_H

#include "base/err.h"
#include "base/slice.h"
#include "fs/fs.h"

#include <stdatomic.h>
#include <stdint.h>

#define DICTIONARY_SLOTS 64u	    /* of a set */
#define DICTIONARY_MAX (128u << 10) /* bytes */

/* A store has each twice, as the values of the system keys
 *
 *	DICTIONARY_PREFIX copy (1: '0' or '1') ID (4)
 *
 * With ID 0 they hold its setting: see store/compression.h. */
#define DICTIONARY_PREFIX "\xff\xffkv:zstd:"
#define DICTIONARY_KEY_BYTES (sizeof(DICTIONARY_PREFIX) - 1 + 5)

static inline bool key_is_dictionary(struct slice key)
{
	return key.len == DICTIONARY_KEY_BYTES &&
	       slice_has_prefix(key, slice_str(DICTIONARY_PREFIX));
}

struct slice dictionary_key(char room[DICTIONARY_KEY_BYTES], unsigned copy,
			    uint32_t id);
uint32_t dictionary_key_id(struct slice key);

struct dictionary {
	atomic_uint holds; /* besides the first */
	uint32_t id;
	uint64_t version; /* of its items; for the store's owner only */
	struct ZSTD_DDict_s *decoder;
	size_t len;
	char bytes[];
};

/* Empty when zeroed. */
struct dictionaries {
	uint64_t used; /* a bit for each slot */
	struct dictionary *slots[DICTIONARY_SLOTS];
};

/* For a mask of the IDs that a segment uses. Only ID 0 has bit 0. */
static inline uint64_t dictionary_bit(uint32_t id)
{
	return UINT64_C(1) << id % 64;
}

/* DICTIONARY_SLOTS: the set lacks it. */
static inline unsigned dictionary_slot(const struct dictionaries *set,
				       uint32_t id)
{
	for (uint64_t left = set->used; left != 0; left &= left - 1)
		if (set->slots[__builtin_ctzll(left)]->id == id)
			return (unsigned)__builtin_ctzll(left);
	return DICTIONARY_SLOTS;
}

static inline struct dictionary *dictionary_find(const struct dictionaries *set,
						 uint32_t id)
{
	unsigned slot = dictionary_slot(set, id);

	return slot < DICTIONARY_SLOTS ? set->slots[slot] : NULL;
}

/* The dictionary_bit() of each. */
uint64_t dictionaries_bits(const struct dictionaries *set);

uint32_t dictionary_id(struct slice bytes);

/* Does nothing if the set has it. KV_EDAMAGED: the bytes are no dictionary, or
 * memory is short. KV_ENOMEM, also if the set is full; KV_EUNAVAILABLE. */
[[nodiscard]] int dictionaries_add(struct dictionaries *set,
				   struct slice bytes);

/* Removes those whose slots are not in `keep`. */
void dictionaries_keep(struct dictionaries *set, uint64_t keep);

/* Makes the empty `to` share all of `from`. */
void dictionaries_share(struct dictionaries *to,
			const struct dictionaries *from);

#endif
