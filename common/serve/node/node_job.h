/*
 * node_job.h - a node's work on libuv's thread pool, which can be waited for.
 *
 * Threads: the loop's.
 */
#ifndef SERVE_NODE_JOB_H
#define SERVE_NODE_JOB_H

#include <uv.h>

struct node_job;

/* Calls `run` on another thread and then `done` on the loop; until then *slot
 * is not NULL. If the slot is taken or memory is short, calls both at once. */
void node_job_start(uv_loop_t *loop, struct node_job **slot,
		    void (*run)(void *arg), void (*done)(void *arg), void *arg);

/* Waits for the slot's job, if it has one, and calls its `done`. */
void node_job_finish(struct node_job **slot);

#endif
