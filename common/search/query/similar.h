/*
 * similar.h - the exact cosine between bags of words, from the inverted index.
 *
 * The weighting is lnc.ltc: 1 + ln(frequency) on both sides, and the inverse
 * document frequency only in the query. A document's length then depends on no
 * other document, and is stored in the index. The query also gets related
 * spellings of its words. Because the sides are weighted differently, the
 * cosine of a text with itself is below 1; such a document scores 1 instead.
 *
 * Of a long text, the first SEARCH_TEXT_MAX bytes are read, the SIMILAR_WORDS
 * most frequent words are looked up, and weighted_trim() keeps the heaviest.
 */
#ifndef SEARCH_SIMILAR_H
#define SEARCH_SIMILAR_H

#include "search/query/top.h"

#define SIMILAR_WORDS 512u

/* Adds the documents with a score above 0, except for the hit `except`.
 * KV_ENOMEM, KV_ETOOBIG, or the error of scope_check(). */
[[nodiscard]] int similar_search(const struct scope *s, struct slice text,
				 uint64_t except, struct top *top);

#endif
