/*
 * operand.c - see operand.h.
 */
#include "search/filter/operand.h"

#include "search/text/cell.h"
#include "search/text/pattern.h"

#include <assert.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <strings.h>

/* operand.keys has space for this many keys, so that its slices stay valid. */
constexpr size_t KEYS_MAX = 32;
constexpr size_t KEY_OVERHEAD = 32;

constexpr int64_t DAY = 86400;

/* The one-byte keys that begin each type. */
static const char types[] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11};
static_assert(sizeof(types) == SCALAR_END + 1, "one for each type");

/* ---- keys and spans ---- */

static struct slice first_of(int type)
{
	return slice_of(&types[type], 1);
}

static struct key_span types_from(int first, int last)
{
	return (struct key_span){first_of(first), first_of(last + 1)};
}

static struct key_span placeholders(void)
{
	static const char after_empty[] = {SCALAR_BLANK, '\0'};

	return (struct key_span){slice_of(after_empty, sizeof(after_empty)),
				 first_of(SCALAR_END)};
}

static void add(struct key_spans *spans, struct key_span span)
{
	assert(spans->n < SPANS_MAX);
	spans->list[spans->n++] = span;
}

static struct slice keys_from(const struct operand *o, size_t at)
{
	return slice_from(buf_slice(&o->keys), at);
}

/* A key and n further bytes. */
static struct slice extend(struct operand *o, struct slice key,
			   const char *bytes, size_t n)
{
	const size_t at = o->keys.len;

	assert(o->keys.cap - at >= key.len + n);
	buf_append_slice(&o->keys, key);
	buf_append(&o->keys, bytes, n);
	return keys_from(o, at);
}

static struct key_span only(struct operand *o, struct slice key)
{
	return (struct key_span){key, extend(o, key, "", 1)};
}

/* A number or an instant in all its spellings. */
static struct key_span spellings(struct operand *o, struct slice value)
{
	return (struct key_span){value, extend(o, value, "\1", 1)};
}

/* The same without the codes, which are last. */
static struct key_span equals(struct operand *o, struct slice number)
{
	return (struct key_span){
		number, extend(o, number, (char[]){0, SPELLING_CODE}, 2)};
}

static struct slice string_key(struct operand *o, struct slice text)
{
	const size_t at = o->keys.len;

	scalar_of_string(&o->keys, text, false);
	return keys_from(o, at);
}

/* It is empty if the text is no number. */
static struct slice number_key(struct operand *o, struct slice text)
{
	const size_t at = o->keys.len;

	(void)scalar_of_number(&o->keys, text);
	return keys_from(o, at);
}

static struct slice time_key(struct operand *o, int64_t seconds,
			     uint32_t nanoseconds)
{
	const size_t at = o->keys.len;

	scalar_of_time(&o->keys, seconds, nanoseconds);
	return keys_from(o, at);
}

static struct key_span period(struct operand *o, struct time_span t)
{
	const struct slice from = time_key(o, t.seconds, t.nanoseconds);

	return t.length == 0
		       ? spellings(o, from)
		       : (struct key_span){
				 from, time_key(o, t.seconds + t.length, 0)};
}

/* The times that may be written with a day from one second to the other. */
static struct key_span around(struct operand *o, int64_t from, int64_t to)
{
	const struct slice first = time_key(o, from - DAY + 1, 0);

	return (struct key_span){first, time_key(o, to + DAY, 0)};
}

/* ---- what it means ---- */

static bool read_year(struct slice text, struct time_span *span)
{
	int year = 0;

	for (size_t i = 0; i < text.len && i < 4; i++)
		year = cell_is_digit(text.data[i]) && year >= 0
			       ? (10 * year) + (text.data[i] - '0')
			       : -1;
	if (text.len != 4 || year < 1000)
		return false;
	*span = notation_year(year);
	return true;
}

/* A guess can only find its own date, but as a bound it would select others. */
static void take_readings(struct operand *o)
{
	const struct readings *r = &o->readings;

	if (r->n == 0 || (r->is_guess && o->op >= WHERE_LT))
		return;
	o->asks |= r->doubt;
	if (!r->is_date && o->number.len == 0)
		o->number = number_key(o, slice_str(r->texts[0]));
	for (size_t i = 0; r->is_date && i < r->n; i++)
		o->is_time = notation_time(slice_str(r->texts[i]),
					   &o->times[i].span);
}

