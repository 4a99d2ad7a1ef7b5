/*
 * rank.h - word search, ranked by BM25 with k1 = 1.2 and b = 0.75. A phrase
 * counts like a word.
 *
 * Dead documents count in these statistics until a merge removes them.
 */
#ifndef SEARCH_RANK_H
#define SEARCH_RANK_H

#include "search/query/every.h"
#include "search/query/phrase.h"
#include "search/query/top.h"

#define BM25_K1 1.2
#define BM25_B 0.75

/* Adds the documents that match to `top` or else to `every`, and counts them.
 * Without either, it leaves only those in the scope's selection. KV_ENOMEM,
 * KV_ETOOBIG, or the error of scope_check(). */
[[nodiscard]] int rank_words(const struct scope *s, const struct expr *e,
			     struct top *top, struct every *every,
			     uint64_t *total);

/* Of a term that so many documents have: Lucene's form, which is never 0. */
double rank_idf(const struct scope *s, uint64_t having);

/* k1 * b / the average number of words in a document. */
double rank_per_word(const struct scope *s);

/* ---- between rank.c, rank_all.c and rank_tree.c ---- */

struct ranking {
	const struct scope *scope;
	const struct expr *expr;
	double *idf; /* of expr->nodes; 0: not scored; if exact, its score */
	double per_word; /* k1 * b / the average number of words */
	struct top *top; /* NULL: see `every` */
	struct every *every;
	uint64_t total;

	/* The current chunk. */
	struct phrase_cursor *cursors; /* of expr->nodes */
	unsigned part;
	uint32_t chunk;
	struct filter filter;

	void *state; /* of the one that ranks chunks; rank.c frees it */
};

/* What the length of a document makes of k1. */
static inline double ranking_norm(const struct ranking *r, uint32_t doc)
{
	return BM25_K1 * (1 - BM25_B) +
	       r->per_word * columns_words(&r->filter.live.columns, doc);
}

/* Whether the query is one phrase, or needs all of a few. */
bool rank_is_all(const struct expr *e);
/* Rank the current chunk, for such a query and for any. */
[[nodiscard]] int rank_all(struct ranking *r);
[[nodiscard]] int rank_tree(struct ranking *r);

#endif
