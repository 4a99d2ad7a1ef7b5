/*
 * primary_steps.h - work on the store that takes more than one iteration of the
 * event loop: a leader's long write, a backlog of committed entries, and the
 * rollback and replay that a change of leader brings.
 *
 * Each iteration does one step of it. Heartbeats and votes go on meanwhile, and
 * so do reads while the store can show them one consistent state. Other
 * requests that need the store pause (primary_requests.h).
 */
#ifndef REPLICA_PRIMARY_STEPS_H
#define REPLICA_PRIMARY_STEPS_H

#include "coord/primary/primary.h"

struct primary_steps {
	size_t work;	       /* changes that may still be applied this time */
	bool behind;	       /* committed entries wait for the next step */
	bool was_busy;	       /* at the last turn */
	uint64_t moved_ms;     /* when long work last made progress */
	uint64_t caught_up_ms; /* when it was last not behind */
};

/* See replica_step(). */
bool primary_step(struct replica *r);
/* Whether the next one is to come without delay. */
bool primary_has_steps(const struct primary *p);
/* Resumes what has waited, if the store is no longer busy. */
void primary_steps_turn(struct primary *p);

/* Only reads may use the store now, if anything. */
bool primary_is_busy(const struct primary *p);
/* Whether the request has to wait for that to end, or for reserved keys. */
bool primary_blocks(const struct primary *p, const struct request *req);
/* Whether long work has made progress lately: nobody should give up on it. */
bool primary_advances(const struct primary *p);

/* The node leads no more: a long write fails, and the rollback begins. */
void primary_steps_step_down(struct primary *p);
/* There will be no further step: completes the rollback. */
void primary_steps_end(struct primary *p);

#endif
