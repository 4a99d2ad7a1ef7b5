/*
 * condition.c - see condition.h.
 */
#include "search/filter/condition.h"

#include "base/bytes.h"
#include "search/query/log_scan.h"
#include "search/text/cell.h"
#include "search/text/figure.h"
#include "search/text/pattern.h"

#include <sys/param.h>

constexpr int64_t DAY = 86400;

/* Against text, a word like today stays text. An equality can mean both. A
 * single value cannot tell, and refuses the words that it meets. 1, 0 or an
 * error. */
static int is_relative(const struct condition *c, const struct scope *s,
		       const struct where *w, struct relative_time *time)
{
	const bool is_quoted = w->operand.quote != 0;
	const int r = w->op < WHERE_EQ || where_is_pattern(w->op)
			      ? 0
			      : relative_read(is_quoted ? slice_str("")
							: s->query->calendar,
					      w->operand.text, time);

	if (r <= 0 || is_quoted || w->op < WHERE_LT || c->is_key ||
	    s->view == nullptr)
		return r;
	return member_has_types(s, c->path, SCALAR_NEGATIVE, SCALAR_FIGURE);
}

int condition_init(struct condition *c, const struct scope *s,
		   struct slice written)
{
	struct relative_time time;
	struct where w;
	int r = where_parse(written, &w);

	*c = (struct condition){.written = written};
	if (r == 0)
		r = member_resolve(s, w.path, &c->path);
	if (r != 0)
		return r;
	c->name = w.path;
	c->is_key = where_is_key(w.path);
	c->last_name = c->is_key ? slice_str("") : member_last_name(w.path);
	if (w.operand.text.len == 0 && w.op == WHERE_NE)
		w.op = WHERE_EXISTS;
	r = is_relative(c, s, &w, &time);
	return r < 0 ? r
		     : operand_init(&c->operand, w.op, w.operand,
				    r != 0 ? &time : nullptr);
}

void condition_release(struct condition *c)
{
	operand_release(&c->operand);
}

/* ---- values that their keys do not decide ---- */

static enum truth truth_of(const struct operand *o, int order)
{
	return order_meets(o->op, order) ? TRUTH_YES : TRUTH_NO;
}

/* As 1,200.00 may equal 1200, but $5 never equals 5%. */
static bool may_be_same_number(const struct operand *o, struct slice figure)
{
	struct readings r;
	struct cell_number n;
	struct buf key = {};
	bool is_same = false;

	if (o->number.len == 0 ||
	    (!cell_number_parse(cell_trim(figure), '.', &n) &&
	     !cell_number_parse(cell_trim(figure), ',', &n)) ||
	    (n.unit != o->readings.unit && n.unit != nullptr &&
	     o->readings.unit != nullptr) ||
	    notation_has_shape_of(figure, o->text))
		return false;
	r = readings_of(figure);
	for (size_t i = 0; i < r.n; i++) {
		key.len = 0;
		is_same |= scalar_of_number(&key, slice_str(r.texts[i])) &&
			   slice_eq(buf_slice(&key), o->number);
	}
	is_same |= buf_failed(&key);
	buf_release(&key);
	return is_same;
}

/* Whether the text is a time with seconds, which may exceed a day, and the
 * bound a time of day with fewer digits. */
static bool is_finer_clock(struct slice text, struct slice bound)
{
	const struct slice shape = slice_str(CLOCK_SHAPE);

	return text.len >= strlen("00:00:00") && text.len <= shape.len &&
	       bound.len < text.len && operand_is_clock(bound) &&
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

	return text.len > len && !cell_is_digit(text.data[len]) &&
	       notation_time(slice_of(text.data, len), day);
}

static bool is_text_certain(const struct operand *o, struct slice key,
			    struct slice text, bool is_string)
{
	if (o->op < WHERE_LT)
		return slice_eq(text, o->text) ||
		       !((o->is_time && notation_is_date(text)) ||
			 may_be_same_number(o, text));
	return o->text.len == 0 || notation_is_aligned(text, o->text) ||
	       (is_string &&
		(*key.data == SCALAR_TIME ? o->is_quoted && !o->is_quoted_time
					  : o->is_quoted || o->is_word));
}

/* Times of day, and whole numbers with one unit, are in the order of a sort. */
static bool compare_figures(struct slice text, struct slice bound, int *order)
{
	const struct figure a = figure_read(text), b = figure_read(bound);

	*order = a.first != b.first ? (a.first > b.first) - (a.first < b.first)
				    : (a.rest > b.rest) - (a.rest < b.rest);
	return a.kind > FIGURE_BAND && a.kind == b.kind && a.unit == b.unit;
}

static enum truth decide(const struct operand *o, struct slice key,
			 struct slice json)
{
	const bool is_string = *json.data == '"';
	struct slice text = scalar_spelling(key);
	struct time_span t;
	int order;

