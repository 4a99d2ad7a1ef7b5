/*
 * csv_layout.h - finds the delimiter and the header of CSV from its first rows.
 */
#ifndef LOAD_CSV_LAYOUT_H
#define LOAD_CSV_LAYOUT_H

#include "cli/load/csv_rows.h"
#include "cli/load/source.h"

struct csv_layout {
	struct csv_dialect dialect;
	bool has_header;
};

/* Consumes what stands above the header. 0; KV_EDATA if the layout is ambiguous
 * or lacks the --key column; or another KV_E... */
int csv_layout_find(struct source *s, struct csv_layout *out);

/* The column with that name, or else with that name in another case; row->n if
 * there is none. */
size_t csv_column(const struct csv_row *row, const char *name);

#endif
