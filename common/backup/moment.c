/*
 * moment.c - see moment.h.
 */
#include "backup/moment.h"

#include "base/err.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define HOUR 3600u
#define DAY 86400u
#define DURATION_MAX (UINT64_C(365000) * DAY)

const char *time_text(uint64_t seconds, char text[TIME_TEXT_MAX])
{
	time_t t = (time_t)seconds;
	struct tm tm;

	if (gmtime_r(&t, &tm) == NULL ||
	    strftime(text, TIME_TEXT_MAX, "%FT%TZ", &tm) == 0)
		snprintf(text, TIME_TEXT_MAX, "@%llu",
			 (unsigned long long)seconds);
	return text;
}

static bool skip(const char **at, const char *any)
{
	if (**at == '\0' || strchr(any, **at) == NULL)
		return false;
	(*at)++;
	return true;
}

static void skip_blanks(const char **at)
{
	*at += strspn(*at, " \t");
}

/* From `least` to `most` digits; at most 19. */
static bool digits(const char **at, unsigned least, unsigned most, uint64_t *n)
{
	unsigned count = 0;

	for (*n = 0; count < most && isdigit((unsigned char)**at); count++)
		*n = *n * 10 + (uint64_t)(*(*at)++ - '0');
	return count >= least;
}

static void skip_fraction(const char **at)
{
	if ((**at == '.' || **at == ',') && isdigit((unsigned char)(*at)[1]))
		*at += 1 + strspn(*at + 1, "0123456789");
}

/* The seconds of the unit that the word names; 0: none. */
static uint64_t take_unit(const char **at)
{
	static const struct {
		const char *name;
		unsigned seconds;
	} units[] = {
		{"s", 1},    {"sec", 1},     {"second", 1},  {"m", 60},
		{"min", 60}, {"minute", 60}, {"h", HOUR},    {"hour", HOUR},
		{"d", DAY},  {"day", DAY},   {"w", 7 * DAY}, {"week", 7 * DAY},
	};
	const char *word = *at;
	size_t len;

	while (isalpha((unsigned char)**at))
		(*at)++;
	len = (size_t)(*at - word);
	if (len > 3 && tolower((unsigned char)word[len - 1]) == 's')
		len--;
	for (size_t i = 0; i < sizeof(units) / sizeof(*units); i++)
		if (strlen(units[i].name) == len &&
		    strncasecmp(word, units[i].name, len) == 0)
			return units[i].seconds;
	return 0;
}

/* One or more numbers with units. *ambiguous is set to the number of a capital
 * M, which many programs read as months, unless hours or seconds adjoin it. */
static bool take_duration(const char **at, uint64_t *seconds,
			  const char **ambiguous)
{
	uint64_t n, unit = 0;

	*seconds = 0;
	do {
		const char *number = *at;
		uint64_t previous = unit;
		bool is_capital_m;

		if (!digits(at, 1, 12, &n))
			return false;
		skip_blanks(at);
		is_capital_m = **at == 'M' && !isalpha((unsigned char)(*at)[1]);
		unit = take_unit(at);
		if (is_capital_m && previous != HOUR)
			*ambiguous = number;
		else if (unit == 1 && previous == 60)
			*ambiguous = NULL;
		*seconds += n * unit;
		skip_blanks(at);
		if (unit == 0 || *seconds > DURATION_MAX)
			return false;
	} while (isdigit((unsigned char)**at));
	return true;
}

static int refuse_capital_m(const char *what, const char *text,
			    const char *number)
{
	uint64_t n;

	(void)digits(&number, 1, 12, &n);
	return err_set(KV_EUSAGE,
		       "ambiguous %s '%s': instead of %" PRIu64
		       "M, write %" PRIu64 "min for minutes or %" PRIu64
		       "d for months",
		       what, text, n, n, n * 31);
}

int duration_parse(const char *what, const char *text, uint64_t *seconds)
{
	const char *at = text, *ambiguous = NULL;

	if (!take_duration(&at, seconds, &ambiguous) || *at != '\0')
		return err_set(
			KV_EUSAGE,
			"invalid %s '%s': expected a duration in s, min, "
			"h, d or w, such as 12h or '180 days'",
			what, text);
	return ambiguous != NULL ? refuse_capital_m(what, text, ambiguous) : 0;
}

