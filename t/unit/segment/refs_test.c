/*
 * refs_test.c - a segment is sorted correctly when long runs of its keys begin
 * alike. Opening a store sorts its last segment.
 */
#include "subkeys_ask.h"

#define KEYS 4096u

static const struct store_options one_segment = {.segment_min = 4u << 20,
						 .segment_max = 4u << 20};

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
	begin(one_segment);
	for (unsigned i = 0; i < 2 * KEYS; i++) {
		CHECK_INT(set(nested_key(i), i < KEYS ? "old" : "new"), 0);
		CHECK_INT(set("hot", nested_key(i)), 0);
	}
	reopen();
	for (unsigned i = 0; i < KEYS; i++)
		CHECK(has(nested_key(i), "new"));
	CHECK(has("hot", nested_key(KEYS - 1)));
	end();
}

/* More hashes than refs.c remembers, one with most of the subkeys, and one that
 * is a string for a while. */
static void the_newest_head_of_each_collection_is_kept(void)
{
	begin(one_segment);
	for (unsigned round = 0; round < 3; round++) {
		for (unsigned i = 0; i < 400; i++) {
			unsigned at = 4 * (400 * round + i);

			CHECK_INT(fill(nested_key(i), round, round + 1), 0);
			CHECK_INT(fill("hot", at, at + 4), 0);
		}
		CHECK_INT(fill("changing", round, round + 2), 0);
		CHECK_INT(set("changing", "string"), 0);
		if (round != 2)
			CHECK_INT(del("changing"), 1);
	}
	reopen();
	for (unsigned i = 0; i < 400; i++)
		CHECK_INT(members(nested_key(i)), 3);
	CHECK_INT(members("hot"), 4800);
	CHECK(has("changing", "string"));
	end();
}

TEST_MAIN(T(the_newest_item_of_each_key_is_kept),
	  T(the_newest_head_of_each_collection_is_kept))
