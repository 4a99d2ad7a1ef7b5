/*
 * threads.h - the event loops of a server, each with a hub of its own: one
 * store is served by as many threads.
 *
 * The first loop is at home on the caller's thread; it accepts connections and
 * deals them out, each to the hub that has fewest. Reading, writing and waiting
 * happen on all loops at once, and so do parsing and lookups; all else uses the
 * store one at a time: see gate.h.
 *
 * Threads: all calls belong to the first loop's thread unless they say
 * otherwise.
 */
#ifndef SERVE_THREADS_H
#define SERVE_THREADS_H

#include "serve/loop/budget.h"
#include "serve/loop/hub.h"
#include "serve/loop/outbox.h"
#include "serve/os/gate.h"

/* See threads_block(). */
struct blocking_call {
	void (*run)(void *arg);
	void (*done)(void *arg, struct hub *hub);
	void *arg;
};

struct loop_thread {
	uv_loop_t loop;
	struct hub hub;
	uv_prepare_t prepare;
	uv_check_t check;
	struct iterations iterations;
	struct blocking_call call; /* `run` is NULL: there is none */
	pthread_t thread;	   /* not of the first */
	bool has_loop, has_hub, has_thread;
};

struct threads {
	struct gate gate;
	struct budget budget; /* its limits are the caller's to set */
	struct loop_thread *members;
	unsigned n;
	struct standby *standby;
	struct slowest slowest;
	/* Inside the gate */
	struct blocked *blocked; /* see session/blocked.h; not owned */
	struct outbox outbox;
	struct budget_claim long_replies;
	uint64_t next_id;
	unsigned running; /* threads whose loops go on */
	/* Called on each loop before it goes to sleep. */
	void (*turn_ended)(void *arg, struct hub *hub);
	void *arg;
};

/* Loops and hubs, none running yet. 0 or KV_E... with err_text();
 * threads_close() is due in any case. */
int threads_open(struct threads *threads, unsigned n, const struct hub_ops *ops,
		 void (*turn_ended)(void *arg, struct hub *hub), void *arg);

struct hub *threads_hub(const struct threads *threads, unsigned i);

/* Starts the threads; the first loop is run by the caller. 0 or KV_E... with
 * err_text(). */
int threads_start(struct threads *threads);

/* Runs the first loop until uv_stop(). */
void threads_run(struct threads *threads);

/* Has the hub's own thread make a call that may block, when this iteration of
 * its loop has ended. If `run` takes long, the loop goes on meanwhile on
 * another thread: see standby.h. Called on the hub's loop, as `done` is. All
 * loops together may have one such call. */
void threads_block(struct hub *hub, const struct blocking_call *call);

/* A connection waits on `listener`. True: it is counted for the first hub, and
 * the caller accepts it. False: it was passed to another loop. */
bool threads_accept(struct threads *threads, uv_stream_t *listener);

/* Lets sessions that wait on any hub look whether they may go on. Any thread.
 */
void threads_wake(struct threads *threads);

/* Tells all hubs; they come to it soon. */
void threads_order(struct threads *threads, enum hub_order order);

/* What replies above the number tell was taken back: they become errors, on all
 * hubs. Inside the gate, from any thread; threads_committed() is to follow. */
void threads_take_back(struct threads *threads, uint64_t kept, int code,
		       const char *why);

/* More is durable: wakes the hubs that wait for that, except the caller's.
 * Inside the gate, without having left it since coord_flushed(): a hub that
 * passed through in between would clear mailbox.awaits and never be woken. */
void threads_committed(struct threads *threads, struct hub *hub);

/* All sessions are gone and all threads but the caller's have ended or will. */
bool threads_is_done(struct threads *threads);

/* Sums over all hubs; `sessions` leaves out the excess ones. Inside the gate,
 * on any thread. */
struct hub_counts threads_counts(const struct threads *threads);
struct histogram_sum threads_requests(const struct threads *threads,
				      unsigned kind);

/* The longest iteration of any loop: ever, and in the last minute. Any thread.
 */
void threads_longest(const struct threads *threads, uint64_t *max_ms,
		     uint64_t *recent_ms);

/* Ends the threads. */
void threads_stop(struct threads *threads);

/* After that: closes the loops and the hubs; all other handles on the first
 * loop must be closing. */
void threads_close(struct threads *threads);
/* After that, and once no long request runs. */
void threads_release(struct threads *threads);

#endif
