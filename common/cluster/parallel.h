/*
 * parallel.h - runs a few calls that mostly wait at the same time.
 */
#ifndef CLUSTER_PARALLEL_H
#define CLUSTER_PARALLEL_H

#include <stddef.h>

/* Calls fn(arg, i) for each i below n, and returns when all have returned. If
 * threads are short, some run in turn. Their err_text() is lost. */
void parallel_for(size_t n, void (*fn)(void *arg, size_t i), void *arg);

#endif
