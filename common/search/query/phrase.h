/*
 * phrase.h - the postings of one phrase of a query in one part.
 *
 * Most phrases are a single term, whose postings are in the part. Those of
 * several words, of a prefix, of a fuzzy word, or within a JSON member are
 * computed: 4 bytes for each document that has the phrase.
 */
#ifndef SEARCH_PHRASE_H
#define SEARCH_PHRASE_H

#include "search/index/postings.h"
#include "search/query/scope.h"
#include "search/text/expr.h"

/* Zeroed at first. */
struct phrase {
	bool known;
	uint32_t docs; /* that have it */
	struct term term;
	/* If computed: where each chunk's postings end, then all of them. */
	struct buf computed;
};

/* KV_ENOMEM, or the error of scope_check(). Release it in any case. */
[[nodiscard]] int phrase_find(struct phrase *ph, const struct scope *s,
			      struct part *p, const struct expr *e,
			      const struct expr_node *node);
/* It is no longer known. */
void phrase_release(struct phrase *ph);

/* Visits the chunks in their order. */
struct phrase_cursor {
	const struct phrase *phrase;
	struct postings postings;
};

void phrase_open(struct phrase_cursor *c, const struct phrase *ph,
		 struct part *p);
/* How many documents of that chunk have the phrase. */
uint32_t phrase_seek(struct phrase_cursor *c, uint32_t chunk);
/* Their postings; `room` is as in postings_hits(). */
struct hits phrase_hits(struct phrase_cursor *c, uint32_t chunk,
			uint32_t *room);

#endif
