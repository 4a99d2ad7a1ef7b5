/*
 * select_few.c - see select_few.h.
 */
#include "search/filter/select_few.h"

#include <stdlib.h>

/* Beyond this fraction of the rows, testing all codes is as quick. */
constexpr uint64_t FEW_SHARE = 16;

/* Counts rows, and marks them if it has bitmaps. */
struct row_search {
	const struct column_rows *rows;
	const struct row_conditions *x;
	struct row_marks marks;
	uint64_t count; /* UINT32_MAX or more: the lists cannot tell */
};

static void add_codes(struct row_search *s, const struct column *c,
		      struct code_span codes, uint64_t *bits)
{
	s->count += column_mark_rows(c, codes, bits);
}

static void add_spans(struct row_search *s, const struct column *c,
		      const struct key_spans *spans, uint64_t *bits)
{
	for (size_t i = 0; i < spans->n; i++)
		add_codes(s, c, codes_in(c, spans->list[i], &s->x->room->key),
			  bits);
}

/* Adds the rows that only their items can decide. nullptr: it has no lists. */
static const struct column *open_column(struct row_search *s, size_t condition)
{
	const struct column *c =
		column_find(s->rows->file, s->x->conditions[condition].path);

	if (c->postings_at == 0) {
		s->count += UINT32_MAX;
		return nullptr;
	}
	add_codes(s, c, (struct code_span){CODE_UNREAD, CODE_UNREAD + 1},
		  s->marks.doubted);
	return c;
}

/* Adds the rows that can meet a condition or its alternatives. Returns the
 * index of the next condition. */
static size_t add_matches(struct row_search *s, size_t i)
{
	do {
		const struct operand *o = &s->x->conditions[i].operand;
		const struct column *c = open_column(s, i);

		if (c == nullptr || o->op < WHERE_EQ) {
			s->count += UINT32_MAX;
			continue;
		}
		add_spans(s, c, &o->met, s->marks.met);
		add_spans(s, c, &o->undecided, s->marks.doubted);
	} while (search_is_alternative(s->rows->scope->query, ++i));
	return i;
}

static void add_witnesses(struct row_search *s)
{
	for (size_t i = 0; i < s->x->n; i++) {
		const struct operand *o = &s->x->conditions[i].operand;
		const fact_set wanted = s->x->evidence[i].wanted;
		const struct column *c =
			wanted != 0 ? open_column(s, i) : nullptr;

		if (c == nullptr)
			continue;
		if (wanted & (evidence_of_traits(c->traits) | FOUND_LACKING))
			s->count += UINT32_MAX;
		if (wanted & (FOUND_FIRST | FOUND_IN_YEAR))
			add_spans(s, c, &o->first, s->marks.doubted);
		if (wanted & FOUND_SECOND)
			add_spans(s, c, &o->second, s->marks.doubted);
	}
}

bool select_few(const struct column_rows *rows, const struct row_conditions *x,
		struct row_marks *marks)
{
	const size_t words = (rows->file->nrows / 64) + 1;
	struct row_search s = {.rows = rows, .x = x};
	uint64_t least = UINT32_MAX;

	for (size_t i = 0, next; i < x->n; i = next) {
		s.count = 0;
		next = add_matches(&s, i);
		if (s.count < least) {
			least = s.count;
			s.marks.condition = i;
		}
	}
	s.count = least;
	add_witnesses(&s);
	if (s.count > rows->file->nrows / FEW_SHARE)
		return false;
	s.marks.met = rows_calloc(rows, words, sizeof(uint64_t));
	s.marks.doubted = rows_calloc(rows, words, sizeof(uint64_t));
	if (s.marks.met == nullptr || s.marks.doubted == nullptr) {
		free(s.marks.met);
		free(s.marks.doubted);
		return false;
	}
	(void)add_matches(&s, s.marks.condition);
	add_witnesses(&s);
	for (size_t i = 0; i < words; i++)
		if ((s.marks.met[i] & s.marks.doubted[i]) != 0)
			s.marks.met[i] &= ~s.marks.doubted[i];
	*marks = s.marks;
	return true;
}
