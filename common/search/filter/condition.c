/*
 * condition.c - see condition.h.
 */
#include "search/filter/condition.h"

#include "base/bytes.h"
#include "search/filter/names.h"
#include "search/text/cell.h"
#include "search/text/date.h"
#include "search/text/pattern.h"
#include "search/text/scalar.h"

#include <assert.h>
#include <ctype.h>
#include <sys/param.h>

/* condition.keys has space for this many keys of the operand, so that its
 * slices stay valid. */
#define KEYS_MAX 52u
#define KEY_OVERHEAD 32u

#define DAY 86400
#define CLOCK_SHAPE "00:00:00.000000000"

/* The one-byte keys that begin each type. */
static const char types[] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11};
static_assert(sizeof(types) == SCALAR_END + 1, "one for each type");

/* After the empty string. */
static const char placeholders[] = {SCALAR_BLANK, '\0'};

/* ---- from an operand to spans ---- */

static struct slice first_of(int type)
{
	return slice_of(&types[type], 1);
}

static struct key_span types_from(int first, int last)
{
	return (struct key_span){first_of(first), first_of(last + 1)};
}

static void add(struct key_spans *spans, struct key_span span)
{
	assert(spans->n < SPANS_MAX);
	spans->list[spans->n++] = span;
}

/* A key and n further bytes. */
static struct slice extend(struct condition *c, struct slice key,
			   const char *bytes, size_t n)
{
	size_t at = c->keys.len;

	assert(c->keys.cap - at >= key.len + n);
	buf_append_slice(&c->keys, key);
	buf_append(&c->keys, bytes, n);
	return slice_from(buf_slice(&c->keys), at);
}

static struct key_span only(struct condition *c, struct slice key)
{
	return (struct key_span){key, extend(c, key, "", 1)};
}

/* A number or an instant in all its spellings. */
static struct key_span spellings(struct condition *c, struct slice value)
{
	return (struct key_span){value, extend(c, value, "\1", 1)};
}

static struct slice time_key(struct condition *c, int64_t seconds,
			     uint32_t nanoseconds)
{
	size_t at = c->keys.len;

	scalar_of_time(&c->keys, seconds, nanoseconds);
	return slice_from(buf_slice(&c->keys), at);
}

/* What the operand stands for. An empty `from` means that it has no such
 * meaning. */
struct meanings {
	struct slice string; /* the key of a string with its text */
	struct key_span number, time;
};

static bool is_year(struct slice text, struct time_span *span)
{
	int year = 0;

	for (size_t i = 0; i < text.len && i < 4; i++)
		year = isdigit((unsigned char)text.data[i]) && year >= 0
			       ? (10 * year) + (text.data[i] - '0')
			       : -1;
	if (text.len != 4 || year < 1000)
		return false;
	*span = notation_year(year);
	return true;
}

static struct meanings read_operand(struct condition *c, struct where_word w)
{
	struct meanings m = {0};
	struct time_span t;
	size_t at;

	scalar_of_text(&c->keys, w.text, w.quote == '"');
	c->operand = slice_from(buf_slice(&c->keys), 1);
	at = c->keys.len;
	scalar_of_string(&c->keys, c->operand, false);
	m.string = slice_from(buf_slice(&c->keys), at);
	c->type = (unsigned char)*m.string.data;
	at = c->keys.len;
	if ((!c->is_quoted || scalar_is_number(m.string)) &&
	    scalar_of_number(&c->keys, c->operand))
		m.number = spellings(c, slice_from(buf_slice(&c->keys), at));
	c->is_time = is_year(c->operand, &t) || notation_time(c->operand, &t);
	if (c->is_time) {
		c->time = t;
		m.time = spellings(c, time_key(c, t.seconds, t.nanoseconds));
		if (t.length != 0)
			m.time.to = time_key(c, t.seconds + t.length, 0);
	}
	return m;
}

/* A time belongs to the day that it is written with, whatever its zone. Near
 * the ends of a period, only its text shows that day. */
static void add_border(struct condition *c, bool is_end)
{
	int64_t at = c->time.seconds + (is_end ? c->time.length : 0);
	struct key_span border;

	if (c->time.length < DAY)
		return;
	border.from = time_key(c, at - DAY + 1, 0);
	border.to = time_key(c, at + DAY, 0);
	add(&c->undecided, border);
}

