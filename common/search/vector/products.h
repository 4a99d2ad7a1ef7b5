/*
 * products.h - a vector times eight others, as fast as memory delivers them.
 */
#ifndef SEARCH_PRODUCTS_H
#define SEARCH_PRODUCTS_H

#include <stdint.h>

#define PRODUCTS 8u

/* Multiplies `a` with each of the eight vectors that lie one behind the other
 * at `b`, and the results with `scales`. Returns a bit for each that is above
 * `least`; scores[] has those, at least. `dims` is a multiple of 16; a[] within
 * 14 bits. */
uint32_t products_above(const int16_t *a, const int8_t *b, unsigned dims,
			const float *scales, float least,
			float scores[PRODUCTS]);

#endif
