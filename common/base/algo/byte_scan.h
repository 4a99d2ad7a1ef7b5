/*
 * byte_scan.h - finds the first byte of some class, 16 bytes at a time.
 */
#ifndef BASE_BYTE_SCAN_H
#define BASE_BYTE_SCAN_H

#include "base/slice.h"

#include <endian.h>
#include <stdint.h>

/* Signed, so a byte that is not ASCII is below 0. */
typedef signed char bytes16 __attribute__((vector_size(16)));

static inline bytes16 bytes16_load(const char *at)
{
	bytes16 v;

	memcpy(&v, at, sizeof(v));
	return v;
}

/* A bit for each true element of a comparison. */
static inline unsigned bytes16_mask(bytes16 v)
{
#ifdef __SSE2__
	typedef char chars __attribute__((vector_size(16)));

	return (unsigned)__builtin_ia32_pmovmskb128((chars)v);
#else
	const uint64_t ones = 0x0101010101010101u, gather = 0x0102040810204080u;
	uint64_t w[2];

	memcpy(w, &v, sizeof(w));
	return (unsigned)((le64toh(w[0]) & ones) * gather >> 56 |
			  (le64toh(w[1]) & ones) * gather >> 56 << 8);
#endif
}

/* The index of the first one, or 16. */
static inline size_t bytes16_first(bytes16 v)
{
	return (size_t)__builtin_ctz(bytes16_mask(v) | 1u << 16);
}

/* From 4 to 15 bytes, as two halves that may overlap. */
__attribute__((always_inline)) static inline size_t scan_halves(
	const char *at, size_t len, size_t half, bytes16 (*stops)(bytes16 v))
{
	typedef uint64_t words __attribute__((vector_size(16)));
	uint64_t low = 0, high = 0;
	unsigned mask, all = (1u << half) - 1;

	memcpy(&low, at, half);
	memcpy(&high, at + len - half, half);
	mask = bytes16_mask(stops((bytes16)(words){low, high}));
	return (size_t)__builtin_ctz(
		(mask & all) | (mask >> 8 & all) << (len - half) | 1u << len);
}

/* The first byte for which `stops` is true, or `end`. */
__attribute__((always_inline)) static inline const char *byte_scan(
	const char *at, const char *end, bytes16 (*stops)(bytes16 v))
{
	size_t n = (size_t)(end - at);

	if (n < 16) {
		if (n >= 4)
			return at + (n >= 8 ? scan_halves(at, n, 8, stops)
					    : scan_halves(at, n, 4, stops));
		while (at != end && !stops((bytes16){(signed char)*at})[0])
			at++;
		return at;
	}
	for (; end - at > 16; at += 16) {
		unsigned mask = bytes16_mask(stops(bytes16_load(at)));

		if (mask != 0)
			return at + __builtin_ctz(mask);
	}
	return end - 16 + bytes16_first(stops(bytes16_load(end - 16)));
}

static inline bytes16 is_not_ascii(bytes16 v)
{
	return v < 0;
}

/* How many bytes in front are ASCII. */
static inline size_t ascii_length(struct slice s)
{
	return (size_t)(byte_scan(s.data, s.data + s.len, is_not_ascii) -
			s.data);
}

#endif
