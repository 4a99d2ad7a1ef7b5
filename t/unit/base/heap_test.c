/*
 * heap_test.c - a heap yields its items in order.
 */
#include "base/algo/heap.h"
#include "test.h"

#define ITEMS 101 /* a prime, so that i * 37 % ITEMS is a permutation */

static bool is_less(const void *a, const void *b)
{
	return *(const int *)a < *(const int *)b;
}

static void check_order(int *heap)
{
	for (size_t n = ITEMS; n-- > 0;) {
		CHECK_INT(heap[0], ITEMS - 1 - n);
		heap[0] = heap[n];
		heap_sift_down(heap, n, sizeof(*heap), 0, is_less);
	}
}

static void a_built_heap_yields_its_items_in_order(void)
{
	int heap[ITEMS];

	for (int i = 0; i < ITEMS; i++)
		heap[i] = (i + 1) * 37 % ITEMS;
	heap_build(heap, ITEMS, sizeof(*heap), is_less);
	check_order(heap);
}

static void pushed_items_come_out_in_order(void)
{
	int heap[ITEMS];

	for (int i = 0; i < ITEMS; i++) {
		int item = (i + 1) * 37 % ITEMS;

		heap_push(heap, (size_t)i, sizeof(item), &item, is_less);
	}
	check_order(heap);
}

TEST_MAIN(T(a_built_heap_yields_its_items_in_order),
	  T(pushed_items_come_out_in_order))
