/*
 * lock_table.h - runs lock requests on the store, and keeps the leases in step
 * with it. It is for locks.c and queues.c.
 */
#ifndef COORD_LOCK_TABLE_H
#define COORD_LOCK_TABLE_H

#include "coord/locks.h"

#define RUN_COST 8u    /* of a request to the store, in locks.budget */
#define LOAD_PAGE 512u /* locks that one such request loads */

#define NOBODY slice_of(NULL, 0)

#define REFUSAL(code_, why) \
	(&(struct reply){.op = OP_LOCK, .code = (code_), .message = (why)})

#define NO_MEMORY REFUSAL(KV_ENOMEM, "out of memory")
#define LEADER_CHANGED \
	REFUSAL(KV_EUNAVAILABLE, "the leader changed; request the lock again")

void locks_spend(struct locks *l, uint64_t work);

bool locks_is_held(const struct locks *l, struct slice name);

/* True if it had to pass over damage. */
bool locks_execute(struct locks *l, const struct request *req,
		   struct reply *reply);

struct lease *locks_note_grant(struct locks *l, struct slice name, uint64_t now,
			       const struct request *req);

/* A free lock stays in the table only while its job has state. */
void locks_drop_if_idle(struct locks *l, struct lease *lock);

/* The job is locked without a holder: for a delay, or a backoff. */
void locks_note_wait(struct locks *l, struct slice name, uint64_t now,
		     const struct job_outcome *job);

/* Loads the next page of the store's locks. Pages overlap by one. */
void locks_learn(struct locks *l, uint64_t now);

/* False: it does not wait. */
bool locks_begin_wait(struct locks *l, uint64_t now, const struct request *req,
		      bool searching, coord_reply_fn *fn, void *arg);

#endif
