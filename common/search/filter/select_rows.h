/*
 * select_rows.h - applies conditions to the rows of a column cache.
 */
#ifndef SEARCH_SELECT_ROWS_H
#define SEARCH_SELECT_ROWS_H

#include "search/column/rows.h"
#include "search/filter/evidence.h"

/* What select.c has for one scope. */
struct row_conditions {
	const struct condition *conditions;
	struct evidence *evidence;
	size_t n;
	struct condition_room *room;
	/* Decides the scan's current document as a pass does. */
	int (*decide)(void *arg);
	void *arg;
};

/* The codes of the scalars whose keys are in the span. */
struct code_span codes_in(const struct column *c, struct key_span span,
			  struct buf *room);

/* Lists the rows whose codes show that they pass, and notes the evidence of
 * all. Those that the codes do not decide go to `decide` instead. */
[[nodiscard]] int select_rows(struct column_rows *rows,
			      const struct row_conditions *x);

#endif