static struct key_spans *suspect(struct condition *c, enum suspicion kind,
				 struct key_span other)
{
	struct suspect *s = &c->suspects[c->nsuspects];

	assert(c->nsuspects < SUSPECTS_MAX);
	c->nsuspects++;
	*s = (struct suspect){.kind = kind, .other = other};
	return &s->own;
}

/* Amounts all have the same number of decimals; versions do not. `major` ends
 * with the point. */
static void add_versions(struct condition *c, struct key_spans *own,
			 struct slice major)
{
	struct slice text = extend(c, major, "1", 1);
	char *digit = c->keys.data + c->keys.len - 1;

	for (; *digit <= '9'; ++*digit) {
		size_t at = c->keys.len;

		(void)scalar_of_number(&c->keys, text);
		add(own, only(c, slice_from(buf_slice(&c->keys), at)));
	}
}

/* Beside "3.50", the string "3.5" may be a version, but the number is none. */
static void add_string(struct condition *c, struct slice key)
{
	struct suspect *s = &c->suspects[c->nsuspects - 1];

	add(&s->own, only(c, key));
	s->own_form = FORM_STRING;
}

/* Numbers like 3.05 show that 3.10 and 3.9 are amounts. They must have the same
 * whole part: 22.04 is a version, and says nothing about 8.10. */
static void acquit_amounts(struct condition *c)
{
	struct key_span *span = &c->suspects[c->nsuspects - 1].acquittal;
	const char *point = memchr(c->operand.data, '.', c->operand.len);
	struct slice first;
	size_t at;

	if (point == NULL || !isdigit((unsigned char)*c->operand.data))
		return;
	first = extend(
		c, slice_of(c->operand.data, (size_t)(point - c->operand.data)),
		".1", 2);
	at = c->keys.len;
	(void)scalar_of_number(&c->keys, first);
	span->to = slice_from(buf_slice(&c->keys), at);
	at = c->keys.len;
	(void)scalar_of_number(&c->keys, slice_of(first.data, first.len - 2));
	span->from = spellings(c, slice_from(buf_slice(&c->keys), at)).to;
}

static void make_number_equality(struct condition *c, const struct meanings *m)
{
	struct slice value = m->number.from;
	struct slice codes = extend(c, value, (char[]){0, SPELLING_CODE}, 2);
	const struct key_span equal = {value, codes};
	struct decimal d;

	add(&c->met, equal);
	(void)scalar_parse_decimal(c->operand, &d);
	if (d.first != NULL &&
	    d.last - d.first + 1 -
			    (memchr(d.first, '.', (size_t)(d.last - d.first)) !=
			     NULL) >
		    d.exponent) {
		struct key_spans *own =
			suspect(c, SUSPECT_VERSION,
				(struct key_span){only(c, value).to, codes});

		if (d.last == c->operand.data + c->operand.len - 1 &&
		    d.last != c->operand.data && d.last[-1] == '.')
			add_versions(
				c, own,
				slice_of(c->operand.data, c->operand.len - 1));
		else
			add_string(c, value);
		acquit_amounts(c);
	} else {
		add(suspect(c, SUSPECT_NOTATION,
			    (struct key_span){codes, m->number.to}),
		    equal);
	}
}

/* 4000-01 is no month among numbers, or among codes like 4000-20. */
static void suspect_year(struct condition *c, struct key_span year)
{
	struct key_spans *own = suspect(c, SUSPECT_YEAR, year);

	add(own, types_from(SCALAR_NEGATIVE, SCALAR_POSITIVE));
	add(own, types_from(SCALAR_FIGURE, SCALAR_FIGURE));
}

/* From 09:30 to 09:30:00.000000000. One like 45:00 has minutes and seconds. */
static bool is_clock(struct slice text)
{
	const struct slice shape = slice_str(CLOCK_SHAPE);

	return text.len >= strlen("00:00") && text.len <= shape.len &&
	       notation_has_shape_of(text, slice_of(shape.data, text.len)) &&
	       slice_cmp(text, slice_str("24:01")) < 0;
}

