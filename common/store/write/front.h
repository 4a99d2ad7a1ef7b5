/*
 * front.h - segment.front, the index of the first part of the active segment.
 *
 * A program that opens the store must read and sort the records that no index
 * covers. So a writer indexes them when it closes, and before it publishes an
 * import. An on-demand server also does so in the background, because readers
 * open the store beside it. If that fails, they are only slower.
 */
#ifndef STORE_FRONT_H
#define STORE_FRONT_H

#include "store/store_internal.h"

struct front_job {
	struct segment *seg; /* NULL: there is no job */
	uint64_t end;
	struct segment_index *made;
};

/* Whether much of the active segment is durable but not indexed. */
bool front_is_due(const struct store *s);

/* Begins a job for the records before `end`, unless one is under way. It may
 * run on any thread once they are durable, and may end without having run. */
bool front_begin(struct store *s, struct front_job *job, struct segment *seg,
		 uint64_t end);
void front_run(const struct store *s, struct front_job *job);
void front_end(struct store *s, struct front_job *job);

#endif
