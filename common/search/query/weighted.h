/*
 * weighted.h - a query as a list of weighted terms, each looked up once in
 * every part. sum.h ranks documents by it.
 *
 * Document frequencies would reveal the contents of keys that a user may not
 * read, so nothing here depends on them for a user with limited rights.
 */
#ifndef SEARCH_WEIGHTED_H
#define SEARCH_WEIGHTED_H

#include "search/query/bag.h"
#include "search/query/phrase.h"

struct weighted_term {
	struct spelling spelling; /* empty unless it is a single word */
	float weight;		  /* 0: it does not count */
	float idf;		  /* above 0 */
	uint64_t docs;		  /* that have it, dead ones included */
	uint32_t count;		  /* for the caller; 0 at first */
	bool excluded;		  /* a document that has it is no result */
	uint32_t phrases;	  /* see weighted_phrase() */
};

/* Start with {.scope}. */
struct weighted {
	const struct scope *scope;
	struct weighted_term *terms;
	uint32_t n;
	struct buf memory, phrases;
};

static inline struct phrase *weighted_phrase(const struct weighted *q,
					     const struct weighted_term *t,
					     unsigned part)
{
	return (struct phrase *)(void *)q->phrases.data + t->phrases + part;
}

/*
 * The calls that can fail return KV_ENOMEM, or the error of scope_check(). They
 * invalidate pointers to terms. A new term has weight 0.
 */
[[nodiscard]] int weighted_add_word(struct weighted *q,
				    const struct spelling *word,
				    struct weighted_term **out);
[[nodiscard]] int weighted_add_phrase(struct weighted *q, const struct expr *e,
				      const struct expr_node *node,
				      struct weighted_term **out);
/* NULL: the query does not have it. */
struct weighted_term *weighted_find(const struct weighted *q,
				    const struct spelling *word);

/* Puts the heaviest terms first. */
void weighted_sort(struct weighted *q);
/* Sorts, and bounds the work of ranking: the lightest terms of a long query get
 * weight 0. The 32 heaviest always stay. */
void weighted_trim(struct weighted *q);
/* Adds the relatives (related.h) of the first 32 terms at a lower weight. */
[[nodiscard]] int weighted_add_related(struct weighted *q);

void weighted_release(struct weighted *q);

#endif
