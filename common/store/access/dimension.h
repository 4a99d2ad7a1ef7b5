/*
 * dimension.h - all vectors of a store have the same dimension.
 *
 * A system key holds it (4 bytes), followed by a prefix of all keys that have a
 * vector. The record that stores the first vector also writes that key. A
 * vector of another dimension is accepted if the store can tell in bounded time
 * that no key has one: it examines the keys with that prefix, if they are few.
 * If the key is damaged, a stored vector tells the dimension (write/derived.h).
 */
#ifndef STORE_DIMENSION_H
#define STORE_DIMENSION_H

#include "store/write/derived.h"

#define DIMENSION_VALUE_MAX 68u

/* The dimension of the last vector that was stored; 0 if there was none, or its
 * record is damaged or, in a store opened on demand, not loaded. One lookup. */
size_t store_vector_dims(struct store *s);

/* The vectors of one write. Empty if zeroed; it borrows a key. */
struct vector_use {
	size_t dims;
	struct slice prefix; /* of all their keys */
};

/* Adds the vectors of the changes. KV_EDATA: their dimensions differ. */
[[nodiscard]] int vector_use_add(struct vector_use *use,
				 const struct change *changes, size_t n);

/* Whether a write may store such vectors. `replaced` is the range that it
 * deletes first, or NULL. KV_EDATA, KV_EDAMAGED. */
[[nodiscard]] int dimension_check(struct store *s, const struct range *replaced,
				  struct vector_use use);

/* The change of the system key that is to be stored with them; false: none. */
bool dimension_update(struct store *s, struct vector_use use,
		      char value[DIMENSION_VALUE_MAX], struct change *change);

/* Whether admitting the changes may examine other keys. */
bool dimension_differs(struct store *s, const struct change *changes, size_t n);

#endif
