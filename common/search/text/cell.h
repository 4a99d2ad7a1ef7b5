/*
 * cell.h - parses numbers as spreadsheets display them. The locale
 * has no effect. The parsers take cells that were trimmed.
 */
#ifndef SEARCH_CELL_H
#define SEARCH_CELL_H

#include "base/buf.h"

static inline bool cell_is_digit(char c)
{
	return c >= '0' && c <= '9';
}

/* Without spaces, tabs and no-break spaces at both ends. */
struct slice cell_trim(struct slice cell);

/* Whether it stands for a missing value, like N/A or a dash. */
bool cell_is_placeholder(struct slice cell);
/* Whether it is a usual label of a totals row. */
bool cell_is_total(struct slice cell);
/* Whether it is none, but has such a word, like "North Total". */
bool cell_names_total(struct slice cell);

/* The slices point into the cell. */
struct cell_number {
	char sign;	       /* '+', '-', '(' or 0 */
	char separator;	       /* the first byte of that of thousands; or 0 */
	const char *unit;      /* a static currency or percent sign; or NULL */
	size_t digits;	       /* of `integer` */
	struct slice integer;  /* with its separators */
	struct slice fraction; /* digits */
	struct slice exponent; /* with its letter */
};

/* `mark` is the decimal mark, '.' or ','. */
bool cell_number_parse(struct slice cell, char mark, struct cell_number *out);
/* Appends it as JSON, without rounding. A JSON number keeps its bytes. */
void cell_number_write(struct buf *out, const struct cell_number *n);
/* An approximation, or NaN if it has an exponent. */
double cell_number_value(const struct cell_number *n);

#endif
