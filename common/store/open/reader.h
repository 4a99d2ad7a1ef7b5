/*
 * reader.h - opens a snapshot of a store beside its writer; see fs/sharing.h.
 *
 * The reader lists the segments, opens all of them, and reads the log up to the
 * position that the writer has published. Then it lists them again, and starts
 * over if they differ. Without a writer it finds the end as recovery does.
 *
 * A snapshot uses nothing that is newer than itself. Its clock stops before it
 * reads that position, so no key expires in it that the writer has renewed. It
 * uses only the search files that existed by then, because a later one lacks
 * the values that have been overwritten since.
 *
 * The writer keeps four rules for this:
 *
 *	it publishes a write after the sync, and before the acknowledgement
 *	it changes no record before the published position
 *	it reuses no segment's file while there are readers (compact.c)
 *	it leaves their temporary files alone
 */
#ifndef STORE_READER_H
#define STORE_READER_H

#include "segment/walk.h"
#include "store/store_internal.h"

/* Keeps a segment readable after its files have been deleted. Call it
 * before its index is opened, and after. */
[[nodiscard]] int reader_keep_segment(struct segment *seg);

/* Call these before the end of the log is found. */
void reader_note_time(struct store *s);
void reader_note_search_file(struct store *s, const char *name);

/* As tail_find(), but what it finds is durable. */
[[nodiscard]] int reader_find_tail(struct store *s, const struct segment *seg,
				   uint64_t from, struct tail *tail);

/* Whether a reader may be writing a temporary file of that name. */
bool reader_may_write(const char *name);

#endif
