/*
 * select_rows.c - see select_rows.h.
 *
 * A table holds the truth of a condition for each code. The tokens are in the
 * order of their keys, so the spans of the operand fill most of it. The rest is
 * tested when a row first has that code.
 */
#include "search/filter/select_rows.h"

#include "search/filter/select_few.h"

#include <stdlib.h>
#include <sys/param.h>

constexpr uint8_t UNTESTED = TRUTH_YES + 1;

/* Marks a row in the list that only `decide` can keep. */
constexpr uint32_t DOUBTED = ~ROW_MASK;

struct code_span codes_in(const struct column *c, struct key_span span,
			  struct buf *room)
{
	const uint32_t from = column_seek(c, span.from, room);

	return (struct code_span){from,
				  MAX(from, column_seek(c, span.to, room))};
}

/* ---- evidence ---- */

static bool needs_objects(const struct row_conditions *x)
{
	for (size_t i = 0; i < x->n; i++)
		if (evidence_needs_objects(&x->evidence[i]))
			return true;
	return false;
}

/* The first row settles the evidence of most conditions. */
static int read_first_rows(struct column_rows *rows,
			   const struct row_conditions *x)
{
	bool has_read = false;
	int r = 0;

	while (r == 0 && rows->from < rows->end &&
	       (!has_read || needs_objects(x))) {
		size_t i = 0;

		r = rows_list(rows, MIN(rows->from + RUN_ROWS, rows->end));
		for (; r == 0 && i < rows->n && (!has_read || needs_objects(x));
		     i++) {
			r = rows_read(rows, rows->list[i], x->decide, x->arg);
			has_read = true;
		}
		if (i < rows->n)
			rows->from = rows->list[i];
	}
	rows->n = 0;
	return r;
}

struct witness {
	struct column_rows *rows;
	const struct column *column;
	const struct condition *condition;
	struct evidence *evidence;
	struct condition_room *room;
	uint32_t *counts;
};

static int note_document(void *arg)
{
	const struct witness *w = arg;
	const struct scope *s = w->rows->scope;
	const int r = member_json(s, s->scan->hit);

	if (r == 0)
		evidence_note(w->evidence, w->condition, s, s->scan->hit,
			      w->room);
	return r;
}

/* Notes the codes that some row has, while one of those facts is wanted. */
static int note_codes(struct witness *w, struct code_span span, fact_set facts)
{
	int r = 0;

	for (uint32_t code = span.from;
	     r == 0 && code < span.to && (w->evidence->wanted & facts) != 0;
	     code++)
		if (w->counts[code] != 0) {
			rows_open_token(w->rows, w->column, code);
			r = note_document(w);
		}
	return r;
}

static int note_spans(struct witness *w, const struct key_spans *spans,
		      fact_set facts)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < spans->n; i++)
		r = note_codes(
			w, codes_in(w->column, spans->list[i], &w->room->key),
			facts);
	return r;
}

static int note_irregular_rows(struct witness *w)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < w->rows->n && w->evidence->wanted != 0;
	     i++)
		if (!code_is_plain(column_code(w->column, w->rows->list[i])))
			r = rows_visit(w->rows, w->rows->list[i], note_document,
				       w);
	return r;
}

static int note_column(struct witness *w)
{
	const struct operand *o = &w->condition->operand;
	const struct column *c = w->column;
	int r;

	w->counts = rows_count_codes(w->rows, c);
	if (w->counts == nullptr)
		return KV_ENOMEM;
	r = note_codes(w, (struct code_span){CODE_NO_OBJECT, CODE_SCALARS},
		       ~UINT64_C(0));
	if (r == 0)
		r = note_spans(w, &o->first, FOUND_FIRST | FOUND_IN_YEAR);
	if (r == 0)
		r = note_spans(w, &o->second, FOUND_SECOND);
	if (r == 0)
		r = note_codes(w, (struct code_span){CODE_SCALARS, c->ncodes},
			       evidence_of_traits(c->traits));
	free(w->counts);
	return r != 0 || c->nirregular == 0 ? r : note_irregular_rows(w);
}

