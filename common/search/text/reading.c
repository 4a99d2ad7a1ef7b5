/*
 * reading.c - see reading.h.
 */
#include "search/text/reading.h"

#include "search/text/cell.h"
#include "search/text/date.h"

#include <stdio.h>

/* A longer text is an identifier. */
constexpr size_t CELL_MAX = 63;
static_assert(CELL_MAX + sizeof("-0.00") <= READING_MAX &&
	      DATE_TEXT_MAX <= READING_MAX);

static void add(struct readings *r, struct slice text)
{
	(void)snprintf(r->texts[r->n++], READING_MAX, "%.*s", (int)text.len,
		       text.data);
}

/* Without memory there is no reading, so the text is compared as it is. */
static void add_number(struct readings *r, const struct cell_number *n,
		       bool is_percent)
{
	struct buf text = {}, key = {};

	cell_number_write(&text, n);
	if (is_percent) {
		buf_append_str(&text, "e-2");
		(void)scalar_of_number(&key, buf_slice(&text));
		text.len = 0;
		(void)scalar_write(&text, buf_slice(&key));
	}
	if (!buf_failed(&text) && !buf_failed(&key))
		add(r, buf_slice(&text));
	buf_release(&text);
	buf_release(&key);
}

static bool read_number(struct readings *r, struct slice text)
{
	struct cell_number point, comma;
	const bool has_point = cell_number_parse(text, '.', &point);
	const bool has_comma = cell_number_parse(text, ',', &comma);
	const struct cell_number *n = has_point ? &point : &comma;

	if (!has_point && !has_comma)
		return false;
	if (n->digits > 1 && *n->integer.data == '0') /* a code */
		return true;
	r->unit = n->unit;
	add_number(r, n, false);
	if (has_point && has_comma && point.digits != comma.digits) {
		add_number(r, &comma, false);
		r->doubt = point.separator != 0 ? ASKS_COMMA_GROUP
						: ASKS_POINT_GROUP;
	} else if (n->unit != nullptr && *n->unit == '%' &&
		   n->exponent.len == 0) {
		add_number(r, n, true);
		r->doubt = ASKS_PERCENT;
	}
	return true;
}

static void read_date(struct readings *r, struct slice text)
{
	char iso[2][DATE_TEXT_MAX];
	enum date_reading as[2];

	date_parse_both(&(struct date_reader){}, text, as, iso);
	for (size_t i = 0; i < 2; i++) {
		if (as[i] == DATE_NONE ||
		    (r->n != 0 && strcmp(iso[0], iso[1]) == 0))
			continue;
		add(r, slice_str(iso[i]));
		r->is_guess |= as[i] == DATE_DOUBTFUL &&
			       strlen(iso[i]) != strlen("2026-03");
	}
	r->is_date = r->n != 0;
	r->doubt = ASKS_EITHER_DAY;
}

struct readings readings_of(struct slice text)
{
	struct readings r = {};
	struct time_span unused;
	size_t digits = 0;

	text = cell_trim(text);
	for (size_t i = 0; i < text.len && text.len <= CELL_MAX; i++)
		digits += cell_is_digit(text.data[i]);
	if (digits != 0 && !notation_time(text, &unused) &&
	    !read_number(&r, text) && digits >= 3)
		read_date(&r, text);
	if (r.n == 2 && strcmp(r.texts[0], r.texts[1]) == 0)
		r.n = 1;
	if (r.n != 2)
		r.doubt = 0;
	return r;
}

const char *reading_certain(const struct readings *r, size_t i,
			    char room[static READING_MAX + 1])
{
	const char *text = r->texts[i], *point = strchr(text, '.');
	size_t len = strlen(text);
	bool needs_zero = false;

	if (!r->is_date && point != nullptr &&
	    strlen(point) == strlen(".200")) {
		while (text[len - 1] == '0' && text + len > point + 2)
			len--;
		needs_zero = r->doubt == ASKS_POINT_GROUP && text[len] == '\0';
	}
	(void)snprintf(room, READING_MAX + 1, "%.*s%s", (int)len, text,
		       needs_zero ? "0" : "");
	return room;
}
