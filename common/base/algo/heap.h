/*
 * heap.h - a binary heap in an array that the caller owns.
 *
 * As with qsort(3), the array has `n` items of `size` bytes. No item comes
 * before the first one. The functions are always inlined, so that the size is a
 * constant and the comparison a direct call.
 */
#ifndef BASE_HEAP_H
#define BASE_HEAP_H

#include <assert.h>
#include <stddef.h>
#include <string.h>

#define HEAP_ITEM_MAX 64u /* bytes */

typedef bool heap_before_fn(const void *a, const void *b);

/* Restores the order after item i was replaced by one that comes later. */
__attribute__((always_inline)) static inline void heap_sift_down(
	void *heap, size_t n, size_t size, size_t i, heap_before_fn *before)
{
	alignas(max_align_t) char moved[HEAP_ITEM_MAX];
	char *items = heap;

	assert(size <= sizeof(moved));
	memcpy(moved, items + i * size, size);
	for (size_t child; (child = 2 * i + 1) < n; i = child) {
		if (child + 1 < n &&
		    before(items + (child + 1) * size, items + child * size))
			child++;
		if (!before(items + child * size, moved))
			break;
		memcpy(items + i * size, items + child * size, size);
	}
	memcpy(items + i * size, moved, size);
}

/* Makes a heap of items in any order. */
__attribute__((always_inline)) static inline void heap_build(
	void *heap, size_t n, size_t size, heap_before_fn *before)
{
	for (size_t i = n / 2; i-- > 0;)
		heap_sift_down(heap, n, size, i, before);
}

/* Adds a copy of *item. The array must have space for n + 1 items. */
__attribute__((always_inline)) static inline void heap_push(
	void *heap, size_t n, size_t size, const void *item,
	heap_before_fn *before)
{
	char *items = heap;

	for (; n != 0 && before(item, items + (n - 1) / 2 * size);
	     n = (n - 1) / 2)
		memcpy(items + n * size, items + (n - 1) / 2 * size, size);
	memcpy(items + n * size, item, size);
}

#endif
