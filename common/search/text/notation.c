/*
 * notation.c - see notation.h. A filter classifies each string that it reads,
 * so times are parsed here, and not by strptime(3).
 */
#include "search/text/notation.h"

#include "base/bytes.h"

#include <stdcountof.h>
#include <strings.h>

#define NUMERAL_MAX 22u /* bytes; its key must not be cut in the index */
#define TIME_MAX 35u
#define UNIT_LETTERS_MAX 10u
#define DAY 86400

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static bool is_letter(char c)
{
	return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

/* Consumes a run of such bytes. */
static inline struct slice take_run(struct slice *s, bool (*belongs)(char))
{
	struct slice run = slice_of(s->data, 0);

	while (run.len < s->len && belongs(s->data[run.len]))
		run.len++;
	*s = slice_from(*s, run.len);
	return run;
}

static bool take_char(struct slice *s, char c)
{
	if (s->len == 0 || *s->data != c)
		return false;
	*s = slice_from(*s, 1);
	return true;
}

static bool is_word(struct slice s, const char *word)
{
	return s.len != 0 && (*word | 0x20) == (*s.data | 0x20) &&
	       strlen(word) == s.len && strncasecmp(s.data, word, s.len) == 0;
}

bool notation_is_placeholder(struct slice text)
{
	static const char *const words[] = {
		"-",	"--",	"---", "\u2013", "\u2014", "\u2212", ".",
		"..",	"...",	"…",   "?",	 "n/a",	   "#n/a",   "na",
		"n.a.", "(na)", "nan", "null",	 "none",   "\\N",    " "};

	if (text.len > strlen("null"))
		return slice_has_prefix(text, slice_str("0000-00-00"));
	if (text.len == 0 || is_digit(*text.data) ||
	    (is_letter(*text.data) && (*text.data | 0x20) != 'n'))
		return false;
	for (size_t i = 0; i < countof(words); i++)
		if (is_word(text, words[i]))
			return true;
	return false;
}

bool notation_is_numeral(struct slice text)
{
	bool is_negative = take_char(&text, '-');
	struct slice whole = take_run(&text, is_digit);

	if (whole.len == 0 || whole.len + text.len > NUMERAL_MAX)
		return false;
	if (whole.len > 1 && *whole.data == '0')
		return !is_negative && text.len == 0;
	return text.len == 0 ||
	       (take_char(&text, '.') && take_run(&text, is_digit).len != 0 &&
		text.len == 0);
}

/* ---- times ---- */

/* Exactly that many digits, or -1. */
static int take_number(struct slice *s, size_t digits)
{
	int n = 0;

	for (size_t i = 0; i < digits; i++) {
		if (i == s->len || !is_digit(s->data[i]))
			return -1;
		n = (10 * n) + (s->data[i] - '0');
	}
	*s = slice_from(*s, digits);
	return n;
}

/* Month 13 is the next January. Years begin in March here, so that leap days
 * come last. */
static int64_t month_start(int year, int month)
{
	int y = year - (month <= 2), m = (month + 9) % 12;
	int days = (365 * y) + (y / 4) - (y / 100) + (y / 400) +
		   (((153 * m) + 2) / 5);

	return (int64_t)(days - 719468) * DAY;
}

struct time_span notation_year(int year)
{
	int64_t start = month_start(year, 1);

	return (struct time_span){.seconds = start,
				  .length = month_start(year, 13) - start};
}

static bool take_zone(struct slice s, struct time_span *t)
{
	int sign, hours, minutes = 0;

	if (s.len == 0 || is_word(s, "Z") || is_word(s, "UTC") ||
	    is_word(s, "GMT"))
		return true;
	sign = take_char(&s, '-') ? -1 : take_char(&s, '+');
	hours = take_number(&s, 2);
	if (take_char(&s, ':') || s.len != 0)
		minutes = take_number(&s, 2);
	t->zone = sign * ((3600 * hours) + (60 * minutes));
	t->seconds -= t->zone;
	return sign != 0 && hours >= 0 && hours < 24 && minutes >= 0 &&
	       minutes < 60 && s.len == 0;
}

static bool take_clock(struct slice s, struct time_span *t)
{
	int hour = take_number(&s, s.len > 1 && s.data[1] == ':' ? 1 : 2);
	bool has_minutes = take_char(&s, ':');
	int minute = has_minutes ? take_number(&s, 2) : 0;
	int second = take_char(&s, ':') ? take_number(&s, 2) : 0;

	if (hour < 0 || hour > 23 || minute < 0 || minute > 59 || second < 0 ||
	    second > 60)
		return false;
	if (take_char(&s, '.') || take_char(&s, ',')) {
		struct slice fraction = take_run(&s, is_digit);

		for (size_t i = 0; i < 9; i++)
			t->nanoseconds =
				(10 * t->nanoseconds) +
				(i < fraction.len
					 ? (uint32_t)(fraction.data[i] - '0')
					 : 0);
	}
	take_char(&s, ' ');
	if (s.len >= 2 && hour <= 12 &&
	    (is_word(slice_of(s.data, 2), "am") ||
	     is_word(slice_of(s.data, 2), "pm"))) {
		hour = (hour % 12) + ((*s.data | 0x20) == 'p' ? 12 : 0);
		s = slice_from(s, 2);
		take_char(&s, ' ');
	}
	t->seconds += (3600 * hour) + (60 * minute) + second;
	t->length = has_minutes ? 0 : 3600;
	return take_zone(s, t);
}

bool notation_time(struct slice text, struct time_span *out)
{
	int year, month, day;
	char mark;

	if (text.len < strlen("2026-03") || text.len > TIME_MAX ||
	    (text.data[4] != '-' && text.data[4] != '/'))
		return false;
	mark = text.data[4];
	year = take_number(&text, 4);
	month = take_char(&text, mark) ? take_number(&text, 2) : -1;
	if (year < 1 || month < 1 || month > 12)
		return false;
	*out = (struct time_span){.seconds = month_start(year, month)};
	out->length = month_start(year, month + 1) - out->seconds;
	if (text.len == 0)
		return true;
	day = take_char(&text, mark) ? take_number(&text, 2) : -1;
	if (day < 1 || day > out->length / DAY)
		return false;
	out->seconds += (int64_t)(day - 1) * DAY;
	out->length = DAY;
	return text.len == 0 ||
	       ((take_char(&text, 'T') || take_char(&text, ' ')) &&
		take_clock(text, out));
}

/* ---- figures ---- */

static bool is_calendar_name(struct slice word)
{
	static const char names[][12] = {
		"january",  "february", "march",    "april",	 "may",
		"june",	    "july",	"august",   "september", "october",
		"november", "december", "monday",   "tuesday",	 "wednesday",
		"thursday", "friday",	"saturday", "sunday"};
	uint32_t head;

	if (word.len < 3)
		return false;
	head = (uint32_t)(word.data[0] | word.data[1] << 8 |
			  word.data[2] << 16 | 0x202020);
	for (size_t i = 0; i < countof(names); i++)
		if ((get_le32(names[i]) & 0xffffff) == head &&
		    (word.len == 3 || word.len == strlen(names[i]) ||
		     is_word(word, "sept")) &&
		    strncasecmp(names[i], word.data, word.len) == 0)
			return true;
	return false;
}

static bool is_punctuation(char c)
{
	return !is_digit(c) && !is_letter(c);
}

static bool is_no_digit(char c)
{
	return !is_digit(c);
}

static bool is_no_letter(char c)
{
	return !is_letter(c);
}

/* Whether its first word is a month or a weekday, and no other word follows. */
static bool names_date(struct slice s)
{
	take_run(&s, is_no_letter);
	if (!is_calendar_name(take_run(&s, is_letter)))
		return false;
	take_run(&s, is_punctuation);
	return s.len == 0 || is_digit(*s.data) ||
	       is_calendar_name(take_run(&s, is_letter));
}

/* The digits of the year if a date in numbers begins with it, and else 1; or 0
 * for other text. */
static size_t numeric_date(struct slice s)
{
	size_t first = take_run(&s, is_digit).len, second, third;
	char mark;

	if (s.len == 0 || first == 0 || first == 3 || first > 4)
		return 0;
	mark = *s.data;
	if (mark != '/' && mark != '.' && mark != '-')
		return 0;
	s = slice_from(s, 1);
	second = take_run(&s, is_digit).len;
	if (s.len == 0)
		return first <= 2 && second == 4 && mark != '.';
	third = take_char(&s, mark) ? take_run(&s, is_digit).len : 0;
	if (second == 0 || second > 2 || third == 0 || take_char(&s, mark))
		return 0;
	if (first == 4)
		return third <= 2 ? first : 0;
	return third == 2 || third == 4;
}

static bool is_name_byte(char c)
{
	return is_letter(c) || (signed char)c < 0;
}

static bool is_date_mark(char c)
{
	return c == ' ' || c == '.' || c == '-';
}

/* Like 15 Mär 2026, in any language. */
static bool has_month_inside(struct slice s)
{
	size_t day = take_run(&s, is_digit).len;

	return day != 0 && day <= 2 && take_run(&s, is_date_mark).len != 0 &&
	       take_run(&s, is_name_byte).len >= 3 &&
	       take_run(&s, is_date_mark).len != 0 &&
	       take_run(&s, is_digit).len == 4;
}

bool notation_is_date(struct slice figure)
{
	return numeric_date(figure) != 0 || names_date(figure) ||
	       has_month_inside(figure);
}

bool notation_is_figure(struct slice text)
{
	struct slice rest = text, before, unit;

	if (text.len > FIGURE_MAX)
		return false;
	before = take_run(&rest, is_no_digit);
	if (rest.len == 0)
		return false;
	if (notation_is_date(text))
		return true;
	/* Letters before the digits are a currency, as in CA$5 or USD 5. */
	unit = take_run(&before, is_letter);
	if (unit.len != 0 && !take_char(&before, '$') &&
	    (unit.len != 3 || unit.data[2] > 'Z' || !take_char(&before, ' ')))
		return false;
	if (take_run(&before, is_punctuation).len > strlen("-(€ ") ||
	    before.len != 0)
		return false;
	take_run(&rest, is_no_letter);
	unit = take_run(&rest, is_letter);
	take_run(&rest, is_punctuation);
	return unit.len <= UNIT_LETTERS_MAX && rest.len == 0;
}

bool notation_has_shape_of(struct slice a, struct slice b)
{
	for (size_t i = 0; i < a.len && a.len == b.len; i++)
		if (is_digit(a.data[i]) ? !is_digit(b.data[i])
					: a.data[i] != b.data[i])
			return false;
	return a.len == b.len;
}

bool notation_is_aligned(struct slice a, struct slice b)
{
	return a.len != 0 && *a.data != '-' && *a.data != '(' &&
	       notation_has_shape_of(a, b) && numeric_date(a) != 1 &&
	       !names_date(a) && !has_month_inside(a) &&
	       (memchr(a.data, ':', a.len) == NULL ||
		(a.data[a.len - 1] | 0x20) != 'm');
}
