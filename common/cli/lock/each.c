/*
 * each.c - a worker: runs the command for one job after the other.
 *
 * The server chooses the job, locks it and counts the attempt in one step.
 * Success is reported by deleting the key in the step that frees the lock, so a
 * job that was done is not offered again, and no other is lost. A worker that
 * goes on asks for its next job with that report, so both share one sync.
 */
#include "cli/program.h"

#include "cli/lock/parts.h"
#include "client/open.h"
#include "ops/job.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

/* ---- draining ---- */

/* A worker that waits for a job exits at once, and its guard leaves the queue.
 * The handler may run on any thread, so only one side leaves WAITING. */
enum phase { WORKING, WAITING, EXITING };

static _Atomic enum phase phase;
static struct tally *drained;

static void on_drain(int sig)
{
	enum phase expected = WAITING;

	(void)sig;
	drained->draining = true;
	if (atomic_compare_exchange_strong(&phase, &expected, EXITING))
		_exit(EXIT_SUCCESS);
}

static void enter_phase(enum phase next)
{
	if (atomic_exchange(&phase, next) == EXITING)
		_exit(EXIT_SUCCESS);
}

static void before_wait(void)
{
	enter_phase(WAITING);
	if (drained->draining)
		_exit(EXIT_SUCCESS);
}