/* ---- matches ---- */

/* Alternatives on one member. */
struct column_test {
	struct column_rows *rows;
	const struct column *column;
	const struct condition *conditions;
	size_t n;
	struct condition_room *room;
	uint8_t *truths; /* by code */
	uint32_t cursor; /* in the column's list */
	int result;
};

static void fill_spans(const struct column_test *t,
		       const struct key_spans *spans, uint8_t truth)
{
	for (size_t i = 0; i < spans->n; i++) {
		const struct code_span codes =
			codes_in(t->column, spans->list[i], &t->room->key);

		memset(t->truths + codes.from, truth, codes.to - codes.from);
	}
}

/* All scalars but the blank ones are alike to a test for the member itself. */
static void fill_existence(const struct column_test *t, enum where_op op)
{
	const char blank = SCALAR_BLANK;
	const uint32_t end =
		column_seek(t->column, slice_of(&blank, 1), &t->room->key);

	memset(t->truths + CODE_SCALARS,
	       op == WHERE_MISSING ? TRUTH_NO : TRUTH_YES, end - CODE_SCALARS);
	memset(t->truths + end, UNTESTED, t->column->ncodes - end);
}

static void fill_truths(const struct column_test *t)
{
	memset(t->truths, UNTESTED, CODE_SCALARS);
	t->truths[CODE_UNREAD] = TRUTH_UNKNOWN;
	for (size_t i = 0; i < t->n; i++) {
		const struct operand *o = &t->conditions[i].operand;

		if (o->op < WHERE_EQ)
			fill_existence(t, o->op);
		else
			fill_spans(t, &o->met, TRUTH_YES);
	}
	for (size_t i = 0; i < t->n; i++)
		fill_spans(t, &t->conditions[i].operand.undecided, UNTESTED);
}

static uint8_t test_code(struct column_test *t, uint32_t code)
{
	const struct scope *s = t->rows->scope;
	enum truth any = TRUTH_NO;
	struct slice culprit;

	if (t->truths[code] != UNTESTED)
		return t->truths[code];
	if (t->result == 0)
		t->result = scope_check(s);
	rows_open_token(t->rows, t->column, code);
	for (size_t i = 0; t->result == 0 && i < t->n; i++) {
		const enum truth truth = condition_test(
			&t->conditions[i], s, s->scan->hit, t->room, &culprit);

		any = MAX(any, truth);
	}
	t->truths[code] = (uint8_t)any;
	return t->truths[code];
}

/* One value is enough to meet a condition, but all must be missing. */
static uint8_t test_several(struct column_test *t, uint32_t row)
{
	const bool needs_all = t->conditions->operand.op == WHERE_MISSING;
	uint8_t result = needs_all ? TRUTH_YES : TRUTH_NO;

	t->cursor = column_seek_row(t->column, t->cursor, row);
	for (uint32_t code; column_listed(t->column, t->cursor, row, &code);
	     t->cursor++) {
		const uint8_t truth = test_code(t, code);

		result = needs_all ? MIN(result, truth) : MAX(result, truth);
	}
	return result;
}

/* Raises any[i] to the truth for the row at position i. */
static int test_rows(struct column_test *t, uint8_t *any)
{
	const struct column column = *t->column;
	const uint32_t *list = t->rows->list;
	const size_t n = t->rows->n;
	uint8_t *truths = rows_calloc(t->rows, column.ncodes, 1);

	if (truths == nullptr)
		return KV_ENOMEM;
	t->truths = truths;
	fill_truths(t);
	for (size_t i = 0; i < n; i++) {
		const uint32_t row = list[i] & ~DOUBTED;
		const uint32_t code = column_code(&column, row);
		uint8_t truth = truths[code];

		if (truth == UNTESTED)
			truth = code == CODE_SEVERAL ? test_several(t, row)
						     : test_code(t, code);
		any[i] = MAX(any[i], truth);
	}
	free(truths);
	return t->result;
}

