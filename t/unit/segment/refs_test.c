/*
 * refs_test.c - a segment is sorted correctly when long runs of its keys begin
 * alike. Opening a store sorts its last segment.
 */
#include "check/simfs/simfs.h"
#include "store_ask.h"
#include "test.h"

#define KEYS 4096u

/* Six levels of four groups, each level wider than a ref's prefix. */
static const char *nested_key(unsigned n)
{
	static char key[6 * 12 + 1];

	for (size_t level = 0; level < 6; level++, n /= 4)
		snprintf(key + 12 * level, 13, "%u-and-filler", n % 4);
	return key;
}

static void the_newest_item_of_each_key_is_kept(void)
{
	struct simfs *sim = simfs_new(16u << 20);
	struct store_options o = {.fs = simfs_fs(sim),
				  .segment_min = 4u << 20,
				  .segment_max = 4u << 20,
				  .create = true};

	CHECK_INT(store_open(&s, "db", &o), 0);
	for (unsigned i = 0; i < 2 * KEYS; i++) {
		CHECK_INT(set(nested_key(i), i < KEYS ? "old" : "new"), 0);
		CHECK_INT(set("hot", nested_key(i)), 0);
	}
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_open(&s, "db", &o), 0);
	for (unsigned i = 0; i < KEYS; i++)
		CHECK(has(nested_key(i), "new"));
	CHECK(has("hot", nested_key(KEYS - 1)));
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

TEST_MAIN(T(the_newest_item_of_each_key_is_kept))
