/*
 * vector.h - the vector that a key may have next to its value.
 *
 * A vector is a slice of 1 to KV_VECTOR_MAX little-endian IEEE 754 float32
 * numbers, at any alignment. All are finite, and at least one is not zero. An
 * empty slice means that the key has none.
 */
#ifndef TXN_VECTOR_H
#define TXN_VECTOR_H

#include "base/bytes.h"
#include "base/slice.h"
#include "kv.h"

#define VECTOR_NUMBER_BYTES ((size_t)4)
#define VECTOR_BYTES_MAX (KV_VECTOR_MAX * VECTOR_NUMBER_BYTES)

static inline size_t vector_dims(struct slice vector)
{
	return vector.len / VECTOR_NUMBER_BYTES;
}

static inline float vector_get(struct slice vector, size_t i)
{
	uint32_t bits = get_le32(vector.data + i * VECTOR_NUMBER_BYTES);
	float number;

	memcpy(&number, &bits, sizeof(number));
	return number;
}

static inline void vector_put(char *vector, size_t i, float number)
{
	uint32_t bits;

	memcpy(&bits, &number, sizeof(bits));
	put_le32(vector + i * VECTOR_NUMBER_BYTES, bits);
}

/* 0 if a vector may have that many numbers, else KV_EDATA (none) or KV_ETOOBIG,
 * with err_text(). */
int vector_check_dims(size_t dims);

/* 0 if it is a valid vector, else KV_EDATA or KV_ETOOBIG, with err_text(). */
int vector_check(struct slice vector);

/* Encodes and checks the numbers. `room` has VECTOR_BYTES_MAX bytes, or enough
 * for them. Errors as vector_check(). */
int vector_from_floats(const float *numbers, size_t dims, char *room,
		       struct slice *vector);

/* `numbers` has space for vector_dims() of them. */
void vector_to_floats(struct slice vector, float *numbers);

/* KV_EDATA, with a text that names both dimensions. */
int vector_refuse_dims(size_t dims, size_t store_dims);

#endif
