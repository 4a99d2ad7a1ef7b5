/*
 * manifest.c - see manifest.h.
 *
 *	checksum of all that follows (8, with the segment's seed), number (8),
 *	settled (8), replaced segments (4), others (4), their numbers, zeros
 *
 * Numbers come from the highest to the lowest, each as the difference to the
 * one before in groups of 7 bits, the lowest group first: most take one byte.
 */
#include "segment/manifest.h"

#include "base/algo/varint.h"
#include "base/bytes.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define MANIFEST_HEAD 32u

static int highest_first(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x < y) - (x > y);
}

/* Returns how many had room. */
static uint32_t put_numbers(char **at, const char *end, uint64_t *list,
			    size_t n)
{
	uint64_t last = 0;
	char *p = *at;
	size_t i = 0;

	if (n != 0)
		qsort(list, n, sizeof(*list), highest_first);
	for (; i < n && end - p >= (ptrdiff_t)VARINT_MAX; i++) {
		p = varint_put(p, i == 0 ? list[0] : last - list[i]);
		last = list[i];
	}
	*at = p;
	return (uint32_t)i;
}

void manifest_encode(char *at, struct manifest *m, uint64_t seed)
{
	char *p = at + MANIFEST_HEAD;
	const char *end = at + MANIFEST_SIZE;

	memset(at, 0, MANIFEST_SIZE);
	put_le64(at + 8, m->number);
	put_le64(at + 16, m->settled);
	put_le32(at + 24, put_numbers(&p, end, m->replaced, m->nreplaced));
	put_le32(at + 28, put_numbers(&p, end, m->others, m->nothers));
	put_le64(at, XXH3_64bits_withSeed(at + 8, MANIFEST_SIZE - 8, seed));
}

static bool get_numbers(struct slice *in, uint32_t n, struct buf *out)
{
	uint64_t last = 0;

	for (uint32_t i = 0; i < n; i++) {
		uint64_t v;
		char bytes[8];

		if (!varint_take(in, &v))
			return false;
		last = i == 0 ? v : last - v;
		put_le64(bytes, last);
		if (out != NULL)
			buf_append(out, bytes, sizeof(bytes));
	}
	return out == NULL || !buf_failed(out);
}

bool manifest_decode(const char *at, uint64_t seed, struct manifest *m,
		     struct buf *others, struct buf *replaced)
{
	struct slice in =
		slice_of(at + MANIFEST_HEAD, MANIFEST_SIZE - MANIFEST_HEAD);

	*m = (struct manifest){.number = get_le64(at + 8),
			       .settled = get_le64(at + 16)};
	if (get_le64(at) !=
		    XXH3_64bits_withSeed(at + 8, MANIFEST_SIZE - 8, seed) ||
	    !get_numbers(&in, get_le32(at + 24), replaced) ||
	    !get_numbers(&in, get_le32(at + 28), others))
		return false;
	m->may_omit = in.len < VARINT_MAX;
	return true;
}
