/*
 * figure.c - see figure.h.
 */
#include "search/text/figure.h"

#include "search/text/cell.h"
#include "search/text/scalar.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>
#include <xxhash.h>

constexpr size_t NUMBER_DIGITS_MAX = 18;
constexpr uint64_t OPEN_END = UINT64_C(9'999'999'999'999'999'999);

static struct slice take_while(struct slice *s, bool digits)
{
	struct slice run = slice_of(s->data, 0);

	while (run.len < s->len && cell_is_digit(s->data[run.len]) == digits)
		run.len++;
	*s = slice_from(*s, run.len);
	return run;
}

static bool take_whole(struct slice *s, uint64_t *n)
{
	const struct slice digits = take_while(s, true);

	*n = 0;
	for (size_t i = 0; i < digits.len && i < NUMBER_DIGITS_MAX; i++)
		*n = (10 * *n) + (uint64_t)(digits.data[i] - '0');
	return digits.len != 0 && digits.len <= NUMBER_DIGITS_MAX;
}

static struct figure read_clock(struct figure f, struct slice rest)
{
	f.kind = notation_has_shape_of(rest, slice_str(":00")) ? FIGURE_MINUTES
		 : notation_has_shape_of(rest, slice_str(":00:00"))
			 ? FIGURE_SECONDS
			 : FIGURE_ODD;
	for (size_t i = 0; f.kind != FIGURE_ODD && i < rest.len; i++)
		if (rest.data[i] != ':')
			f.rest = (10 * f.rest) + (uint64_t)(rest.data[i] - '0');
	return f;
}

/* A sign or a point changes the number, and 12 AM comes before 9 AM. */
static bool is_unit(struct slice before, struct slice after)
{
	for (size_t i = 0; i < before.len; i++)
		if (byte_is_among(before.data[i], "-(.,") ||
		    slice_has_prefix(slice_from(before, i),
				     slice_str("\u2212")))
			return false;
	return !slice_has_prefix(after, slice_str("-")) &&
	       (after.len != 2 || (strncasecmp(after.data, "am", 2) != 0 &&
				   strncasecmp(after.data, "pm", 2) != 0));
}

struct figure figure_read(struct slice text)
{
	struct slice rest = text;
	const struct slice before = cell_trim(take_while(&rest, false));
	struct figure f = {};
	struct slice after;

	if (!take_whole(&rest, &f.first) || notation_is_date(text))
		return (struct figure){};
	if (before.len == 0 && slice_has_prefix(rest, slice_str(":")))
		return read_clock(f, rest);
	after = cell_trim(take_while(&rest, false));
	f.kind = FIGURE_UNIT;
	if (rest.len != 0) {
		if ((!slice_eq(after, slice_str("-")) &&
		     !slice_eq(after, slice_str("\u2013"))) ||
		    !take_whole(&rest, &f.rest) || f.rest <= f.first)
			return (struct figure){};
		f.kind = FIGURE_BAND;
		after = cell_trim(take_while(&rest, false));
	} else if (slice_has_prefix(after, slice_str("+"))) {
		f.kind = FIGURE_BAND;
		f.rest = OPEN_END;
		after = cell_trim(slice_from(after, 1));
	}
	if (rest.len != 0 || !is_unit(before, after))
		return (struct figure){};
	f.unit = XXH3_64bits_withSeed(after.data, after.len,
				      XXH3_64bits(before.data, before.len));
	return f;
}

void figure_append_key(struct buf *key, struct slice text)
{
	const struct figure f = figure_read(text);
	char number[2 * DIGITS_MAX + 1];

	(void)snprintf(number, sizeof(number), "%" PRIu64 ".%019" PRIu64,
		       f.first, f.rest);
	scalar_of_spelling(key, slice_str(number), text);
}
