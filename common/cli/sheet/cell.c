/*
 * cell.c - see cell.h. Digit groups must have their exact sizes, so that most
 * numbers parse with only one of the two decimal marks.
 */
#include "cli/sheet/cell.h"

#include <math.h>
#include <strings.h>
#include <time.h>

#define SPACES " ", "\u00a0", "\u202f", "\u2009"

static const char *const spaces[] = {SPACES, "\t", NULL};
static const char *const separators[] = {",", ".", "'", "\u2019", SPACES, NULL};
static const char *const dashes[] = {"-", "\u2212", "\u2013", NULL};
static const char *const units[] = {
	"%",   "$",   "€",   "£",   "¥",   "￥",  "₹",	 "₩",	"₽",
	"₺",   "₪",   "R$",  "US$", "zł",  "Kč",  "kr.", "kr",	"Fr.",
	"Rs.", "USD", "EUR", "GBP", "CHF", "JPY", "CNY", "INR", "CAD",
	"AUD", "SEK", "NOK", "DKK", "PLN", NULL};

/* Consumes and returns the first of the words that *s begins with; or NULL. */
static inline const char *take_word(struct slice *s, const char *const *words)
{
	if (s->len == 0 || cell_is_digit(*s->data))
		return NULL;
	for (; *words != NULL; words++)
		if (**words == *s->data &&
		    slice_has_prefix(*s, slice_str(*words))) {
			*s = slice_from(*s, strlen(*words));
			return *words;
		}
	return NULL;
}

static bool take_char(struct slice *s, char c)
{
	if (s->len == 0 || *s->data != c)
		return false;
	*s = slice_from(*s, 1);
	return true;
}

static inline struct slice take_digits(struct slice *s)
{
	struct slice digits = slice_of(s->data, 0);

	while (digits.len < s->len && cell_is_digit(s->data[digits.len]))
		digits.len++;
	*s = slice_from(*s, digits.len);
	return digits;
}

struct slice cell_trim(struct slice cell)
{
	if (cell.len != 0 && (signed char)cell.data[0] > ' ' &&
	    (signed char)cell.data[cell.len - 1] > ' ')
		return cell;
	while (take_word(&cell, spaces) != NULL)
		;
	for (size_t n = 1; n <= 3 && n <= cell.len; n++) {
		struct slice tail = slice_from(cell, cell.len - n);

		if (take_word(&tail, spaces) != NULL && tail.len == 0) {
			cell.len -= n;
			n = 0;
		}
	}
	return cell;
}

static bool is_one_of(struct slice cell, const char *const *words)
{
	if (cell.len == 0 || cell_is_digit(*cell.data))
		return false;
	for (; *words != NULL; words++)
		if ((**words | 0x20) == (*cell.data | 0x20) &&
		    strlen(*words) == cell.len &&
		    strncasecmp(cell.data, *words, cell.len) == 0)
			return true;
	return false;
}

bool cell_is_placeholder(struct slice cell)
{
	static const char *const words[] = {
		"-",	"--",	"---", "\u2013", "\u2014", "\u2212", ".",
		"..",	"...",	"…",   "?",	 "n/a",	   "#n/a",   "na",
		"n.a.", "(na)", "nan", "null",	 "none",   "\\N",    NULL};

	if (cell.len != 0 && cell_is_digit(cell.data[cell.len - 1]))
		return false;
	take_word(&cell, units); /* accounting formats write "$ -" */
	return is_one_of(cell_trim(cell), words);
}

bool cell_is_total(struct slice cell)
{
	static const char *const words[] = {"total",
					    "totals",
					    "subtotal",
					    "grand total",
					    "sum",
					    "summe",
					    "gesamt",
					    "insgesamt",
					    "gesamtergebnis",
					    "total général",
					    "total general",
					    "totale",
					    "totaal",
					    "Итого",
					    "合计",
					    "合計",
					    NULL};

	cell.len -= cell.len != 0 && cell.data[cell.len - 1] == ':';
	return is_one_of(cell, words);
}

