/*
 * group_rows.c - counts the rows of a column cache by their codes.
 */
#include "search/filter/grouping.h"

#include <stdlib.h>
#include <sys/param.h>

/* Cached rows are grouped one by one if their codes make more combinations. */
constexpr uint64_t COMBINATIONS_TABLED = 1 << 20;

/* Finds the tally once for each combination of codes. */
struct tally_table {
	struct grouping *grouping;
	struct column_rows *rows;
	size_t n; /* members to count by */
	struct column columns[WHERE_ORDER_MAX];
	uint32_t
		*found; /* 0: unknown; else the tally's number XOR GROUP_NONE */
};

/* What the table has for a combination that is in no group. */
constexpr uint32_t UNGROUPED = 1;

static int find_current(void *arg)
{
	struct grouping *g = arg;

	g->found = GROUP_NONE;
	return group_keys_visit(&g->by, g->scope->scan->hit, grouping_find, g);
}

/* Counts the document in g->tally under that combination, and leaves its tally
 * in g->found. By one member, the combination is the code. */
static inline int count_combination(struct tally_table *t, uint32_t row,
				    uint32_t combination)
{
	struct grouping *g = t->grouping;
	uint32_t *found = &t->found[combination];
	int r = 0;

	if (*found == 0 && t->n == 1) {
		rows_open_token(t->rows, t->columns, combination);
		r = find_current(g);
	} else if (*found == 0) {
		r = rows_visit(t->rows, row, find_current, g);
	} else {
		g->found =
			*found == UNGROUPED ? GROUP_NONE : *found ^ GROUP_NONE;
	}
	*found = g->found == GROUP_NONE ? UNGROUPED : g->found ^ GROUP_NONE;
	if (r == 0)
		(void)grouping_raise(g, g->found);
	return r;
}

/* Counts an array by one member, unless it has no scalars. */
static int count_several(struct tally_table *t, uint32_t row, uint32_t *cursor)
{
	bool has_scalar = false;
	int r = 0;

	*cursor = column_seek_row(t->columns, *cursor, row);
	for (uint32_t code;
	     r == 0 && column_listed(t->columns, *cursor, row, &code);
	     ++*cursor)
		if (code >= CODE_SCALARS) {
			has_scalar = true;
			r = count_combination(t, row, code);
		}
	return r != 0 || has_scalar
		       ? r
		       : rows_visit(t->rows, row, grouping_add_current,
				    t->grouping);
}

/* Sets groups[i] to the number of the row's summaries, if there are any. */
static int count_rows(struct tally_table *t, uint32_t *groups)
{
	struct grouping *g = t->grouping;
	const size_t n = t->n;
	uint32_t cursor = 0;
	int r = 0;

	for (size_t i = 0; r == 0 && i < t->rows->n; i++) {
		const uint32_t row = t->rows->list[i];
		uint32_t combination = 0;

		for (size_t k = 0; k < n; k++)
			combination = (combination * t->columns[k].ncodes) +
				      column_code(&t->columns[k], row);
		g->tally.count = 1;
		g->tally.hit = rows_hit(t->rows, row);
		if (n == 1 && !code_is_plain(combination))
			r = count_several(t, row, &cursor);
		else
			r = count_combination(t, row, combination);
		if (r == 0 && groups != NULL)
			groups[i] = g->found != GROUP_NONE
					    ? tally_at(g, g->found)->sum
					    : GROUP_NONE;
	}
	return r;
}

/* Leaves only rows that count_rows() and the summaries can take. Returns the
 * number of combinations in *size. */
static int prepare_rows(struct tally_table *t, uint64_t *size)
{
	struct grouping *g = t->grouping;
	struct column_rows *rows = t->rows;
	const size_t n = t->n;
	int r = 0;

	*size = 1;
	for (size_t k = 0; r == 0 && k < n; k++) {
		t->columns[k] = *column_find(rows->file, g->by.paths[k]);
		*size = MIN(*size * t->columns[k].ncodes, UINT32_MAX);
		if (n > 1 || g->sums)
			r = rows_divert(rows, g->by.paths[k],
					grouping_add_current, g);
	}
	for (size_t k = 0; r == 0 && g->sums && k < g->summaries.n; k++)
		r = rows_divert(rows, g->summaries.list[k].total.path,
				grouping_add_current, g);
	if (n < 2 || *size <= COMBINATIONS_TABLED)
		return r;
	for (size_t i = 0; r == 0 && i < rows->n; i++)
		r = rows_visit(rows, rows->list[i], grouping_add_current, g);
	*size = rows->n = 0;
	return r;
}

int grouping_add_rows(void *state, struct column_rows *rows)
{
	struct grouping *g = state;
	struct tally_table t = {.grouping = g, .rows = rows, .n = g->by.by->n};
	uint32_t *groups = NULL;
	uint64_t size;
	int r = prepare_rows(&t, &size);

	if (r != 0 || rows->n == 0)
		return r;
	t.found = rows_calloc(rows, size, sizeof(*t.found));
	if (g->sums)
		groups = rows_calloc(rows, rows->n, sizeof(*groups));
	if (t.found == NULL || (g->sums && groups == NULL))
		r = KV_ENOMEM;
	if (r == 0 && t.n != 0)
		r = count_rows(&t, groups);
	if (r == 0 && groups != NULL)
		r = summaries_add_rows(
			&g->summaries, rows,
			(struct row_groups){
				groups,
				1 + (g->tallies.len / sizeof(struct tally))});
	free(t.found);
	free(groups);
	return r;
}
