/*
 * csv_header.h - the columns of CSV: their names, and which make the key and
 * the value. Functions return 0 or KV_E..., unless noted.
 */
#ifndef LOAD_CSV_HEADER_H
#define LOAD_CSV_HEADER_H

#include "base/algo/hash_index.h"
#include "cli/load/source.h"
#include "cli/sheet/csv_rows.h"

/* In place of a column: */
#define CSV_WHOLE_ROW SIZE_MAX
#define CSV_ROW_NUMBER SIZE_MAX

struct csv_header {
	struct csv_row cells;	 /* as written; none if there is no header */
	struct csv_row names;	 /* with suffixes where they repeat */
	struct hash_index index; /* of `cells`, ignoring case */
	const char
		*key_names; /* as for --key; NULL: rows are keys and values */
	size_t columns, value;
	size_t key;	  /* the first of its parts */
	struct buf parts; /* a size_t each, unless the key is one column */
};

/* The column with that name, or else with that name in another case; row->n if
 * there is none. */
size_t csv_column(const struct csv_row *row, struct slice name);

/* Fill it from a row, or from --header. */
int csv_header_take(struct source *s, struct csv_header *h,
		    const struct csv_row *row);
int csv_header_parse(struct source *s, struct csv_header *h);
void csv_header_release(struct csv_header *h);

int csv_header_find(struct source *s, const struct csv_header *h,
		    struct slice name, size_t *column);

/* KV_EDATA if a header that was only guessed `has_data`, or has numbers. */
int csv_header_doubt(struct source *s, const struct csv_header *h,
		     bool has_data);
/* Files that were concatenated repeat it. 1: the row is to be skipped. 0, or
 * KV_EDATA for a different header. */
int csv_header_repeats(struct source *s, const struct csv_header *h,
		       const struct csv_row *row);

/* The key of the row with that number. It may be in `room`. */
struct slice csv_header_key(const struct csv_header *h,
			    const struct csv_row *row, uint64_t number,
			    struct buf *room);

#endif
