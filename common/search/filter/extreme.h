/*
 * extreme.h - the least or greatest value of a member in numbered groups of
 * documents, in the order of a sort. The functions are as those of total.h.
 */
#ifndef SEARCH_EXTREME_H
#define SEARCH_EXTREME_H

#include "search/column/rows.h"
#include "search/filter/mixture.h"

/* Starts as zeros, except for the first four. */
struct extremes {
	const struct scope *scope;
	uint64_t path;
	bool greatest;
	enum treatment order;

	struct value_mixture mixture; /* of the documents that were read */
	bool has_member;
	struct buf slots, keys;
	struct buf current, room; /* the document's key, or nothing */
};

[[nodiscard]] int extremes_read(struct extremes *e, uint64_t hit,
				struct json_values *v);
[[nodiscard]] int extremes_add(struct extremes *e, size_t group);
[[nodiscard]] int extremes_add_rows(struct extremes *e,
				    const struct column_rows *rows,
				    struct row_groups groups);
[[nodiscard]] int extremes_take(struct extremes *e, const struct extremes *from,
				size_t group);
/* The key (text/scalar.h); empty if the group has none. */
struct slice extremes_of(const struct extremes *e, size_t group);
void extremes_release(struct extremes *e);

#endif
