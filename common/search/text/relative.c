/*
 * relative.c - see relative.h.
 */
#include "search/text/relative.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/parse.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <strings.h>
#include <sys/param.h>
#include <time.h>

constexpr size_t RELATIVE_MAX = 48;
constexpr int64_t DAY = 86400;

/* How long ago. */
struct time_offset {
	bool is_day;
	int days, months;
	uint64_t ms;
};

static bool parse_days(const char *text, struct time_offset *out)
{
	static const struct {
		const char *unit;
		int days, months;
	} units[] = {
		{"d", 1, 0},	  {"day", 1, 0},    {"days", 1, 0},
		{"w", 7, 0},	  {"week", 7, 0},   {"weeks", 7, 0},
		{"month", 0, 1},  {"months", 0, 1}, {"year", 0, 12},
		{"years", 0, 12},
	};
	const size_t digits = strspn(text, "0123456789");
	const char *unit = text + digits + strspn(text + digits, " ");
	const size_t len = strcspn(unit, " ");
	int n = 0;

	if (digits == 0 || digits > 6 || strcasecmp(unit + len, " ago") != 0)
		return false;
	for (size_t i = 0; i < digits; i++)
		n = (10 * n) + (text[i] - '0');
	for (size_t i = 0; i < countof(units); i++)
		if (strlen(units[i].unit) == len &&
		    strncasecmp(units[i].unit, unit, len) == 0) {
			*out = (struct time_offset){true, n * units[i].days,
						    n * units[i].months, 0};
			return true;
		}
	return false;
}

static bool parse_offset(struct slice written, struct time_offset *out)
{
	static const char *const days[] = {"tomorrow", "today", "yesterday"};
	char text[RELATIVE_MAX] = "";
	const char *at = text, *ambiguous = nullptr;

	*out = (struct time_offset){};
	if (written.len >= sizeof(text) ||
	    memchr(written.data, '\0', written.len) != nullptr)
		return false;
	memcpy(text, written.data, written.len);
	for (size_t i = 0; i < countof(days); i++)
		if (strcasecmp(text, days[i]) == 0) {
			*out = (struct time_offset){true, .days = (int)i - 1};
			return true;
		}
	return strcasecmp(text, "now") == 0 || parse_days(text, out) ||
	       (duration_take(&at, &out->ms, &ambiguous) &&
		ambiguous == nullptr && strcasecmp(at, "ago") == 0);
}

/* A month before 31 March is the last day of February. */
static void go_back(struct tm *date, struct time_offset ago)
{
	struct tm last = {.tm_year = date->tm_year,
			  .tm_mon = date->tm_mon - ago.months + 1};

	(void)timegm(&last);
	last.tm_mday = MIN(last.tm_mday, date->tm_mday) - ago.days;
	(void)timegm(&last);
	*date = last;
}

static void append_midnight(struct buf *out, struct tm date, int days_later)
{
	struct tm tm = {.tm_year = date.tm_year,
			.tm_mon = date.tm_mon,
			.tm_mday = date.tm_mday + days_later,
			.tm_isdst = -1};
	char text[RELATIVE_MAX];

	(void)mktime(&tm);
	buf_append(out, text,
		   strftime(text, sizeof(text), "%4Y-%m-%dT%T%z", &tm));
}

void relative_add(struct buf *calendar, struct slice text)
{
	char clock[RELATIVE_MAX];
	struct time_offset ago;
	struct tm tm = {};
	uint64_t ms;
	time_t seconds;

	if (text.len == 0 || !parse_offset(text, &ago))
		return;
	ms = clock_wall_ms();
	ms -= MIN(ms, ago.ms);
	seconds = (time_t)(ms / 1000);
	buf_printf(calendar, "%s%.*s=", calendar->len != 0 ? "," : "",
		   (int)text.len, text.data);
	if (!ago.is_day) {
		(void)gmtime_r(&seconds, &tm);
		(void)strftime(clock, sizeof(clock), "%FT%T", &tm);
		buf_printf(calendar, "%s.%03" PRIu64 "Z", clock, ms % 1000);
		return;
	}
	tzset();
	(void)localtime_r(&seconds, &tm);
	go_back(&tm, ago);
	append_midnight(calendar, tm, 0);
	buf_append_char(calendar, '/');
	append_midnight(calendar, tm, 1);
}

static struct slice take_until(struct slice *list, char separator)
{
	struct slice part = slice_of(list->data, 0);

	while (part.len < list->len && list->data[part.len] != separator)
		part.len++;
	*list = slice_from(*list, part.len + (part.len < list->len));
	return part;
}

static bool look_up(struct slice calendar, struct slice text,
		    struct relative_time *out)
{
	while (calendar.len != 0) {
		struct slice entry = take_until(&calendar, ',');
		struct time_span from, to;

		if (!slice_eq(take_until(&entry, '='), text) ||
		    !notation_time(take_until(&entry, '/'), &from))
			continue;
		*out = (struct relative_time){.span = from};
		if (!notation_time(entry, &to))
			return true;
		*out = (struct relative_time){
			{.seconds = from.seconds + from.zone, .length = DAY},
			from.seconds,
			to.seconds};
		/* Where the clocks skip midnight, the day begins later. */
		out->span.seconds -= (out->span.seconds % DAY + DAY) % DAY;
		return true;
	}
	return false;
}

int relative_read(struct slice calendar, struct slice text,
		  struct relative_time *out)
{
	struct buf own = {};
	int r;

	relative_add(&own, text);
	if (own.len == 0 || buf_failed(&own))
		r = buf_failed(&own) ? err_no_memory("a time") : 0;
	else if (look_up(calendar.len != 0 ? calendar : buf_slice(&own), text,
			 out))
		r = 1;
	else
		r = err_set(KV_EDATA,
			    "the calendar has no valid entry for '%.*s'",
			    (int)text.len, text.data);
	buf_release(&own);
	return r;
}
