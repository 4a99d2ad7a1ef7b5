/*
 * where.h - the syntax of a search's conditions; kv-query(7) has their meaning.
 *
 *	PATH OPERATOR OPERAND	with = (or ==), !=, ~, !~, <, <=, > or >=
 *	PATH			the member exists
 *	!PATH			it does not
 *
 * A path or an operand may be quoted, as a JSON string or between apostrophes.
 * So may each name of a path.
 */
#ifndef TXN_WHERE_H
#define TXN_WHERE_H

#include "base/err.h"
#include "base/slice.h"

/* Bytes of a condition, or of a path to sort or count by. */
#define WHERE_BYTES_MAX 65536u
#define WHERE_ORDER_MAX 32u /* also of a where_list */
/* Matching takes up to this many steps for each character. */
#define WHERE_PATTERN_MAX 1024u

enum where_op {
	WHERE_EXISTS,
	WHERE_MISSING,
	WHERE_EQ,
	WHERE_NE,
	WHERE_LIKE,
	WHERE_UNLIKE,
	WHERE_LT,
	WHERE_LE,
	WHERE_GT,
	WHERE_GE,
};

struct where_word {
	struct slice text; /* without its quotes */
	char quote;	   /* or 0; with '"', the text has JSON escapes */
	/* A path such as a."b.c". The text is all of it, and `quote` is 0. */
	bool has_quoted_names;
};

struct where {
	enum where_op op;
	struct where_word path, operand;
};

/* No value has this member, so an order by it is that of the keys. */
#define WHERE_KEY_ORDER "\"\\u0000\""

/* Paths between commas, each after a dash if it is descending. */
struct where_order {
	size_t n;
	struct where_order_key {
		struct where_word path;
		bool descending;
		bool as_text; /* it was written as text(PATH) */
	} keys[WHERE_ORDER_MAX];
};

/* In a condition or a list of columns, this name stands for the key. */
#define WHERE_KEY "@key"

static inline bool where_is_key(struct where_word path)
{
	return path.quote == 0 && slice_eq(path.text, slice_str(WHERE_KEY));
}

static inline bool where_is_pattern(enum where_op op)
{
	return op == WHERE_LIKE || op == WHERE_UNLIKE;
}

enum where_function {
	WHERE_PLAIN,
	WHERE_YEAR,
	WHERE_MONTH,
	WHERE_DAY,
	WHERE_SUM,
	WHERE_AVG,
	WHERE_MIN,
	WHERE_MAX,
};

const char *where_function_name(enum where_function function);

/* Paths between commas, each perhaps as FUNCTION(PATH). */
struct where_list {
	size_t n;
	struct where_item {
		struct where_word path;
		enum where_function function;
	} items[WHERE_ORDER_MAX];
};

/* These return KV_EUSAGE or KV_ETOOBIG. The results point into the text. */
int where_parse(struct slice text, struct where *out);
/* PATH=VALUE, as an equality whose value may be any text. */
int where_parse_assignment(struct slice text, struct where *out);
int where_parse_path(struct slice text, struct where_word *path);
int where_parse_order(struct slice text, struct where_order *order);
/* Paths or parts of dates; and sum(), avg(), min() or max() of paths. Data that
 * are NULL make an empty list. */
int where_parse_groups(struct slice text, struct where_list *list);
int where_parse_summaries(struct slice text, struct where_list *list);

/* Takes a name and its dot from the text of a path that has quoted names.
 * After the last name, rest->data is NULL. */
struct where_word where_take_name(struct slice *rest);
/* Whether that finds a quoted name in the text, whose data may be NULL. */
bool where_quotes_a_name(struct slice path);

/* Whether a full-text query is rather a comparison or a negative number. */
bool where_was_meant(struct slice query);

/* Whether it is written like year(PATH), which only a group may be. */
bool where_is_date_part(struct where_word path);

#endif
