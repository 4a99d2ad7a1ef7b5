/*
 * notation.h - what a string stands for: a number, a time, a missing value, or
 * a figure whose meaning is not known. The locale has no effect.
 */
#ifndef SEARCH_NOTATION_H
#define SEARCH_NOTATION_H

#include "base/slice.h"

#include <stdint.h>

/* Like N/A, a dash or 0000-00-00. */
bool notation_is_placeholder(struct slice text);

/* Like 12, -0.50 or 007: no exponent, digit groups or plus sign. */
bool notation_is_numeral(struct slice text);

/* Since 1970, in UTC unless the text has a zone. */
struct time_span {
	int64_t seconds;
	uint32_t nanoseconds;
	int32_t zone;	/* seconds that the text is ahead of UTC */
	int64_t length; /* of a month, day or hour in seconds; 0: an instant */
};

/* ISO 8601 from 2026-03 on, also with slashes, a space for the T, a one-digit
 * hour, AM or PM, or UTC for the Z. */
bool notation_time(struct slice text, struct time_span *out);
struct time_span notation_year(int year);

constexpr size_t FIGURE_MAX = 48; /* bytes */

/* An amount, date or time in another notation: 1,200 or $5, 4 kg, 8:30,
 * 31/01/2026 or Mar 3. */
bool notation_is_figure(struct slice text);
/* Whether a figure is a date, in any order. */
bool notation_is_date(struct slice figure);

/* Whether they differ only in the values of digits. */
bool notation_has_shape_of(struct slice a, struct slice b);
/* Whether byte order is the order that is meant, as for 08:30 and 10:15. */
bool notation_is_aligned(struct slice a, struct slice b);

#endif
