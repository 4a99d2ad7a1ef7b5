/*
 * cosine.c - see cosine.h. Independent sums let the additions overlap.
 */
#include "search/vector/cosine.h"

#include <math.h>

#define SUMS 8u

static double total(const double s[SUMS])
{
	return ((s[0] + s[1]) + (s[2] + s[3])) +
	       ((s[4] + s[5]) + (s[6] + s[7]));
}

double inverse_length(struct slice vector)
{
	size_t dims = vector_dims(vector), i = 0;
	double sums[SUMS] = {0}, square;

	for (; i + SUMS <= dims; i += SUMS)
#pragma GCC unroll 8
		for (size_t j = 0; j < SUMS; j++) {
			double x = vector_get(vector, i + j);

			sums[j] += x * x;
		}
	square = total(sums);
	for (; i < dims; i++)
		square += (double)vector_get(vector, i) * vector_get(vector, i);
	return square > 0 ? 1 / sqrt(square) : 0;
}

double cosine_with(const double *unit, struct slice vector)
{
	size_t dims = vector_dims(vector), i = 0;
	double sums[SUMS] = {0}, product;

	for (; i + SUMS <= dims; i += SUMS)
#pragma GCC unroll 8
		for (size_t j = 0; j < SUMS; j++)
			sums[j] += unit[i + j] * vector_get(vector, i + j);
	product = total(sums);
	for (; i < dims; i++)
		product += unit[i] * vector_get(vector, i);
	return fmin(fmax(product * inverse_length(vector), -1), 1);
}
