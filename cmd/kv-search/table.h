/*
 * table.h - prints rows of cells: the members that --columns names, keys as
 * CSV, and groups.
 */
#ifndef KV_SEARCH_TABLE_H
#define KV_SEARCH_TABLE_H

#include "all_members.h"
#include "base/algo/hash_index.h"
#include "hits.h"
#include "search/text/json_values.h"
#include "txn/where.h"

struct table_column {
	struct where_word path;
	uint64_t hash;
	bool is_key, is_star;
	bool seen; /* some row had the member */

	/* What the current row has at the path: JSON values. Those after the
	 * first are compact, each with a comma before it. */
	struct slice first;
	struct buf json;
	size_t count;
	const char *end; /* of the last one, in the row's value */
};

struct table {
	struct hit_printer *printer;
	struct table_column *columns;
	size_t ncolumns;
	bool scores, values, snippets; /* these follow the columns */
	/* With either of these, the rows are groups. */
	struct where_list by, summaries;
	bool has_star, has_bom;
	struct all_members all;

	struct hash_index index; /* of the columns, by their hashes */
	bool has_header;
	size_t ncells; /* in the current row */
	int failed;
	struct buf text;
	struct json_values json;
};

/* Adds paths that are separated by commas; the list must outlive the table. */
int table_add_columns(struct table *t, const char *list);
/* Replaces the column * by those of table.all. */
int table_expand_star(struct table *t);
void table_release(struct table *t);

/* The first member that no row has had; or NULL. */
struct table_column *table_lacks(const struct table *t);
/* Notes the members of a row. Returns 1 once none is lacking, else 0. */
int table_find_columns(struct table *t, const struct kv_hit *hit);

/* Prints the header of CSV, unless a row has done so. */
void table_print_header(struct table *t);
int table_print_hit(struct table *t, const struct kv_hit *hit);
/* Without a summary, sum->sum is NULL. */
int table_print_group(struct table *t, const struct kv_sum *sum);
/* Of SEARCH_GROUP_ROW. */
int table_print_row(struct table *t, struct slice cells);

#endif
