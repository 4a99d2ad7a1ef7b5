/*
 * waiters.h - requests that wait for a key, or for any key with a prefix.
 *
 * Waiters for the same thing form a queue, in order of arrival. A change wakes
 * only the queues that its key belongs to, at the cost of a few B+tree lookups.
 * The table's owner then decides whether their requests can go on.
 *
 * Threads: those of the coordinator.
 */
#ifndef COORD_WAITERS_H
#define COORD_WAITERS_H

#include "coord/job_cursor.h"
#include "exec/task.h"

/* WAIT_JOBS is for the keys with the prefix that name_has_job() accepts. */
enum wait_kind { WAIT_KEY, WAIT_PREFIX, WAIT_JOBS, WAIT_KINDS };

/* For a take. */
static inline enum wait_kind wait_kind_of_queue(const struct request *req)
{
	return req->job.nested ? WAIT_PREFIX : WAIT_JOBS;
}

struct waiter {
	/* Without task.fn it has been answered, and only keeps its place. */
	struct task task;
	TAILQ_ENTRY(waiter) next;
	uint64_t until_ms;
	/* Its first search for a job, or a call to Ceph, has not ended: it
	 * cannot time out. */
	bool searching;
};

struct wait_queue {
	TAILQ_ENTRY(wait_queue) all, woken;
	TAILQ_HEAD(, waiter) waiters;
	enum wait_kind kind;
	bool is_woken;
	bool serve_again; /* for the owner: woken while it was being served */
	bool has_groups;  /* for the owner: an XREADGROUP has waited here */
	uint64_t changes; /* how often a change has woken it */
	uint64_t number;  /* older queues have lower ones */
	/* Of a prefix, or NULL. The queue owns it and marks changed keys in it.
	 */
	struct job_cursor *cursor;
	struct slice key;
};

struct waiters {
	struct index *by_key[WAIT_KINDS];
	TAILQ_HEAD(wait_queues, wait_queue) all, woken;
	uint64_t last_number;
	uint64_t count; /* of the waiters that are not answered */
};

typedef void waiters_serve_fn(void *arg, struct wait_queue *q, uint64_t now_ms);

void waiters_init(struct waiters *t);

/* Answers all with that reply, and frees them. */
void waiters_end(struct waiters *t, const struct reply *reply);

/* NULL: nobody waits for that. */
struct wait_queue *waiters_find(const struct waiters *t, enum wait_kind kind,
				struct slice key);

/* Finds or adds the queue. NULL: out of memory. */
struct wait_queue *waiters_get(struct waiters *t, enum wait_kind kind,
			       struct slice key);

/* The request waits at the end of the queue, or takes the place of `instead`,
 * which has been answered. NULL: out of memory. */
struct waiter *waiters_add(struct waiters *t, enum wait_kind kind,
			   struct slice key, struct waiter *instead,
			   const struct request *req, coord_reply_fn *fn,
			   void *arg);

/* Delivers the reply, unless it has one; the waiter keeps its place. */
void waiters_answer(struct waiters *t, struct waiter *w,
		    const struct reply *reply);

/* The same, and frees it. Its queue stays until waiters_prune(). */
void waiters_remove(struct waiters *t, struct wait_queue *q, struct waiter *w,
		    const struct reply *reply);

/* Frees the queue if it has neither waiters nor a cursor. */
void waiters_prune(struct waiters *t, struct wait_queue *q);

/* That key has changed. Of the queues that it wakes, the oldest is served
 * first.
 */
void waiters_wake(struct waiters *t, struct slice key);

/* The same for store_watch(), where an empty key stands for any. */
void waiters_key_changed(struct waiters *t, struct slice key);

/* Any key may have changed. */
void waiters_wake_all(struct waiters *t);

/* The next waiters_serve() serves the queue. */
void waiters_wake_queue(struct waiters *t, struct wait_queue *q);

/* The queue that was woken first, which no longer is; NULL: there is none. */
struct wait_queue *waiters_take_woken(struct waiters *t);

/* Calls `serve` once for each queue that was woken. */
void waiters_serve(struct waiters *t, uint64_t now_ms, waiters_serve_fn *serve,
		   void *arg);

#endif
