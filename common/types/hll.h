/*
 * hll.h - HyperLogLog sketches, in the strings that Redis uses for them.
 *
 * A string begins with "HYLL", its encoding, three unused bytes and a cached
 * count. Dense: 6 bits for each register, lowest bits first. Sparse: runs.
 *
 *	00nnnnnn		1 + n registers of 0
 *	01nnnnnn nnnnnnnn	the same
 *	1vvvvvnn		1 + n registers of 1 + v
 */
#ifndef TYPES_HLL_H
#define TYPES_HLL_H

#include "base/slice.h"

#include <stdint.h>

#define HLL_REGISTERS 16384u
#define HLL_BYTES_MAX (16u + HLL_REGISTERS * 6 / 8)

/* Zeroed, it is empty. */
struct hll {
	bool is_dense; /* it stays so */
	uint8_t registers[HLL_REGISTERS];
};

bool hll_has_header(struct slice string);

/* Adds a string that has the header. False: it is corrupt. */
bool hll_merge(struct hll *h, struct slice string);

/* Whether a register has changed. */
bool hll_add(struct hll *h, struct slice element);

/* The same for a dense string, without decoding it. The first change moves the
 * string into `room`. */
bool hll_is_dense(struct slice string);
bool hll_add_dense(struct slice *string, char room[HLL_BYTES_MAX],
		   struct slice element);
int64_t hll_count(const struct hll *h);

/* Without a cached count. */
struct slice hll_encode(const struct hll *h, char room[HLL_BYTES_MAX]);

#endif
