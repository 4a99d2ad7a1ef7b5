/*
 * scalar.h - JSON scalars as keys: bytes that sort as the values do. This is
 * the one definition of order for conditions, sorts, groups and the index.
 *
 * The first byte is the type, which for a string depends on its notation.
 * Numbers are decimal and exact, at any size. A string that is a time, or a
 * number in other than its shortest form, has its spelling after the value.
 */
#ifndef SEARCH_SCALAR_H
#define SEARCH_SCALAR_H

#include "base/buf.h"
#include "search/text/notation.h"

enum scalar_type {
	SCALAR_NULL = 1, /* also NaN and Infinity */
	SCALAR_FALSE,
	SCALAR_TRUE,
	SCALAR_NEGATIVE,
	SCALAR_ZERO,
	SCALAR_POSITIVE,
	SCALAR_TIME,
	/* The text follows these. */
	SCALAR_FIGURE,
	SCALAR_STRING,
	SCALAR_BLANK, /* a placeholder, or the empty string */
	SCALAR_END,
};

/* Of a time without its spelling. */
#define SCALAR_TIME_BYTES 10u

/* A spelling begins with a NUL and one of these. */
enum scalar_spelling {
	SPELLING_EQUAL = 1, /* 5.00, or a time */
	SPELLING_CODE,	    /* 007, which sorts as 7 and does not equal it */
};

static inline bool scalar_is_number(struct slice key)
{
	return *key.data >= SCALAR_NEGATIVE && *key.data <= SCALAR_POSITIVE;
}

/* Empty if the key has none. */
struct slice scalar_spelling(struct slice key);
/* The key without it. */
struct slice scalar_value(struct slice key);
/* Whether it is that of a numeral like 007. */
bool scalar_is_code(struct slice key);
/* Of a number: how many digits precede its point, or minus how many zeros
 * follow that. It is exact up to 126. */
int scalar_magnitude(struct slice key);
/* Whether scalar_write() appends a string. */
bool scalar_is_string(struct slice key);

/* 0.DIGITS times 10 to the exponent. A point may be among the digits. */
struct decimal {
	bool negative;
	const char *first, *last; /* digits that are not 0; NULL: it is zero */
	int64_t exponent;
};

/* False: the text is no number. The result points into it. */
bool scalar_parse_decimal(struct slice text, struct decimal *d);

/* These append a key. */

/* Of a scalar in valid JSON. */
void scalar_of_json(struct buf *key, struct slice text);
/* `escaped`: the text has JSON escapes. */
void scalar_of_string(struct buf *key, struct slice text, bool escaped);
/* Without a spelling. */
void scalar_of_time(struct buf *key, int64_t seconds, uint32_t nanoseconds);
/* False: the text is no number, such as 12, -0.5, +1e3 or .5. */
bool scalar_of_number(struct buf *key, struct slice text);
/* Of a string that is to sort as that number. */
void scalar_of_spelling(struct buf *key, struct slice number,
			struct slice text);
/* As SCALAR_STRING, whatever its notation. */
void scalar_of_text(struct buf *key, struct slice text, bool escaped);

/* Appends a string without quotes or escapes, and other scalars as JSON. False:
 * it is not a key. */
bool scalar_write(struct buf *out, struct slice key);

#endif
