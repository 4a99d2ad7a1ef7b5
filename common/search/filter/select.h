/*
 * select.h - the documents that meet the conditions of a query.
 */
#ifndef SEARCH_SELECT_H
#define SEARCH_SELECT_H

#include "search/column/rows.h"
#include "search/query/lanes.h"

/* Sets s->selected, where some may be dead. KV_ENOMEM, the error of
 * scope_check(), KV_EDATA: a condition cannot be decided, or KV_EDAMAGED: a
 * value that had to be read is. Release it in any case. */
[[nodiscard]] int select_documents(struct scope *s);
void select_release(struct scope *s);

/* Removes those that may not be results (struct filter). */
void select_results(const struct scope *s);
uint64_t select_count(const struct scope *s);

/* The same selection by a pass over the log, for an index that lacks the
 * members. */
[[nodiscard]] int select_by_pass(struct scope *s, struct log_scan *pass);
/* Selects every document. KV_ENOMEM. */
[[nodiscard]] int select_all(struct scope *s);

/* What takes the results of a scan. The first four are as in lane_ops. */
struct result_ops {
	int (*visit)(void *state);
	void *(*fork)(const void *state, const struct scope *lane);
	int (*join)(void *state, void *forked);
	void (*free)(void *forked);
	/* Takes many cached rows at once, and may change their list. */
	int (*visit_rows)(void *state, struct column_rows *rows);
};

/* Instead of a selection, where s->scan is set: counts the results, and visits
 * each unless `ops` is NULL. KV_EDATA, or the errors of scan_documents(). */
[[nodiscard]] int select_scan(const struct scope *s,
			      const struct result_ops *ops, void *state);

/* The same test for values that come from elsewhere. */
struct row_filter;

/* NULL: out of memory, or its conditions need a pass over the log. */
struct row_filter *row_filter_new(const struct search_query *q);
void row_filter_free(struct row_filter *f);
/* 1 if the string is a result, 0, or an error. */
[[nodiscard]] int row_filter_test(struct row_filter *f,
				  const struct item *item);
/* Whether further values can no longer show a condition to be a mistake. */
bool row_filter_is_settled(const struct row_filter *f);

#endif
