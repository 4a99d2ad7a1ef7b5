/*
 * hybrid.h - BM25 over a query that is expanded with related spellings and by
 * pseudo-relevance feedback.
 *
 * The best results of a first pass are taken as relevant, and the words that
 * characterise them join the query for a second pass, as in RM3. A result
 * therefore need not have a word of the query. It never has an excluded one.
 *
 * A user with limited rights gets no feedback, which needs document
 * frequencies. A query that has only exclusions, or one that applies to just a
 * part of the query, is ranked as by rank_words().
 */
#ifndef SEARCH_HYBRID_H
#define SEARCH_HYBRID_H

#include "search/query/top.h"
#include "search/text/expr.h"

/* `e` was parsed with `any`; *total is the number of documents that match it.
 * KV_ENOMEM, KV_ETOOBIG, or the error of scope_check(). */
[[nodiscard]] int hybrid_search(const struct scope *s, const struct expr *e,
				struct top *top, uint64_t *total);

#endif
