/*
 * totals.h - recognises the rows of a sheet that hold the sums of other rows.
 *
 * Neither a label nor a sum alone proves that: "Total Recall" is a film, and
 * small numbers add up by chance.
 */
#ifndef SHEET_TOTALS_H
#define SHEET_TOTALS_H

#include "cli/sheet/column.h"
#include "cli/sheet/csv_rows.h"

enum totals_verdict { TOTALS_NO, TOTALS_PERHAPS, TOTALS_YES };

struct totals {
	size_t n;
	/* For each column with a decimal point, and then with a comma. */
	struct totals_column {
		double first, last, all, group;
	} *sums;
	uint64_t rows, group_rows; /* that were added */
	uint64_t previous_first;   /* a hash of the last row's first cell */
	bool all_are_labelled;	   /* each row has a cell like "Total" */
	bool has_groups;
};

int totals_init(struct totals *t, size_t columns); /* 0 or KV_ENOMEM */
void totals_release(struct totals *t);

/* Judges the row that the columns have just observed, and
 * adds it to the sums unless the verdict is TOTALS_YES. */
enum totals_verdict totals_add(struct totals *t,
			       const struct sheet_column *columns,
			       const struct csv_row *row);
/* After a row that the user has left out. */
void totals_end_group(struct totals *t);

/* After all rows: whether some follow the last total, as an average may. */
bool totals_have_trailer(const struct totals *t);
/* After all rows: judges the first or last, whatever its label. */
enum totals_verdict totals_judge_end(const struct totals *t, bool last,
				     struct slice label);

#endif
