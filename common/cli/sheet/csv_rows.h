/*
 * csv_rows.h - splits text into rows of cells, with libcsv. The library is
 * loaded at first use, so that other runs of kv-set start without it.
 *
 * Errors have a text, but no position.
 */
#ifndef SHEET_CSV_ROWS_H
#define SHEET_CSV_ROWS_H

#include "base/buf.h"

#include <csv.h>

/* As many as spreadsheets have. */
#define CSV_COLUMNS_MAX 16384u

/* Where spaces are dropped, besides after a closing quote. */
enum csv_padding { PAD_NONE, PAD_QUOTES, PAD_CELLS };

struct csv_dialect {
	char delimiter;
	enum csv_padding padding;
	bool unquoted; /* quotes are ordinary characters */
};

struct csv_row {
	struct buf bytes;
	struct buf ends; /* a size_t for each cell */
	size_t n;
};

/* Departures from RFC 4180 that are accepted, from the least on. */
enum { CSV_SPACE_AFTER = 1, CSV_TAB_AFTER = 2, CSV_STRAY_QUOTE = 4 };

struct csv_rows {
	struct csv_parser parser;
	bool is_open, complete;
	struct csv_row row;
	enum csv_padding padding;
	bool has_escapes; /* the input writes a quote as \" */
	bool has_quotes;  /* the row has */
	bool is_plain;	  /* the row is known to be ASCII, without NUL */
	unsigned flaws;	  /* of the quoting in the row */
	size_t fed;	  /* bytes of the row */
	/* The last byte of it that is no space; at first the delimiter. */
	char last, delimiter;
};

/* 0 or KV_E...; csv_rows_close() is allowed after both, and on {0}. */
int csv_rows_open(struct csv_rows *r, struct csv_dialect dialect);
void csv_rows_close(struct csv_rows *r);

/* Consumes *used bytes, at most a row. 1: r->row is complete, and has no cells
 * if its line is empty. 0: it needs more. Or KV_E... */
int csv_rows_feed(struct csv_rows *r, struct slice text, size_t *used);

/* At the end of the input. 1: r->row is a last row; 0; or KV_E... */
int csv_rows_end(struct csv_rows *r);

/* Empty if i is not below row->n. */
static inline struct slice csv_cell(const struct csv_row *row, size_t i)
{
	const size_t *ends = (const void *)row->ends.data;
	size_t from;

	if (i >= row->n || row->bytes.len == 0)
		return slice_str("");
	from = i != 0 ? ends[i - 1] : 0;
	return slice_of(row->bytes.data + from, ends[i] - from);
}

/* The number of cells up to the last that is not empty. */
size_t csv_width(const struct csv_row *row);

void csv_row_add(struct csv_row *row, struct slice cell);
void csv_row_release(struct csv_row *row);

static inline bool csv_row_failed(const struct csv_row *row)
{
	return buf_failed(&row->bytes) || buf_failed(&row->ends);
}

#endif
