/*
 * typo.h - words that differ little from one: by a letter that is wrong,
 * missing, too many, or has changed places with its neighbour.
 */
#ifndef SEARCH_TYPO_H
#define SEARCH_TYPO_H

#include "base/slice.h"

/* Whether the word may have been meant to be the other one: with one such
 * mistake, or two in a word of 8 letters or more; one of one or two letters is
 * never mistaken. */
bool typo_is_near(struct slice word, struct slice other);

#endif
