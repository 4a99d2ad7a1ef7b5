/*
 * operand.h - which keys (text/scalar.h) the operand of a condition stands for.
 *
 * An operand is read as a cell of an import is (text/reading.h). The keys that
 * meet the condition form spans, so the index and a scan give the same answer.
 */
#ifndef SEARCH_OPERAND_H
#define SEARCH_OPERAND_H

#include "search/filter/member.h"
#include "search/text/reading.h"
#include "search/text/relative.h"

constexpr size_t SPANS_MAX = 9;

struct key_spans {
	size_t n;
	struct key_span list[SPANS_MAX];
};

struct operand {
	enum where_op op;
	struct slice text; /* unescaped */
	int type;	   /* of the key of a string with that text */
	bool is_quoted;
	bool is_word; /* it is compared as text, without being quoted */
	bool is_time;
	bool is_quoted_time; /* not in ISO 8601, so dates are not in its order
			      */
	struct readings readings;
	struct slice number; /* its key; or empty */
	/* The readings of a time. The second is set with ASKS_EITHER_DAY. */
	struct relative_time times[2];
	struct pattern *pattern; /* of ~ and !~; or nullptr */
	struct pattern *shape;	 /* the same with all digits made 0 */

	/* A key in `undecided` has to be decided by its text. */
	struct key_spans met, undecided;

	fact_set asks;
	/* Only keys in these can be FOUND_FIRST, and FOUND_SECOND. */
	struct key_spans first, second;
	/* With ASKS_VERSION, there are versions if the minors of this whole
	 * part have a bit of each mask. */
	uint16_t major;
	uint32_t padded, unpadded;

	struct buf keys;
};

/* `relative` is what the word means as a relative time, or nullptr. KV_ENOMEM.
 * Release it in any case. */
[[nodiscard]] int operand_init(struct operand *o, enum where_op op,
			       struct where_word word,
			       const struct relative_time *relative);
void operand_release(struct operand *o);

/* Keys are short, and mostly differ early. */
static inline bool key_is_before(struct slice a, struct slice b)
{
	for (size_t i = 0; i < a.len && i < b.len; i++)
		if (a.data[i] != b.data[i])
			return (unsigned char)a.data[i] <
			       (unsigned char)b.data[i];
	return a.len < b.len;
}

static inline bool spans_have(const struct key_spans *spans, struct slice key)
{
	for (size_t i = 0; i < spans->n; i++)
		if (!key_is_before(key, spans->list[i].from) &&
		    key_is_before(key, spans->list[i].to))
			return true;
	return false;
}

/* Whether a value meets the operator, if it compares like that. */
static inline bool order_meets(enum where_op op, int order)
{
	if (order == 0)
		return op == WHERE_EQ || op == WHERE_LE || op == WHERE_GE;
	return op == WHERE_NE || (order < 0 ? op == WHERE_LT || op == WHERE_LE
					    : op == WHERE_GT || op == WHERE_GE);
}

/* Whether the time is before, within or after that reading: -1, 0 or 1. */
int operand_compare_time(const struct relative_time *reading,
			 struct time_span t);

/* Whether it is a time of day, from 09:30 to 09:30:00.000000000. */
bool operand_is_clock(struct slice text);
#define CLOCK_SHAPE "00:00:00.000000000"

/* Which of FOUND_FIRST, FOUND_SECOND and FOUND_IN_YEAR a value's key is. */
fact_set operand_relate(const struct operand *o, struct slice key);

#endif
