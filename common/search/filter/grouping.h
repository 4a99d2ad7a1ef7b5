/*
 * grouping.h - the tallies of a query's groups, for group.c and group_rows.c.
 */
#ifndef SEARCH_GROUPING_H
#define SEARCH_GROUPING_H

#include "base/algo/hash_index.h"
#include "search/filter/group_key.h"
#include "search/filter/summary.h"

#include <assert.h>

struct tally {
	size_t at; /* of its key in grouping.keys */
	uint32_t len;
	uint32_t sum; /* its number in grouping.summaries */
	uint64_t count;
	uint64_t hit; /* the first; a document counts once for a value */
};

struct grouping {
	const struct scope *scope;
	struct group_keys by;
	struct buf tallies, keys, room;
	struct hash_index index; /* of the tallies, in a scan or for sums */
	struct summaries summaries;
	bool has_rows;
	bool sums;	/* in this pass */
	bool is_closed; /* it adds no tally */

	/* The current part, and the current term or document. */
	unsigned part;
	struct doc_set *set;
	struct tally tally;
	struct slice term_key;
	uint32_t found; /* see grouping_find() */
};

static inline struct tally *tally_at(const struct grouping *g, size_t i)
{
	assert(g->tallies.data != nullptr);
	return (struct tally *)(void *)g->tallies.data + i;
}

/* Adds g->tally to that one. False: it had that document already. */
static inline bool grouping_raise(struct grouping *g, uint32_t found)
{
	if (found == GROUP_NONE || tally_at(g, found)->hit == g->tally.hit)
		return false;
	tally_at(g, found)->count += g->tally.count;
	tally_at(g, found)->hit = g->tally.hit;
	return true;
}

/* In the following, the first argument is the struct grouping. */

/* Sets `found` to the tally of that key, which may be new and empty; or to
 * GROUP_NONE. */
[[nodiscard]] int grouping_find(void *arg, struct slice key);
/* These count and sum the scan's current document, and cached rows. */
[[nodiscard]] int grouping_add_current(void *state);
[[nodiscard]] int grouping_add_rows(void *state, struct column_rows *rows);

#endif
