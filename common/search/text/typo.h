/*
 * typo.h - words that differ little from one: by a letter that is wrong,
 * missing, too many, or has changed places with its neighbour. A letter is a
 * code point.
 *
 * A word of 8 letters or more may have two such mistakes, one of 3 to 7 letters
 * one, and a shorter one or a number none.
 */
#ifndef SEARCH_TYPO_H
#define SEARCH_TYPO_H

#include "search/text/words.h"

struct typos {
	uint32_t
		letters[WORD_MAX]; /* each its UTF-8 bytes, from the top down */
	int n;
	int max; /* mistakes */
};

/* Words have at most WORD_MAX bytes. */
void typos_init(struct typos *t, struct slice word);

/* Whether the word may have been meant to be `other`. If not, and *next is not
 * empty, neither is any word that sorts between `other` and *next, which is in
 * `room`. */
bool typos_match(const struct typos *t, struct slice other,
		 char room[WORD_MAX + 4], struct slice *next);

bool typo_is_near(struct slice word, struct slice other);

#endif
