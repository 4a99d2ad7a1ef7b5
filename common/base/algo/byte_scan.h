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

/* The index of the first true element of a comparison, or 16. */
static inline size_t bytes16_first(bytes16 v)
{
#ifdef __SSE2__
	typedef char chars __attribute__((vector_size(16)));

	return (size_t)__builtin_ctz(
		(unsigned)__builtin_ia32_pmovmskb128((chars)v) | 1u << 16);
#else
	uint64_t w[2];

	memcpy(w, &v, sizeof(w));
	return w[0] != 0   ? (size_t)__builtin_ctzll(le64toh(w[0])) / 8
	       : w[1] != 0 ? 8 + (size_t)__builtin_ctzll(le64toh(w[1])) / 8
			   : 16;
#endif
}

/* The first byte for which `stops` is true, or `end`. */
__attribute__((always_inline)) static inline const char *byte_scan(
	const char *at, const char *end, bytes16 (*stops)(bytes16 v))
{
	bytes16 v;
	size_t n;

	if (end - at < 16) {
		while (at != end && !stops((bytes16){(signed char)*at})[0])
			at++;
		return at;
	}
	for (;; at = end - at >= 32 ? at + 16 : end - 16) {
		memcpy(&v, at, sizeof(v));
		n = bytes16_first(stops(v));
		if (n < 16 || end - at == 16)
			return at + n;
	}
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