static bool take_field(const char **at, unsigned width, int min, int max,
		       int *out)
{
	uint64_t n;

	if (!digits(at, width, width, &n))
		return false;
	*out = (int)n;
	return *out >= min && *out <= max;
}

static bool take_clock(const char **at, struct tm *tm)
{
	if (!take_field(at, 2, 0, 23, &tm->tm_hour))
		return false;
	(void)skip(at, ":");
	if (!take_field(at, 2, 0, 59, &tm->tm_min))
		return false;
	if (!skip(at, ":") && !isdigit((unsigned char)**at))
		return true;
	if (!take_field(at, 2, 0, 60, &tm->tm_sec))
		return false;
	skip_fraction(at);
	return true;
}

/* The rest of the text is the zone; without one the time is local. */
static bool apply_zone(const char *at, struct tm *tm, time_t *t)
{
	int sign = *at == '-' ? -1 : 1, hours = 0, minutes = 0;

	if (*at == '\0') {
		*t = mktime(tm);
		return true;
	}
	if (skip(&at, "+-")) {
		if (!take_field(&at, 2, 0, 23, &hours))
			return false;
		if ((skip(&at, ":") || *at != '\0') &&
		    !take_field(&at, 2, 0, 59, &minutes))
			return false;
	} else if (strcasecmp(at, "UTC") == 0) {
		at += 3;
	} else {
		(void)skip(&at, "Zz");
	}
	*t = timegm(tm) - (time_t)sign * (hours * 3600 + minutes * 60);
	return *at == '\0';
}

static bool parse_iso(const char *at, uint64_t *seconds)
{
	struct tm tm = {.tm_isdst = -1}, date;
	time_t t = -1;

	if (!take_field(&at, 4, 1970, 9999, &tm.tm_year))
		return false;
	(void)skip(&at, "-");
	if (!take_field(&at, 2, 1, 12, &tm.tm_mon))
		return false;
	(void)skip(&at, "-");
	if (!take_field(&at, 2, 1, 31, &tm.tm_mday))
		return false;
	tm.tm_year -= 1900;
	tm.tm_mon--;
	date = tm;
	if (timegm(&date) == -1 || date.tm_mday != tm.tm_mday ||
	    (skip(&at, "Tt ") && !take_clock(&at, &tm)))
		return false;
	skip_blanks(&at);
	if (!apply_zone(at, &tm, &t) || t < 0)
		return false;
	*seconds = (uint64_t)t;
	return true;
}

static bool parse_epoch(const char *at, uint64_t *seconds)
{
	if (!skip(&at, "@") || !digits(&at, 1, 11, seconds))
		return false;
	skip_fraction(&at);
	return *at == '\0';
}

static bool parse_relative(const char *at, uint64_t now, uint64_t *seconds,
			   const char **ambiguous)
{
	bool minus = skip(&at, "-");
	uint64_t ago = DAY;

	if (strcasecmp(at, "yesterday") != 0 &&
	    (!take_duration(&at, &ago, ambiguous) ||
	     strcasecmp(at, minus ? "" : "ago") != 0))
		return false;
	*seconds = ago < now ? now - ago : 0;
	return true;
}

/* A cursor of a change stream begins with its position. */
static bool parse_position(const char *at, uint64_t *version)
{
	if (!digits(&at, 1, 19, version))
		return false;
	return *at == '\0' || (skip(&at, ".") && strlen(at) == 16 &&
			       strspn(at, "0123456789abcdef") == 16);
}

int moment_parse(const char *what, const char *text, uint64_t now,
		 struct moment *out)
{
	const char *ambiguous = NULL;

	*out = (struct moment){.kind = MOMENT_TIME};
	if (strcasecmp(text, "now") == 0)
		out->kind = MOMENT_LATEST;
	else if (parse_position(text, &out->value))
		out->kind = MOMENT_POSITION;
	else if (parse_relative(text, now, &out->value, &ambiguous))
		return ambiguous != NULL
			       ? refuse_capital_m(what, text, ambiguous)
			       : 0;
	else if (!parse_epoch(text, &out->value) &&
		 !parse_iso(text, &out->value))
		return err_set(KV_EUSAGE,
			       "invalid %s '%s': expected a time such as "
			       "2026-03-01T12:00:00Z, @1772366400 or '10 "
			       "minutes ago', or a position",
			       what, text);
	return 0;
}
