/*
 * totals.c - see totals.h.
 */
#include "cli/sheet/totals.h"

#include "base/err.h"
#include "search/text/cell.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <xxhash.h>

/* How far a displayed total may be from the sum of the displayed cells. */
#define ROUNDING 0.002
/* The same for a row without a label. */
#define EXACT 1e-9
/* Numbers up to this, such as quantities, add up by chance. */
#define CHANCE_MAX 20

int totals_init(struct totals *t, size_t columns)
{
	*t = (struct totals){.n = columns};
	t->sums = calloc(2 * columns, sizeof(*t->sums));
	return t->sums != NULL ? 0 : err_no_memory("the sums of the columns");
}

void totals_release(struct totals *t)
{
	free(t->sums);
}

void totals_end_group(struct totals *t)
{
	for (size_t i = 0; i < 2 * t->n; i++)
		t->sums[i].group = 0;
	t->group_rows = 0;
}

static bool is_near(double sum, double value, double tolerance)
{
	return fabs(sum - value) < tolerance * fabs(value);
}

static bool has_cell(const struct csv_row *row, bool (*test)(struct slice))
{
	for (size_t i = 0; i < row->n; i++)
		if (test(cell_trim(csv_cell(row, i))))
			return true;
	return false;
}

/* A record begins with its own number or date. */
static bool is_identifier(struct slice cell)
{
	for (size_t i = 0; i < cell.len; i++)
		if (isalpha((unsigned char)cell.data[i]))
			return false;
	return cell.len != 0 && cell_is_digit(*cell.data);
}

static uint64_t hash_first(const struct csv_row *row)
{
	struct slice cell = csv_cell(row, 0);

	return XXH3_64bits(cell.data, cell.len);
}

/* As 3,Total Recall,24.99 may be. A subtotal repeats the month of its group. */
static bool may_be_record(const struct totals *t, const struct csv_row *row)
{
	return is_identifier(cell_trim(csv_cell(row, 0))) &&
	       hash_first(row) != t->previous_first;
}

/* Columns of years, prices or averages have no sums. */
static enum totals_verdict judge_row(const struct totals *t,
				     const struct sheet_column *columns,
				     const struct csv_row *row)
{
	size_t numbers = 0, sums = 0, large = 0;
	bool is_proven = t->group_rows > 1 || t->has_groups;

	for (size_t i = 0; i < t->n; i++) {
		const double *value = columns[i].value;
		bool fits = false;

		for (size_t k = 0; k < 2; k++)
			fits |= is_near(t->sums[(2 * i) + k].group, value[k],
					ROUNDING) ||
				is_near(t->sums[(2 * i) + k].all, value[k],
					ROUNDING);
		numbers += fabs(value[0]) + fabs(value[1]) > 0;
		sums += fits;
		large += fits && (fabs(value[0]) > CHANCE_MAX ||
				  fabs(value[1]) > CHANCE_MAX);
	}
	if (sums == 0 || (sums < numbers && large == 0))
		return TOTALS_NO;
	if (has_cell(row, cell_is_total) && t->all_are_labelled)
		return TOTALS_NO; /* the label is a category */
	if (has_cell(row, cell_is_total))
		return is_proven || sums == numbers ? TOTALS_YES
						    : TOTALS_PERHAPS;
	if (!has_cell(row, cell_names_total))
		return TOTALS_NO;
	if (sums == numbers)
		return is_proven && !may_be_record(t, row) &&
				       (large != 0 || t->has_groups)
			       ? TOTALS_YES
			       : TOTALS_PERHAPS;
	return is_proven ? TOTALS_PERHAPS : TOTALS_NO;
}

enum totals_verdict totals_add(struct totals *t,
			       const struct sheet_column *columns,
			       const struct csv_row *row)
{
	enum totals_verdict verdict = judge_row(t, columns, row);

	if (verdict == TOTALS_YES) {
		t->has_groups = true;
		totals_end_group(t);
		return verdict;
	}
	for (size_t i = 0; i < 2 * t->n; i++) {
		struct totals_column *sum = &t->sums[i];

		sum->last = columns[i / 2].value[i % 2];
		sum->all += sum->last;
		sum->group += sum->last;
		if (t->rows == 0)
			sum->first = sum->last;
	}
	t->previous_first = hash_first(row);
	t->all_are_labelled = (t->rows == 0 || t->all_are_labelled) &&
			      has_cell(row, cell_is_total);
	t->rows++;
	t->group_rows++;
	return verdict;
}

bool totals_have_trailer(const struct totals *t)
{
	return t->has_groups && t->group_rows != 0;
}

enum totals_verdict totals_judge_end(const struct totals *t, bool last,
				     struct slice label)
{
	bool is_labelled = cell_is_total(label);
	size_t numbers = 0, sums = 0, exact = 0;
	bool has_subtotals = false; /* among the records, as in a pivot table */

	for (size_t i = 0; i < t->n; i++) {
		bool is_number = false, fits = false, is_exact = false;

		for (size_t k = 2 * i; k < 2 * i + 2; k++) {
			double value =
				last ? t->sums[k].last : t->sums[k].first;

			is_number |= fabs(value) > 0;
			has_subtotals |=
				is_near(t->sums[k].all / 3, value, ROUNDING) ||
				is_near(t->sums[k].all / 4, value, ROUNDING);
			fits |= (is_labelled || fabs(value) > CHANCE_MAX) &&
				is_near(t->sums[k].all - value, value,
					is_labelled ? ROUNDING : EXACT);
			is_exact |=
				is_near(t->sums[k].all - value, value, EXACT);
		}
		numbers += is_number;
		exact += is_exact;
		sums += fits;
	}
	if (sums == 0 && is_labelled && has_subtotals && t->rows > 3)
		return TOTALS_PERHAPS;
	/* Several exact sums need either an empty label or one large figure;
	 * with both, the row is certain. */
	if (t->rows > 3 && exact > 1 && exact == numbers && !is_labelled &&
	    (label.len == 0) != (sums != 0))
		return TOTALS_PERHAPS;
	if (sums == 0 || t->rows < 3)
		return TOTALS_NO;
	if (is_labelled || label.len == 0)
		return is_labelled || sums == numbers ? TOTALS_YES
						      : TOTALS_PERHAPS;
	return last && t->rows > 3 && 2 * sums >= numbers &&
			       !is_identifier(label)
		       ? TOTALS_PERHAPS
		       : TOTALS_NO;
}
