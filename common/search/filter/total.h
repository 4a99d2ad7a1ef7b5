/*
 * total.h - exact sums and averages of a member over numbered groups of
 * documents.
 */
#ifndef SEARCH_TOTAL_H
#define SEARCH_TOTAL_H

#include "search/column/rows.h"
#include "search/query/answer.h"
#include "search/text/json_values.h"

struct exact_sum {
	size_t at;    /* of limb `from` in totalling.limbs */
	int from, to; /* limb 0 counts units of the last place */
	uint64_t summed, skipped;
};

/* Starts as zeros, except for `scope`, `name` and `path`. */
struct totalling {
	const struct scope *scope;
	struct slice name;
	uint64_t path;
	struct buf sums, limbs, room;
	bool has_member; /* some document had */

	/* The current document. */
	uint64_t hit;
	struct exact_sum sum;
};

/* Makes it the current document. KV_EDATA: it has text for a number.
 * KV_ETOOBIG, KV_ENOMEM. */
[[nodiscard]] int total_read(struct totalling *t, uint64_t hit,
			     struct json_values *v);
/* Adds that document to a group. KV_ENOMEM. */
[[nodiscard]] int total_add(struct totalling *t, size_t group);
/* Both of those for cached rows, whose codes must be plain. */
[[nodiscard]] int total_add_rows(struct totalling *t,
				 const struct column_rows *rows,
				 struct row_groups groups);
/* Makes a group of another totalling the current document. KV_ENOMEM. */
[[nodiscard]] int total_take(struct totalling *t, struct totalling *from,
			     size_t group);
/* Appends the sum of a group as JSON, or its average to 15 significant digits,
 * which is nothing if it has no numbers. *counts gets the counts. KV_ENOMEM. */
[[nodiscard]] int total_write(struct totalling *t, size_t group, bool averages,
			      struct buf *out, struct exact_sum *counts);
void total_release(struct totalling *t);

#endif
