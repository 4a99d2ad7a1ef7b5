/*
 * queues.h - finds the free jobs of a queue for its workers; see locks.h.
 */
#ifndef COORD_QUEUES_H
#define COORD_QUEUES_H

#include "coord/locks.h"

/* Serves the workers that wait. */
void queue_hand_out(struct locks *l, struct wait_queue *q, uint64_t now);

void queue_take(struct locks *l, uint64_t now, const struct request *req,
		coord_reply_fn *fn, void *arg);

/* Also moves the queue's cursor past the jobs that were delayed before, so that
 * the next take need not pass them all. */
void queue_push_delayed(struct locks *l, uint64_t now,
			const struct request *req, coord_reply_fn *fn,
			void *arg);

/* Rewinds or frees the queue's cursor when that is due. */
void queue_age_cursor(const struct locks *l, struct wait_queue *q,
		      uint64_t now);

/* Of the jobs from locks_note_push(): enters some into the table; notes that a
 * key has changed before that; drops them all. */
void queue_time_delayed(struct locks *l, uint64_t now);
void queue_delayed_changed(struct locks *l, struct slice key);
void queue_forget_delayed(struct locks *l);

#endif
