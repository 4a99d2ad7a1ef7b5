/*
 * rules.h - how each operation compares the values of a member, or why it
 * refuses to. kv-query(7) states the same for users.
 *
 * The answer depends only on a set of facts: the traits of the values
 * (traits.h), and those below. The first row of one table that fits gives it.
 */
#ifndef SEARCH_RULES_H
#define SEARCH_RULES_H

#include "search/text/traits.h"

enum : fact_set {
	/* What the values show together. */
	MOSTLY_WORDS = UINT64_C(1) << 32,
	SEVERAL_SHAPES = UINT64_C(1) << 33, /* see notation_is_aligned() */
	SEVERAL_UNITS = UINT64_C(1) << 34,

	/* What the operand of a condition is. */
	ASKS_COMMA_GROUP = UINT64_C(1) << 35, /* 1,200 */
	ASKS_POINT_GROUP = UINT64_C(1) << 36, /* 1.200 */
	ASKS_PERCENT = UINT64_C(1) << 37,
	ASKS_EITHER_DAY = UINT64_C(1) << 38, /* 01/02/2026 */
	ASKS_WHOLE = UINT64_C(1) << 39,	     /* 9 or 09 */
	ASKS_QUOTED = UINT64_C(1) << 40,     /* "5%" */
	ASKS_YEAR = UINT64_C(1) << 41,
	ASKS_DATE = UINT64_C(1) << 42,
	ASKS_VERSION = UINT64_C(1) << 43, /* 3.9 */
	ASKS_BLANK = UINT64_C(1) << 44,	  /* N/A */
	ASKS_NULL = UINT64_C(1) << 45,	  /* null, or the empty string */
	ASKS_WORD = UINT64_C(1) << 46,
	ASKS_BAR = UINT64_C(1) << 47,
	ASKS_ANYTHING = (ASKS_BAR << 1) - ASKS_COMMA_GROUP,

	/* What some value is to that operand. */
	FOUND_MEMBER = UINT64_C(1) << 48,
	/* It equals the operand; or it matches, perhaps with other digits. */
	FOUND_FIRST = UINT64_C(1) << 49,
	/* The operand's other reading gives another answer for it. */
	FOUND_SECOND = UINT64_C(1) << 50,
	FOUND_IN_YEAR = UINT64_C(1) << 51, /* it is a time in that year */
	/* With the operand's whole part: there are numbers that it would mix up
	 * as versions, and there is one that shows amounts. */
	FOUND_VERSIONS = UINT64_C(1) << 52,
	FOUND_AMOUNTS = UINT64_C(1) << 53,

	/* What some object is to the condition. */
	FOUND_LACKING = UINT64_C(1) << 54,   /* it lacks the member */
	FOUND_NEIGHBOUR = UINT64_C(1) << 55, /* the operand names its member */
	FOUND_LONE_WORD = UINT64_C(1)
			  << 56, /* it has a word, and no such one */
};

enum value_use : uint16_t {
	USE_IMPORT = 1 << 0, /* of a column of numbers */
	USE_EQUAL = 1 << 1,
	USE_UNEQUAL = 1 << 2,
	USE_RANGE = 1 << 3,
	USE_PATTERN = 1 << 4,
	USE_EXISTS = 1 << 5,
	USE_SORT = 1 << 6,
	USE_EXTREME = 1 << 7,
	/* These ask about one value at a time. */
	USE_SUM = 1 << 8,
	USE_GROUP = 1 << 9,
	USE_DATE_PART = 1 << 10,
};

enum treatment : uint8_t {
	TREAT_AS_KEYS, /* see scalar.h */
	TREAT_AS_TEXT,
	TREAT_WORDS_LAST,
	TREAT_AS_FIGURES, /* by their numbers (figure.h), and words last */
	TREAT_AS_MISSING,
	TREAT_AS_MISTAKE,
};

struct value_rule {
	unsigned uses;
	/* It fits if the facts have all of these, any of these unless there are
	 * none, and none of these. */
	fact_set all, any, none;
	enum treatment treatment;
	/* The cause of a mistake, and its remedy. Without it, the caller names
	 * a value that is to blame. */
	const char *why;
};

const struct value_rule *rule_find(enum value_use use, fact_set facts);

/* The further facts that could change what rule_find() returns. Those in
 * `absent` are known to be false. */
fact_set rules_pending(enum value_use use, fact_set facts, fact_set absent);

#endif