static void read_meanings(struct operand *o, struct slice string,
			  const struct relative_time *relative)
{
	if (!o->is_quoted || scalar_is_number(string))
		o->number = number_key(o, o->text);
	o->is_time = read_year(o->text, &o->times->span) ||
		     notation_time(o->text, &o->times->span);
	o->readings = readings_of(o->text);
	o->is_quoted_time =
		o->is_quoted && (relative != nullptr || o->readings.is_date);
	if (o->is_quoted)
		return;
	take_readings(o);
	if (relative != nullptr) {
		*o->times = *relative;
		o->is_time = true;
	}
	o->is_word =
		o->type >= SCALAR_STRING && o->number.len == 0 && !o->is_time;
	o->asks |= o->is_word && (o->type == SCALAR_STRING || o->op >= WHERE_LT)
			   ? ASKS_WORD
			   : 0;
}

/* Near the ends of a period, only the text of a time shows its day. */
static void add_border(struct operand *o, bool is_end)
{
	const struct time_span t = o->times->span;
	const int64_t at = t.seconds + (is_end ? t.length : 0);

	if (t.length >= DAY)
		add(&o->undecided, around(o, at, at));
}

/* operand_relate() looks at each time between the two readings. */
static void add_other_day(struct operand *o)
{
	const int64_t a = o->times[0].span.seconds,
		      b = o->times[1].span.seconds;

	add(&o->second, a < b ? around(o, a, b + DAY) : around(o, b, a + DAY));
}

/* 3.10 equals 3.1 and comes before 3.9, but not as a version. */
static void note_version(struct operand *o)
{
	const char *point = memchr(o->text.data, '.', o->text.len);
	struct value_traits t;
	unsigned digit;

	if (!notation_is_numeral(o->text) || point == nullptr ||
	    point[1] == '0')
		return;
	digit = (unsigned)(point[1] - '0');
	t = traits_of_decimals(o->text, true);
	o->padded = MINOR_PADDED << (o->op >= WHERE_LT ? 1 : digit);
	o->unpadded = o->op < WHERE_LT && t.minor == o->padded
			      ? MINOR_SHORT << digit
			      : MINORS_SHORT;
	if (o->op >= WHERE_LT && (t.bits & SHOWS_THOUSANDTHS) == 0)
		t = traits_of_decimals(
			slice_of(o->text.data,
				 (size_t)(point + 2 - o->text.data)),
			true);
	o->major = t.major;
	o->asks |= t.minor != 0 ? ASKS_VERSION : 0;
}

/* ---- equalities ---- */

bool operand_is_clock(struct slice text)
{
	const struct slice shape = slice_str(CLOCK_SHAPE);

	/* One like 45:00 has minutes and seconds. */
	return text.len >= strlen("00:00") && text.len <= shape.len &&
	       notation_has_shape_of(text, slice_of(shape.data, text.len)) &&
	       slice_cmp(text, slice_str("24:01")) < 0;
}

/* Spreadsheets write TRUE, and Python writes True. */
static void add_names(struct operand *o)
{
	static const char *const names[][3] = {{"false", "False", "FALSE"},
					       {"true", "True", "TRUE"}};

	if (slice_eq(o->text, slice_str("null")))
		add(&o->met, types_from(SCALAR_NULL, SCALAR_NULL));
	for (int i = 0; i < 2; i++) {
		if (o->text.len != strlen(names[i][0]) ||
		    strncasecmp(o->text.data, names[i][0], o->text.len) != 0)
			continue;
		add(&o->met, types_from(SCALAR_FALSE + i, SCALAR_FALSE + i));
		for (size_t k = 0; k < countof(names[i]); k++)
			add(&o->met,
			    only(o, string_key(o, slice_str(names[i][k]))));
	}
}

static struct key_span reading_span(struct operand *o, size_t i)
{
	const struct slice text = slice_str(o->readings.texts[i]);
	struct time_span t;

	return o->readings.is_date && notation_time(text, &t)
		       ? period(o, t)
		       : equals(o, number_key(o, text));
}

static void add_equal_number(struct operand *o, struct slice string)
{
	const struct key_span equal = equals(o, o->number);

	if (scalar_is_code(string)) {
		add(&o->second, spellings(o, o->number));
		o->asks |= ASKS_WHOLE;
		return;
	}
	add(&o->met, equal);
	add(&o->undecided, types_from(SCALAR_FIGURE, SCALAR_FIGURE));
	note_version(o);
	if (o->readings.n == 2) {
		add(&o->second, reading_span(o, 1));
	} else {
		add(&o->second,
		    (struct key_span){equal.to, spellings(o, o->number).to});
		o->asks |= ASKS_WHOLE;
	}
}

