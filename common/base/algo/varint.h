/*
 * varint.h - unsigned LEB128: seven bits per byte, the lowest first. Manifests,
 * search indexes and backups store this encoding.
 */
#ifndef BASE_VARINT_H
#define BASE_VARINT_H

#include "base/buf.h"

#define VARINT_MAX 10u /* bytes */

/* Returns the end of what it wrote. */
static inline char *varint_put(char *to, uint64_t n)
{
	for (; n >= 128; n >>= 7)
		*to++ = (char)(n | 128);
	*to++ = (char)n;
	return to;
}

static inline void varint_append(struct buf *out, uint64_t n)
{
	char *to = buf_reserve(out, VARINT_MAX);

	if (to != NULL)
		buf_advance(out, (size_t)(varint_put(to, n) - to));
}

/* Removes a number from the start of *in. False: it is truncated or too long.
 */
static inline bool varint_take(struct slice *in, uint64_t *n)
{
	*n = 0;
	for (size_t i = 0; i < in->len && i < VARINT_MAX; i++) {
		uint64_t byte = (unsigned char)in->data[i];

		*n |= (byte & 127) << 7 * i;
		if (byte < 128) {
			*in = slice_of(in->data + i + 1, in->len - i - 1);
			return true;
		}
	}
	return false;
}

/* Without a bounds check: the caller ensures that 5 bytes can be read. */
static inline uint32_t varint_take32(const char **at)
{
	uint32_t n = 0;

	for (unsigned shift = 0; shift < 32; shift += 7) {
		unsigned char byte = (unsigned char)*(*at)++;

		n |= (uint32_t)(byte & 127) << shift;
		if (byte < 128)
			break;
	}
	return n;
}

#endif
