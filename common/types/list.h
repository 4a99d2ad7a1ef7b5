/*
 * list.h - a list in a collection.
 *
 * Each element is the value of one entry, and the entries are in the list's
 * order: a scan of all of them iterates over the list. An index is a rank, so
 * inserting and removing shift nothing. Indexes count from the head, from 0,
 * and must be below collection.count, which these functions maintain.
 */
#ifndef TYPES_LIST_H
#define TYPES_LIST_H

#include "types/collection.h"

/* An entry's name has at most this many bytes. */
#define LIST_NAME_MAX 16u

enum list_end { LIST_LEFT, LIST_RIGHT };

void list_push(struct collection *c, enum list_end end, struct slice element);

/* False: the list is empty, or txn.failed. */
bool list_pop(struct collection *c, enum list_end end, struct slice *element);

/* Pops n <= collection.count elements, which are the values of the result.
 * NULL: txn.failed. */
const struct pair *list_pop_many(struct collection *c, enum list_end end,
				 uint64_t n);

/* False: txn.failed. */
bool list_get(struct collection *c, uint64_t index, struct slice *element);
void list_set(struct collection *c, uint64_t index, struct slice element);

/* The entries from that index to the right end. The bound lies in `room`. */
struct entries list_from(struct collection *c, uint64_t index,
			 char room[LIST_NAME_MAX]);

/* Keeps `n` elements from that index on. */
void list_trim(struct collection *c, uint64_t index, uint64_t n);

/* Removes the first `max` occurrences, seen from that end; returns how many. */
uint64_t list_remove(struct collection *c, enum list_end from,
		     struct slice element, uint64_t max);

/* Inserts on that side of the pivot's leftmost occurrence; false: it has none.
 */
bool list_insert(struct collection *c, struct slice pivot, enum list_end side,
		 struct slice element);

/* For collection_mend(), once the count is right. */
void list_mend(struct collection *c);

#endif
