/*
 * primary_steps.h - work on the store that takes more than one iteration of the
 * event loop: a leader's long write, a backlog of committed entries, and the
 * rollback and replay that a change of leader brings.
 *
 * Each iteration does one step of it. Heartbeats and votes go on meanwhile, and
 * so do lookups while the store can show them one consistent state. Other
 * requests that need the store pause (primary_requests.h).
 */
#ifndef REPLICA_PRIMARY_STEPS_H
#define REPLICA_PRIMARY_STEPS_H

#include "coord/primary/primary.h"

struct primary_steps {
	size_t work;	   /* changes that may still be applied this time */
	bool behind;	   /* committed entries wait for the next step */
	bool was_busy;	   /* at the last step */
	uint64_t moved_ms; /* when long work last made progress */
	/* A long write of this leader, until the store returns its result */
	bool writes;
	bool answered; /* a command: its reply waits for the commit already */
	struct task write;
	/* Its reply, while the write is hidden: sent earlier, it would hold up
	 * the replies to the lookups that a peer forwards meanwhile. */
	struct reply reply;
	uint64_t stream; /* lookups that follow it there must see it */
	enum op op;
	bool once;
	uint64_t appended; /* the length of the log before it */
};

/* The store applies the request's record in steps; `fn` gets the result. */
void primary_begin_write(struct primary *p, const struct request *req,
			 coord_reply_fn *fn, void *arg);

/* As store_execute_short(), on a leader. False: the request is a long write,
 * and `fn` gets its reply later. */
bool primary_execute(struct primary *p, const struct request *req,
		     struct reply *reply, coord_reply_fn *fn, void *arg);

/* One step. */
void primary_step(struct primary *p);
/* Whether the next one is to come without delay. */
bool primary_has_steps(const struct primary *p);

/* Only lookups may use the store now, if anything. */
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
