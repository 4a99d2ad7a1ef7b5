/*
 * compress.h - the values of items with ITEM_COMPRESSED:
 *
 *	dictionary ID (4), length (varint), the blocks of a zstd frame
 *
 * Of a typed item, the first COMPRESS_HEAD bytes come before that as they are,
 * so the store can read its type and generation; the length includes them.
 *
 * Threads: a compressor or decompressor serves one at a time. Both are ready
 * when zeroed.
 */
#ifndef SEGMENT_COMPRESS_H
#define SEGMENT_COMPRESS_H

#include "base/buf.h"
#include "segment/format.h"
#include "segment/zstd/dictionary.h"

#define COMPRESS_HEAD 18u
#define COMPRESS_MIN 32u
/* A longer value would hold up the event loop for more than 10 ms or so. */
#define COMPRESS_MAX (4u << 20)

struct compressed {
	uint32_t id;
	size_t len; /* of the value; at most COMPRESS_MAX */
	struct slice head, blocks;
};

/* False: the item is not compressed, or malformed. */
[[nodiscard]] bool compressed_parse(const struct stored_item *item,
				    struct compressed *out);

/* The length of the value, however it is stored. */
static inline size_t item_plain_length(const struct stored_item *item)
{
	struct compressed c;

	return item->flags & ITEM_COMPRESSED && compressed_parse(item, &c)
		       ? c.len
		       : item->value.len;
}

struct compressor {
	struct ZSTD_CCtx_s *context;
	struct ZSTD_CDict_s *encoder;
	uint32_t id; /* of that */
	struct buf value;
};

/* Compresses a plain item's value, with `d` unless that is NULL. The result
 * lasts until the next call. False, and no change: the item would not shrink,
 * or memory is short. item->size is not used. */
bool item_compress(struct compressor *c, const struct dictionary *d,
		   struct stored_item *item);
void compressor_release(struct compressor *c);

struct decompressor {
	struct ZSTD_DCtx_s *context;
	struct buf frame, value;
};

/* Makes an item with ITEM_COMPRESSED plain; item->size stays. Its value goes to
 * `to`, which has item_plain_length() bytes; or with NULL, lasts until the next
 * call. KV_EDAMAGED, also if the set lacks its dictionary; KV_ENOMEM,
 * KV_EUNAVAILABLE. */
[[nodiscard]] int item_decompress(struct decompressor *d,
				  const struct dictionaries *set,
				  struct stored_item *item, char *to);
void decompressor_release(struct decompressor *d);

/* Whether the set has what the item needs, if anything. */
bool item_has_dictionary(const struct stored_item *item,
			 const struct dictionaries *set);

#endif
