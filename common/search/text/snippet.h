/*
 * snippet.h - an excerpt of a value that shows why it matched.
 */
#ifndef SEARCH_SNIPPET_H
#define SEARCH_SNIPPET_H

#include "search/text/expr.h"
#include "txn/query.h"

/* Appends one line of the text, with the words of the expression marked. */
void snippet(struct buf *out, struct slice text, const struct expr *expr,
	     const struct search_query *query);

#endif
