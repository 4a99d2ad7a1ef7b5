/*
 * index_entry.h - the entries in a block of a segment's index; kv-store(5) has
 * their bytes. From format 4 on, each is coded against the one before it.
 */
#ifndef SEGMENT_INDEX_ENTRY_H
#define SEGMENT_INDEX_ENTRY_H

#include "segment/format.h"

/* Sizes in the file, for its reader and writer. */
#define INDEX_MAGIC "kvindex"
#define INDEX_FLAGS_AT 7u
#define INDEX_HEADER_MAX 120u
#define INDEX_BLOCK_HEAD 16u
#define INDEX_ROW 8u /* of the directory */

/* Its last 8 bytes are the checksum. */
static inline size_t index_header_bytes(unsigned format)
{
	return format >= FORMAT_4 ? INDEX_HEADER_MAX : 104u;
}

/* A longer key is stored whole. */
#define INDEX_SHARED_MAX 255u
#define INDEX_ENTRY_HEAD_MAX 48u /* bytes before the key */

struct index_entry {
	struct slice key;
	uint64_t prefix; /* key_prefix(key) */
	uint64_t version;
	uint64_t expires_ms;
	uint64_t tag;
	uint64_t offset; /* of the item in the segment */
	uint32_t size;	 /* of the item */
	unsigned flags;
};

/* The last entry of a block so far. Its key is in `key`, or in the block if it
 * is stored whole, as that of a prefix tombstone always is. Do not copy it. */
struct index_coder {
	bool is_compact;
	struct index_entry last;
	uint64_t expires_ms, tag; /* the last that were not 0 */
	char key[INDEX_SHARED_MAX];
};

/* At the start of a block. */
static inline void index_coder_begin(struct index_coder *c, unsigned format)
{
	c->is_compact = format >= FORMAT_4;
	c->last = (struct index_entry){0};
	c->expires_ms = c->tag = 0;
}

/* Returns its end. The key must last until the next call. */
char *index_entry_put(struct index_coder *c, const struct index_entry *e,
		      char *to);

/* Takes an entry off `in`, into c->last. False: it is malformed, or its key is
 * not after the last. */
bool index_entry_take(struct index_coder *c, struct slice *in);

/* The key of a block's first entry, or as much of it as `in` has. Empty: it is
 * malformed. */
struct slice index_entry_first_key(unsigned format, struct slice in);

/* A bound on what the item adds to an index, with its share of the filter and
 * of the blocks. */
static inline uint64_t index_entry_max(const struct stored_item *item)
{
	return item_header_size(item->flags) + item->key.len +
	       (item->key.len / 64);
}

/* Copies a key that may lie in a coder. */
static inline struct slice index_key_keep(struct slice key,
					  char room[INDEX_SHARED_MAX])
{
	return key.len <= INDEX_SHARED_MAX
		       ? slice_of(memmove(room, key.data, key.len), key.len)
		       : key;
}

#endif