/* The times of day in the operand's minute. */
static void add_minute(struct condition *c, struct slice key)
{
	key.len = 1 + strlen("00:00");
	add(&c->undecided, (struct key_span){key, extend(c, key, ";", 1)});
}

/* Among numbers or dates, an import leaves out empty cells and placeholders, so
 * finding none proves nothing, unless a numeral in a string shows that the
 * column was kept as text. An unquoted null is a JSON value. */
static void suspect_left_out(struct condition *c)
{
	struct key_span own = types_from(SCALAR_BLANK, SCALAR_BLANK);
	struct suspect *s = &c->suspects[c->nsuspects];

	if (!c->is_quoted && slice_eq(c->operand, slice_str("null")))
		return;
	if (c->operand.len != 0)
		own.from = slice_of(placeholders, sizeof(placeholders));
	add(suspect(c, SUSPECT_NOTATION,
		    types_from(SCALAR_NEGATIVE, SCALAR_TIME)),
	    own);
	s->acquittal = types_from(SCALAR_NEGATIVE, SCALAR_POSITIVE);
	s->acquittal_form = FORM_STRING;
}

static void add_converted(struct condition *c, struct key_span span)
{
	if (c->converted.n != 0 &&
	    slice_eq(c->converted.list[0].from, span.from))
		return;
	add(&c->converted, span);
	add(&c->undecided, span);
}

/* The key of the operand as a cell with that decimal mark; or empty. */
static struct slice key_of_cell(struct condition *c, char mark)
{
	struct cell_number n;
	struct slice text;
	size_t at = c->keys.len;

	if (!cell_number_parse(cell_trim(c->operand), mark, &n))
		return slice_of(NULL, 0);
	cell_number_write(&c->keys, &n);
	text = slice_from(buf_slice(&c->keys), at);
	at = c->keys.len;
	return scalar_of_number(&c->keys, text)
		       ? slice_from(buf_slice(&c->keys), at)
		       : slice_of(NULL, 0);
}

static void convert_number(struct condition *c, const struct meanings *m,
			   char mark)
{
	struct slice key = key_of_cell(c, mark);

	if (key.len != 0 && !slice_eq(key, m->string))
		add_converted(c, only(c, key));
}

/* 84.500 is a number, but with a decimal comma an import makes 84500 of it. */
static void suspect_thousands(struct condition *c, const struct meanings *m)
{
	struct slice key = key_of_cell(c, ',');

	if (key.len == 0 || slice_eq(key, m->number.from))
		return;
	add(suspect(c, SUSPECT_NOTATION, only(c, key)), m->number);
	c->suspects[c->nsuspects - 1].other_form = FORM_CONVERTED;
}

static void convert_date(struct condition *c, bool day_first)
{
	char iso[DATE_TEXT_MAX];
	struct time_span t;

	if (date_parse(&(struct date_reader){0}, cell_trim(c->operand),
		       day_first, iso) != DATE_NONE &&
	    notation_time(slice_str(iso), &t))
		add_converted(
			c, spellings(c, time_key(c, t.seconds, t.nanoseconds)));
}

/* An import converts cells like 5%, 1.50 or 01/15/2026, so a 5 may have been
 * the text that an equality asks for. It keeps codes like 007. */
static void convert_operand(struct condition *c, const struct meanings *m)
{
	struct slice spelling = scalar_spelling(m->string);

	if (c->type == SCALAR_TIME ||
	    (spelling.len != 0 && spelling.data[-1] == SPELLING_CODE))
		return;
	if (m->number.from.len != 0 && !c->is_quoted) {
		suspect_thousands(c, m);
		return;
	}
	convert_number(c, m, '.');
	convert_number(c, m, ',');
	convert_date(c, false);
	convert_date(c, true);
}

