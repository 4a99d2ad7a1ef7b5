/*
 * scan.h - upper bounds of a query's cosine with a block of 1-bit codes
 * (RaBitQ: Gao and Long, 2024).
 *
 * For rotated unit vectors x and q and any mean m, let r = x - m and p = q - m.
 * The cosine is 1 - |p|^2 / 2 - |r|^2 / 2 + <r, p>. A code has the signs of r,
 * its norm |r|, and the scale that makes scale * <signs, p> / sqrt(dims) an
 * unbiased estimate of <r, p>.
 *
 * A block has 32 codes: for each 8 dimensions a byte of each code, then the
 * norms (2), then the scales (2), both in multiples of CODE_UNIT.
 */
#ifndef SEARCH_SCAN_H
#define SEARCH_SCAN_H

#include "txn/vector.h"

#define BLOCK_CODES 32u
#define CODE_UNIT (1.0f / 16384)

/* In this file, `dims` is a multiple of 16. */
static inline size_t block_norms(unsigned dims)
{
	return (size_t)dims / 8 * BLOCK_CODES;
}

static inline size_t block_scales(unsigned dims)
{
	return block_norms(dims) + 2ull * BLOCK_CODES;
}

static inline size_t block_size(unsigned dims)
{
	return block_scales(dims) + 2ull * BLOCK_CODES;
}

/* A query, prepared for the codes with one mean. A code's bound is
 * base - norm^2 / 2 + scale * (step * sum + bias). */
struct probe {
	unsigned dims;
	float base, step, bias;
	float margin; /* the part of `bias` that covers the error */
	/* What each 4 bits of a code add to its sum. */
	uint8_t tables[KV_VECTOR_MAX / 4][16];
};

/* The bounds will be `errors` standard errors above the estimates. `mean` has
 * little-endian floats. False: it cannot be a mean of unit vectors. */
bool probe_init(struct probe *p, const float *query, struct slice mean,
		float errors);

/* The lower bound that goes with the upper bound of code i. */
float probe_lower(const struct probe *p, const char *block, unsigned i,
		  float upper);

/* Fills bounds[], and returns a bit for each that is at least `least`. */
typedef uint32_t scan_fn(const struct probe *p, const char *block, float least,
			 float bounds[BLOCK_CODES]);

scan_fn scan_portable;
/* The fastest that this processor supports. */
scan_fn *scan_choose(void);

#endif
