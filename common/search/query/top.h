/*
 * top.h - the best hits of a search so far.
 */
#ifndef SEARCH_TOP_H
#define SEARCH_TOP_H

#include "search/query/scope.h"

struct ranked {
	double score;
	uint64_t hit;
};

/* Start with {.scope, .max}. Once it has `max`, the worst is list[0]. */
struct top {
	const struct scope *scope;
	struct ranked *list;
	size_t n, max;
	int result;	 /* of the first hit that could not be added */
	bool is_ordered; /* not by score: top_sort() leaves it */
	struct buf memory;
	size_t key_bytes;
};

static inline bool top_wants(const struct top *top, double score)
{
	return top->n < top->max ||
	       (top->max != 0 && score > top->list[0].score);
}

/* Adds one that it wants. It fails early if all hits will be returned and their
 * keys exceed the reply limit. */
void top_add(struct top *top, double score, uint64_t hit);
/* Puts the best first. */
void top_sort(struct top *top);
void top_release(struct top *top);

/* A score as a number that is lower if the score is better. */
struct digits {
	uint32_t score;
	uint32_t index;
};

uint32_t digits_of(double score);
/* A stable sort by score. The list has space for 2 * n. */
void sort_digits(struct digits *list, size_t n);

#endif
