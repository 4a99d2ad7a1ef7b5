/*
 * evidence.h - the facts (text/rules.h) that show a condition to be a mistake.
 *
 * They concern all values that the query may see, whatever the other conditions
 * select. A scan notes them as it goes, and an index looks them up in the end.
 * Only those facts are sought that can still change the outcome.
 */
#ifndef SEARCH_EVIDENCE_H
#define SEARCH_EVIDENCE_H

#include "search/filter/condition.h"

struct evidence {
	fact_set facts, absent;
	fact_set wanted;  /* 0: further values change nothing */
	uint32_t minors;  /* of the operand's whole part */
	unsigned objects; /* that were searched for a neighbour */
};

struct evidence evidence_begin(const struct condition *c);

/* Takes the document in scope.json. */
void evidence_note(struct evidence *e, const struct condition *c,
		   const struct scope *s, uint64_t hit,
		   struct condition_room *room);
/* Adds what was noted of other values. */
void evidence_join(struct evidence *e, const struct condition *c,
		   const struct evidence *other);

/* Whether it still has to see the other members of a document. */
static inline bool evidence_needs_objects(const struct evidence *e)
{
	return (e->wanted & (FOUND_NEIGHBOUR | FOUND_LONE_WORD)) != 0;
}

/* The facts that values can show by having only such traits. */
static inline fact_set evidence_of_traits(fact_set traits)
{
	return traits | FOUND_MEMBER |
	       (traits & SHOWS_DECIMALS ? FOUND_VERSIONS | FOUND_AMOUNTS : 0);
}

/* True only if condition_test() would say TRUTH_NO, and evidence_note() would
 * learn nothing, for the condition and each of its siblings, whose evidence
 * follows `e`. Much faster than parsing the value. */
bool evidence_dismisses(const struct evidence *e, const struct condition *c,
			struct slice value, struct condition_room *room);

/* Whether evidence_conclude() will succeed, whatever the other values are. */
bool evidence_is_clear(const struct evidence *e, const struct condition *c);

/* After all values, or with an index at any time. KV_EDATA: the condition is a
 * mistake. */
[[nodiscard]] int evidence_conclude(struct evidence *e,
				    const struct condition *c,
				    const struct scope *s,
				    struct condition_room *room);

#endif
