/*
 * prefetch.h - a hint to the processor's cache.
 */
#ifndef BASE_PREFETCH_H
#define BASE_PREFETCH_H

#include "base/slice.h"

static inline void cache_prefetch(const void *at)
{
	__builtin_prefetch(at);
	/* Else gcc drops the calls of a function that only prefetches. */
	__asm__ volatile("");
}

/* The first cache lines; the processor finds the rest by itself. */
static inline void slice_prefetch(struct slice s)
{
	for (size_t at = 0; at < s.len && at < 256; at += 64)
		cache_prefetch(s.data + at);
}

#endif
