/*
 * warnings.h - reports on standard error the parts of a query that cannot work:
 * a member that no value has, one with mixed types, and numerals (sample.h)
 * that do not order or match as a person expects.
 */
#ifndef KV_SEARCH_WARNINGS_H
#define KV_SEARCH_WARNINGS_H

#include "client/client.h"
#include "sample.h"
#include "table.h"

#define SAMPLE_GROUPS 1000u

/* A search that has been answered. */
struct answered_search {
	kv *db;
	struct progress_line *progress; /* a probe may build the index */
	const struct client_search *what;
	const struct table *table;
	uint64_t matches;
	/* Of the groups that were printed: */
	uint64_t grouped, summed, skipped;
	struct member_sample groups;
	unsigned nwarnings;
	/* Both bounds of a range share this sample of their member. */
	struct member_sample ends;
};

static inline bool has_filter(const struct client_search *what)
{
	return what->nwhere != 0 || what->sort.data != NULL ||
	       what->count_by.data != NULL || what->sum.data != NULL;
}

void warn_about_query(struct answered_search *a);

#endif
