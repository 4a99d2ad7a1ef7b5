/*
 * lanes.h - a pass over the log on several threads.
 */
#ifndef SEARCH_LANES_H
#define SEARCH_LANES_H

#include "search/query/log_scan.h"

/* What a pass computes. A lane's state is used by one thread at a time. */
struct lane_ops {
	/* Takes the current document of its scope. */
	int (*visit)(void *state);
	/* Takes the documents of a range that is_cached. */
	int (*visit_cached)(void *state, struct scan_range range);
	/* An empty state like that one, for another scope. NULL: out of memory.
	 */
	void *(*fork)(const void *state, const struct scope *lane);
	/* Adds the result for the documents that follow those of `state`. */
	int (*join)(void *state, void *forked);
	void (*free)(void *forked);
};

/* As scan_documents() with ops->visit, and with the same result. */
[[nodiscard]] int lanes_scan(const struct scope *s, const struct lane_ops *ops,
			     void *state);

#endif
