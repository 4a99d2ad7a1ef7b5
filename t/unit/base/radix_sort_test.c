/*
 * radix_sort_test.c - order and stability, for any number of passes.
 */
#include "base/algo/radix_sort.h"
#include "test.h"

#define ITEMS 1000

struct item {
	uint64_t key;
	size_t place;
};

static uint64_t key_of(const void *item)
{
	return ((const struct item *)item)->key;
}

static void items_are_sorted_and_equal_ones_keep_their_order(void)
{
	static struct item list[ITEMS], spare[ITEMS];

	for (unsigned shift = 0; shift < 64; shift++) {
		for (size_t i = 0; i < ITEMS; i++)
			list[i] = (struct item){
				i % 300 * 0x9e3779b97f4a7c15U >> shift, i};
		radix_sort(list, spare, ITEMS, sizeof(*list), key_of);
		for (size_t i = 1; i < ITEMS; i++)
			CHECK(list[i - 1].key < list[i].key ||
			      (list[i - 1].key == list[i].key &&
			       list[i - 1].place < list[i].place));
	}
}

TEST_MAIN(T(items_are_sorted_and_equal_ones_keep_their_order))