/* Returns whether any row is doubted. */
static bool keep_passing(struct column_rows *rows, uint8_t *any)
{
	uint32_t *list = rows->list, doubts = 0;
	const size_t n = rows->n;
	size_t kept = 0;

	for (size_t i = 0; i < n; i++) {
		const uint32_t doubt = any[i] == TRUTH_UNKNOWN ? DOUBTED : 0;

		list[kept] = list[i] | doubt;
		doubts |= doubt;
		kept += any[i] != TRUTH_NO;
	}
	rows->n = kept;
	memset(any, TRUTH_NO, kept);
	return doubts != 0;
}

static int decide_doubted(struct column_rows *rows,
			  const struct row_conditions *x)
{
	const size_t n = rows->n;
	int r = 0;

	rows->n = 0;
	for (size_t i = 0; r == 0 && i < n; i++)
		if (rows->list[i] & DOUBTED)
			r = rows_visit(rows, rows->list[i] & ~DOUBTED,
				       x->decide, x->arg);
		else
			rows->list[rows->n++] = rows->list[i];
	return r;
}

/* The rows meet the condition `met` or an alternative to it, if there is such a
 * one. */
static int test_conditions(struct column_rows *rows,
			   const struct row_conditions *x, size_t met)
{
	const struct search_query *q = rows->scope->query;
	uint8_t *any = rows_calloc(rows, rows->n, 1);
	bool has_doubts = false;
	int r = any != nullptr ? 0 : KV_ENOMEM;

	for (size_t i = 0; r == 0 && i < x->n && rows->n != 0;) {
		const struct condition *c = &x->conditions[i];
		struct column_test t = {rows, column_find(rows->file, c->path),
					c, c->siblings, .room = x->room};

		if (i == met) {
			while (search_is_alternative(q, ++i))
				continue;
			continue;
		}
		r = test_rows(&t, any);
		i += t.n;
		if (!search_is_alternative(q, i))
			has_doubts |= keep_passing(rows, any);
	}
	free(any);
	return r != 0 || !has_doubts ? r : decide_doubted(rows, x);
}

static int select_marked(struct column_rows *rows,
			 const struct row_conditions *x,
			 const struct row_marks *marks)
{
	int r = rows_list_marked(rows, marks->doubted);

	for (size_t i = 0; r == 0 && i < rows->n; i++)
		r = rows_visit(rows, rows->list[i], x->decide, x->arg);
	if (r == 0)
		r = rows_list_marked(rows, marks->met);
	return r != 0 ? r : test_conditions(rows, x, marks->condition);
}

static int select_among_all(struct column_rows *rows,
			    const struct row_conditions *x)
{
	int r = rows_list(rows, rows->end);

	for (size_t i = 0; r == 0 && rows->n != 0 && i < x->n; i++)
		if (x->evidence[i].wanted != 0)
			r = note_column(&(struct witness){
				rows,
				column_find(rows->file, x->conditions[i].path),
				&x->conditions[i], &x->evidence[i],
				.room = x->room});
	return r != 0 ? r : test_conditions(rows, x, SIZE_MAX);
}

int select_rows(struct column_rows *rows, const struct row_conditions *x)
{
	struct row_marks marks;
	int r;

	if (x->n == 0)
		return rows_list(rows, rows->end);
	r = read_first_rows(rows, x);
	if (r != 0 || rows->from == rows->end)
		return r;
	if (select_few(rows, x, &marks)) {
		r = select_marked(rows, x, &marks);
		free(marks.met);
		free(marks.doubted);
	} else {
		r = select_among_all(rows, x);
	}
	return r == 0 && buf_failed(&x->room->key) ? no_memory() : r;
}
