/*
 * near.h - the keys whose stored vectors are nearest to a given one.
 *
 * Scores are exact cosines. A key is missed only if its code underestimates its
 * cosine by more than two standard errors. Small stores get a wider margin, and
 * the smallest are searched exactly.
 */
#ifndef SEARCH_NEAR_H
#define SEARCH_NEAR_H

#include "search/query/top.h"

/* Adds the nearest documents but for `except`, skipping damaged ones. KV_EDATA:
 * the live vectors have another dimension; KV_ENOMEM, KV_ETOOBIG, or the error
 * of scope_check(). */
[[nodiscard]] int near_search(const struct scope *s, struct slice vector,
			      uint64_t except, struct top *top);

#endif
