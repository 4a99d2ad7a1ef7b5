/*
 * task.h - a request that waits: its clone, and whom to answer. It is the first
 * member of a struct with the rest of its state, such as struct pending.
 *
 * Threads: inside the coordinator's.
 */
#ifndef EXEC_TASK_H
#define EXEC_TASK_H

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

/* Answers with an error, during the call. */
void request_refuse(const struct request *req, coord_reply_fn *fn, void *arg,
		    int code, const char *fmt, ...)
	__attribute__((format(printf, 5, 6)));

struct task {
	coord_reply_fn *fn; /* NULL: nobody waits for a reply */
	void *arg;
	struct request *req;  /* a clone, or NULL if it is not needed */
	size_t size;	      /* bytes that the clone holds */
	uint64_t progress_ms; /* of the last interim reply; 0: none yet */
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
 * that, `fn` gets an interim reply, at most ten times a second: REPLY_INTERIM,
 * with `count`. The client then restarts its timeout. */
void task_progress(struct task *t, uint64_t done, uint64_t now_ms);

/* True if it only reads and its client has gone. It is answered then. */
bool task_cancel_if_abandoned(struct task *t);

#endif
