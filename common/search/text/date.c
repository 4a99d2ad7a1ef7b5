/*
 * date.c - see date.h.
 */
#include "search/text/date.h"

#include "search/text/notation.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define CELL_MAX 64u

/* A two-digit year from here to 68 may as well be in the last century. */
#define SHORT_YEAR_MAX 2035

/* With two formats, the first has the month first. */
static const struct date_format {
	const char *formats[2];
	enum { DAY, MONTH, WITH_TIME } extent;
} dates[] = {
	{{"%m/%d/%Y", "%d/%m/%Y"}, DAY},
	{{"%m.%d.%Y", "%d.%m.%Y"}, DAY},
	{{"%m-%d-%Y", "%d-%m-%Y"}, DAY},
	{{"%m/%d/%y", "%d/%m/%y"}, DAY},
	{{"%m.%d.%y", "%d.%m.%y"}, DAY},
	{{"%m-%d-%y", "%d-%m-%y"}, DAY},
	{{"%Y-%m-%d"}, DAY},
	{{"%Y/%m/%d"}, DAY},
	{{"%Y.%m.%d"}, DAY},
	{{"%Y%m%d"}, DAY},
	{{"%d %b %Y"}, DAY},
	{{"%d %bt %Y"}, DAY}, /* Sept */
	{{"%bt %d, %Y"}, DAY},
	{{"%d. %b %Y"}, DAY},
	{{"%d %b, %Y"}, DAY},
	{{"%d-%b-%Y"}, DAY},
	{{"%d/%b/%Y"}, DAY},
	{{"%Y-%b-%d"}, DAY},
	{{"%b %d, %Y"}, DAY},
	{{"%b. %d, %Y"}, DAY},
	{{"%b %d %Y"}, DAY},
	{{"%b-%d-%Y"}, DAY},
	{{"%d %b %y"}, DAY},
	{{"%d-%b-%y"}, DAY},
	{{"%b %d %T %Y"}, WITH_TIME},
	{{"%b %d %T UTC %Y"}, WITH_TIME},
	{{"%b %d %T %z %Y"}, WITH_TIME},
	{{"%b %Y"}, MONTH},
	{{"%b-%Y"}, MONTH},
	{{"%Y/%m"}, MONTH},
	{{"%m/%Y"}, MONTH},
};

static const char *const times[] = {"%I:%M:%S %p", "%I:%M %p", "%T", "%R"};

/* A mark, unless it is NUL, and two digits. With strftime(3), an import of
 * dates would take a third longer. */
static char *put_field(char *to, char mark, int value)
{
	if (mark != '\0')
		*to++ = mark;
	*to++ = (char)('0' + (value / 10));
	*to++ = (char)('0' + (value % 10));
	*to = '\0';
	return to;
}

static char *put_clock(char *to, const struct tm *tm)
{
	to = put_field(to, ' ', tm->tm_hour);
	return put_field(put_field(to, ':', tm->tm_min), ':', tm->tm_sec);
}

/* Replaces the name of a zone. The caller checks the result. */
static const char *read_zone(const char *text, char room[8])
{
	static const char *const zones[][2] = {
		{"GMT", "Z"},	   {"UTC", "Z"},     {"CET", "+0100"},
		{"CEST", "+0200"}, {"EST", "-0500"}, {"EDT", "-0400"},
		{"CST", "-0600"},  {"CDT", "-0500"}, {"MST", "-0700"},
		{"MDT", "-0600"},  {"PST", "-0800"}, {"PDT", "-0700"}};

	for (size_t i = 0; *text != '\0' && i < countof(zones); i++)
		if (strcmp(text, zones[i][0]) == 0)
			return zones[i][1];
	if (strncmp(text, "GMT", 3) != 0 && strncmp(text, "UTC", 3) != 0)
		return text;
	if (strlen(text) != strlen("GMT+1"))
		return text + 3;
	(void)snprintf(room, 8, "%c0%c00", text[3], text[4]);
	return room;
}

/* Parses all that follows a date, and appends it to `iso`. */
static bool read_time(const char *text, char *iso, size_t size)
{
	if (strchr(" ,T:", *text) == NULL)
		return false;
	text += strspn(text, " ,T:");
	text += strncmp(text, "at ", 3) == 0 ? 3 : 0;
	/* The first two have AM or PM. */
	for (size_t i = strpbrk(text, "Mm") != NULL ? 0 : 2; i < countof(times);
	     i++) {
		struct tm tm = {0};
		const char *rest = strptime(text, times[i], &tm);
		char zone[8];
		int fraction;

		if (rest == NULL || *rest == ':')
			continue;
		fraction = *rest == '.'
				   ? 1 + (int)strspn(rest + 1, "0123456789")
				   : 0;
		text = rest + fraction + strspn(rest + fraction, " ");
		text = read_zone(text, zone);
		if (strlen(" 00:00:00") + (size_t)fraction + strlen(text) >=
		    size)
			return false;
		iso = mempcpy(put_clock(iso, &tm), rest, (size_t)fraction);
		memcpy(iso, text, strlen(text) + 1);
		return true;
	}
	return false;
}

