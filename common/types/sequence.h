/*
 * sequence.h - what lists and streams share: collections with one entry for
 * each element, which are read and trimmed in runs.
 */
#ifndef TYPES_SEQUENCE_H
#define TYPES_SEQUENCE_H

#include "types/collection.h"

/* The first `n` of these entries, in the transaction's memory. They must exist.
 * NULL: txn.failed. */
struct pair *sequence_read(struct collection *c, const struct entries *which,
			   uint64_t n);

/* The first of these entries; false: there is none. */
bool sequence_first(struct collection *c, const struct entries *which,
		    struct pair *entry);

/* Removes all but the first `n` of these entries and sets the count, if copying
 * them is cheaper than deleting the rest. False: nothing was changed. */
bool sequence_keep_few(struct collection *c, const struct entries *which,
		       uint64_t n);

#endif
