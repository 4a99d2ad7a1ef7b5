/*
 * driver.c - see driver.h.
 */
#include "exec/driver.h"

#include "ops/ops.h"

#include <assert.h>
#include <stdlib.h>

/* Each has a thread. Further long requests yield until one ends. */
#define COROUTINES_MAX 32u

int run_pace(struct txn *t, uint64_t units)
{
	struct txn_run *run = (struct txn_run *)t;

	if (run->coroutine != NULL)
		return coroutine_spend(units);
	if (run->may_detach && !t->paused && t->work >= PROGRESS_STEP)
		run->drive->is_long = true;
	return run->drive->is_long ? txn_pause(t) : 0;
}

bool run_await(struct txn_run *run)
{
	assert(run->has_missed);
	if (!run_may_await(run))
		return false;
	run->drive->stage = DRIVE_FETCHES;
	run->txn.failed = coroutine_yield();
	run->txn.paused = run->has_missed = run->txn.failed != 0;
	return !run->has_missed;
}

static int execute(void *arg)
{
	struct txn_run *run = arg;
	int r;

	run->reply.op = run->req->op;
	if (run->ops->begin(run)) {
		run->txn.messages = &run->messages;
		r = request_run(&run->txn, run->req, &run->reply);
		if (run->ops->end != NULL)
			r = run->ops->end(run, r);
	} else {
		r = run->txn.failed;
	}
	txn_end(&run->txn);
	if (r != 0)
		request_fail(run->req, &run->reply, r);
	else if (run->req->op == OP_COMMAND)
		run->reply.messages = buf_slice(&run->messages);
	if (run->txn.paused && run->has_missed)
		run->drive->stage = DRIVE_FETCHES;
	else
		run->drive->stage =
			run->txn.paused ? DRIVE_YIELDS : DRIVE_COMMITS;
	return r; /* a coroutine passes err_text() on with it */
}

void driver_release(struct driver *d)
{
	if (d->spare != NULL)
		arena_release(&d->spare->memory);
	free(d->spare);
	d->spare = NULL;
}

/* The next run reuses it, so a short one allocates nothing. */
static void recycle(struct driver *d, struct txn_run *run)
{
	struct arena memory = run->memory;

	assert(run->coroutine == NULL);
	arena_empty(&memory);
	buf_release(&run->messages);
	memset(run, 0, d->ops->size);
	run->memory = memory;
	driver_release(d);
	d->spare = run;
}

int driver_advance(struct driver *d, struct task *task, struct drive *drive,
		   const struct request *borrowed)
{
	struct txn_run *run = drive->suspended;
	bool has_ended;

	assert(drive->stage != DRIVE_RUNS && drive->stage != DRIVE_COMMITS);
	assert(task->req != NULL || !drive->is_long);
	if (run == NULL) {
		run = d->spare != NULL ? d->spare : calloc(1, d->ops->size);
		if (run == NULL)
			return txn_no_memory();
		d->spare = NULL;
		run->task = task;
		run->drive = drive;
		run->ops = d->ops;
		run->req = task->req != NULL ? task_request(task) : borrowed;
		if (drive->is_long && d->coroutines < COROUTINES_MAX) {
			if (coroutine_new(&run->coroutine, execute, run) != 0) {
				recycle(d, run);
				return KV_ENOMEM;
			}
			d->coroutines++;
		}
	}

	drive->stage = DRIVE_RUNS;
	if (run->coroutine != NULL) {
		/* The text of an error was that of the coroutine's thread. */
		if (coroutine_resume(&run->coroutine, PROGRESS_STEP) < 0)
			run->reply.message = err_text();
		d->coroutines -= run->coroutine == NULL;
	} else if (!drive->is_long) {
		(void)execute(run);
	}
	if (drive->stage == DRIVE_RUNS)
		drive->stage = DRIVE_YIELDS;
	has_ended = run->coroutine == NULL;
	drive->suspended = has_ended ? NULL : run;

	if (drive->stage == DRIVE_COMMITS)
		d->ops->commit(run);
	else
		d->ops->fetch(run);
	if (has_ended)
		recycle(d, run);
	return 0;
}

void driver_cancel(struct driver *d, struct drive *drive)
{
	if (drive->suspended == NULL)
		return;
	coroutine_cancel(&drive->suspended->coroutine);
	d->coroutines--;
	recycle(d, drive->suspended);
	drive->suspended = NULL;
}
