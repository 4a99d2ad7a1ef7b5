/*
 * kv-queue_new.h - kv-queue add --new: finds the values that a queue lacks.
 */
#ifndef CMD_KV_QUEUE_NEW_H
#define CMD_KV_QUEUE_NEW_H

#include "client/lock.h"
#include "txn/request.h"

/* Keeps others from adding new jobs until new_jobs_end(). */
struct new_jobs_turn {
	struct client_lock
		lock; /* not held where the directory's lock does that */
	struct buf name, holder;
};

/* Opens the store, and waits for the turn. 0 or KV_E... with err_text(). Call
 * new_jobs_end() and kv_close() in any case. */
int new_jobs_begin(struct new_jobs_turn *turn, kv **db, struct kv_options where,
		   struct slice prefix);

/* Removes the jobs whose values are repeated, in the queue, among its dead
 * letters, or in a successful result. Errors as above. */
int new_jobs_select(struct new_jobs_turn *turn, kv *db,
		    const struct client_queue *queue, struct change *jobs,
		    size_t *n);

void new_jobs_end(struct new_jobs_turn *turn, kv *db);

#endif
