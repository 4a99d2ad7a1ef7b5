/*
 * task.h - a request that has paused: it owns what it needs to go on, and knows
 * whom to answer.
 *
 * A request runs in place, on borrowed memory, for as long as it can. If it
 * cannot finish (reply.unfinished, or it has to wait for a leader or a lock),
 * its coordinator makes a task of it, as the first member of a struct with the
 * rest of its state. A task is continued in one of two ways:
 *
 *	it has more work	task_yield(): the event loop calls its step once
 *				per iteration, between other requests
 *	it waits for an event	the coordinator runs task_request() again when
 *				the keys, the leader or the lock have come
 *
 * A request that the store has paused (txn/progress.h) becomes a task only if
 * its caller cannot keep it.
 *
 * A read is cancelled at either point if its client has gone. A write is not.
 *
 * Threads: inside the coordinator's; a step runs on the loop that submitted.
 */
#ifndef COORD_TASK_H
#define COORD_TASK_H

#include "txn/request.h"

#include <sys/queue.h>

/*
 * The reply's slices live only during the call. `req` is what was submitted, if
 * the call comes before coord_submit() has returned; else it is NULL. Then the
 * reply to a command, and any reply that another node has made, is in
 * reply->encoded as bytes of the protocol of the one who asked.
 */
typedef void coord_reply_fn(void *arg, const struct request *req,
			    const struct reply *reply);

struct task {
	coord_reply_fn *fn; /* NULL: nobody waits for a reply */
	void *arg;
	struct request *req;  /* a clone, or NULL if it is not needed */
	size_t size;	      /* bytes that the clone holds */
	uint64_t progress_ms; /* of the last interim reply; 0: none yet */
	/* After task_yield(). True: it is finished, and may have been freed. */
	bool (*step)(struct task *t);
	STAILQ_ENTRY(task) next;
};

STAILQ_HEAD(task_list, task);

/* Clones the request, unless the task has it already. 0 or KV_ENOMEM. */
int task_keep(struct task *t, const struct request *req);

/* Frees the clone. */
void task_release(struct task *t);

/* The request, ready for another run. */
const struct request *task_request(struct task *t);

/* Delivers the reply, if anybody still waits for one. */
void task_reply(struct task *t, const struct reply *reply);

/* Reports that the request has advanced, to `done` keys. If its client wants
 * that, `fn` gets an interim reply, at most ten times a second: `unfinished`,
 * with `count`. The client then restarts its timeout. */
void task_progress(struct task *t, uint64_t done, uint64_t now_ms);

/* Whether the next interim reply is due; updates *last_ms, which begins as 0.
 */
bool progress_is_due(uint64_t *last_ms, uint64_t now_ms);

/* True if it only reads and its client has gone. It is answered then. */
bool task_cancel_if_abandoned(struct task *t);

void task_yield(struct task_list *list, struct task *t,
		bool (*step)(struct task *t));

/* One step of each task; those that are finished leave the list. */
void tasks_step(struct task_list *list);

#endif
