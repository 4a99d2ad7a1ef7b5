/*
 * prefetch.h - a hint to the processor's cache.
 */
#ifndef BASE_PREFETCH_H
#define BASE_PREFETCH_H

#include "base/slice.h"

/* The first cache lines; the processor finds the rest by itself. */
static inline void slice_prefetch(struct slice s)
{
	for (size_t at = 0; at < s.len && at < 256; at += 64)
		__builtin_prefetch(s.data + at);
	/* Else the compiler may drop a caller, as having no effect. */
	__asm__ volatile("");
}

#endif
