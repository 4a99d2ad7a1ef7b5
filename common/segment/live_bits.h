/*
 * live_bits.h - which items of a segment are live: a copy-on-write bitmap.
 *
 * Threads: any may read a bitmap that it shares, and release it. Only the owner
 * of the segment changes or shares one.
 */
#ifndef SEGMENT_LIVE_BITS_H
#define SEGMENT_LIVE_BITS_H

#include "segment/codec.h"

#include <stdatomic.h>

struct live_bits {
	atomic_uint shares; /* besides the first owner */
	uint64_t nwords;
	uint64_t words[];
};

/* The bytes that share a bit: the size of the smallest item. */
static inline uint64_t live_span(unsigned format)
{
	return codec_is_old(format) ? 16 : 32;
}

static inline uint64_t live_bit(unsigned format, uint64_t offset)
{
	return offset >> __builtin_ctzll(live_span(format));
}

/* NULL stands for a bitmap of zeros in all of these. */
static inline bool live_bits_test(const struct live_bits *b, uint64_t bit)
{
	return b != NULL && bit / 64 < b->nwords &&
	       (b->words[bit / 64] >> bit % 64 & 1) != 0;
}

static inline struct live_bits *live_bits_share(struct live_bits *b)
{
	if (b != NULL)
		atomic_fetch_add(&b->shares, 1);
	return b;
}

/* All zeros. NULL: out of memory. */
struct live_bits *live_bits_new(uint64_t nwords);
void live_bits_release(struct live_bits *b);

/* Replaces *b by a copy if it is shared or too short. False: out of memory. */
bool live_bits_set(struct live_bits **b, uint64_t bit, bool live);

#endif
