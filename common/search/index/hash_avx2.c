/*
 * hash_avx2.c - see hash_avx2.h.
 */
#include "search/index/hash_avx2.h"

#ifdef HAS_HASH_AVX2
#pragma GCC target("avx2")
#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t hash_avx2(const void *bytes, size_t size, uint64_t seed)
{
	return XXH3_64bits_withSeed(bytes, size, seed);
}
#endif
