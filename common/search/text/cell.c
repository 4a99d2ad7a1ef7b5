/*
 * cell.c - see cell.h. Digit groups must have their exact sizes, so that most
 * numbers parse with only one of the two decimal marks.
 */
#include "search/text/cell.h"

#include "search/text/notation.h"

#include <math.h>
#include <strings.h>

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
	if (cell.len != 0 && cell_is_digit(cell.data[cell.len - 1]))
		return notation_is_placeholder(cell);
	take_word(&cell, units); /* accounting formats write "$ -" */
	return notation_is_placeholder(cell_trim(cell));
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
