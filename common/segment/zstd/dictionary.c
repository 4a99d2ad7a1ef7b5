/*
 * dictionary.c - see dictionary.h.
 */
#include "segment/zstd/dictionary.h"

#include "base/bytes.h"
#include "segment/zstd/libzstd.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

struct slice dictionary_key(char room[DICTIONARY_KEY_BYTES], unsigned copy,
			    uint32_t id)
{
	char *at =
		mempcpy(room, DICTIONARY_PREFIX, sizeof(DICTIONARY_PREFIX) - 1);

	*at = (char)('0' + copy);
	put_le32(at + 1, id);
	return slice_of(room, DICTIONARY_KEY_BYTES);
}

uint32_t dictionary_key_id(struct slice key)
{
	return get_le32(key.data + DICTIONARY_KEY_BYTES - 4);
}

uint32_t dictionary_id(struct slice bytes)
{
	return (uint32_t)XXH3_64bits(bytes.data, bytes.len);
}

static int invalid(void)
{
	return err_set(KV_EDAMAGED, "cannot load a compression dictionary");
}

int dictionaries_add(struct dictionaries *set, struct slice bytes)
{
	uint32_t id = dictionary_id(bytes);
	struct dictionary *d;
	int r = zstd_load();

	if (r != 0 || dictionary_find(set, id) != NULL)
		return r;
	if (bytes.len == 0 || bytes.len > DICTIONARY_MAX ||
	    dictionary_bit(id) == dictionary_bit(0))
		return invalid();
	d = set->used != UINT64_MAX ? malloc(sizeof(*d) + bytes.len) : NULL;
	if (d == NULL)
		return err_set(KV_ENOMEM, "out of memory for a dictionary");
	*d = (struct dictionary){.id = id, .len = bytes.len};
	memcpy(d->bytes, bytes.data, bytes.len);
	d->decoder = zstd.ZSTD_createDDict(d->bytes, d->len);
	if (d->decoder == NULL) {
		free(d);
		return invalid();
	}
	set->slots[__builtin_ctzll(~set->used)] = d;
	set->used |= set->used + 1;
	return 0;
}

uint64_t dictionaries_bits(const struct dictionaries *set)
{
	uint64_t bits = 0;

	for (uint64_t left = set->used; left != 0; left &= left - 1)
		bits |= dictionary_bit(set->slots[__builtin_ctzll(left)]->id);
	return bits;
}

void dictionaries_keep(struct dictionaries *set, uint64_t keep)
{
	for (uint64_t gone = set->used & ~keep; gone != 0; gone &= gone - 1) {
		struct dictionary **slot = &set->slots[__builtin_ctzll(gone)];

		if (atomic_fetch_sub(&(*slot)->holds, 1) == 0) {
			zstd.ZSTD_freeDDict((*slot)->decoder);
			free(*slot);
		}
		*slot = NULL;
	}
	set->used &= keep;
}

void dictionaries_share(struct dictionaries *to,
			const struct dictionaries *from)
{
	to->used = from->used;
	for (uint64_t left = from->used; left != 0; left &= left - 1) {
		int i = __builtin_ctzll(left);

		to->slots[i] = from->slots[i];
		atomic_fetch_add(&to->slots[i]->holds, 1);
	}
}
