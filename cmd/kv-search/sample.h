/*
 * sample.h - what some values of a member show about it.
 *
 * A numeral is text that a person reads as a number or a time, like "4 kg",
 * "$56.7M", "8:30", "Jan-26" or "row 9". Numerals order as expected only if
 * they differ in nothing but their digits, and begin with the most significant.
 */
#ifndef KV_SEARCH_SAMPLE_H
#define KV_SEARCH_SAMPLE_H

#include "kv.h"
#include "txn/request.h"

/* Starts as zeros, except for `path`. */
struct member_sample {
	uint64_t path;
	bool has_scalar, has_number, has_empty;
	char text[KEY_TEXT_MAX]; /* the first string that is not empty */
	char word[KEY_TEXT_MAX]; /* the first without a digit */
	size_t numerals, others; /* of those strings */
	/* Of the numerals: */
	char numeral[KEY_TEXT_MAX]; /* the first, if possible no ISO date */
	char shape[KEY_TEXT_MAX];   /* of the first */
	size_t numbers, iso_dates;  /* that kv-set reads as such */
	size_t dates[2]; /* likewise, with the month first and the day first */
	bool is_misordered, has_leading_zero;
};

/* A kv_hit_fn for hits with values, and a kv_group_fn. */
int sample_hit(void *sample, const struct kv_hit *hit);
int sample_group(void *sample, const struct kv_group *group);
void sample_string(struct member_sample *m, struct slice string);

static inline bool sample_has_numerals(const struct member_sample *m)
{
	return m->numerals > m->others;
}

/* The type of kv-set --type that converts all its numerals; or NULL. */
const char *sample_type(const struct member_sample *m);

#endif
