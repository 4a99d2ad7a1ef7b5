/*
 * top.c - see top.h. A list, and once it is full a heap.
 */
#include "search/query/top.h"

#include "base/algo/heap.h"
#include "base/algo/radix_sort.h"

#include <stdlib.h>

/* From so many on, hits are sorted by the digits of their scores. */
#define SORT_DIGITS 256u

static bool is_worse(const void *x, const void *y)
{
	const struct ranked *a = x, *b = y;

	return a->score != b->score ? a->score < b->score : a->hit > b->hit;
}

/* Only a list longer than this is worth a look at its keys. */
#define KEYS_COUNTED_FROM 65536u

static int make_room(struct top *top, uint64_t hit)
{
	const struct search_query *q = top->scope->query;

	if (top->n >= KEYS_COUNTED_FROM && q->reply_max != 0 &&
	    q->offset == 0 && top->max >= top->scope->docs) {
		top->key_bytes += hit_key(top->scope, hit).len;
		if (top->key_bytes > q->reply_max)
			return search_refuse_reply(q->reply_max);
	}
	top->memory.len = top->n * sizeof(*top->list);
	if (scope_reserve(top->scope, &top->memory, sizeof(*top->list)) == NULL)
		return KV_ENOMEM;
	top->list = (void *)top->memory.data;
	return 0;
}

void top_add(struct top *top, double score, uint64_t hit)
{
	struct ranked r = {.score = score, .hit = hit};

	if (top->n == top->max) {
		top->list[0] = r;
		heap_sift_down(top->list, top->n, sizeof(r), 0, is_worse);
		return;
	}
	if (top->result == 0)
		top->result = make_room(top, hit);
	if (top->result != 0)
		return;
	top->list[top->n++] = r;
	if (top->n == top->max)
		heap_build(top->list, top->n, sizeof(r), is_worse);
}

void top_release(struct top *top)
{
	buf_release(&top->memory);
	top->list = NULL;
	top->n = 0;
}

static int compare(const void *a, const void *b)
{
	return is_worse(a, b) ? 1 : -1;
}

uint32_t digits_of(double score)
{
	union {
		float number;
		uint32_t bits;
	} u = {.number = (float)score};

	return ~u.bits;
}

static uint64_t score_of(const void *digits)
{
	return ((const struct digits *)digits)->score;
}

void sort_digits(struct digits *list, size_t n)
{
	radix_sort(list, list + n, n, sizeof(*list), score_of);
}

/* Those that are the same as floats may still be in the wrong order. */
static void sort_runs(struct ranked *list, const struct digits *digits,
		      size_t n)
{
	size_t from = 0;

	for (size_t i = 1; i <= n; i++) {
		if (i < n && digits[i].score == digits[from].score)
			continue;
		for (size_t k = from + 1; k < i; k++)
			if (is_worse(&list[k - 1], &list[k])) {
				qsort(list + from, i - from, sizeof(*list),
				      compare);
				break;
			}
		from = i;
	}
}

/* False: out of memory. */
static bool sort_by_digits(struct top *top)
{
	struct buf keys = {0}, sorted = {0};
	struct digits *digits =
		scope_reserve(top->scope, &keys, 2 * top->n * sizeof(*digits));
	struct ranked *list =
		scope_reserve(top->scope, &sorted, top->n * sizeof(*list));
	bool possible = digits != NULL && list != NULL;

	if (possible) {
		for (size_t i = 0; i < top->n; i++)
			digits[i] = (struct digits){
				.score = digits_of(top->list[i].score),
				.index = (uint32_t)i,
			};
		sort_digits(digits, top->n);
		for (size_t i = 0; i < top->n; i++)
			list[i] = top->list[digits[i].index];
		sort_runs(list, digits, top->n);
		memcpy(top->list, list, top->n * sizeof(*list));
	}
	buf_release(&keys);
	buf_release(&sorted);
	return possible;
}

/* The bits of negative floats are not in order. */
static bool has_negative(const struct top *top)
{
	for (size_t i = 0; i < top->n; i++)
		if (top->list[i].score < 0)
			return true;
	return false;
}

void top_sort(struct top *top)
{
	if (top->is_ordered)
		return;
	if (top->n >= SORT_DIGITS && top->n < UINT32_MAX &&
	    !has_negative(top) && sort_by_digits(top))
		return;
	if (top->n > 1)
		qsort(top->list, top->n, sizeof(*top->list), compare);
}
