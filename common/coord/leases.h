/*
 * leases.h - the in-memory table of locks, by name, by holder and by the time
 * at which each needs attention. Every operation is O(log n).
 *
 * Threads: those of the coordinator.
 */
#ifndef COORD_LEASES_H
#define COORD_LEASES_H

#include "base/buf.h"

#include <stdint.h>
#include <sys/queue.h>
#include <sys/types.h>

struct lease {
	LIST_ENTRY(lease) next;
	bool held;	  /* by a client, or for a retry backoff */
	uint64_t due_ms;  /* see lease_schedule() */
	uint64_t number;  /* orders leases that are due at the same time */
	uint64_t granted; /* for the owner: when it was last requested */
	off_t flag;	  /* for the owner: its holder's (fs/holders.h); or 0 */
	uint64_t ends_ms; /* for the owner */
	bool renewed;	  /* for the owner: since it was granted or loaded */
	bool has_state;	  /* of a job, in the store: see lease_set_state() */
	bool suspect;	  /* that state may be stale */
	LIST_ENTRY(lease) next_suspect;
	struct buf claim;  /* its key in by_holder; empty: no holder */
	struct slice name; /* allocated with it */
};

/* Empty if zeroed. */
struct leases {
	LIST_HEAD(, lease) all, suspects;
	struct index *by_name, *by_holder, *by_time;
	uint64_t count, last_number;
	uint64_t states; /* leases with has_state */
};

void leases_release(struct leases *t); /* leaves it empty */

struct lease *lease_find(const struct leases *t, struct slice name);
/* Finds or adds it. NULL: out of memory. */
struct lease *lease_get(struct leases *t, struct slice name);
void lease_drop(struct leases *t, struct lease *lease);

/* Sets the holder (empty: none). False: out of memory, and it has none. */
bool lease_assign(struct leases *t, struct lease *lease, struct slice holder);

bool leases_have_holder(const struct leases *t);

/* Sets when leases_due() returns it. False: out of memory, and it never will.
 */
bool lease_schedule(struct leases *t, struct lease *lease, uint64_t due_ms);

/* Records whether the store has state for the job of this name. Such a lease is
 * in `suspects` exactly while it is suspect. */
void lease_set_state(struct leases *t, struct lease *lease, bool has_state,
		     bool suspect);

/* The lease that has been due for longest, or NULL. */
struct lease *leases_due(const struct leases *t, uint64_t now_ms);

/* Sets *found to the holder's (empty: anybody's) first lease whose name has the
 * prefix and is above `after`, or to NULL. False: out of memory. */
bool leases_next(const struct leases *t, struct slice holder,
		 struct slice prefix, struct slice after, struct lease **found);

#endif
