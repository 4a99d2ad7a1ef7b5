/*
 * vector.c - see vector.h.
 */
#include "txn/vector.h"

#include "base/err.h"

#include <math.h>

int vector_check_dims(size_t dims)
{
	if (dims == 0)
		return err_set(KV_EDATA, "the vector is empty");
	if (dims > KV_VECTOR_MAX)
		return err_set(KV_ETOOBIG,
			       "the vector has more than %u numbers",
			       KV_VECTOR_MAX);
	return 0;
}

int vector_check(struct slice vector)
{
	size_t dims = vector_dims(vector);
	bool zero = true;
	int r = vector_check_dims(dims);

	if (r != 0)
		return r;
	if (vector.len % VECTOR_NUMBER_BYTES != 0)
		return err_set(KV_EDATA, "the vector is truncated");
	for (size_t i = 0; i < dims; i++) {
		float number = vector_get(vector, i);

		if (!isfinite(number))
			return err_set(KV_EDATA,
				       "number %zu of the vector is %s", i + 1,
				       isnan(number) ? "NaN" : "infinite");
		zero = zero && number == 0;
	}
	return zero ? err_set(KV_EDATA, "the vector is all zeros, so it has no "
					"direction")
		    : 0;
}

int vector_from_floats(const float *numbers, size_t dims, char *room,
		       struct slice *vector)
{
	int r = vector_check_dims(dims);

	if (numbers == NULL)
		return vector_check_dims(0);
	if (r != 0)
		return r;
	for (size_t i = 0; i < dims; i++)
		vector_put(room, i, numbers[i]);
	*vector = slice_of(room, dims * VECTOR_NUMBER_BYTES);
	return vector_check(*vector);
}

void vector_to_floats(struct slice vector, float *numbers)
{
	for (size_t i = 0; i < vector_dims(vector); i++)
		numbers[i] = vector_get(vector, i);
}

int vector_refuse_dims(size_t dims, size_t store_dims)
{
	return err_set(KV_EDATA,
		       "wrong vector dimension: %zu, but the store's vectors "
		       "have %zu",
		       dims, store_dims);
}
