/*
 * rotation.h - a fixed pseudo-random rotation of unit vectors, four at a time.
 *
 * It preserves inner products and spreads a vector evenly over all dimensions,
 * so that each sign carries the same information. Stored codes depend on it:
 * raise PART_VERSION with any change.
 */
#ifndef SEARCH_ROTATION_H
#define SEARCH_ROTATION_H

#include "txn/vector.h"

#define LANES 4u
#define ROTATION_BLOCK 64u

/* One dimension of four vectors. */
typedef float lanes __attribute__((vector_size(LANES * sizeof(float))));

struct rotation;

/* The dimensions of a rotated vector. */
static inline unsigned rotated_dims(unsigned dims)
{
	return (dims + ROTATION_BLOCK - 1) / ROTATION_BLOCK * ROTATION_BLOCK;
}

/* For 1 to KV_VECTOR_MAX dimensions. NULL: out of memory. free() it. */
struct rotation *rotation_new(unsigned dims);

/* Normalises and rotates n vectors, 1 to LANES; the other lanes repeat the
 * first. The result is valid until the next call. */
const lanes *rotation_apply(struct rotation *r, const struct slice *vectors,
			    unsigned n);

#endif
