/*
 * summary.h - the sums, averages, minima and maxima of a query, over numbered
 * groups of documents. Errors are those of total.h.
 */
#ifndef SEARCH_SUMMARY_H
#define SEARCH_SUMMARY_H

#include "search/filter/extreme.h"
#include "search/filter/total.h"

struct summaries {
	size_t n;
	struct group_summary {
		struct where_item item;
		struct totalling total; /* either, by the item's function */
		struct extremes extremes;
	} *list;
};

/* Release them in any case. A fork has the same members, and no groups. */
[[nodiscard]] int summaries_init(struct summaries *x, const struct scope *s,
				 const struct where_list *items);
[[nodiscard]] int summaries_fork(struct summaries *x,
				 const struct summaries *from,
				 const struct scope *s);
void summaries_release(struct summaries *x);
void summaries_clear(struct summaries *x);

/* Makes the document in scope.json the current one. */
[[nodiscard]] int summaries_read(struct summaries *x, uint64_t hit);
/* Makes a group of a fork the current document. */
[[nodiscard]] int summaries_take(struct summaries *x, struct summaries *from,
				 size_t group);
[[nodiscard]] int summaries_add(struct summaries *x, size_t group);
/* Reads and adds cached rows, whose codes for these members are plain. */
[[nodiscard]] int summaries_add_rows(struct summaries *x,
				     const struct column_rows *rows,
				     struct row_groups groups);
/* Adds what a fork has seen, apart from its groups. */
void summaries_join(struct summaries *x, const struct summaries *from);

/* After a pass. SUMMARIES_AGAIN: a member needs another order, and the
 * pass repeated. KV_EDATA: its values have no order. */
#define SUMMARIES_AGAIN 1
[[nodiscard]] int summaries_judge(struct summaries *x);
/* For a query that has matches. KV_EDATA: no value has one of the members. */
[[nodiscard]] int summaries_require(const struct summaries *x);

/* Appends a cell for each. `room` is reused between calls. */
[[nodiscard]] int summaries_write(struct summaries *x, size_t group,
				  struct buf *row, struct buf *room);

/* Appends the cell of a key (text/scalar.h), which may be empty. */
void cell_of_key(struct buf *row, struct slice key, struct buf *room);

#endif
