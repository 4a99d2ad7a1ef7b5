/*
 * figure.h - figures (notation.h) that have an order among their own kind.
 */
#ifndef SEARCH_FIGURE_H
#define SEARCH_FIGURE_H

#include "base/buf.h"

struct figure {
	enum : uint8_t {
		FIGURE_ODD,	/* none of the others; the rest is not set */
		FIGURE_BAND,	/* 5-9 or 90+, perhaps with a unit */
		FIGURE_MINUTES, /* H:MM */
		FIGURE_SECONDS, /* H:MM:SS */
		FIGURE_UNIT,	/* a whole number with a unit: 4 kg or $5 */
	} kind;
	uint64_t first, rest; /* the numbers that order it */
	uint64_t unit;	      /* a hash of the text around them */
};

struct figure figure_read(struct slice text);

/* Appends a key (scalar.h) that sorts by those numbers, also among plain ones,
 * and is written as the text. */
void figure_append_key(struct buf *key, struct slice text);

#endif
