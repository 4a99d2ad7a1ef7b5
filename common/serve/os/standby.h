/*
 * standby.h - a thread that runs an event loop while the loop's own thread is
 * stuck in a blocking call.
 *
 * A call that is nearly always short, such as a sync, is cheapest on the loop's
 * thread. If it takes more than 15 to 30 ms, the standby takes the loop over
 * until the call returns. The loop never runs on two threads at once.
 *
 * Threads: any, but one standby_call() at a time.
 */
#ifndef SERVE_STANDBY_H
#define SERVE_STANDBY_H

#include <uv.h>

struct standby;

/* 0 or KV_E... with err_text(). */
int standby_new(struct standby **out);

/* Calls `run` on this thread, which must own the loop of `wake` and be outside
 * uv_run(). `run` must not use the loop or what its callbacks use. `wake` may
 * be signalled. */
void standby_call(struct standby *s, uv_async_t *wake, void (*run)(void *arg),
		  void *arg);

/* NULL is allowed. No call may be in progress. */
void standby_free(struct standby *s);

#endif
