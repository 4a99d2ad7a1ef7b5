/*
 * condition.h - what a condition means; kv-query(7) states the rules.
 *
 * A condition is a set of keys (text/scalar.h) that meet it, and a set that
 * only the text of a value decides. The index finds both, so it gives the same
 * answer as condition_test().
 */
#ifndef SEARCH_CONDITION_H
#define SEARCH_CONDITION_H

#include "search/filter/member.h"
#include "search/text/notation.h"

#define SPANS_MAX 9u

struct key_spans {
	size_t n;
	struct key_span list[SPANS_MAX];
};

/* Ordered so that AND is the minimum, and OR the maximum. */
enum truth { TRUTH_NO, TRUTH_UNKNOWN, TRUTH_YES };

/* Conditions that no single value shows to be a mistake. */
enum suspicion {
	/* If there is a value in `other`, and none in `own`: */
	SUSPECT_NOTATION, /* week=9, if a week is 09 and none is 9 */
	/* If there are values in both: */
	SUSPECT_VERSION, /* v=1.1, if there is 1.10, and one of 1.1 to 1.9 */
	SUSPECT_YEAR, /* code=4000, if there is 4000-01, and 5000 or 4000-20 */
};

#define SUSPECTS_MAX 2u

struct suspect {
	enum suspicion kind;
	/* The keys in another notation than the operand's, and in its own. */
	struct key_span other;
	struct key_spans own;
	enum member_form other_form, own_form; /* the latter needs one span */
	/* A key in here ends the suspicion. It is empty by default. */
	struct key_span acquittal;
	enum member_form acquittal_form;
	bool has_other, has_own, is_acquitted;
};

struct condition {
	struct slice written;
	enum where_op op;
	struct where_word name;
	uint64_t path;
	struct slice last_name;	 /* see member_last_name() */
	struct slice operand;	 /* unescaped */
	struct pattern *pattern; /* the operand of ~ and !~; or NULL */
	bool is_quoted, is_time;
	struct time_span time;
	int type; /* of the operand's key */
	struct key_spans met, undecided;
	struct key_spans converted; /* undecided: what an import makes of it */

	/* What the values that the query may see have shown. */
	bool has_member;
	size_t nsuspects;
	struct suspect suspects[SUSPECTS_MAX];

	struct buf keys;
};

/* Errors as where_parse() and member_resolve(). Release it in any case. */
[[nodiscard]] int condition_init(struct condition *c, const struct scope *s,
				 struct slice written);
void condition_release(struct condition *c);

/* With TRUTH_UNKNOWN, *culprit is the JSON text that cannot be compared. `room`
 * is reused between calls, and must be checked for failure. */
enum truth condition_test(struct condition *c, struct json_values *v,
			  struct buf *room, struct slice *culprit);

/* True only if condition_test() would say TRUTH_NO, and learn nothing. Much
 * faster than parsing the value. */
bool condition_dismisses(struct condition *c, struct slice value,
			 struct buf *room);

/* Whether further values cannot change condition_conclude(). */
static inline bool condition_is_settled(const struct condition *c)
{
	for (size_t i = 0; i < c->nsuspects; i++)
		if (!c->suspects[i].is_acquitted &&
		    (c->suspects[i].kind != SUSPECT_NOTATION ||
		     !c->suspects[i].has_own))
			return false;
	return c->has_member;
}

/* Adds what a copy has seen of other values. */
static inline void condition_join(struct condition *c,
				  const struct condition *copy)
{
	c->has_member |= copy->has_member;
	for (size_t i = 0; i < c->nsuspects; i++) {
		c->suspects[i].has_other |= copy->suspects[i].has_other;
		c->suspects[i].has_own |= copy->suspects[i].has_own;
		c->suspects[i].is_acquitted |= copy->suspects[i].is_acquitted;
	}
}

/* KV_EDATA, for TRUTH_UNKNOWN. */
int condition_refuse(const struct condition *c, struct slice key,
		     struct slice culprit);

/* After all values, or with an index at any time. KV_EDATA: the member is
 * misspelt, or a suspicion has come true. */
[[nodiscard]] int condition_conclude(struct condition *c,
				     const struct scope *s);

#endif
