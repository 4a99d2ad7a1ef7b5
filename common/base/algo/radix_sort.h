/*
 * radix_sort.h - a stable sort by an unsigned key, least significant byte
 * first. Bytes that are the same in all keys cost no pass.
 */
#ifndef BASE_RADIX_SORT_H
#define BASE_RADIX_SORT_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Sorts n items of `size` bytes; `spare` is scratch space for as many. Always
 * inlined, so that the size is a constant and key() a direct call. */
__attribute__((always_inline)) static inline void radix_sort(
	void *items, void *spare, size_t n, size_t size,
	uint64_t (*key)(const void *item))
{
	char *from = items, *to = spare;
	uint64_t differ = 0;

	for (size_t i = 0; i < n; i++)
		differ |= key(from + i * size) ^ key(from);
	for (unsigned shift = 0; shift < 64; shift += 8) {
		size_t at[256], sum = 0;
		char *sorted = to;

		if ((differ >> shift & 255) == 0)
			continue;
		memset(at, 0, sizeof(at));
		for (size_t i = 0; i < n; i++)
			at[key(from + i * size) >> shift & 255]++;
		for (unsigned byte = 0; byte < 256; byte++) {
			sum += at[byte];
			at[byte] = sum - at[byte];
		}
		for (const char *p = from; p < from + n * size; p += size)
			memcpy(to + at[key(p) >> shift & 255]++ * size, p,
			       size);
		to = from;
		from = sorted;
	}
	if (from != items)
		memcpy(items, from, n * size);
}

#endif
