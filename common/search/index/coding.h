/*
 * coding.h - variable-length and bit-packed numbers in a part.
 */
#ifndef SEARCH_CODING_H
#define SEARCH_CODING_H

#include "base/algo/varint.h"
#include "base/buf.h"
#include "base/bytes.h"

static inline unsigned bits_of(uint32_t n)
{
	return n != 0 ? 32 - (unsigned)__builtin_clz(n) : 0;
}

/* For baseline x86-64, compilers call a library function instead. */
static inline uint32_t count_bits(uint64_t x)
{
#ifdef __x86_64__
	if (__builtin_cpu_supports("popcnt")) {
		__asm__ volatile("popcnt %0, %0" : "+r"(x) : : "cc");
		return (uint32_t)x;
	}
#endif
	return (uint32_t)__builtin_popcountll(x);
}

static inline uint64_t packed_size(uint64_t n, unsigned width)
{
	return (n * width + 7) / 8;
}

/* Number i of those with `width` bits each. Reads 8 bytes. */
static inline uint32_t packed_get(const char *bytes, uint64_t i, unsigned width)
{
	uint64_t bit = i * width;

	return (uint32_t)(get_le64(bytes + bit / 8) >> bit % 8 &
			  ((1ull << width) - 1));
}

/* Appends the low `width` bits of each number. */
static inline void packed_append(struct buf *out, const uint32_t *numbers,
				 uint32_t n, unsigned width)
{
	char *to = buf_reserve(out, packed_size(n, width) + 8);
	uint64_t bits = 0, mask = (1ull << width) - 1;
	unsigned used = 0;

	if (to == NULL)
		return;
	for (uint32_t i = 0; i < n; i++) {
		bits |= (numbers[i] & mask) << used;
		used += width;
		put_le64(to, bits);
		to += used / 8;
		bits >>= used / 8 * 8;
		used %= 8;
	}
	buf_advance(out, packed_size(n, width));
}

static inline float get_float(const char *at)
{
	uint32_t bits = get_le32(at);
	float number;

	memcpy(&number, &bits, sizeof(number));
	return number;
}

static inline uint32_t float_bits(float number)
{
	uint32_t bits;

	memcpy(&bits, &number, sizeof(bits));
	return bits;
}

#endif