	if (*key.data == SCALAR_TIME && o->is_time && notation_time(text, &t))
		return truth_of(o, operand_compare_time(o->times, t));
	if (*key.data > SCALAR_TIME)
		text = slice_from(key, 1);
	else if (text.len == 0)
		text = is_string ? slice_of(json.data + 1, json.len - 2) : json;
	if (o->op >= WHERE_LT && !o->is_quoted &&
	    (o->asks & ASKS_EITHER_DAY) == 0 && o->times->span.length >= DAY &&
	    read_day(text, &t))
		return truth_of(o, operand_compare_time(o->times, t));
	if (!o->is_quoted && is_finer_clock(text, o->text))
		return truth_of(o, compare_clocks(text, o->text));
	if (o->op < WHERE_LT && is_finer_clock(o->text, text))
		return truth_of(o, compare_clocks(o->text, text));
	if (o->op >= WHERE_LT && !o->is_quoted && *key.data == SCALAR_FIGURE &&
	    o->type == SCALAR_FIGURE && compare_figures(text, o->text, &order))
		return truth_of(o, order);
	return is_text_certain(o, key, text, is_string)
		       ? truth_of(o, slice_cmp(text, o->text))
		       : TRUTH_UNKNOWN;
}

/* ---- all values ---- */

/* Whether a string fails an equality with a word by its bytes. */
static inline bool is_other_word(const struct operand *o, struct slice json)
{
	const char *end = json.data + json.len - 1;

	return o->op == WHERE_EQ && o->type == SCALAR_STRING && o->met.n == 1 &&
	       *json.data == '"' &&
	       !(json.len - 2 == o->text.len &&
		 bytes_equal(json.data + 1, o->text.data, o->text.len)) &&
	       byte_scan(json.data + 1, end, json_is_quote_or_backslash) == end;
}

/* Other scalars are matched as they are written, but null has no text. */
static enum truth test_pattern(const struct operand *o, struct slice json,
			       struct buf *room)
{
	struct slice text = json;
	bool matches;

	if (*json.data == '"') {
		text = slice_of(json.data + 1, json.len - 2);
		if (memchr(text.data, '\\', text.len) != nullptr) {
			scalar_of_text(room, text, true);
			if (buf_failed(room))
				return TRUTH_NO;
			text = slice_from(buf_slice(room), 1);
		}
	}
	matches = *json.data != 'n' && pattern_matches(o->pattern, text);
	room->len = 0;
	return matches == (o->op == WHERE_LIKE) ? TRUTH_YES : TRUTH_NO;
}

__attribute__((flatten)) enum truth condition_test_value(
	const struct condition *c, struct slice json, struct buf *key)
{
	const struct operand *o = &c->operand;

	key->len = 0;
	if (json.len == 2 && *json.data == '"' && o->op != WHERE_EQ &&
	    o->op != WHERE_NE && o->op != WHERE_UNLIKE)
		return TRUTH_NO;
	if (o->op < WHERE_EQ)
		return TRUTH_YES;
	if (json_is_container(json) || is_other_word(o, json))
		return TRUTH_NO;
	if (o->pattern != nullptr)
		return test_pattern(o, json, key);
	scalar_of_json(key, json);
	if (buf_failed(key))
		return TRUTH_NO;
	if (spans_have(&o->undecided, buf_slice(key)))
		return decide(o, buf_slice(key), json);
	return spans_have(&o->met, buf_slice(key)) ? TRUTH_YES : TRUTH_NO;
}

struct condition_values condition_values(const struct condition *c,
					 const struct scope *s, uint64_t hit,
					 struct condition_room *room)
{
	struct slice key;

	if (!c->is_key) {
		json_values_rewind(s->json);
		return (struct condition_values){c, .json = s->json};
	}
	key = s->scan != nullptr ? s->scan->key : hit_key(s, hit);
	room->json.len = 0;
	buf_append_char(&room->json, '"');
	for (size_t i = 0; i < key.len; i++) {
		buf_append(&room->json, "\\", key.data[i] == '\\');
		buf_append_char(&room->json, key.data[i]);
	}
	buf_append_char(&room->json, '"');
	return (struct condition_values){buf_failed(&room->json) ? nullptr : c,
					 .text = buf_slice(&room->json)};
}

enum truth condition_test(const struct condition *c, const struct scope *s,
			  uint64_t hit, struct condition_room *room,
			  struct slice *culprit)
{
	struct condition_values v = condition_values(c, s, hit, room);
	enum truth best = TRUTH_NO;

	while (condition_next(&v)) {
		const enum truth truth =
			condition_test_value(c, v.text, &room->key);

		if (truth == TRUTH_UNKNOWN)
			*culprit = v.text;
		best = MAX(best, truth);
	}
	return c->operand.op == WHERE_MISSING ? (enum truth)(TRUTH_YES - best)
					      : best;
}

static const char *advise(const struct operand *o, struct slice culprit)
{
	if (*culprit.data != '"')
		return o->is_quoted ? "write a plain number, without quotes"
				    : "write a number; a condition cannot name "
				      "a second member";
	if (o->is_quoted)
		return "leave out the quotes";
	return o->is_time || o->number.len != 0
		       ? MEMBER_REMEDY ", or quote the value to compare text"
		       : "write a plain number, a date or a time like due<30 "
			 "days ago, or quote the value to compare text";
}

int condition_refuse(const struct condition *c, struct slice key,
		     struct slice culprit)
{
	char shown[3][KEY_TEXT_MAX];

	return err_set(KV_EDATA, "cannot decide '%s': '%s' has %s there; %s",
		       key_text(c->written, shown[0]), key_text(key, shown[1]),
		       key_text(culprit, shown[2]),
		       advise(&c->operand, culprit));
}
