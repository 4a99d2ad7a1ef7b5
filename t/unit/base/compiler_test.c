/*
 * compiler_test.c - the build provides what the sources assume of the compiler.
 */
#include "test.h"

union sized {
	char small;
	unsigned char large[64];
};

static void fill(union sized *u)
{
	memset(u->large, 0xff, sizeof(u->large));
}

static size_t count_set(const union sized *u)
{
	size_t n = 0;

	for (size_t i = 0; i < sizeof(u->large); i++)
		n += u->large[i] != 0;
	return n;
}

/* Requests, frames and socket addresses rely on it. */
static void an_initializer_clears_a_whole_union(void)
{
	for (char round = 1; round <= 2; round++) {
		union sized u = {.small = round};

		CHECK(count_set(&u) == 1);
		fill(&u);
	}
}

TEST_MAIN(T(an_initializer_clears_a_whole_union))
