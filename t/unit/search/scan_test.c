/*
 * scan_test.c - the SIMD scan agrees with the portable one.
 */
#include "base/random.h"
#include "search/vector/scan.h"
#include "test.h"

#include <math.h>
#include <stdcountof.h>

static struct probe probe;
static char mean[VECTOR_BYTES_MAX], block[KV_VECTOR_MAX * 4 + 128];
static float query[KV_VECTOR_MAX];

/* `spread` 0 gives each table the largest possible entries. */
static bool make_probe(unsigned dims, float spread, uint64_t *seed)
{
	for (unsigned i = 0; i < dims; i++)
		query[i] = (1 - spread * (float)random_unit(seed)) /
			   sqrtf((float)dims);
	return probe_init(&probe, query,
			  slice_of(mean, dims * VECTOR_NUMBER_BYTES), 2);
}

static void compare(void)
{
	float expected[BLOCK_CODES], actual[BLOCK_CODES], least;
	uint32_t found;

	CHECK_INT(scan_portable(&probe, block, -INFINITY, expected),
		  UINT32_MAX);
	least = expected[0];
	found = scan_choose()(&probe, block, least, actual);
	for (unsigned i = 0; i < BLOCK_CODES; i++) {
		CHECK(fabsf(actual[i] - expected[i]) < 1e-5f);
		CHECK_INT(found >> i & 1, actual[i] >= least);
	}
}

static void the_scans_agree_on_random_blocks(void)
{
	uint64_t seed = 1;

	for (unsigned dims = 16; dims <= KV_VECTOR_MAX; dims += 16) {
		CHECK(make_probe(dims, 2, &seed));
		for (size_t i = 0; i < block_size(dims); i++)
			block[i] = (char)random_next(&seed);
		compare();
	}
}

static void the_largest_sum_does_not_overflow(void)
{
	float bounds[BLOCK_CODES];
	uint64_t seed = 1;

	CHECK(make_probe(KV_VECTOR_MAX, 0, &seed));
	memset(block, 0xff, block_norms(KV_VECTOR_MAX));
	for (size_t i = 0; i < 2ull * BLOCK_CODES; i++)
		put_le16(block + block_norms(KV_VECTOR_MAX) + 2 * i,
			 (uint16_t)(1 / CODE_UNIT));
	compare();
	CHECK_INT(scan_choose()(&probe, block, 1, bounds), UINT32_MAX);
	CHECK(probe_lower(&probe, block, 0, bounds[0]) < 1);
}

static void an_impossible_mean_is_refused(void)
{
	static const float bad[] = {NAN, INFINITY, 4};
	uint64_t seed = 1;

	for (size_t i = 0; i < countof(bad); i++) {
		vector_put(mean, 5, bad[i]);
		CHECK(!make_probe(64, 2, &seed));
	}
	vector_put(mean, 5, 0);
}

TEST_MAIN(T(the_scans_agree_on_random_blocks),
	  T(the_largest_sum_does_not_overflow),
	  T(an_impossible_mean_is_refused))