/* The spans are added in their order. */
static void make_equality(struct condition *c, const struct meanings *m)
{
	const struct key_span numbers =
		types_from(SCALAR_NEGATIVE, SCALAR_POSITIVE);
	const struct key_span converted =
		types_from(SCALAR_NEGATIVE, SCALAR_TIME);
	struct slice spelling = scalar_spelling(m->string);
	bool is_code = spelling.len != 0 && spelling.data[-1] == SPELLING_CODE;
	size_t at = c->keys.len;

	if (c->is_quoted || c->operand.len == 0) {
		add(&c->met, only(c, m->string));
		return;
	}
	if (scalar_of_name(&c->keys, c->operand))
		add(&c->met, only(c, slice_from(buf_slice(&c->keys), at)));
	if (m->number.from.len != 0 && !is_code)
		make_number_equality(c, m);
	if (c->is_time)
		add(&c->met, m->time);
	add_border(c, false);
	add_border(c, true);
	if (is_code || c->type > SCALAR_TIME)
		add(&c->met, only(c, m->string));
	if (is_code)
		add(suspect(c, SUSPECT_NOTATION, m->number), c->met.list[0]);
	else if (m->number.from.len != 0 || c->is_time)
		add(&c->undecided, types_from(SCALAR_FIGURE, SCALAR_FIGURE));
	if (c->type == SCALAR_TIME) /* dates may be serial numbers */
		add(suspect(c, SUSPECT_NOTATION, numbers),
		    types_from(SCALAR_TIME, SCALAR_STRING));
	else if (c->type == SCALAR_FIGURE && c->undecided.n == 0)
		add(suspect(c, SUSPECT_NOTATION, converted),
		    types_from(SCALAR_FIGURE, SCALAR_STRING));
	else if (c->is_time && m->number.from.len != 0)
		suspect_year(c, m->time);
	if (is_clock(c->operand))
		add_minute(c, m->string);
}

/* All other values but the empty string. */
static void invert(struct key_spans *spans)
{
	struct key_spans equal = *spans;
	struct slice from = first_of(SCALAR_NULL);

	spans->n = 0;
	for (size_t i = 0; i <= equal.n; i++) {
		struct slice to =
			i < equal.n ? equal.list[i].from : first_of(SCALAR_END);

		if (*from.data < SCALAR_BLANK && *to.data >= SCALAR_BLANK) {
			add(spans,
			    (struct key_span){from, first_of(SCALAR_BLANK)});
			from = slice_of(placeholders, sizeof(placeholders));
		}
		add(spans, (struct key_span){from, to});
		if (i < equal.n)
			from = equal.list[i].to;
	}
}

/* The part of `all` on the operator's side of `bound`. */
static void add_side(struct condition *c, struct key_span all,
		     struct key_span bound)
{
	if (c->op == WHERE_LT || c->op == WHERE_LE)
		all.to = c->op == WHERE_LT ? bound.from : bound.to;
	else
		all.from = c->op == WHERE_GT ? bound.to : bound.from;
	add(&c->met, all);
}

/* 3.10 comes before 3.9 as a number, and after it as a version. A bound
 * like 3.05 or 3.500 is no version. */
static void suspect_versions(struct condition *c)
{
	const char *point = memchr(c->operand.data, '.', c->operand.len);
	struct slice major, tenth;
	size_t at;

	if (point == NULL || !isdigit((unsigned char)*c->operand.data))
		return;
	major = slice_of(c->operand.data,
			 (size_t)(point + 1 - c->operand.data));
	if (c->operand.len == major.len || c->operand.len > major.len + 2 ||
	    point[1] == '0')
		return;
	tenth = extend(c, major, "10", 2);
	at = c->keys.len;
	scalar_of_string(&c->keys, tenth, false);
	tenth = slice_from(buf_slice(&c->keys), at);
	add_versions(c, suspect(c, SUSPECT_VERSION, only(c, tenth)), major);
	acquit_amounts(c);
}

