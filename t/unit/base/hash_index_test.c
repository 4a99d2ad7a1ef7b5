/*
 * hash_index_test.c - collisions and growth. key_map_test.c tests it with keys.
 */
#include "base/algo/hash_index.h"
#include "test.h"

#define HASHES 100
#define PLACES 1000

static void every_place_of_a_hash_is_found_once_after_growth(void)
{
	struct hash_index index = {0};
	bool seen[PLACES] = {0};
	size_t place, found = 0;

	/* These hashes collide in the last slots, so probing wraps around. */
	for (uint32_t i = 0; i < PLACES; i++) {
		CHECK_INT(hash_index_reserve(&index, 1, NULL), 0);
		hash_index_add(&index, ~(i % HASHES), i);
	}
	for (uint32_t h = 0; h <= HASHES; h++)
		for (size_t probe = 0;
		     hash_index_next(&index, ~h, &probe, &place); found++) {
			CHECK(place % HASHES == h && !seen[place]);
			seen[place] = true;
		}
	CHECK_INT(found, PLACES);
	hash_index_release(&index);
}

static void an_empty_index_finds_nothing(void)
{
	struct hash_index index = {0};
	size_t probe = 0, place;

	CHECK(!hash_index_next(&index, 0, &probe, &place));
}

TEST_MAIN(T(every_place_of_a_hash_is_found_once_after_growth),
	  T(an_empty_index_finds_nothing))
