/*
 * typo.c - see typo.h.
 *
 * Letters are bytes here, so that one that is not ASCII may count as two
 * mistakes.
 */
#include "search/text/typo.h"

#include <stdlib.h>

#define SHORT 3u
#define LONG 8u

/* Whether a becomes b with at most `max` mistakes: what is the same at the
 * beginning is passed by, then each kind of mistake is tried. */
static bool becomes(struct slice a, struct slice b, int max)
{
	size_t n = 0;

	while (n < a.len && n < b.len && a.data[n] == b.data[n])
		n++;
	a = slice_of(a.data + n, a.len - n);
	b = slice_of(b.data + n, b.len - n);
	if (max == 0 || a.len == 0 || b.len == 0)
		return a.len + b.len <= (size_t)max;
	if (a.len > 1 && b.len > 1 && a.data[0] == b.data[1] &&
	    a.data[1] == b.data[0] &&
	    becomes(slice_of(a.data + 2, a.len - 2),
		    slice_of(b.data + 2, b.len - 2), max - 1))
		return true;
	return becomes(slice_of(a.data + 1, a.len - 1),
		       slice_of(b.data + 1, b.len - 1), max - 1) ||
	       becomes(slice_of(a.data + 1, a.len - 1), b, max - 1) ||
	       becomes(a, slice_of(b.data + 1, b.len - 1), max - 1);
}

bool typo_is_near(struct slice word, struct slice other)
{
	int max = word.len < SHORT ? 0 : word.len < LONG ? 1 : 2;

	return abs((int)other.len - (int)word.len) <= max &&
	       becomes(word, other, max);
}