static void make_range(struct condition *c, const struct meanings *m)
{
	const struct key_span numbers =
		types_from(SCALAR_NEGATIVE, SCALAR_POSITIVE);
	const struct key_span times = types_from(SCALAR_TIME, SCALAR_TIME);
	const struct key_span strings =
		types_from(SCALAR_STRING, SCALAR_STRING);
	bool is_number = m->number.from.len != 0;

	if (is_number) {
		add_side(c, numbers, m->number);
		suspect_versions(c);
	} else {
		add(&c->undecided, numbers);
	}
	if (c->is_time)
		add_side(c, times, m->time);
	else
		add(&c->undecided, times);
	add_border(c, c->op == WHERE_LE || c->op == WHERE_GT);
	if (is_number || c->type <= SCALAR_FIGURE) {
		add(&c->undecided, types_from(SCALAR_FIGURE, SCALAR_STRING));
		return;
	}
	/* Among words, a placeholder is a word. */
	c->is_quoted = true;
	add_side(c, strings,
		 only(c, extend(c, strings.from, c->operand.data,
				c->operand.len)));
	add(&c->undecided, types_from(SCALAR_FIGURE, SCALAR_FIGURE));
	add(&c->undecided,
	    (struct key_span){slice_of(placeholders, sizeof(placeholders)),
			      first_of(SCALAR_END)});
}

static_assert(WHERE_PATTERN_MAX <= PATTERN_MAX);

int condition_init(struct condition *c, const struct scope *s,
		   struct slice written)
{
	struct meanings m;
	struct where w;
	int r = where_parse(written, &w);

	*c = (struct condition){.written = written};
	if (r == 0)
		r = member_resolve(s, w.path, &c->path);
	if (r != 0)
		return r;
	c->name = w.path;
	c->last_name = member_last_name(w.path);
	c->op = w.op;
	c->is_quoted = w.operand.quote != 0;
	if (w.operand.text.len == 0 && w.op == WHERE_NE)
		c->op = WHERE_EXISTS;
	if (c->op < WHERE_EQ)
		return 0;
	if (buf_reserve(&c->keys,
			KEYS_MAX * (w.operand.text.len + KEY_OVERHEAD)) == NULL)
		return no_memory();
	m = read_operand(c, w.operand);
	if (where_is_pattern(c->op) &&
	    (c->pattern = pattern_compile(c->operand)) == NULL)
		return no_memory();
	if (where_is_pattern(c->op))
		add(&c->undecided, types_from(SCALAR_NULL, SCALAR_BLANK));
	else if (c->op >= WHERE_LT)
		make_range(c, &m);
	else
		make_equality(c, &m);
	if (c->op == WHERE_EQ && c->type == SCALAR_BLANK)
		suspect_left_out(c);
	else if (c->op == WHERE_EQ || c->op == WHERE_NE)
		convert_operand(c, &m);
	if (c->op == WHERE_NE)
		invert(&c->met);
	return 0;
}

void condition_release(struct condition *c)
{
	buf_release(&c->keys);
	free(c->pattern);
}

/* ---- values ---- */

/* Keys are short, and mostly differ early. */
static inline bool is_before(struct slice a, struct slice b)
{
	for (size_t i = 0; i < a.len && i < b.len; i++)
		if (a.data[i] != b.data[i])
			return (unsigned char)a.data[i] <
			       (unsigned char)b.data[i];
	return a.len < b.len;
}

static inline bool span_has(struct key_span span, struct slice key)
{
	return !is_before(key, span.from) && is_before(key, span.to);
}

static inline bool spans_have(const struct key_spans *spans, struct slice key)
{
	for (size_t i = 0; i < spans->n; i++)
		if (span_has(spans->list[i], key))
			return true;
	return false;
}

/* As 1,200.00 and 1200 have, but not 12A and 12. */
static bool has_same_digits(struct slice figure, struct slice number)
{
	size_t at = 0;

	for (size_t i = 0; i < figure.len; i++) {
		unsigned char c = (unsigned char)figure.data[i];

		while (at < number.len &&
		       !isdigit((unsigned char)number.data[at]))
			at++;
		if (isalpha(c) ||
		    (isdigit(c) &&
		     c != (at < number.len ? number.data[at++] : '0')))
			return false;
	}
	return at == number.len;
}

static enum truth truth_of(enum where_op op, int order)
{
	bool holds =
		order == 0 ? op == WHERE_EQ || op == WHERE_LE || op == WHERE_GE
		: order < 0
			? op == WHERE_NE || op == WHERE_LT || op == WHERE_LE
			: op == WHERE_NE || op == WHERE_GT || op == WHERE_GE;

	return holds ? TRUTH_YES : TRUTH_NO;
}

