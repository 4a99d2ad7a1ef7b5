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
	bool header_has_data; /* a cell is like those below it */
	bool header_is_plain; /* no cell is a name, or unlike those below it */
	bool numbers_rows;    /* it is a sheet, and no --key was given */
};

/* Both functions set s->has_rows if the first row may be the header of two
 * columns, although they read it as a key and a value. In a file that is only
 * named .csv, such a row is KV_EDATA. */

/* Consumes what stands above the header. There is none if --header has given
 * any `names`. 0; KV_EDATA if the layout is ambiguous or lacks the --key
 * column; or another KV_E... */
int csv_layout_find(struct source *s, const struct csv_row *names,
		    struct csv_layout *out);

/* Whether tab-separated input has a header or more than two columns: 1, 0 or
 * KV_E... It consumes nothing. */
int csv_layout_is_sheet(struct source *s);

#endif
