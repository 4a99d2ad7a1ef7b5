/*
 * parse.c - see parse.h.
 */
#include "base/parse.h"

#include "base/err.h"

#include <bsd/stdlib.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define MINUTE UINT64_C(60000)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define DURATION_MAX (365250 * DAY + 999) /* as in the protocol */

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

/* ---- durations ---- */

/* A number that is read, before its unit is known. */
struct amount {
	uint64_t whole;
	uint64_t billionths; /* rounded up */
};

static bool take_amount(const char **at, struct amount *a)
{
	const char *p = *at;
	uint64_t unit = 100000000;
	bool has_digits = is_digit(*p), more = false;

	*a = (struct amount){0};
	for (; is_digit(*p) && a->whole <= DURATION_MAX; p++)
		a->whole = a->whole * 10 + (uint64_t)(*p - '0');
	if (*p == '.') {
		for (p++; is_digit(*p); p++, unit /= 10) {
			a->billionths += (uint64_t)(*p - '0') * unit;
			more = more || (unit == 0 && *p != '0');
			has_digits = true;
		}
	}
	a->billionths += more;
	*at = p;
	return has_digits;
}

/* False: the sum is too long a time. */
static bool add_amount(uint64_t *ms, struct amount a, uint64_t unit_ms)
{
	if (a.whole > DURATION_MAX / unit_ms)
		return false;
	*ms += a.whole * unit_ms +
	       (a.billionths * unit_ms + 999999999) / 1000000000;
	return *ms <= DURATION_MAX;
}

/* The milliseconds of the unit that the word names; 0: none. */
static uint64_t take_unit(const char **at)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {
		{"ms", 1},	    {"s", 1000},   {"sec", 1000},
		{"second", 1000},   {"m", MINUTE}, {"min", MINUTE},
		{"minute", MINUTE}, {"h", HOUR},   {"hour", HOUR},
		{"d", DAY},	    {"day", DAY},  {"w", 7 * DAY},
		{"week", 7 * DAY},
	};
	const char *word = *at;
	size_t len;

	while (isalpha((unsigned char)**at))
		(*at)++;
	len = (size_t)(*at - word);
	if (len > 3 && tolower((unsigned char)word[len - 1]) == 's')
		len--;
	for (size_t i = 0; i < countof(units); i++)
		if (strlen(units[i].name) == len &&
		    strncasecmp(word, units[i].name, len) == 0)
			return units[i].ms;
	return 0;
}

bool duration_take(const char **at, uint64_t *ms, const char **ambiguous)
{
	uint64_t unit = 0;
	struct amount a;

	*ms = 0;
	do {
		const char *number = *at;
		uint64_t previous = unit;
		bool is_capital_m;

		if (!take_amount(at, &a))
			return false;
		*at += strspn(*at, " \t");
		is_capital_m = **at == 'M' && !isalpha((unsigned char)(*at)[1]);
		unit = take_unit(at);
		if (is_capital_m && previous != HOUR)
			*ambiguous = number;
		else if (unit == 1000 && previous == MINUTE)
			*ambiguous = NULL;
		*at += strspn(*at, " \t");
		if (unit == 0 || !add_amount(ms, a, unit))
			return false;
	} while (is_digit(**at));
	return true;
}

int duration_refuse_capital_m(const char *what, const char *text,
			      const char *number)
{
	uint64_t n = strtoull(number, NULL, 10);

	return err_set(KV_EUSAGE,
		       "ambiguous %s '%s': instead of %" PRIu64
		       "M, write %" PRIu64 "min for minutes or %" PRIu64
		       "d for months",
		       what, text, n, n, n * 31);
}

int parse_duration(const char *what, const char *text, uint64_t plain_ms,
		   uint64_t min_ms, uint64_t *ms)
{
	const char *at = text, *ambiguous = NULL;
	struct amount a;
	bool ok = take_amount(&at, &a);

	*ms = 0;
	if (ok && *at == '\0' && plain_ms != 0) {
		ok = add_amount(ms, a, plain_ms);
	} else {
		at = text;
		ok = duration_take(&at, ms, &ambiguous) && *at == '\0';
	}
	if (ok && ambiguous != NULL)
		return duration_refuse_capital_m(what, text, ambiguous);
	if (ok && *ms < min_ms)
		return err_set(
			KV_EUSAGE,
			"%s '%s' is too short; expected at least %" PRIu64
			" ms",
			what, text, min_ms);
	return ok ? 0
		  : err_set(KV_EUSAGE,
			    "%s '%s' is not a valid duration; expected %sa "
			    "number with ms, s, min, h, d or w, such as 90s or "
			    "12h, of at most 1000 years",
			    what, text,
			    plain_ms == 0   ? ""
			    : plain_ms == 1 ? "milliseconds, or "
					    : "seconds, or ");
}
