/*
 * scalar.h - JSON scalars as keys: bytes that sort as the values do, and are
 * equal if they are. Numbers are decimal and exact, at any size.
 *
 * The first byte is the type. A string's bytes follow unescaped.
 */
#ifndef SEARCH_SCALAR_H
#define SEARCH_SCALAR_H

#include "base/buf.h"

enum scalar_type {
	SCALAR_NULL = 1, /* also NaN and Infinity */
	SCALAR_FALSE,
	SCALAR_TRUE,
	SCALAR_NEGATIVE,
	SCALAR_ZERO,
	SCALAR_POSITIVE,
	SCALAR_STRING,
	SCALAR_END,
};

/* These append a key. */

/* Of a scalar in valid JSON. */
void scalar_of_json(struct buf *key, struct slice text);
/* `escaped`: the text has JSON escapes. */
void scalar_of_string(struct buf *key, struct slice text, bool escaped);
/* False: the text is no number, such as 12, -0.5, +1e3 or .5. */
bool scalar_of_number(struct buf *key, struct slice text);
/* False: it is not true, false or null. */
bool scalar_of_name(struct buf *key, struct slice text);

/* Appends a string without quotes or escapes, and other scalars as JSON. False:
 * it is not a key. */
bool scalar_write(struct buf *out, struct slice key);

#endif