/* Whether the text is a time with seconds, which may exceed a day, and the
 * bound a time of day with fewer digits. */
static bool is_finer_clock(struct slice text, struct slice bound)
{
	const struct slice shape = slice_str(CLOCK_SHAPE);

	return text.len >= strlen("00:00:00") && text.len <= shape.len &&
	       bound.len < text.len && is_clock(bound) &&
	       notation_has_shape_of(text, slice_of(shape.data, text.len));
}

/* The digits that the bound lacks are zeros, as in a time with a date. */
static int compare_clocks(struct slice text, struct slice bound)
{
	int order = slice_cmp(slice_of(text.data, bound.len), bound);

	for (size_t i = bound.len; order == 0 && i < text.len; i++)
		order = text.data[i] >= '1' && text.data[i] <= '9';
	return order;
}

/* The day of a time in any notation, such as 2026-03-01 10:00 CET. */
static bool read_day(struct slice text, struct time_span *day)
{
	const size_t len = strlen("2026-03-01");

	return text.len > len && !isdigit((unsigned char)text.data[len]) &&
	       notation_time(slice_of(text.data, len), day);
}

static enum truth test_period(const struct condition *c, struct time_span t)
{
	int64_t since = t.seconds + t.zone - c->time.seconds;

	return truth_of(c->op, since < 0 ? -1 : since >= c->time.length);
}

static enum truth decide(const struct condition *c, struct slice key,
			 struct slice json)
{
	bool is_string = *json.data == '"', is_certain;
	struct slice text = scalar_spelling(key);
	struct time_span t;

	if (spans_have(&c->converted, key))
		return member_has_form(FORM_CONVERTED, key, json)
			       ? TRUTH_UNKNOWN
			       : truth_of(c->op, 1);
	if (*key.data == SCALAR_TIME && c->is_time && notation_time(text, &t))
		return test_period(c, t);
	if (*key.data > SCALAR_TIME)
		text = slice_from(key, 1);
	else if (text.len == 0)
		text = is_string ? slice_of(json.data + 1, json.len - 2) : json;
	if (c->op >= WHERE_LT && !c->is_quoted && c->time.length >= DAY &&
	    read_day(text, &t))
		return test_period(c, t);
	if (!c->is_quoted && is_finer_clock(text, c->operand))
		return truth_of(c->op, compare_clocks(text, c->operand));
	if (c->op < WHERE_LT && is_finer_clock(c->operand, text))
		return truth_of(c->op, compare_clocks(c->operand, text));
	if (c->op < WHERE_LT)
		is_certain = slice_eq(text, c->operand) ||
			     !((c->is_time && notation_is_date(text)) ||
			       (scalar_is_number(first_of(c->type)) &&
				has_same_digits(text, c->operand)));
	else
		is_certain = c->operand.len == 0 ||
			     (c->is_quoted && is_string) ||
			     notation_is_aligned(text, c->operand);
	return is_certain ? truth_of(c->op, slice_cmp(text, c->operand))
			  : TRUTH_UNKNOWN;
}

/* Whether a string fails an equality with a word by its bytes. */
static inline bool is_other_word(const struct condition *c, struct slice json)
{
	const char *end = json.data + json.len - 1;

	return c->op == WHERE_EQ && c->type == SCALAR_STRING &&
	       c->nsuspects == 0 && c->converted.n == 0 && *json.data == '"' &&
	       !(json.len - 2 == c->operand.len &&
		 bytes_equal(json.data + 1, c->operand.data, c->operand.len)) &&
	       byte_scan(json.data + 1, end, json_is_quote_or_backslash) == end;
}

/* Other scalars are matched as they are written, but null has no text. */
static enum truth test_pattern(const struct condition *c, struct slice json,
			       struct buf *room)
{
	struct slice text = json;
	bool matches;

	if (*json.data == '"') {
		text = slice_of(json.data + 1, json.len - 2);
		if (memchr(text.data, '\\', text.len) != NULL) {
			room->len = 0;
			scalar_of_text(room, text, true);
			if (buf_failed(room))
				return TRUTH_NO;
			text = slice_from(buf_slice(room), 1);
		}
	}
	matches = *json.data != 'n' && pattern_matches(c->pattern, text);
	return matches == (c->op == WHERE_LIKE) ? TRUTH_YES : TRUTH_NO;
}

