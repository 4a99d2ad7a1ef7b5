/*
 * build.h - writes the column caches (file.h) of segments.
 *
 * Nothing depends on them, so no failure is reported: a segment that is
 * damaged, or for which memory or disk space is short, keeps what it had.
 */
#ifndef SEARCH_COLUMN_BUILD_H
#define SEARCH_COLUMN_BUILD_H

#include "search/query/scope.h"

/* Reading fewer bytes of the log is as quick as opening a cache. */
constexpr uint64_t COLUMN_BYTES_MIN = 1 << 20;

struct column_order {
	const struct scope *scope; /* for its view, budget and cancellation */
	const struct secondary_home *home;
	/* The members to cache, beside those that a segment has cached. Without
	 * any, it takes those that have few values. */
	const uint64_t *paths;
	size_t npaths;
	struct slice prefix; /* only segments with such keys need them */
	uint64_t least;	     /* bytes of a segment that are worth caching */
	uint64_t most; /* bytes to read in all, from the newest segment on */
};

/* Rewrites the caches that lack a member, or much of their segment. */
void column_build(const struct column_order *order);

#endif