static void add_equal_time(struct operand *o)
{
	add(&o->met, period(o, o->times->span));
	add_border(o, false);
	add_border(o, true);
	if (o->number.len != 0)
		o->asks |= ASKS_YEAR;
	else if (!o->readings.is_guess && o->type != SCALAR_STRING)
		o->asks |= ASKS_DATE;
	if (o->asks & ASKS_EITHER_DAY)
		add_other_day(o);
	/* A date in another notation equals only the text that it has. */
	if (o->number.len == 0 && !o->readings.is_date)
		add(&o->undecided, types_from(SCALAR_FIGURE, SCALAR_FIGURE));
}

static int by_start(const void *a, const void *b)
{
	return slice_cmp(((const struct key_span *)a)->from,
			 ((const struct key_span *)b)->from);
}

static void invert(struct key_spans *spans)
{
	struct key_spans equal = *spans;
	struct slice from = first_of(SCALAR_NULL);

	qsort(equal.list, equal.n, sizeof(*equal.list), by_start);
	spans->n = 0;
	for (size_t i = 0; i < equal.n; i++) {
		if (slice_cmp(from, equal.list[i].from) < 0)
			add(spans, (struct key_span){from, equal.list[i].from});
		if (slice_cmp(from, equal.list[i].to) < 0)
			from = equal.list[i].to;
	}
	add(spans, (struct key_span){from, first_of(SCALAR_END)});
}

static bool is_nothing(const struct operand *o)
{
	return o->text.len == 0 ||
	       (!o->is_quoted && slice_eq(o->text, slice_str("null")));
}

static void make_equality(struct operand *o, struct slice string)
{
	if (o->is_quoted || o->type > SCALAR_TIME || scalar_is_code(string))
		add(&o->met, only(o, string));
	if (o->is_quoted) {
		for (size_t i = 0; i < o->readings.n; i++)
			add(&o->second, reading_span(o, i));
		o->asks |= ASKS_QUOTED;
	} else {
		add_names(o);
		if (o->number.len != 0)
			add_equal_number(o, string);
		if (o->is_time)
			add_equal_time(o);
	}
	if (!o->is_quoted && operand_is_clock(o->text)) {
		string.len = 1 + strlen("00:00"); /* all times in its minute */
		add(&o->undecided,
		    (struct key_span){string, extend(o, string, ";", 1)});
	}
	if (o->type == SCALAR_BLANK)
		o->asks |= is_nothing(o) ? ASKS_NULL : ASKS_BLANK;
	o->first = o->met;
	if (o->op == WHERE_NE)
		invert(&o->met);
}

/* ---- ranges ---- */

/* The key at which the operator's answer changes. */
static struct slice edge(const struct operand *o, struct key_span bound)
{
	return o->op == WHERE_LT || o->op == WHERE_GE ? bound.from : bound.to;
}

/* The part of `all` on the operator's side of `bound`. */
static void add_side(struct operand *o, struct key_span all,
		     struct key_span bound)
{
	*(o->op == WHERE_LT || o->op == WHERE_LE ? &all.to : &all.from) =
		edge(o, bound);
	add(&o->met, all);
}

static void add_number_side(struct operand *o)
{
	const struct key_span bound = spellings(o, o->number);
	struct slice a = edge(o, bound), b;

	add_side(o, types_from(SCALAR_NEGATIVE, SCALAR_POSITIVE), bound);
	note_version(o);
	if (o->is_quoted || o->readings.n != 2)
		return;
	b = edge(o,
		 spellings(o, number_key(o, slice_str(o->readings.texts[1]))));
	add(&o->second, slice_cmp(a, b) < 0 ? (struct key_span){a, b}
					    : (struct key_span){b, a});
}

static void make_range(struct operand *o)
{
	const struct key_span times = types_from(SCALAR_TIME, SCALAR_TIME);
	const struct key_span strings =
		types_from(SCALAR_STRING, SCALAR_STRING);

	if (o->number.len != 0)
		add_number_side(o);
	else
		add(&o->undecided,
		    types_from(SCALAR_NEGATIVE, SCALAR_POSITIVE));
	if (o->is_time)
		add_side(o, times, period(o, o->times->span));
	else
		add(&o->undecided, times);
	add_border(o, o->op == WHERE_LE || o->op == WHERE_GT);
	if (o->asks & ASKS_EITHER_DAY)
		add_other_day(o);
	if (o->number.len != 0 || o->is_time || o->type <= SCALAR_FIGURE) {
		add(&o->undecided, types_from(SCALAR_FIGURE, SCALAR_STRING));
		return;
	}
	add_side(o, strings,
		 only(o, extend(o, strings.from, o->text.data, o->text.len)));
	add(&o->undecided, types_from(SCALAR_FIGURE, SCALAR_FIGURE));
	/* Among words, a placeholder is a word. */
	add(&o->undecided, placeholders());
}

