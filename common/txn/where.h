/*
 * where.h - the syntax of a search's conditions; kv-query(7) has their meaning.
 *
 *	PATH OPERATOR OPERAND	with = (or ==), !=, <, <=, > or >=
 *	PATH			the member exists
 *	!PATH			it does not
 *
 * A path or an operand may be quoted, as a JSON string or between apostrophes.
 */
#ifndef TXN_WHERE_H
#define TXN_WHERE_H

#include "base/err.h"
#include "base/slice.h"

/* Bytes of a condition, or of a path to sort or count by. */
#define WHERE_BYTES_MAX 65536u

enum where_op {
	WHERE_EXISTS,
	WHERE_MISSING,
	WHERE_EQ,
	WHERE_NE,
	WHERE_LT,
	WHERE_LE,
	WHERE_GT,
	WHERE_GE,
};

struct where_word {
	struct slice text; /* without its quotes */
	char quote;	   /* or 0; with '"', the text has JSON escapes */
};

struct where {
	enum where_op op;
	struct where_word path, operand;
};

/* Both return KV_EUSAGE or KV_ETOOBIG. The results point into the text. */
int where_parse(struct slice text, struct where *out);
int where_parse_path(struct slice text, struct where_word *path);

/* Whether a full-text query is rather a comparison or a negative number. */
bool where_was_meant(struct slice query);

#endif
