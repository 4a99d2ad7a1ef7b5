/*
 * last_write.h - how recent a node's data is, and whether the node that was
 * made the survivor of its cluster lacks some of it.
 */
#ifndef PEER_LAST_WRITE_H
#define PEER_LAST_WRITE_H

#include "base/buf.h"

/* In masterless mode the term is 0, and the index is the highest version. */
struct last_write {
	uint64_t term, index;
	uint64_t sum; /* of a masterless survivor: over its keys and versions */
};

/* "term 2 entry 57" or "version 4098", as it is stored and printed. */
void last_write_format(struct last_write w, struct buf *out);
/* Zeros if it is neither. */
struct last_write last_write_parse(struct slice text);

/* A longer log of an older term is a deposed leader's. */
static inline bool last_write_is_before(struct last_write a,
					struct last_write b)
{
	return a.term != b.term ? a.term < b.term : a.index < b.index;
}

/* Whether a node with the last write `own` has more than a `survivor` had when
 * it began. `known` is the last survivor that the node's own store records. */
static inline bool last_write_is_lost(struct last_write own,
				      struct last_write known,
				      struct last_write survivor)
{
	return last_write_is_before(known, survivor) &&
	       last_write_is_before(survivor, own);
}

#endif
