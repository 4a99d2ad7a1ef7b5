/*
 * cosine.h - exact arithmetic on stored vectors (txn/vector.h), in double
 * precision, in which no finite float overflows or underflows.
 */
#ifndef SEARCH_COSINE_H
#define SEARCH_COSINE_H

#include "txn/vector.h"

/* 0 if the vector is all zeros or not finite. */
double inverse_length(struct slice vector);

/* From -1 to 1. `unit` has length 1, and as many dimensions. */
double cosine_with(const double *unit, struct slice vector);

#endif