static void catch_drain(const struct each *each)
{
	const struct sigaction action = {
		.sa_handler = on_drain,
		.sa_flags = SA_RESTART,
	};
	sigset_t set;

	drained = each->tally;
	each->lock->queue->before_wait = before_wait;
	sigaction(each->drain_signal, &action, NULL);
	sigemptyset(&set);
	sigaddset(&set, each->drain_signal);
	pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

/* ---- one job ---- */

/* A file in memory: unlike a pipe it takes any value at once. */
static int open_value(const struct each *each)
{
	const struct client_queue *q = each->lock->queue;
	size_t len = each->as_argument ? 0 : q->value.len - 1, at = 0;
	int fd = memfd_create("job", MFD_CLOEXEC);
	ssize_t n = 0;

	while (fd >= 0 && at < len && n >= 0) {
		n = pwrite(fd, q->value.data + at, len - at, (off_t)at);
		at += n > 0 ? (size_t)n : 0;
	}
	if (fd >= 0 && n >= 0)
		return fd;
	err_sys(errno, "cannot pass the job to the command");
	if (fd >= 0)
		close(fd);
	return -1;
}

/* Like $(cat), it drops a final newline. */
static struct slice job_text(const struct each *each)
{
	struct slice job = buf_slice(&each->lock->queue->value);

	job.len -= 1u + (job.len > 1 && job.data[job.len - 2] == '\n');
	return job;
}

/* Returns its status. A job that cannot be passed to the command has failed. */
static int run_job(const struct each *each, kv *db, const struct guard *guard,
		   struct command *command)
{
	char **argv = command->argv;
	struct buf memory = {0};
	int status = STATUS_CANNOT, r = run_set_environment(each->lock);

	if (r == 0 && each->as_argument)
		r = arguments_fill(each, job_text(each), &memory,
				   &command->argv);
	if (r == 0)
		status = run_command(command, db, each->where, each->lock,
				     guard);
	else
		program_complain();
	command->argv = argv;
	buf_release(&memory);
	return status;
}

/* It asks for no next job yet, whose lease could expire while stderr blocks. */
static int put_off(const struct each *each, kv *db, int status)
{
	uint64_t attempt = each->lock->queue->tries + 1;
	uint64_t pause_ms = job_backoff_ms(each->lock->holder, attempt);
	char job[KEY_TEXT_MAX], key[KEY_TEXT_MAX], next[KEY_TEXT_MAX + 64] = "";
	char value[KEY_TEXT_MAX + 8] = "";
	bool gives_up = each->gives_up_on[(uint8_t)status];
	struct slice dead = {0};
	int r = lock_fail_job(db, each->lock, (uint8_t)status, gives_up,
			      pause_ms, &dead);

	each->tally->failures++;
	each->tally->given_up += dead.len != 0;
	if (each->as_argument || each->is_watched)
		snprintf(value, sizeof(value), " (%s)",
			 key_text(job_text(each), key));
	if (dead.len != 0)
		snprintf(next, sizeof(next),
			 ": moved to '%s' after attempt %" PRIu64,
			 key_text(dead, key), attempt);
	else if (r == 0)
		snprintf(next, sizeof(next), ": retrying in %.11g s",
			 (double)pause_ms / 1000);
	fprintf(stderr, "%s: job '%s'%s failed with status %d%s\n",
		program_invocation_short_name, key_text(each->lock->name, job),
		value, status, next);
	return r;
}

/* Tells the server how the job has ended. One that was stopped has not failed:
 * it is free again as soon as kv-lock has left the queue. */
static int report(const struct each *each, kv *db, struct command *command,
		  int status)
{
	bool stopped = command->asked != 0;
	bool goes_on = !stopped && !each->tally->draining;
	char text[KEY_TEXT_MAX];
	int r = 0;

	if (status == 0)
		r = lock_end_job(db, each->lock, goes_on);
	else if (!stopped)
		r = put_off(each, db, status);
	each->tally->done += r == 0 && status == 0;
	command->silent = r == KV_EUNREACHABLE;
	if (r != 0 && status == 0)
		fprintf(stderr,
			"%s: job '%s' succeeded, but may run again: its key "
			"could not be deleted\n",
			program_invocation_short_name,
			key_text(each->lock->name, text));
	if (r != 0)
		program_complain();
	return r;
}

/* One job. True: there is to be another, and *status is that of the command;
 * else it is the end's. */
static bool work(const struct each *each, kv *db, const struct guard *guard,
		 struct command *command, int *status)
{
	int r;

	command->input = open_value(each);
	if (command->input < 0) {
		program_complain();
		*status = STATUS_CANNOT;
		return false;
	}
	*status = run_job(each, db, guard, command);
	close(command->input);
	if (command->lost)
		return false;
	guard_tell(guard, GUARD_LOCK);
	if (command->never_ran)
		return false; /* no other job would fare better */
	/* Nor would one once the reader of the output has exited. */
	if (*status == 128 + SIGPIPE && command->asked == 0 &&
	    !out_is_read(
		    &(struct out){.fd = STDOUT_FILENO, .name = "the output"}))
		command->asked = SIGPIPE;
	r = report(each, db, command, *status);
	if (r != 0) {
		*status = err_exit_status(r);
		return false;
	}
	if (command->asked != 0)
		*status = 128 + command->asked;
	return command->asked == 0;
}

/* ---- the queue ---- */

static bool others_are_busy(const struct each *each)
{
	for (unsigned i = 0; i < each->workers; i++)
		if (each->tally->busy[i])
			return true;
	return false;
}

/* The time to wait is over only when none of the workers has a job. */
static int take(const struct each *each, kv *db)
{
	bool again;
	int r;

	do {
		r = lock_take(db, each->lock, each->wait_ms,
			      open_timeout_ms(each->where));
		enter_phase(WORKING);
		again = r == KV_ECONDITION ||
			(r == KV_ENOTFOUND && each->lock->queue->endless);
	} while (again && each->wait_ms != 0 && others_are_busy(each));
	return r;
}

/* The worker has got no job, for this reason. */
static int give_up(const struct each *each, struct command *command, int r)
{
	struct tally *tally = each->tally;

	tally->remain = r == KV_ECONDITION;
	if (r == KV_ECONDITION && !atomic_exchange(&tally->told, true))
		snprintf(tally->why, sizeof(tally->why), "%s", err_text());
	if (r == KV_ECONDITION || r == KV_ENOTFOUND)
		return 0;
	command->silent = r == KV_EUNREACHABLE;
	if (!atomic_exchange(&tally->complained, true))
		program_complain();
	return err_exit_status(r);
}

int each_run(const struct each *each, kv *db, const struct guard *guard,
	     struct command *command)
{
	struct tally *tally = each->tally;
	sigset_t mask;
	int status;

	command->drain_signal = each->drain_signal;
	catch_drain(each);
	pthread_sigmask(SIG_SETMASK, NULL, &mask);
	/* A job that was asked for has its attempt counted, so it runs. */
	while (!tally->draining || each->lock->queue->asked_ms != 0) {
		int r = take(each, db);
		bool goes_on;

		if (r != 0)
			return give_up(each, command, r);
		tally->ran = tally->busy[each->number] = true;
		goes_on = work(each, db, guard, command, &status);
		tally->busy[each->number] = false;
		if (!goes_on)
			return status;
		if (status != 0)
			tally->failed = status;
		/* Until here a signal would have had the job done twice. */
		pthread_sigmask(SIG_SETMASK, &mask, NULL);
	}
	return 0;
}

int each_status(const struct each *each)
{
	const struct tally *tally = each->tally;

	if (tally->given_up != 0)
		return 1;
	if (tally->draining)
		return 0;
	if (tally->ran)
		return tally->remain ? tally->failed : 0;
	if (tally->remain && !each->quiet)
		program_log("", program_invocation_short_name, tally->why);
	return each->idle;
}