static void note_notation(struct condition *c, struct slice key,
			  struct slice json)
{
	for (size_t i = 0; i < c->nsuspects; i++) {
		struct suspect *s = &c->suspects[i];

		s->has_own =
			s->has_own || (spans_have(&s->own, key) &&
				       member_has_form(s->own_form, key, json));
		s->has_other |= span_has(s->other, key) &&
				member_has_form(s->other_form, key, json);
		s->is_acquitted |=
			span_has(s->acquittal, key) &&
			member_has_form(s->acquittal_form, key, json);
	}
}

static enum truth test_value(struct condition *c, struct slice json,
			     struct buf *room)
{
	struct slice key;

	c->has_member = true;
	if (json.len == 2 && *json.data == '"' &&
	    (c->op != WHERE_EQ || c->operand.len != 0))
		return TRUTH_NO;
	if (c->op < WHERE_EQ)
		return TRUTH_YES;
	if (json_is_container(json) || is_other_word(c, json))
		return TRUTH_NO;
	if (where_is_pattern(c->op))
		return test_pattern(c, json, room);
	room->len = 0;
	scalar_of_json(room, json);
	if (buf_failed(room))
		return TRUTH_NO;
	key = buf_slice(room);
	if (!condition_is_settled(c))
		note_notation(c, key, json);
	if (spans_have(&c->undecided, key))
		return decide(c, key, json);
	return spans_have(&c->met, key) ? TRUTH_YES : TRUTH_NO;
}

enum truth condition_test(struct condition *c, struct json_values *v,
			  struct buf *room, struct slice *culprit)
{
	enum truth best = TRUTH_NO;

	for (json_values_rewind(v); json_values_find(v, c->path);) {
		enum truth truth = test_value(c, v->text, room);

		if (truth == TRUTH_UNKNOWN)
			*culprit = v->text;
		best = MAX(best, truth);
	}
	return c->op == WHERE_MISSING ? (enum truth)(TRUTH_YES - best) : best;
}

struct glimpse {
	struct condition *condition;
	struct buf *room;
};

/* The text may be no member, so what it shows is forgotten. */
__attribute__((flatten)) static bool dismisses_value(void *arg,
						     struct slice json)
{
	const struct glimpse *g = arg;
	struct condition *c = g->condition;
	bool had_own[SUSPECTS_MAX], had_other[SUSPECTS_MAX];
	bool was_acquitted[SUSPECTS_MAX], dismisses;
	const size_t n = c->nsuspects;

	for (size_t i = 0; i < n; i++) {
		had_own[i] = c->suspects[i].has_own;
		had_other[i] = c->suspects[i].has_other;
		was_acquitted[i] = c->suspects[i].is_acquitted;
	}
	dismisses = test_value(c, json, g->room) == TRUTH_NO &&
		    !buf_failed(g->room);
	for (size_t i = 0; i < n; i++) {
		struct suspect *s = &c->suspects[i];

		dismisses &= s->has_own == had_own[i] &&
			     s->has_other == had_other[i] &&
			     s->is_acquitted == was_acquitted[i];
		s->is_acquitted = was_acquitted[i];
		s->has_own = had_own[i];
		s->has_other = had_other[i];
	}
	return dismisses;
}

bool condition_dismisses(struct condition *c, struct slice value,
			 struct buf *room)
{
	return c->has_member && c->op != WHERE_MISSING &&
	       json_glimpse(value, c->last_name, dismisses_value,
			    &(struct glimpse){c, room});
}

/* ---- refusals ---- */

static const char *advise(const struct condition *c, struct slice culprit)
{
	if (c->converted.n != 0)
		return "an import converts such text, so write the value as it "
		       "is stored, or match only text with ~ or !~";
	if (*culprit.data == '"' &&
	    (c->is_time || scalar_is_number(first_of(c->type))))
		return MEMBER_REMEDY ", or quote the value to compare text";
	return "write a plain number or an ISO 8601 date, or quote the value "
	       "to compare text";
}

