/*
 * expand.h - the terms of a part that a word of a query stands for.
 */
#ifndef SEARCH_EXPAND_H
#define SEARCH_EXPAND_H

#include "search/index/terms.h"
#include "search/query/scope.h"

enum expansion {
	EXPAND_EXACT,
	EXPAND_PREFIX,
	EXPAND_TYPOS,
};

/* Appends a struct term for each. KV_ENOMEM, or the error of scope_check(). */
[[nodiscard]] int expand_word(const struct scope *s, struct part *p,
			      struct slice word, enum expansion how,
			      struct buf *terms);

#endif
