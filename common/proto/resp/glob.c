/*
 * glob.c - see glob.h.
 *
 * A star that fits less than it could is tried again with one byte more; only
 * the last star that was met has to be, for what stands before it has matched
 * with as little as possible. So the time is at most the product of the two
 * lengths, whatever the pattern.
 */
#include "proto/resp/glob.h"

#include <ctype.h>

static unsigned char fold(char c, bool ignore_case)
{
	unsigned char u = (unsigned char)c;

	return ignore_case ? (unsigned char)tolower(u) : u;
}

/* A set begins at p, behind its bracket; *after gets what follows it. A set
 * that nobody closes ends with the pattern. */
static bool match_set(struct slice p, char c, bool ignore_case, size_t *after)
{
	unsigned char want = fold(c, ignore_case);
	bool negated = p.len != 0 && p.data[0] == '^', found = false;
	size_t i = negated;

	for (; i < p.len && p.data[i] != ']'; i++) {
		bool escaped = p.data[i] == '\\' && i + 1 < p.len;
		unsigned char low, high;

		i += escaped;
		low = high = fold(p.data[i], ignore_case);
		if (!escaped && i + 2 < p.len && p.data[i + 1] == '-') {
			high = fold(p.data[i + 2], ignore_case);
			i += 2;
		}
		if (low > high) {
			unsigned char swap = low;

			low = high;
			high = swap;
		}
		found = found || (want >= low && want <= high);
	}
	*after = i < p.len ? i + 1 : i;
	return found != negated;
}

/* Whether the pattern's next element, which is no star, takes c; *used gets
 * the element's length. */
static bool match_one(struct slice p, char c, bool ignore_case, size_t *used)
{
	*used = 1;
	switch (p.data[0]) {
	case '?':
		return true;
	case '[': {
		bool met = match_set(slice_of(p.data + 1, p.len - 1), c,
				     ignore_case, used);

		*used += 1;
		return met;
	}
	case '\\':
		if (p.len > 1)
			*used = 2;
		break;
	default:
		break;
	}
	return fold(p.data[*used - 1], ignore_case) == fold(c, ignore_case);
}

enum glob_result glob_step(struct glob *g, struct slice pattern,
			   struct slice text, bool ignore_case, uint64_t *cost,
			   uint64_t max)
{
	for (size_t used; *cost < max; *cost += used) {
		struct slice rest =
			slice_of(pattern.data + g->p, pattern.len - g->p);

		used = 1;
		if (rest.len != 0 && rest.data[0] == '*') {
			g->star = true;
			g->star_p = ++g->p;
			g->star_t = g->t;
		} else if (g->t == text.len) {
			return rest.len == 0 ? GLOB_YES : GLOB_NO;
		} else if (rest.len == 0 && g->star && g->star_p == g->p) {
			return GLOB_YES; /* the last star takes the rest */
		} else if (rest.len != 0 && match_one(rest, text.data[g->t],
						      ignore_case, &used)) {
			g->p += used;
			g->t++;
		} else if (g->star) {
			g->p = g->star_p;
			g->t = ++g->star_t;
		} else {
			return GLOB_NO;
		}
	}
	return GLOB_UNFINISHED;
}

bool glob_match(struct slice pattern, struct slice text, bool ignore_case)
{
	return glob_step(&(struct glob){0}, pattern, text, ignore_case,
			 &(uint64_t){0}, UINT64_MAX) == GLOB_YES;
}

struct slice glob_prefix(struct slice pattern, bool *exact)
{
	size_t n = 0;

	while (n < pattern.len && memchr("*?[\\", pattern.data[n], 4) == NULL)
		n++;
	*exact = n == pattern.len;
	return slice_of(pattern.data, n);
}
