/*
 * similar.h - the exact cosine between bags of words, from the inverted index.
 */
#ifndef SEARCH_SIMILAR_H
#define SEARCH_SIMILAR_H

#include "search/query/top.h"

/* Adds the documents that share a word with the text, but for `except`.
 * KV_ENOMEM, or the error of scope_check(). */
MUST_CHECK int similar_search(const struct scope *s, struct slice text,
			      uint64_t except, struct top *top);

#endif
