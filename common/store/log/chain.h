/*
 * chain.h - the order of the log's segments, for those who read it through.
 *
 * Each segment of the log names the one before it and where that ends.
 * Compaction copies to segments that are no part of the log, so a reader can
 * tell when one is missing.
 */
#ifndef STORE_CHAIN_H
#define STORE_CHAIN_H

#include "store/store_internal.h"

/* These consider only segments with durable records. NULL: there is none. */
const struct segment *chain_newest(const struct store *s);
/* The newest whose base version is at most `version`. */
const struct segment *chain_find(const struct store *s, uint64_t version);
/* The oldest after the segment of that number, which may be gone. */
const struct segment *chain_next(const struct store *s, uint64_t number);

/* For a reader at that version that has no next segment: whether compaction has
 * taken later records. A replicated log always keeps its end. */
bool chain_lost_end(const struct store *s, uint64_t version);

/* Whether `next` continues for a reader that has read up to this version, at
 * this offset of the segment with that number. */
static inline bool chain_continues(const struct segment *next, uint64_t version,
				   uint64_t number, uint64_t offset)
{
	return next->header.base_version == version ||
	       (next->header.prev_number == number &&
		next->header.prev_end == offset);
}

#endif
