/*
 * census.h - what a queue holds: its jobs, its dead letters, and the jobs of
 * other queues under its name. A queue is done when it has neither jobs nor
 * dead letters.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef CLI_LOCK_CENSUS_H
#define CLI_LOCK_CENSUS_H

#include "base/arena.h"
#include "client/lock.h"
#include "txn/name.h"

/* The keys that a worker runs, and the dead letters that it makes. */
struct queue_names queue_of_worker(const struct client_queue *q);
/* The same with those of nested queues, as list, wait and retry see it. */
struct queue_names queue_with_nested(const struct client_queue *q);

/* The first string with the queue's prefix that is its job, or that is not.
 * KV_ENOTFOUND. */
int queue_find_key(kv *db, const struct queue_names *q, bool is_job,
		   struct buf *key);

/* For a bare name such as mail: the separator after which it has jobs, as in
 * mail:; or 0. */
char queue_find_separator(kv *db, struct slice name);

/* Whether a worker that has run out of jobs leaves those of other queues. If
 * so, err_text() says so. */
bool queue_leaves_others(kv *db, const struct client_queue *q);

/* Tells the dead letters of a queue from the other keys with their prefix. */
struct letters {
	struct queue_names queue;
	struct buf marked; /* of struct slice, in key order */
	struct arena keys;
};

/* Release it in any case. */
[[nodiscard]] int letters_open(struct letters *l, kv *db,
			       struct queue_names queue);
bool letters_have(const struct letters *l, struct slice key);
void letters_release(struct letters *l);

enum queue_state { QUEUE_DONE, QUEUE_HAS_JOBS, QUEUE_HAS_ONLY_LETTERS };

/* From one snapshot. It ignores dead letters if q->dead is empty. KV_EPERM:
 * they may not be read. */
[[nodiscard]] int queue_examine(kv *db, const struct queue_names *q,
				enum queue_state *state);

[[nodiscard]] int queue_count_letters(kv *db, const struct queue_names *q,
				      uint64_t *n);

/* KV_ECONDITION, with a text that says how many were given up, and the remedy.
 */
int queue_refuse_letters(const struct queue_names *q, uint64_t n);

#endif
