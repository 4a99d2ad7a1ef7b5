/*
 * typed.h - typed items and their subkeys, as the store knows them.
 *
 * The value of a typed item, its head, begins with a type and a generation. A
 * generation other than 0 names the subkeys that belong to the head:
 *
 *	SUBKEY_PREFIX generation name	one entry of the collection
 *	OWNER_PREFIX generation		the key of the head
 *
 * Both are system keys. The head alone decides whether its subkeys exist, so a
 * write that replaces or deletes it need not know them. The store deletes a
 * generation whose owner no longer names it. A generation is not reused while
 * its owner record exists.
 */
#ifndef TXN_TYPED_H
#define TXN_TYPED_H

#include "base/bytes.h"
#include "txn/request.h"

#define GENERATION_BYTES 8u

#define SUBKEY_PREFIX KEY_SYSTEM_PREFIX "#"
#define SUBKEYS_END KEY_SYSTEM_PREFIX "$" /* the first key after them */
#define SUBKEY_HEAD (sizeof(SUBKEY_PREFIX) - 1 + GENERATION_BYTES)

#define OWNER_PREFIX KEY_SYSTEM_PREFIX "owner:"
#define OWNER_KEY_BYTES (sizeof(OWNER_PREFIX) - 1 + GENERATION_BYTES)

/* See ops/floor.h. The store keeps a copy of it. */
#define FLOOR_KEY KEY_SYSTEM_PREFIX "floor"

/* Type (1) and generation (8). The rest is described in types/collection.h. */
#define TYPED_HEAD (1u + GENERATION_BYTES)

static inline uint64_t head_generation(struct slice head)
{
	return head.len >= TYPED_HEAD ? get_le64(head.data + 1) : 0;
}

/* The state of a stream ends with its number of consumer groups, unless that is
 * 0. Nothing else has so long a state. */
#define STREAM_GROUPS_AT 40u

static inline bool head_has_groups(struct slice head)
{
	return head.len > TYPED_HEAD + 8 &&
	       (unsigned char)head.data[TYPED_HEAD + 8] > STREAM_GROUPS_AT;
}

/* See chunks.h. */
#define CHUNKED_HEAD (TYPED_HEAD + 17u)

static inline bool head_is_chunked(struct slice head)
{
	return head.len >= CHUNKED_HEAD && head.data[0] == 0 &&
	       get_le64(head.data + TYPED_HEAD) <= KV_VALUE_MAX;
}

static inline bool key_is_subkey(struct slice key)
{
	return slice_has_prefix(key, slice_str(SUBKEY_PREFIX));
}

static inline bool key_is_owner(struct slice key)
{
	return key.len == OWNER_KEY_BYTES &&
	       slice_has_prefix(key, slice_str(OWNER_PREFIX));
}

/* The generation of a subkey or an owner record; 0 for any other key. */
static inline uint64_t key_generation(struct slice key)
{
	if (key.len >= SUBKEY_HEAD && key_is_subkey(key))
		return get_le64(key.data + SUBKEY_HEAD - GENERATION_BYTES);
	return key_is_owner(key)
		       ? get_le64(key.data + OWNER_KEY_BYTES - GENERATION_BYTES)
		       : 0;
}

/* What all subkeys of the generation begin with; it lies in `room`. */
static inline struct slice subkey_prefix(char room[SUBKEY_HEAD],
					 uint64_t generation)
{
	put_le64(mempcpy(room, SUBKEY_PREFIX, sizeof(SUBKEY_PREFIX) - 1),
		 generation);
	return slice_of(room, SUBKEY_HEAD);
}

static inline struct slice owner_key(char room[OWNER_KEY_BYTES],
				     uint64_t generation)
{
	put_le64(mempcpy(room, OWNER_PREFIX, sizeof(OWNER_PREFIX) - 1),
		 generation);
	return slice_of(room, OWNER_KEY_BYTES);
}

#endif