int condition_refuse(const struct condition *c, struct slice key,
		     struct slice culprit)
{
	char shown[3][KEY_TEXT_MAX];

	return err_set(KV_EDATA, "cannot decide '%s': '%s' has %s there; %s",
		       key_text(c->written, shown[0]), key_text(key, shown[1]),
		       key_text(culprit, shown[2]), advise(c, culprit));
}

static int sees_span(const struct condition *c, const struct scope *s,
		     struct key_span span, bool *seen)
{
	int r = *seen ? 0 : member_sees_span(s, c->path, span);

	*seen |= r > 0;
	return MIN(r, 0);
}

static int sees_form(const struct condition *c, const struct scope *s,
		     struct key_span span, enum member_form form, bool *seen)
{
	int r = form == FORM_ANY ? member_sees_span(s, c->path, span)
				 : member_sees_form(s, c->path, span, form);

	*seen = r > 0;
	return MIN(r, 0);
}

static bool holds(const struct suspect *x)
{
	return x->has_other && !x->is_acquitted &&
	       x->has_own != (x->kind == SUSPECT_NOTATION);
}

static const char *explain(const struct condition *c, const struct suspect *x)
{
	enum suspicion kind = x->kind;

	if (kind == SUSPECT_YEAR)
		return "the member has numbers or codes, and values like dates "
		       "in that year; quote the value to find only the number, "
		       "or match a pattern with ~";
	if (kind == SUSPECT_VERSION)
		return c->op < WHERE_LT
			       ? "the member has numbers with and without "
				 "trailing zeros, like versions; quote a "
				 "version, or give an amount to >= and <= "
				 "with three decimals"
			       : "the member has numbers with and without "
				 "trailing zeros, like versions; match "
				 "versions with ~, or write an amount with "
				 "three decimals";
	if (c->type == SCALAR_BLANK)
		return "an import leaves out empty cells and placeholders "
		       "among numbers or dates; write ! and the member's name "
		       "to find where it is missing, or match text with ~";
	if (x->other_form == FORM_CONVERTED)
		return "the member has that number only if the point separates "
		       "thousands; leave the point out, or add a decimal";
	if (c->type == SCALAR_TIME)
		return "the member has numbers, and no dates";
	if (c->type == SCALAR_FIGURE)
		return "the member has plain numbers or ISO 8601 dates; write "
		       "the value so, or quote it to compare text";
	return "the member has that number only with other leading zeros; "
	       "write the value so, or quote it to compare text";
}

static int check_suspect(const struct condition *c, const struct scope *s,
			 struct suspect *x)
{
	char shown[KEY_TEXT_MAX];
	int r = s->scan == NULL ? sees_span(c, s, x->other, &x->has_other) : 0;

	for (size_t i = 0;
	     r == 0 && s->scan == NULL && x->has_other && i < x->own.n; i++)
		r = sees_span(c, s, x->own.list[i], &x->has_own);
	if (r == 0 && s->scan == NULL && x->acquittal.to.len != 0 && holds(x))
		r = sees_form(c, s, x->acquittal, x->acquittal_form,
			      &x->is_acquitted);
	if (r == 0 && s->scan == NULL && x->own_form != FORM_ANY && holds(x))
		r = sees_form(c, s, x->own.list[0], x->own_form, &x->has_own);
	if (r == 0 && s->scan == NULL && x->other_form != FORM_ANY && holds(x))
		r = sees_form(c, s, x->other, x->other_form, &x->has_other);
	if (r != 0 || !holds(x))
		return r;
	return err_set(KV_EDATA, "cannot decide '%s': %s",
		       key_text(c->written, shown), explain(c, x));
}

int condition_conclude(struct condition *c, const struct scope *s)
{
	int r = 0;

	if (s->scan == NULL && !c->has_member) {
		r = member_is_seen(s, c->path);
		c->has_member = r > 0;
	}
	if (r < 0 || !c->has_member)
		return r < 0 ? r : names_check(s, c->name);
	r = 0;
	for (size_t i = 0; r == 0 && i < c->nsuspects; i++)
		r = check_suspect(c, s, &c->suspects[i]);
	return r;
}
