/*
 * mixture.h - whether the values of a member have a meaningful order.
 */
#ifndef SEARCH_MIXTURE_H
#define SEARCH_MIXTURE_H

#include "search/filter/member.h"
#include "search/text/scalar.h"

/* Starts as zeros. */
struct value_mixture {
	uint64_t counts[SCALAR_END]; /* all numbers are SCALAR_ZERO here */
	/* The start of the JSON text of the first of each type. */
	struct mixture_example {
		char text[56];
		size_t len;
		uint64_t hit;
	} examples[SCALAR_END];
	int first;	   /* the type of the first that has an order; or 0 */
	bool has_code;	   /* like 007 */
	bool is_unaligned; /* see notation_is_aligned() */
	/* Bit X: there is the string X.10; there is one of X.1 to X.9. */
	uint64_t tenths, earlier;
	bool has_amount; /* like 7.05 */
};

/* `json` is the text that the key was made of. */
void mixture_add(struct value_mixture *c, struct slice key, struct slice json,
		 uint64_t hit);
void mixture_join(struct value_mixture *c, const struct value_mixture *later);

/* Whether that value would show nothing new. */
bool mixture_knows(const struct value_mixture *c, struct slice key,
		   struct slice json);

/* Whether keys are in the order meant, however many of each type there are. */
bool mixture_is_plain(const struct value_mixture *c);
/* The same from the terms of an index. */
bool mixture_is_pure(const struct scope *s, uint64_t path);

/* 0: keys are in the order that is meant. MIXTURE_AS_TEXT: strings have to be
 * compared as text instead. KV_EDATA: there is no such order. */
#define MIXTURE_AS_TEXT 1
enum mixture_use { MIXTURE_OF_SORT, MIXTURE_OF_EXTREMES };
[[nodiscard]] int mixture_judge(const struct value_mixture *c,
				const struct scope *s, struct where_word name,
				enum mixture_use use);

#endif