/* ---- patterns ---- */

static_assert(WHERE_PATTERN_MAX <= PATTERN_MAX);

static struct slice zero_digits(struct slice text, char *room)
{
	for (size_t i = 0; i < text.len; i++)
		room[i] = cell_is_digit(text.data[i]) ? '0' : text.data[i];
	return slice_of(room, text.len);
}

static int make_pattern(struct operand *o)
{
	char room[PATTERN_MAX];

	o->pattern = pattern_compile(o->text);
	if (o->pattern == nullptr)
		return no_memory();
	o->shape = pattern_compile(zero_digits(o->text, room));
	if (memchr(o->text.data, '|', o->text.len) != nullptr)
		o->asks |= ASKS_BAR;
	add(&o->undecided, types_from(SCALAR_NULL, SCALAR_BLANK));
	add(&o->first, types_from(SCALAR_TIME, SCALAR_TIME));
	add(&o->first, placeholders());
	return o->shape != nullptr ? 0 : no_memory();
}

/* An index has only the head of a long key, so such a key counts as a match. */
static bool has_shape(const struct operand *o, struct slice key)
{
	const struct slice text = *key.data == SCALAR_TIME
					  ? scalar_spelling(key)
					  : slice_from(key, 1);
	char room[VALUE_HEAD];

	return value_is_long(key) || pattern_matches(o->pattern, text) ||
	       pattern_matches(o->shape, zero_digits(text, room));
}

/* ---- the whole ---- */

int operand_init(struct operand *o, enum where_op op, struct where_word word,
		 const struct relative_time *relative)
{
	struct slice string;

	*o = (struct operand){op, .is_quoted = word.quote != 0};
	if (op < WHERE_EQ)
		return 0;
	if (buf_reserve(&o->keys, KEYS_MAX * (word.text.len + KEY_OVERHEAD)) ==
	    nullptr)
		return no_memory();
	scalar_of_text(&o->keys, word.text, word.quote == '"');
	o->text = keys_from(o, 1);
	if (where_is_pattern(op))
		return make_pattern(o);
	string = string_key(o, o->text);
	o->type = (unsigned char)*string.data;
	read_meanings(o, string, relative);
	if (op >= WHERE_LT)
		make_range(o);
	else
		make_equality(o, string);
	return 0;
}

void operand_release(struct operand *o)
{
	buf_release(&o->keys);
	free(o->pattern);
	free(o->shape);
}

/* A time belongs to the day that it is written with, whatever its zone. But the
 * client's today is the time between two of its midnights. */
int operand_compare_time(const struct relative_time *reading,
			 struct time_span t)
{
	const struct time_span span = reading->span;
	int64_t since =
		t.seconds + (span.length >= DAY ? t.zone : 0) - span.seconds;

	if (reading->to != reading->from && t.length < DAY)
		return t.seconds < reading->from ? -1
						 : t.seconds >= reading->to;
	if (since == 0 && span.length == 0)
		since = (int64_t)t.nanoseconds - span.nanoseconds;
	return since < 0 ? -1 : since > 0 && since >= span.length;
}

static bool depends_on_day(const struct operand *o, struct slice key)
{
	struct time_span t;

	return value_is_long(key) || !notation_time(scalar_spelling(key), &t) ||
	       order_meets(o->op, operand_compare_time(&o->times[0], t)) !=
		       order_meets(o->op,
				   operand_compare_time(&o->times[1], t));
}

fact_set operand_relate(const struct operand *o, struct slice key)
{
	fact_set facts = 0;

	if (spans_have(&o->first, key) &&
	    (o->pattern == nullptr || has_shape(o, key)))
		facts = *key.data == SCALAR_TIME ? FOUND_FIRST | FOUND_IN_YEAR
						 : FOUND_FIRST;
	if (spans_have(&o->second, key) &&
	    ((o->asks & ASKS_EITHER_DAY) == 0 || depends_on_day(o, key)))
		facts |= FOUND_SECOND;
	return facts;
}
