/*
 * select_few.h - finds the few cached rows that can meet a selective condition,
 * from the lists of rows by code, without a look at the others.
 */
#ifndef SEARCH_SELECT_FEW_H
#define SEARCH_SELECT_FEW_H

#include "search/filter/select_rows.h"

/* Two bits for each row of the cache. Other rows fail the query, and show no
 * wanted evidence. */
struct row_marks {
	size_t condition;  /* the first of the alternatives that chose them */
	uint64_t *met;	   /* they meet one of those, and are not doubted */
	uint64_t *doubted; /* they have to be decided one by one */
};

/* False: no condition is selective enough, or memory is short. Otherwise the
 * caller frees both bitmaps. */
bool select_few(const struct column_rows *rows, const struct row_conditions *x,
		struct row_marks *marks);

#endif
