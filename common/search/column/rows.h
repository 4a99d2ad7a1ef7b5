/*
 * rows.h - a pass over the log that uses column caches (file.h) where it can.
 *
 * A query runs its ordinary code once for each distinct token, on a document
 * that has nothing but that token, and then counts or adds by code. Where that
 * does not apply, it runs that code for each row, on a document that is made of
 * the row's tokens. So the caches have no rules of their own.
 *
 * The caches only save time. A search that fails while it uses them must be
 * repeated without them, so every error has one path.
 */
#ifndef SEARCH_COLUMN_ROWS_H
#define SEARCH_COLUMN_ROWS_H

#include "search/column/file.h"
#include "search/query/log_scan.h"

/* The members that a query names. */
struct column_paths {
	size_t n;
	uint64_t list[COLUMNS_MAX];
};

/* The caches of one search. It starts as zeros, except for the first two. */
struct column_set {
	struct slice prefix; /* of the query */
	struct column_paths paths;
	struct column_file **files; /* by slot; nullptr: the search uses none */
	unsigned nslots;
};

/* Opens the caches that have all those members, and marks the ranges of the
 * scan that they cover. */
void column_set_open(struct column_set *set, const struct secondary_home *home,
		     const struct log_view *view, struct log_scan *scan);
/* Deletes the files that turned out to be damaged, and leaves the scan to read
 * the log. */
void column_set_close(struct column_set *set, const struct secondary_home *home,
		      const struct log_view *view, struct log_scan *scan);

/* Users of the list may keep a flag in the other bit of a row. */
constexpr uint32_t ROW_MASK = INT32_MAX;

/* Some rows of one cache, in ascending order. */
struct column_rows {
	const struct scope *scope;
	struct scan_range range;
	struct column_file *file;
	uint32_t from, end; /* those of the range that were not listed yet */
	uint32_t sampled; /* the rows before this one were offered to the sample
			   */
	uint32_t *list;
	size_t n;
	struct buf memory;
	uint32_t reads; /* of items, so far */
	/* Those of the query, each with the place of the last row in its list.
	 */
	size_t ncolumns;
	struct column *columns[COLUMNS_MAX];
	uint32_t cursors[COLUMNS_MAX], cursors_row;
};

/* Begins without any listed rows. Call rows_end() in any case. */
[[nodiscard]] int rows_begin(struct column_rows *rows, const struct scope *s,
			     struct scan_range range);
/* These replace the list by live rows that the query may see: those from
 * rows->from up to `to`, which becomes rows->from; or those of the remaining
 * rows that have their bit. */
[[nodiscard]] int rows_list(struct column_rows *rows, uint32_t to);
[[nodiscard]] int rows_list_marked(struct column_rows *rows,
				   const uint64_t *bits);
/* Returns `r`, or KV_EDAMAGED if the cache or an item was damaged. */
[[nodiscard]] int rows_end(struct column_rows *rows, int r);

static inline uint64_t rows_hit(const struct column_rows *rows, uint32_t row)
{
	return hit_of(rows->range.slot, 0,
		      get_le32(rows->file->places + (4ULL * row)));
}

/* Zeroed memory within the search's budget. nullptr comes with an error text.
 */
void *rows_calloc(const struct column_rows *rows, size_t n, size_t size);

/* Makes the scan's current document one that has only that plain code. */
void rows_open_token(const struct column_rows *rows, const struct column *c,
		     uint32_t code);

/* These make a row the scan's current document, and return what `fn` does, or
 * the errors of scan_documents(). The first reads its item. In the second, the
 * document may have only the query's members. */
[[nodiscard]] int rows_read(struct column_rows *rows, uint32_t row,
			    int (*fn)(void *arg), void *arg);
[[nodiscard]] int rows_visit(struct column_rows *rows, uint32_t row,
			     int (*fn)(void *arg), void *arg);

/* Visits and removes the rows whose code for that member is not plain. */
[[nodiscard]] int rows_divert(struct column_rows *rows, uint64_t path,
			      int (*fn)(void *arg), void *arg);

/* How many of the rows have each code. nullptr: out of memory. */
uint32_t *rows_count_codes(const struct column_rows *rows,
			   const struct column *c);

/* A group for each listed row, below `n`; or GROUP_NONE. */
struct row_groups {
	const uint32_t *list;
	size_t n;
};

constexpr uint32_t GROUP_NONE = UINT32_MAX;

/* Announces that the items of all listed rows will be read. */
void rows_prefetch(const struct column_rows *rows);

#endif
