/*
 * parse.c - see parse.h.
 */
#include "base/parse.h"

#include "base/err.h"

#include <bsd/stdlib.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdbool.h>
#include <string.h>

#define SECONDS_MAX UINT64_C(31557600000) /* as in the protocol */

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

int parse_number(const char *what, const char *text, int64_t min, int64_t max,
		 uint64_t *out)
{
	const char *why = NULL;
	long long v = 0;

	/* strtonum() would let leading blanks and a plus sign pass. */
	if (!is_digit(text[0]) && !(text[0] == '-' && is_digit(text[1])))
		why = "not a number";
	else
		v = strtonum(text, min, max, &why);
	if (why != NULL)
		return err_set(
			KV_EUSAGE,
			"%s '%s' is %s; expected an integer from %" PRId64
			" to %" PRId64,
			what, text, why, min, max);
	*out = (uint64_t)v;
	return 0;
}

int parse_size(const char *what, const char *text, uint64_t min, uint64_t *out)
{
	static const char units[] = "KMGT";
	const char *p = text, *unit;
	uint64_t n = 0;
	unsigned shift = 0;

	for (; is_digit(*p) && n <= INT64_MAX / 10; p++)
		n = n * 10 + (uint64_t)(*p - '0');
	unit = *p != '\0' ? strchr(units, toupper((unsigned char)*p)) : NULL;
	if (unit != NULL) {
		shift = 10 * (unsigned)(unit - units + 1);
		p++;
	}
	if (!is_digit(*text) || *p != '\0' ||
	    n > (uint64_t)INT64_MAX >> shift || n << shift < min)
		return err_set(KV_EUSAGE,
			       "%s '%s' is not a valid size; expected at least "
			       "%" PRIu64 " bytes, with an optional suffix K, "
			       "M, G or T, such as 512M",
			       what, text, min);
	*out = n << shift;
	return 0;
}

/* The digits behind the point as milliseconds, rounded up. */
static const char *parse_fraction(const char *p, uint64_t *ms)
{
	uint64_t unit = 100;
	bool more = false;

	for (; is_digit(*p); p++) {
		*ms += (uint64_t)(*p - '0') * unit;
		if (unit == 0 && *p != '0')
			more = true;
		unit /= 10;
	}
	*ms += more;
	return p;
}

int parse_seconds(const char *what, const char *text, uint64_t *ms)
{
	const char *p = text;
	uint64_t whole = 0, part = 0;
	bool digits = is_digit(*p);

	for (; is_digit(*p) && whole <= SECONDS_MAX; p++)
		whole = whole * 10 + (uint64_t)(*p - '0');
	if (*p == '.') {
		p++;
		digits = digits || is_digit(*p);
		p = parse_fraction(p, &part);
	}
	if (!digits || whole > SECONDS_MAX || *p != '\0' ||
	    (whole == 0 && part == 0))
		return err_set(
			KV_EUSAGE,
			"%s '%s' is not a valid duration; expected seconds, "
			"more than 0 and at most 1000 years, such as 2 or 0.5",
			what, text);
	*ms = whole * 1000 + part;
	return 0;
}
