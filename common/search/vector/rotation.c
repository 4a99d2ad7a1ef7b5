/*
 * rotation.c - see rotation.h.
 *
 * Each round permutes the dimensions, flips random signs, and applies a
 * Walsh-Hadamard transform to each block of 64. With one vector per SIMD lane,
 * none of these steps needs a shuffle.
 */
#include "search/vector/rotation.h"

#include "base/random.h"
#include "search/vector/cosine.h"

#include <stdlib.h>

#define ROUNDS 3u

struct source {
	uint32_t dim;
	float factor; /* the sign, and the transform's 1 / sqrt(64) */
};

struct rotation {
	unsigned dims, rotated;
	struct source *sources; /* `rotated` for each round */
	lanes room[];		/* two sets of vectors */
};

static void shuffle(struct source *sources, unsigned n, uint64_t *seed)
{
	for (unsigned i = 0; i < n; i++) {
		uint64_t bits = random_next(seed);
		unsigned j = (unsigned)((bits >> 32) * (i + 1) >> 32);
		struct source added = {i, (float)(bits & 1) / 4 - 0.125f};

		sources[i] = j != i ? sources[j] : added;
		sources[j] = added;
	}
}

struct rotation *rotation_new(unsigned dims)
{
	size_t n = rotated_dims(dims);
	size_t each = 2 * sizeof(lanes) + ROUNDS * sizeof(struct source);
	struct rotation *r =
		aligned_alloc(sizeof(lanes), sizeof(*r) + n * each);
	uint64_t seed = n;

	if (r == NULL)
		return NULL;
	r->dims = dims;
	r->rotated = (unsigned)n;
	r->sources = (void *)(r->room + 2 * n);
	for (unsigned i = 0; i < ROUNDS; i++)
		shuffle(r->sources + i * n, r->rotated, &seed);
	return r;
}

/* The transform of eight values; to[] has that stride. */
static inline __attribute__((always_inline)) void hadamard(const lanes x[8],
							   lanes *to,
							   size_t stride)
{
	lanes a0 = x[0] + x[1], a1 = x[0] - x[1], a2 = x[2] + x[3];
	lanes a3 = x[2] - x[3], a4 = x[4] + x[5], a5 = x[4] - x[5];
	lanes a6 = x[6] + x[7], a7 = x[6] - x[7];
	lanes b0 = a0 + a2, b1 = a1 + a3, b2 = a0 - a2, b3 = a1 - a3;
	lanes b4 = a4 + a6, b5 = a5 + a7, b6 = a4 - a6, b7 = a5 - a7;

	to[0] = b0 + b4;
	to[stride] = b1 + b5;
	to[2 * stride] = b2 + b6;
	to[3 * stride] = b3 + b7;
	to[4 * stride] = b0 - b4;
	to[5 * stride] = b1 - b5;
	to[6 * stride] = b2 - b6;
	to[7 * stride] = b3 - b7;
}

static void mix_block(const lanes *from, const struct source *s, lanes *to)
{
	for (size_t i = 0; i < 8; i++, s += 8) {
		lanes x[8];

#pragma GCC unroll 8
		for (size_t j = 0; j < 8; j++)
			x[j] = from[s[j].dim] * s[j].factor;
		hadamard(x, to + i, 8);
	}
	for (size_t i = 0; i < ROTATION_BLOCK; i += 8)
		hadamard(to + i, to + i, 1);
}

/* In double precision: the inverse length may be outside the range of float. */
static void load(const struct rotation *r, const struct slice *vectors,
		 unsigned n, lanes *to)
{
	struct slice v[LANES];
	double scale[LANES];

	for (unsigned i = 0; i < LANES; i++) {
		v[i] = vectors[i < n ? i : 0];
		scale[i] = inverse_length(v[i]);
	}
	for (size_t i = 0; i < r->dims; i++)
		to[i] = (lanes){(float)(vector_get(v[0], i) * scale[0]),
				(float)(vector_get(v[1], i) * scale[1]),
				(float)(vector_get(v[2], i) * scale[2]),
				(float)(vector_get(v[3], i) * scale[3])};
	for (size_t i = r->dims; i < r->rotated; i++)
		to[i] = (lanes){0};
}

const lanes *rotation_apply(struct rotation *r, const struct slice *vectors,
			    unsigned n)
{
	lanes *from = r->room, *to = r->room + r->rotated;
	const struct source *s = r->sources;

	load(r, vectors, n, from);
	for (unsigned round = 0; round < ROUNDS; round++) {
		lanes *swap = from;

		for (size_t i = 0; i < r->rotated; i += ROTATION_BLOCK)
			mix_block(from, s + i, to + i);
		s += r->rotated;
		from = to;
		to = swap;
	}
	return from;
}