bool cell_names_total(struct slice cell)
{
	static const char *const others[] = {"ergebnis",   "zwischensumme",
					     "result",	   "sub-total",
					     "sous-total", NULL};

	if (cell_is_total(cell))
		return false;
	for (size_t from = 0, to = 0; to <= cell.len; to++) {
		struct slice word = slice_of(cell.data + from, to - from);

		if (to < cell.len && strchr(" (),", cell.data[to]) == NULL)
			continue;
		if (cell_is_total(word) || is_one_of(word, others))
			return true;
		from = to + 1;
	}
	return false;
}

/* ---- numbers ---- */

/* The sign and the unit may be on either side of the digits, in any order. */
static void take_affixes(struct slice *s, struct cell_number *n, bool leading)
{
	size_t before;

	if (s->len == 0 || cell_is_digit(*s->data))
		return;
	do {
		before = s->len;
		if (n->sign == 0 && take_word(s, dashes) != NULL)
			n->sign = '-';
		if (n->sign == 0 && leading && take_char(s, '+'))
			n->sign = '+';
		if (n->sign == 0 && leading && take_char(s, '('))
			n->sign = '(';
		if (n->unit == NULL)
			n->unit = take_word(s, units);
		take_word(s, spaces);
	} while (s->len != before);
}

/* Groups have three digits; in India, all but the last have two. */
static bool take_integer(struct slice *s, char mark, struct cell_number *n)
{
	size_t first, inner = 0, last = 0;

	n->integer = take_digits(s);
	n->digits = first = n->integer.len;
	for (;;) {
		struct slice rest = *s;
		const char *separator = take_word(&rest, separators);
		size_t len = take_digits(&rest).len;

		if (separator == NULL || *separator == mark || len == 0)
			break;
		if ((last != 0 && *separator != n->separator) ||
		    (inner != 0 && last != inner))
			return false;
		n->separator = *separator;
		n->digits += len;
		n->integer.len += s->len - rest.len;
		inner = last;
		last = len;
		*s = rest;
	}
	if (last == 0)
		return true;
	if (last != 3 || first == 0 || *n->integer.data == '0')
		return false;
	return inner == 2 ? first <= 2 && n->separator == ','
			  : first <= 3 && (inner == 0 || inner == 3);
}

bool cell_number_parse(struct slice cell, char mark, struct cell_number *out)
{
	struct slice rest;

	*out = (struct cell_number){0};
	take_affixes(&cell, out, true);
	if (!take_integer(&cell, mark, out))
		return false;
	if (take_char(&cell, mark)) {
		out->fraction = take_digits(&cell);
		if (out->fraction.len == 0)
			return false;
	} else if (out->digits == 0) {
		return false;
	}
	rest = cell;
	if (take_char(&rest, 'e') || take_char(&rest, 'E')) {
		if (!take_char(&rest, '+'))
			take_char(&rest, '-');
		if (take_digits(&rest).len != 0)
			bytes_take(&cell, cell.len - rest.len, &out->exponent);
	}
	take_affixes(&cell, out, false);
	if (out->sign == '(' && !take_char(&cell, ')'))
		return false;
	take_affixes(&cell, out, false);
	return cell.len == 0 && (out->separator == 0 || out->exponent.len == 0);
}

static bool is_negative(const struct cell_number *n)
{
	return n->sign == '-' || n->sign == '(';
}

void cell_number_write(struct buf *out, const struct cell_number *n)
{
	struct slice integer = n->integer;

	if (is_negative(n))
		buf_append_char(out, '-');
	while (take_char(&integer, '0'))
		;
	if (integer.len == 0)
		buf_append_char(out, '0');
	do
		buf_append_slice(out, take_digits(&integer));
	while (take_word(&integer, separators) != NULL);
	if (n->fraction.len != 0)
		buf_append_char(out, '.');
	buf_append_slice(out, n->fraction);
	buf_append_slice(out, n->exponent);
}

double cell_number_value(const struct cell_number *n)
{
	double integer = 0, fraction = 0;

	if (n->exponent.len != 0)
		return (double)NAN;
	for (size_t i = 0; i < n->integer.len; i++)
		if (cell_is_digit(n->integer.data[i]))
			integer = 10 * integer + (n->integer.data[i] - '0');
	for (size_t i = n->fraction.len; i != 0; i--)
		fraction = (fraction + (n->fraction.data[i - 1] - '0')) / 10;
	return is_negative(n) ? -integer - fraction : integer + fraction;
}

