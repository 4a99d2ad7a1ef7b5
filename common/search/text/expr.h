/*
 * expr.h - a query, read: a tree of phrases; txn/query.h has the language.
 *
 * A phrase is one word or several that stand one behind the other; the last one
 * may be the beginning of a word. All else is a node whose children must all
 * match, or any of them, and none of those that are `excluded`.
 */
#ifndef SEARCH_EXPR_H
#define SEARCH_EXPR_H

#include "base/buf.h"
#include "search/text/words.h"

#define EXPR_NONE UINT32_MAX
#define EXPR_WORDS_MAX 1024u
/* Of them, those that stand for many others: each takes as long as a long list.
 */
#define EXPR_OPEN_MAX 32u
#define EXPR_DEPTH_MAX 32u
/* Each bracket takes 8 KiB while a part is searched. */
#define EXPR_NODES_MAX 4096u

enum expr_kind { EXPR_PHRASE, EXPR_ALL, EXPR_ANY };

struct expr_node {
	enum expr_kind kind;
	bool excluded;
	uint32_t child;	       /* the first one, or EXPR_NONE */
	uint32_t next;	       /* of the same parent, or EXPR_NONE */
	uint32_t word, nwords; /* EXPR_PHRASE: in expr->words */
	bool prefix;	       /* the last word is the beginning of one */
	bool exact;	       /* see expr_add_exact() */
};

struct expr_word {
	uint32_t text; /* in expr->text */
	uint32_t len;
	uint32_t hash;
};

struct expr {
	struct expr_node *nodes;
	uint32_t nnodes, nodes_cap;
	struct expr_word *words;
	uint32_t nwords, words_cap;
	struct buf text;
	uint32_t root;		 /* EXPR_NONE: there is no word in it */
	bool needs_all;		 /* before expr_add_exact(), it had no OR */
	struct stemmer *stemmer; /* its words are stems; or NULL */
};

static inline struct slice expr_text(const struct expr *e,
				     const struct expr_word *w)
{
	return slice_of(e->text.data + w->text, w->len);
}

/* `any`: a row of words is an OR. `fuzzy`: each word stands for others.
 * KV_ETOOBIG (too many words or brackets), KV_ENOMEM. Release it in any case.
 */
int expr_parse(struct expr *e, struct slice query, bool any, bool fuzzy,
	       struct stemmer *stemmer);
/* For a fuzzy query: turns each phrase into a choice between itself and the
 * node after it, which is `exact` and allows no typos. KV_ENOMEM, KV_ETOOBIG.
 */
int expr_add_exact(struct expr *e);
/* The first 64 different words of a text, each a phrase: for a passage that
 * shows what another text has in common with it. There is no tree. KV_ENOMEM.
 */
int expr_words(struct expr *e, struct slice text, struct stemmer *stemmer);
void expr_release(struct expr *e);

#endif
