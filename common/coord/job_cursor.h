/*
 * job_cursor.h - where in a queue a free job may be.
 *
 * Every job below the frontier is locked, unless its key is marked. A key is
 * marked when it or its lock changes. The search for the first free job thus
 * visits the marks and then continues at the frontier, and passes each locked
 * job only once.
 *
 * Forgetting is always safe: with too many marks, or without memory, the
 * frontier moves back.
 *
 * Threads: those of the coordinator.
 */
#ifndef COORD_JOB_CURSOR_H
#define COORD_JOB_CURSOR_H

#include "base/buf.h"

#include <stdint.h>

struct job_cursor {
	struct buf frontier; /* empty: the start of the queue */
	struct index *marks;
	uint64_t marks_max; /* set by the owner */
	uint64_t used_ms;   /* for the owner */
	/* For the owner: when to look at damaged jobs again; 0: it has passed
	 * none. */
	uint64_t rewind_ms;
};

struct job_cursor *job_cursor_new(void);    /* NULL: out of memory */
void job_cursor_free(struct job_cursor *c); /* NULL is allowed */

/* The job with this key may be free now. */
void job_cursor_mark(struct job_cursor *c, struct slice key);

/* Any job from this key on may be free now. */
void job_cursor_rewind(struct job_cursor *c, struct slice key);

/* Copies the lowest key that may be free to `from`. True if it is a mark, false
 * if it is the frontier. */
bool job_cursor_next(const struct job_cursor *c, struct buf *from);

/* All jobs in from <= key <= last are locked. `last` may be empty. */
void job_cursor_pass(struct job_cursor *c, struct slice from,
		     struct slice last);

#endif