/* ---- dates ---- */

struct date_field {
	int value;
	size_t digits; /* 0: the name of a month */
};

bool cell_is_iso_date(struct slice cell)
{
	static const char pattern[] = "0000-00-00";

	for (size_t i = 0; i < cell.len && pattern[i] != '\0'; i++)
		if (pattern[i] !=
		    (cell_is_digit(cell.data[i]) ? '0' : cell.data[i]))
			return false;
	return cell.len == strlen("0000-00") || cell.len >= strlen(pattern);
}

/* strptime() takes long to find that out. */
static bool begins_with_month(const char *text)
{
	static const char names[] = "janfebmaraprmayjunjulaugsepoctnovdec";

	for (const char *name = names; *name != '\0'; name += 3)
		if (*name == (*text | 0x20) && strncasecmp(name, text, 3) == 0)
			return true;
	return false;
}

/* Consumes a field and the punctuation before it. *s ends with a NUL. */
static bool take_field(struct slice *s, struct date_field *out)
{
	struct slice rest =
		slice_from(*s, *s->data < '0' ? strspn(s->data, "-/., ") : 0);
	struct slice digits = take_digits(&rest);

	*out = (struct date_field){.digits = digits.len};
	if (digits.len == 3 || digits.len > 4)
		return false;
	for (size_t i = 0; i < digits.len; i++)
		out->value = 10 * out->value + (digits.data[i] - '0');
	if (digits.len == 0) {
		struct tm tm = {0};
		const char *end = begins_with_month(rest.data)
					  ? strptime(rest.data, "%b", &tm)
					  : NULL;

		if (end == NULL)
			return false;
		out->value = tm.tm_mon + 1;
		rest = slice_str(end);
	}
	*s = rest;
	return true;
}

static bool format_date(struct tm date, const char *time, char *iso)
{
	static const char *const formats[] = {"", "%R", "%T", "%I:%M %p", "%r"};
	struct tm tm = date;

	if (timegm(&tm) == -1 || tm.tm_mon != date.tm_mon ||
	    tm.tm_mday != date.tm_mday)
		return false;
	for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++) {
		const char *end =
			strptime(time + strspn(time, ", T"), formats[i], &tm);

		if (end != NULL && *end == '\0')
			return strftime(iso, CELL_DATE_MAX,
					i == 0 ? "%F" : "%F %T", &tm) != 0;
	}
	return false;
}

bool cell_date_parse(struct slice cell, bool day_first, char iso[CELL_DATE_MAX])
{
	struct date_field f[3], year, month, day = {1, 2};
	char text[48] = "";
	size_t n = 0;

	if (cell.len < 6 || cell.len >= sizeof(text))
		return false;
	cell.data = memcpy(text, cell.data, cell.len);
	while (n < 3 && take_field(&cell, &f[n]))
		n++;
	if (n < 2)
		return false;
	if (f[0].digits == 4) {
		year = f[0];
		month = f[1];
		day = n == 3 ? f[2] : day;
	} else {
		day_first = n == 3 && f[0].digits != 0 &&
			    (day_first || f[1].digits == 0);
		year = f[n - 1];
		month = f[day_first];
		day = n == 3 ? f[!day_first] : day;
	}
	if (year.digits == 2 && n == 3) {
		/* 1.2.10 is a version, and 1,2,10 a list. */
		if (month.digits != 0 && strpbrk(text, "/-") == NULL &&
		    (text[2] != '.' || text[5] != '.'))
			return false;
		year.value += year.value < 69 ? 2000 : 1900; /* as in POSIX */
	}
	if (year.value < 1000 || year.value > 2999 || day.digits == 0 ||
	    (n == 2 && cell.len != 0) ||
	    !format_date((struct tm){.tm_year = year.value - 1900,
				     .tm_mon = month.value - 1,
				     .tm_mday = day.value},
			 cell.data, iso))
		return false;
	if (n == 2)
		iso[strlen("2026-12")] = '\0';
	return true;
}
