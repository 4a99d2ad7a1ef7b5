/*
 * find.h - answers a query from a scope, with the ranking that it asks for.
 */
#ifndef SEARCH_FIND_H
#define SEARCH_FIND_H

#include "search/query/answer.h"
#include "search/vector/embeddings.h"

/* Where the item of search_query.like is in the view. */
struct like {
	unsigned slot;
	uint64_t offset;
};

/* Filters use `pass`, unless that is NULL and the scope's parts have the
 * members. Any thread. Release the answer in any case. */
[[nodiscard]] int find_filtered(struct scope *s, struct log_scan *pass,
				const struct embedder *embedder,
				struct like like, struct answer *a);

#endif
