/*
 * executor.h - the life of a request that cannot be answered at once.
 *
 * A request runs in place, on borrowed memory, for as long as it can. If it has
 * to wait or is long, it becomes pending: a clone that is in the list of its
 * state, and in the FIFO of its connection (order.h). The executor runs it
 * again when its turn has come, within a budget of work per iteration of the
 * event loop. Its coordinator decides where it runs.
 *
 * A read is cancelled if its client has gone. A write is not.
 *
 * Threads: inside the coordinator's. A request goes on on the loop that has
 * submitted it.
 */
#ifndef EXEC_EXECUTOR_H
#define EXEC_EXECUTOR_H

#include "exec/long_txn.h"
#include "exec/order.h"
#include "exec/task.h"

/* executor.c has the transitions. */
enum pending_state {
	PENDING_RUNS,	 /* or is in the hands of the lock table or the like */
	PENDING_HELD,	 /* until other requests of its stream let it start */
	PENDING_BLOCKED, /* until executor_unblock() */
	PENDING_PAUSED,	 /* until its progress is ready: txn/progress.h */
	PENDING_DUE,	 /* in this iteration, as far as the budget goes */
	PENDING_LONG,	 /* a long transaction */
	PENDING_APPLIES, /* the store applies its record in steps */
	/* In a Raft cluster: */
	PENDING_WAITS,	  /* for a leader, in order of ids */
	PENDING_SENT,	  /* to the leader; or it waits here, as for a lock */
	PENDING_ORPHANED, /* to one that leads no more; it may still answer */
	PENDING_BEHIND,	  /* until this node has applied enough to answer it */
	PENDING_MENDS,	  /* until the damage that it met here has healed */
	PENDING_DEFERRED, /* a peer's, until this leader tries it again */
	PENDING_STATES
};

/* A coordinator may allocate more after it. */
struct pending {
	struct task task;
	struct executor *executor;
	TAILQ_ENTRY(pending) next;
	struct order_entry order;
	enum pending_state state;
	uint64_t id;
	const void *loop;
	bool in_use; /* its request is: pending_leave() frees it */
	bool may_pause;
	bool needs_room; /* PENDING_PAUSED: its reply did not fit the budget */
	uint64_t sweep_ms; /* since when it waits for disk space; or 0 */
	uint64_t retry_ms; /* ... and the earliest time of its next try */
	struct progress progress;
	struct long_txn *txn; /* of PENDING_LONG and PENDING_APPLIES */
};

TAILQ_HEAD(pending_list, pending);

struct executor_ops {
	/* As pending_keep(), for a request that is to go on here. */
	struct pending *(*keep)(struct executor *e, const struct request *req,
				coord_reply_fn *fn, void *arg);
	/* Its turn has come: runs it or sends it on. */
	void (*start)(struct pending *w);
	/* A run of it has called pending_on_reply(). */
	void (*replied)(struct pending *w, const struct reply *reply);
	/* Of a long transaction: the store for its next step. NULL: it has to
	 * wait, or has been ended. Without these two, no request is long. */
	struct store *(*may_step)(struct pending *w);
	void (*conclude)(struct pending *w, struct reply *reply);
};

/* Zeroed, it has no requests and takes none. */
struct executor {
	const struct executor_ops *ops;
	struct pending_list lists[PENDING_STATES];
	struct order_table order;
	struct long_txns long_txns;
	struct fetcher fetcher; /* the event loop runs its jobs */
	const void *loop;	/* that has entered; set by the server */
	/* Also the server's: sets the limits of a reply. True: buffers are
	 * full, so they are low, and the loop is woken when there is room. */
	bool (*limit_reply)(const void *loop, struct request *req,
			    bool may_wait);
	uint64_t last_id;
	size_t bytes;	/* of all requests */
	size_t largest; /* of one of them, or 0 */
	bool resuming;	/* in executor_resume(), */
	uint64_t work;	/* which has done this much */
	/* ... and has woken a blocked client, which goes before the rest. */
	bool has_woken;
	/* For the loop, which clears them. It is to call coord_resume() and
	 * start the fetches: soon; on every loop. */
	bool due, wakes_all;
	bool awaits_sweep;    /* a request does: the next tick looks at it */
	uint64_t advanced_ms; /* the last step of a long write */
};

#define EXECUTOR_ADVANCE_MS 300u

static inline bool executor_advances(const struct executor *e, uint64_t now_ms)
{
	return now_ms < e->advanced_ms + EXECUTOR_ADVANCE_MS;
}

void executor_init(struct executor *e, const struct executor_ops *ops);

/* Runs a request on the local store. True: *reply is its reply. False: it has
 * paused or is long, and is pending or has been refused. */
bool executor_run(struct executor *e, struct store *s,
		  const struct request *req, struct reply *reply,
		  coord_reply_fn *fn, void *arg);

/* Keeps a request that has to wait here. NULL: it has been refused. */
struct pending *executor_keep(struct executor *e, const struct request *req,
			      enum pending_state state, coord_reply_fn *fn,
			      void *arg);
void executor_unblock(struct executor *e);

/* Cancels the waiting reads of a client that has disconnected. */
void executor_hang_up(struct executor *e, uint64_t stream);

/* Answers all requests, because the server stops. */
void executor_stop(struct executor *e);

/* Once per iteration: starts the requests whose turn has come. */
void executor_resume(struct executor *e, uint64_t now_ms);

/* The same: one step of each long transaction. True if one has more work. */
bool executor_step(struct executor *e, uint64_t now_ms);

/* Ends the request that is PENDING_APPLIES, if any, with `fn` in place of
 * executor_ops.conclude. */
void executor_end_apply(struct executor *e,
			void (*fn)(struct pending *w, struct reply *reply));

/* Of the loop that has entered; NULL: it has none in that state. */
struct pending *executor_first(const struct executor *e,
			       enum pending_state state);

/* Whether that loop has any. */
bool executor_serves(const struct executor *e, const void *loop);

/* Appends a request to its stream, in `size` bytes that are zero otherwise.
 * NULL: it has been refused. */
struct pending *pending_new(struct executor *e, size_t size,
			    const struct request *req, enum pending_state state,
			    coord_reply_fn *fn, void *arg);

/* pending_of_call(), or else a new one. */
struct pending *pending_keep(struct executor *e, const struct request *req,
			     coord_reply_fn *fn, void *arg);

/* Whether it waits for the local store, or is at work there. */
static inline bool pending_is_local(const struct pending *w)
{
	return w->state >= PENDING_BLOCKED && w->state <= PENDING_APPLIES;
}

void pending_move(struct pending *w, enum pending_state to);

/* Its turn comes after all others that wait for one. */
void pending_make_due(struct pending *w);

/* It is to be retried, and its stream stops. Returns the first request of the
 * stream, as PENDING_WAITS, once nothing else of it is under way; else NULL. */
struct pending *pending_put_back(struct pending *w);

/* Answers it, and frees it unless it is in use. */
void pending_finish(struct pending *w, const struct reply *reply);

/* These surround a run, whose reply goes to pending_on_reply(). The first is
 * NULL if it has been cancelled; the second is false if it has been freed. */
const struct request *pending_enter(struct pending *w);
bool pending_leave(struct pending *w);
coord_reply_fn pending_on_reply;

/* NULL: the callback is not that of a pending request. */
static inline struct pending *pending_of_call(coord_reply_fn *fn, void *arg)
{
	return fn == pending_on_reply ? arg : NULL;
}

/* NULL stays NULL. */
struct pending *pending_of_entry(struct order_entry *entry);

#endif
