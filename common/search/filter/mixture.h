/*
 * mixture.h - the order of a member's values, for sorts, minima and maxima. It
 * collects the facts from which text/rules.h chooses one.
 */
#ifndef SEARCH_MIXTURE_H
#define SEARCH_MIXTURE_H

#include "search/filter/member.h"
#include "search/text/rules.h"

/* The kinds of value that take part in an order. */
enum mixture_kind : uint8_t {
	MIXTURE_NUMBER,
	MIXTURE_TIME,
	MIXTURE_FIGURE,
	MIXTURE_WORD,
	MIXTURE_WORD_WITH_DIGITS,
	MIXTURE_KINDS,
};

/* Starts as zeros. */
struct value_mixture {
	struct value_profile profile;
	fact_set several; /* SEVERAL_SHAPES and SEVERAL_UNITS */
	bool is_mixed;	  /* keys may not be in the order that is meant */
	bool is_partial;  /* see mixture_add_column() */
	uint64_t counts[MIXTURE_KINDS];
	/* The start of the JSON text of the first value, and of each kind's. */
	struct mixture_example {
		char text[56];
		size_t len;
		uint64_t hit;
	} first, examples[MIXTURE_KINDS];
	uint64_t unit; /* of the first figure */
};

/* `json` is the text that the key was made of. */
void mixture_add(struct value_mixture *m, struct slice key, struct slice json,
		 uint64_t hit);
void mixture_join(struct value_mixture *m, const struct value_mixture *later);

/* Stands for adding any values of a cached column with those traits, if they
 * are in the order of their keys. Otherwise it returns false. If other values
 * then make the member mixed, mixture_judge() fails, and the search is repeated
 * without the caches. */
bool mixture_add_column(struct value_mixture *m, fact_set traits);

/* Whether that value would leave `is_mixed` false. The other traits of a time
 * or a JSON number matter only beside values of another kind. */
static inline bool mixture_knows(const struct value_mixture *m,
				 struct slice key, struct slice json)
{
	const fact_set kind = traits_kind(key);

	if (*json.data != '"' || kind == SHOWS_TIME)
		return (m->profile.traits & kind) != 0;
	return value_profile_knows(&m->profile, traits_of(key, json));
}

/* Whether an index shows that no choice of its values can be mixed. */
bool mixture_is_pure(const struct scope *s, uint64_t path);

/* Chooses the order for USE_SORT or USE_EXTREME. KV_EDATA: there is none. */
[[nodiscard]] int mixture_judge(const struct value_mixture *m,
				const struct scope *s, struct where_word name,
				enum value_use use, enum treatment *order);

/* Appends the key that a scalar has in that order. Words come last only in an
 * ascending one. */
void mixture_append_key(struct buf *key, enum treatment order,
			struct slice json);

#endif
