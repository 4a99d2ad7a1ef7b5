/*
 * range.h - iterates over the entries of a B+tree that lie in a range.
 */
#ifndef TXN_RANGE_H
#define TXN_RANGE_H

#include "btree/index.h"
#include "txn/request.h"

/* Steps through a range. */
struct range_walk {
	struct index_cursor cursor;
	const struct range *range;
	struct buf key; /* of the current entry */
	bool inside;	/* there is one */
	bool failed;	/* it ended early: out of memory */
};
void range_first(const struct index *ix, struct range_walk *w,
		 const struct range *range, struct slice after);
void range_next(struct range_walk *w);
void range_end(struct range_walk *w);

/* In place of range_next() when the current key has been deleted from `ix`. */
void range_resume(const struct index *ix, struct range_walk *w);

/* The number of entries in the range, in O(log n). *failed: out of memory. */
uint64_t range_count(const struct index *ix, const struct range *range,
		     bool *failed);

/* The number of entries before the range. */
uint64_t range_rank(const struct index *ix, const struct range *range);

/* The lowest key that it can have. */
struct slice range_start(const struct range *range);
bool range_contains(const struct range *range, struct slice key);

/* The first key after all those that begin with prefix, into b; false if there
 * is none (the prefix is empty or all 0xff). */
bool prefix_end(struct slice prefix, struct buf *b);

#endif
