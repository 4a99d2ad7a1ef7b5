/*
 * answer.h - the results of a search: keys, and values and snippets on request.
 */
#ifndef SEARCH_ANSWER_H
#define SEARCH_ANSWER_H

#include "search/query/every.h"
#include "search/query/top.h"
#include "search/text/expr.h"

/* Zeroed at first. Its values point into the scope's view. */
struct answer {
	struct search_result result;
	struct buf hits, keys, texts, snippets;
};

/* Sorts the top, and takes it from the query's offset on. Snippets mark the
 * words of `shown`. KV_ENOMEM, KV_ETOOBIG, or the error of scope_check(). */
[[nodiscard]] int answer_best(struct answer *a, struct top *top,
			      const struct expr *shown);
[[nodiscard]] int answer_every(struct answer *a, struct every *every);
/* Makes space for n hits, which the caller fills. KV_ENOMEM. */
[[nodiscard]] int answer_reserve(struct answer *a, const struct scope *s,
				 size_t n);
void answer_release(struct answer *a);

#endif
