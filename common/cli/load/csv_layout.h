/*
 * csv_layout.h - finds the delimiter and the header of CSV from its first rows.
 */
#ifndef LOAD_CSV_LAYOUT_H
#define LOAD_CSV_LAYOUT_H

#include "cli/load/source.h"
#include "cli/sheet/csv_rows.h"

struct csv_layout {
	struct csv_dialect dialect;
	size_t width; /* of the last rows of the sample; a title is narrower */
	bool has_header;
	bool is_guess;	      /* no name has identified that */
	bool header_has_data; /* a date above a column of dates */
	/* With --header: the offset after a row that looks like one; or 0. */
	uint64_t own_header_end;
};

/* Consumes what stands above the header. There is none if --header has given
 * any `names`. 0; KV_EDATA if the layout is ambiguous or lacks the --key
 * column; or another KV_E... */
int csv_layout_find(struct source *s, const struct csv_row *names,
		    struct csv_layout *out);

#endif