static bool read_date(const struct date_format *f, const char *format,
		      const char *text, char iso[DATE_TEXT_MAX])
{
	struct tm tm = {.tm_mday = 1};
	const char *rest = strptime(text, format, &tm);
	struct time_span unused;
	char *to;

	if (rest == NULL || tm.tm_year < 1000 - 1900 ||
	    tm.tm_year > 2999 - 1900 || (f->extent != DAY && *rest != '\0'))
		return false;
	to = put_field(iso, '\0', (tm.tm_year + 1900) / 100);
	to = put_field(to, '\0', (tm.tm_year + 1900) % 100);
	to = put_field(to, '-', tm.tm_mon + 1);
	if (f->extent != MONTH)
		to = put_field(to, '-', tm.tm_mday);
	if (f->extent == WITH_TIME)
		to = put_clock(to, &tm);
	if (f->extent == WITH_TIME && strstr(format, "%z") != NULL)
		to += strftime(to, sizeof("+0000"), "%z", &tm);
	return (*rest == '\0' ||
		read_time(rest, to, DATE_TEXT_MAX - (size_t)(to - iso))) &&
	       notation_time(slice_str(iso), &unused);
}

static enum date_reading judge(const struct date_format *f, const char *format,
			       const char *text, const char *iso)
{
	if (strchr(format, 'y') != NULL &&
	    strtol(iso, NULL, 10) >= SHORT_YEAR_MAX)
		return DATE_DOUBTFUL;
	if (strchr(format, 'b') != NULL)
		return DATE_CERTAIN;
	/* In 26/03/15, the year may be first. */
	if (format[1] == 'd' && format[2] != '.' &&
	    strchr(format, 'y') != NULL && strtol(text, NULL, 10) > 12)
		return DATE_DOUBTFUL;
	/* 2026.1.2 and 1.2.10 are versions. */
	if (f->extent == MONTH ||
	    (format[2] == '.' && strchr(format, 'y') != NULL &&
	     strlen(text) < 8) ||
	    (format[1] == 'Y' && format[2] != '/' && strlen(text) < 10))
		return DATE_DOUBTFUL;
	return f->formats[1] != NULL ? DATE_ORDERED : DATE_CERTAIN;
}

enum date_reading date_parse(struct date_reader *r, struct slice cell,
			     bool day_first, char iso[DATE_TEXT_MAX])
{
	char copy[CELL_MAX] = "";
	const char *text = copy, *after;
	struct tm unused;

	if (cell.len < strlen("1/2/26") || cell.len >= sizeof(copy))
		return DATE_NONE;
	memcpy(copy, cell.data, cell.len);
	if (isalpha((unsigned char)*text) &&
	    (after = strptime(text, "%a", &unused)) != NULL)
		text = after + strspn(after, ",. ");
	for (size_t n = 0; n < countof(dates); n++) {
		size_t i = (r->date + n) % countof(dates);
		const struct date_format *f = &dates[i];
		bool is_second = day_first && f->formats[1] != NULL;

		if (read_date(f, f->formats[is_second], text, iso)) {
			r->date = (unsigned char)i;
			return judge(f, f->formats[is_second], text, iso);
		}
		/* It has this format, in the other order. */
		if (f->formats[1] != NULL &&
		    read_date(f, f->formats[!is_second], text, iso))
			break;
	}
	return DATE_NONE;
}

void date_parse_both(struct date_reader *r, struct slice cell,
		     enum date_reading as[2], char iso[2][DATE_TEXT_MAX])
{
	as[1] = date_parse(r, cell, true, iso[1]);
	as[0] = as[1];
	if (as[1] == DATE_CERTAIN)
		memcpy(iso[0], iso[1], DATE_TEXT_MAX);
	/* Nobody writes the month first with dots. */
	else if (as[1] != DATE_NONE &&
		 (cell.data[1] == '.' || cell.data[2] == '.'))
		as[0] = DATE_NONE;
	else
		as[0] = date_parse(r, cell, false, iso[0]);
}
