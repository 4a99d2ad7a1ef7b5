/*
 * sum.h - ranks documents by a sum over the weighted terms that they have.
 *
 * The result is exact. Documents that cannot reach the top are skipped.
 */
#ifndef SEARCH_SUM_H
#define SEARCH_SUM_H

#include "search/query/top.h"
#include "search/query/weighted.h"

#include <math.h>

/* The weight of a word that a text has n times, before normalisation. */
static inline float log_frequency(uint32_t n)
{
	return 1 + logf((float)n);
}

/* How to recognise a document with the same bag of words as a text. */
struct twin {
	uint32_t words; /* 0: there is no such text */
	float scale;	/* as in struct doc */
	double sum;	/* of weight * log_frequency(), each rounded to float */
};

/*
 * Both sort the query, and return KV_ENOMEM or the error of scope_check().
 *
 * sum_cosine() wants weights of Euclidean length 1. A twin scores 1, and the
 * hit `except` is left out. For sum_bm25(), the weights include the idf.
 */
[[nodiscard]] int sum_cosine(struct weighted *q, struct twin twin,
			     uint64_t except, struct top *top);
[[nodiscard]] int sum_bm25(struct weighted *q, struct top *top);

#endif
