/*
 * traits.h - what a value shows about the member or column that has it.
 *
 * traits_of() is the one reader of that. A profile merges the traits of many
 * values, and rules.h says what each operation makes of a profile.
 */
#ifndef SEARCH_TRAITS_H
#define SEARCH_TRAITS_H

#include "search/text/scalar.h"

/* The low half has traits, and rules.h defines the high half. */
typedef uint64_t fact_set;

/* The index stores these, so raise INDEXER_REVISION with any change. */
enum : fact_set {
	/* A value has exactly one of these kinds. */
	SHOWS_NULL = 1 << 0,
	SHOWS_BOOLEAN = 1 << 1,
	SHOWS_NUMBER = 1 << 2, /* also a numeral in a string */
	SHOWS_TIME = 1 << 3,
	SHOWS_FIGURE = 1 << 4, /* see notation_is_figure() */
	SHOWS_WORD = 1 << 5,
	SHOWS_PLACEHOLDER = 1 << 6,
	SHOWS_EMPTY = 1 << 7,

	/* Numbers */
	SHOWS_BARE = 1 << 8,	     /* without quotes */
	SHOWS_CODE = 1 << 9,	     /* "007" */
	SHOWS_THOUSAND = 1 << 10,    /* 1000 or more in size */
	SHOWS_FRACTION = 1 << 11,    /* between -1 and 1, but not 0 */
	SHOWS_DECIMALS = 1 << 12,    /* 1.5 */
	SHOWS_THOUSANDTHS = 1 << 13, /* 1.500, or more decimals */
	SHOWS_TENTHS = 1 << 14,	     /* "8.9" */
	SHOWS_TENS = 1 << 15,	     /* "8.10", "8.20" or "8.30" */
	SHOWS_HUNDREDTHS = 1 << 16,  /* 8.05, which is no version */

	/* Text */
	SHOWS_BAR = 1 << 17,
	SHOWS_DIGITS = 1 << 18, /* in a word */

	/* A figure has exactly one of these. */
	SHOWS_BAND = 1 << 19,	 /* 5-9 or 90+ */
	SHOWS_MINUTES = 1 << 20, /* 8:30 */
	SHOWS_SECONDS = 1 << 21, /* 1:05:00 */
	SHOWS_UNIT = 1 << 22,	 /* 4 kg or $5 */
	SHOWS_ODD_FIGURE = 1 << 23,

	/* Only a profile has this: "8.9" and "8.10", but not 8.05. */
	SHOWS_VERSIONS = 1 << 24,
	SHOWS_ANYTHING = (1 << 25) - 1,
};

/* Whole parts are told apart modulo this. */
constexpr unsigned MAJORS = 1024;

/* Bits for the decimals of a number that may be a version, or shows amounts. */
enum : uint32_t {
	MINOR_SHORT = 1 << 0,	/* shifted by D: the string X.D */
	MINOR_PADDED = 1 << 10, /* shifted by D: the string X.D0 */
	MINOR_AMOUNT = 1 << 20, /* X.0D */
	MINORS_SHORT = 0x3fe,	/* X.1 to X.9 */
};

struct value_traits {
	uint32_t bits;
	uint32_t minor; /* one of those bits, or 0 */
	uint16_t major; /* 0 without a minor */
};

static inline fact_set traits_kind(struct slice key)
{
	switch (*key.data) {
	case SCALAR_NULL:
		return SHOWS_NULL;
	case SCALAR_FALSE:
	case SCALAR_TRUE:
		return SHOWS_BOOLEAN;
	case SCALAR_TIME:
		return SHOWS_TIME;
	case SCALAR_FIGURE:
		return SHOWS_FIGURE;
	case SCALAR_STRING:
		return SHOWS_WORD;
	case SCALAR_BLANK:
		return key.len == 1 ? SHOWS_EMPTY : SHOWS_PLACEHOLDER;
	default:
		return SHOWS_NUMBER;
	}
}

/* `json` is the text that the key was made of. */
struct value_traits traits_of(struct slice key, struct slice json);
/* The traits that a numeral has for its decimals alone. */
struct value_traits traits_of_decimals(struct slice text, bool is_string);

/* In an index, they are one more key of the member, after all its values. */
constexpr size_t TRAITS_KEY_BYTES = 11;
struct slice traits_key(struct value_traits t,
			char room[static TRAITS_KEY_BYTES]);
/* A key of another length has none. */
struct value_traits traits_of_key(struct slice key);

/* Starts as zeros. */
struct value_profile {
	fact_set traits;
	uint32_t minors[MAJORS];
};

static inline bool value_profile_knows(const struct value_profile *p,
				       struct value_traits t)
{
	return (t.bits & ~p->traits) == 0 &&
	       (t.minor & ~p->minors[t.major]) == 0;
}

static inline void value_profile_add(struct value_profile *p,
				     struct value_traits t)
{
	p->traits |= t.bits;
	p->minors[t.major] |= t.minor;
}

void value_profile_join(struct value_profile *p,
			const struct value_profile *other);
/* Its traits, with SHOWS_VERSIONS if that applies. */
fact_set value_profile_facts(const struct value_profile *p);

#endif
