/*
 * codec.h - the decoders of format.h for a segment of any supported format.
 *
 * Only a read-only store can hold segments of an older format, because opening
 * for writing upgrades them (upgrade.c). Code that such a store reaches decodes
 * through this header; the write path, compaction and replication need not.
 */
#ifndef STORE_CODEC_H
#define STORE_CODEC_H

#include "segment/format1.h"

static inline bool codec_is_old(unsigned format)
{
	return __builtin_expect(format == FORMAT_1, 0);
}

/* *format is 0 if the block is not a valid header of any format. */
static inline bool codec_header(const char *block, struct segment_header *h,
				uint32_t *format)
{
	return segment_header_decode(block, h, format) || codec_is_old(*format);
}

static inline bool codec_seal(unsigned format, const char *block,
			      struct segment_seal *s, uint64_t seed)
{
	return codec_is_old(format) ? format1_seal_decode(block, s, seed)
				    : segment_seal_decode(block, s, seed);
}

static inline bool codec_record(unsigned format, const char *at, uint64_t room,
				uint64_t seed, bool verify, struct record *r)
{
	return codec_is_old(format) && verify
		       ? format1_record_decode(at, room, seed, r)
		       : record_decode(at, room, seed, verify, r);
}

static inline bool codec_item(unsigned format, const char *at, uint64_t room,
			      struct stored_item *item)
{
	return codec_is_old(format) ? format1_item_decode(at, room, item)
				    : item_decode(at, room, item);
}

static inline struct slice codec_item_key(unsigned format, const char *at)
{
	return codec_is_old(format) ? format1_item_key(at) : item_key(at);
}

/* In format 1, values are verified with their record. Without index files,
 * reading that record is the only way to find an item. */
static inline bool codec_item_sound(unsigned format, const char *at,
				    const struct stored_item *item)
{
	return codec_is_old(format) || item_sound(at, item);
}

static inline bool codec_values_sound(unsigned format, const char *record)
{
	return codec_is_old(format) || record_values_sound(record);
}

#endif
