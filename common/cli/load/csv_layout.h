/*
 * csv_layout.h - finds the delimiter and the header of CSV from its first rows.
 */
#ifndef LOAD_CSV_LAYOUT_H
#define LOAD_CSV_LAYOUT_H

#include "cli/load/source.h"
#include "cli/sheet/csv_rows.h"

struct csv_layout {
	struct csv_dialect dialect;
	bool has_header;
	bool is_guess; /* no name has identified that */
};

/* Consumes what stands above the header. There is none if --header has `named`
 * any columns. 0; KV_EDATA if the layout is ambiguous or lacks the --key
 * column; or another KV_E... */
int csv_layout_find(struct source *s, size_t named, struct csv_layout *out);

#endif
