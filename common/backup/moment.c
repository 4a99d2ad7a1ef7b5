/*
 * moment.c - see moment.h.
 */
#include "backup/moment.h"

#include "base/err.h"
#include "base/parse.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define HOUR 3600u
#define DAY 86400u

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

/* A local time occurs twice if the zone's offset shrinks, so each of the
 * offsets around it is tried. *again gets the later instant. */
static time_t from_local(struct tm *tm, uint64_t *again)
{
	struct tm fields = *tm;
	time_t wall = timegm(&fields), found[2];
	unsigned n = 0;

	tzset();
	for (int side = -1; side <= 1; side += 2) {
		time_t t = wall + (side * (time_t)DAY);
		struct tm near, there;

		if (localtime_r(&t, &near) == NULL)
			continue;
		t = wall - near.tm_gmtoff;
		if (localtime_r(&t, &there) != NULL &&
		    there.tm_gmtoff == near.tm_gmtoff)
			found[n++] = t;
	}
	if (n < 2 || found[0] == found[1])
		return mktime(tm);
	*again = (uint64_t)found[1];
	return found[0];
}

/* The rest of the text is the zone; without one the time is local. */
static bool apply_zone(const char *at, struct tm *tm, time_t *t,
		       uint64_t *again)
{
	int sign = *at == '-' ? -1 : 1, hours = 0, minutes = 0;

	if (*at == '\0') {
		*t = from_local(tm, again);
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

static bool parse_iso(const char *at, struct moment *out)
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
	if (!apply_zone(at, &tm, &t, &out->again) || t < 0)
		return false;
	out->value = (uint64_t)t;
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
	uint64_t ago = 1000 * (uint64_t)DAY;

	if (strcasecmp(at, "yesterday") != 0 &&
	    (!duration_take(&at, &ago, ambiguous) ||
	     strcasecmp(at, minus ? "" : "ago") != 0))
		return false;
	*seconds = ago / 1000 < now ? now - ago / 1000 : 0;
	return true;
}

/* A cursor of a change stream begins with its position and 16 digits. */
static bool parse_position(const char *at, uint64_t *version)
{
	if (!digits(&at, 1, 19, version))
		return false;
	return *at == '\0' || (skip(&at, ".") && strcspn(at, ".") == 16 &&
			       at[strspn(at, "0123456789abcdef.")] == '\0');
}

static bool parse_marked(const char *text, const char *mark, uint64_t *number)
{
	return strncmp(text, mark, strlen(mark)) == 0 &&
	       parse_position(text + strlen(mark), number);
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
	else if (parse_marked(text, MOMENT_FILE_MARK, &out->value))
		out->kind = MOMENT_FILE;
	else if (parse_marked(text, MOMENT_UNDO_MARK, &out->value))
		out->kind = MOMENT_UNDO;
	else if (parse_relative(text, now, &out->value, &ambiguous))
		out->is_relative = true;
	else if (!parse_epoch(text, &out->value) && !parse_iso(text, out))
		return err_set(KV_EUSAGE,
			       "invalid %s '%s': expected a time such as "
			       "2026-03-01T12:00:00Z, @1772366400 or '10 "
			       "minutes ago', a position, undo:N or file:N",
			       what, text);
	return out->is_relative && ambiguous != NULL
		       ? duration_refuse_capital_m(what, text, ambiguous)
		       : 0;
}

int moment_choose(struct moment *m, unsigned *choice)
{
	char first[TIME_TEXT_MAX], second[TIME_TEXT_MAX];

	if (m->again == 0)
		return 0;
	if (*choice != 1 && *choice != 2)
		return err_set(KV_EUSAGE,
			       "that local time occurs twice: write --choice 1 "
			       "for %s, --choice 2 for %s",
			       time_text(m->value, first),
			       time_text(m->again, second));
	if (*choice == 2)
		m->value = m->again;
	m->again = *choice = 0;
	return 0;
}
