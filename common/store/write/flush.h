/*
 * flush.h - for an event loop and for closing; see store.h for the rest.
 */
#ifndef STORE_FLUSH_H
#define STORE_FLUSH_H

#include "store/store.h"

/* Whether it begins a segment file, which may have to be filled with zeros. */
bool store_flush_opens_file(const struct store_flush *job);

struct segment;

/* Writes an index of an unsealed segment, all of which is durable. NULL: that
 * failed, which only makes the segment slower to open. */
struct segment_index *store_index_front(const struct store *s,
					const struct segment *seg);

#endif
