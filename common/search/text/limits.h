/*
 * limits.h - the limits that all parts of search/ share.
 */
#ifndef SEARCH_LIMITS_H
#define SEARCH_LIMITS_H

#include "base/err.h"

/* Dimensions of the embeddings that are computed from text. */
#define SEARCH_DIMS_MIN 16u
#define SEARCH_DIMS_MAX 1024u

static inline int no_memory(void)
{
	err_set(KV_ENOMEM, "out of memory for the search index");
	return KV_ENOMEM;
}

#endif
