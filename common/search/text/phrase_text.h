/*
 * phrase_text.h - finds a phrase by reading a value, for the words that have no
 * position in the index.
 */
#ifndef SEARCH_PHRASE_TEXT_H
#define SEARCH_PHRASE_TEXT_H

#include "search/text/words.h"

struct phrase_pattern {
	uint32_t nwords;
	/* Whether a word of the value can be word i of the phrase. */
	bool (*fits)(const void *arg, uint32_t i, struct slice word);
	const void *arg;
	struct slice
		member; /* the term of the one that must have it; or empty */
};

/* 1, 0 or KV_ENOMEM. */
int phrase_is_in(const struct phrase_pattern *p, struct slice value,
		 struct stemmer *stemmer);

#endif
