/*
 * driver.h - runs requests whose keys are elsewhere: at a majority, or in Ceph.
 *
 * An operation runs over what has been fetched so far. A miss ends the run
 * without effect; the mode fetches, and the operation runs again. The mode
 * commits the first run without a miss. A long operation runs as a coroutine,
 * which can also wait for a fetch and continue.
 *
 * Threads: inside the coordinator's.
 */
#ifndef EXEC_DRIVER_H
#define EXEC_DRIVER_H

#include "base/err.h"
#include "exec/task.h"
#include "txn/pace.h"

/* NEW, FETCHES, YIELDS -> RUNS -> FETCHES, YIELDS, COMMITS */
enum drive_stage {
	DRIVE_NEW,
	DRIVE_RUNS,
	DRIVE_FETCHES,
	DRIVE_YIELDS, /* until the next event-loop iteration */
	DRIVE_COMMITS,
};

/* What a request keeps between its runs. Zeroed at first. */
struct drive {
	enum drive_stage stage;
	bool is_long;		   /* a mode that knows it may set it */
	struct txn_run *suspended; /* its coroutine, or NULL */
};

/* One run: the first member of the mode's transaction, which begins zeroed. */
struct txn_run {
	struct txn txn;
	struct task *task;
	struct drive *drive;
	const struct driver_ops *ops;
	const struct request *req;
	struct reply reply;
	struct arena memory;
	struct buf messages;
	struct coroutine *coroutine;
	bool may_detach; /* if it is long, it may start over as a coroutine */
	bool has_missed;
};

struct driver_ops {
	size_t size; /* of the mode's transaction */
	/* Calls txn_begin(). False: the operation is skipped, and txn.failed is
	 * the result. */
	bool (*begin)(struct txn_run *run);
	/* May replace the operation's result. Optional. */
	int (*end)(struct txn_run *run, int result);
	/* Fetches what was missed, if the stage is DRIVE_FETCHES, and has
	 * driver_advance() called again. This and `commit` may free the task.
	 */
	void (*fetch)(struct txn_run *run);
	/* Makes the changes durable, if there are any, and replies. */
	void (*commit)(struct txn_run *run);
};

/* Zeroed but for `ops`. */
struct driver {
	const struct driver_ops *ops;
	struct txn_run *spare;
	unsigned coroutines;
};

/* Runs the task's clone, or `borrowed` if it has none, and then calls `fetch`
 * or `commit`. KV_ENOMEM: it has called neither. */
int driver_advance(struct driver *d, struct task *task, struct drive *drive,
		   const struct request *borrowed);

/* Ends a suspended run, if there is one. */
void driver_cancel(struct driver *d, struct drive *drive);
/* Frees what it keeps for the next run. */
void driver_release(struct driver *d);

/* For txn_ops.pace. */
int run_pace(struct txn *t, uint64_t units);

/* As txn_pause(). */
static inline int run_miss(struct txn_run *run)
{
	run->has_missed = true;
	return txn_pause(&run->txn);
}

/* Several operations may have to run again for a key, so they keep all pages.
 */
static inline bool run_may_await(const struct txn_run *run)
{
	return run->coroutine != NULL && !run->txn.indivisible;
}

/* After a miss: waits for the fetch. False: the run has to end instead. */
bool run_await(struct txn_run *run);

#endif
