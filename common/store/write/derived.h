/*
 * derived.h - rebuilds damaged system keys that other items determine: the
 * dimension of vectors (access/dimension.h), and owner records (txn/typed.h).
 *
 * Only in a store without replicas; the others fetch an intact copy.
 */
#ifndef STORE_DERIVED_H
#define STORE_DERIVED_H

#include "store/store.h"

#define DIMENSION_KEY KEY_SYSTEM_PREFIX "dims"

/* Examines about options.step keys; true if more work is due. */
bool derived_step(struct store *s);

/* The dimension of the first vector among the first `max` keys, or 0 if no key
 * has one. False: more keys would have to be examined. */
bool derived_find_dims(struct store *s, size_t max, size_t *dims);

#endif
