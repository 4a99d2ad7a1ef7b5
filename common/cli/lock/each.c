/*
 * each.c - a worker: runs the command for one job after the other.
 *
 * The server chooses the job, locks it and counts the attempt in one step.
 * Success is reported by deleting the key in the step that frees the lock, so a
 * job that was done is not offered again, and no other is lost. A worker that
 * goes on asks for its next job with that report, so both share one sync.
 */
#include "cli/program.h"

#include "base/clock.h"
#include "cli/lock/census.h"
#include "cli/lock/parts.h"
#include "client/follow.h"
#include "client/open.h"
#include "ops/job.h"
#include "ops/job_result.h"

#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>

void tally_init(struct tally *tally)
{
	memset(tally, 0, sizeof(*tally));
	printing_init(&tally->printing);
	printing_init(&tally->turn);
}

/* ---- draining ---- */

/* A worker that waits for a job exits at once, and its guard leaves the queue.
 * The handler may run on any thread, so only one side leaves WAITING. */
enum phase { WORKING, WAITING, EXITING };

static _Atomic enum phase phase;
static const struct each *worker;
static struct command *waiting;

static void exit_drained(void)
{
	/* Only a supervisor is left to judge a batch. */
	const bool has_failed = worker->is_batch ? !each_is_supervised(worker)
						 : worker->tally->given_up != 0;

	_exit(has_failed ? EXIT_FAILURE : EXIT_SUCCESS);
}

static void on_drain(int sig)
{
	enum phase expected = WAITING;

	(void)sig;
	worker->tally->draining = true;
	if (atomic_compare_exchange_strong(&phase, &expected, EXITING))
		exit_drained();
}

static void enter_phase(enum phase next)
{
	if (atomic_exchange(&phase, next) == EXITING)
		exit_drained();
}

/* A service is not refused: jobs of its own may come, and the nested ones may
 * have their worker. */
static void mention_nested(kv *db)
{
	static bool has_mentioned;

	if (has_mentioned || worker->number != 0 ||
	    !worker->lock->queue->endless || worker->wait_ms != UINT64_MAX)
		return;
	has_mentioned = queue_leaves_others(db, worker->lock->queue);
	if (has_mentioned)
		program_complain();
}

static void before_wait(kv *db, int result)
{
	run_dismiss(waiting);
	enter_phase(WAITING);
	if (worker->tally->draining)
		exit_drained();
	if (result == KV_ENOTFOUND || result == KV_ECONDITION)
		mention_nested(db);
}

static void catch_drain(const struct each *each)
{
	const struct sigaction action = {
		.sa_handler = on_drain,
		.sa_flags = SA_RESTART,
	};
	sigset_t set;

	worker = each;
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

/* What a job's result is made of, until it is reported. */
struct attempt_record {
	struct job_result result;
	struct err_saved why; /* the command could not be given the job */
};

static int write_result(const struct each *each,
			const struct job_result *result)
{
	struct buf *out = &each->lock->queue->result;

	buf_clear(out);
	job_result_write(out, result);
	return buf_failed(out) ? err_no_memory("the job's result") : 0;
}

static int describe(const struct each *each, const struct command *command,
		    int status, struct attempt_record *record)
{
	const struct client_queue *q = each->lock->queue;
	struct job_result *result = &record->result;

	result->key = each->lock->name;
	result->job = slice_of(q->value.data, q->value.len - 1);
	result->status = (unsigned)status;
	result->attempts = q->tries + 1;
	result->elapsed_ms = command->elapsed_ms;
	result->holder = each->lock->holder;
	result->output[1] = slice_str(record->why.text);
	for (int i = 0; i < 2 && capture_is_done(command->capture); i++)
		result->output[i] =
			capture_kept(command->capture, STDOUT_FILENO + i,
				     &result->truncated);
	return write_result(each, result);
}

/* After a report: whether to repeat it with less output, for a server with a
 * low limit. In the end the server writes the result itself. */
static bool shortens(const struct each *each, struct job_result *result, int r)
{
	struct slice *output = result->output;

	if (r != KV_ETOOBIG || each->lock->queue->result.len == 0)
		return false;
	buf_clear(&each->lock->queue->result);
	if (output[0].len + output[1].len == 0)
		return true;
	result->truncated = true;
	for (size_t i = 0, most = MAX(output[0].len, output[1].len) / 2; i < 2;
	     i++)
		if (output[i].len > most)
			output[i] = slice_from(output[i], output[i].len - most);
	return write_result(each, result) == 0;
}

/* A job that cannot be passed to the command has failed. An error ends the
 * worker, and is not the job's. */
static int run_job(const struct each *each, kv *db, const struct guard *guard,
		   struct command *command, struct attempt_record *record,
		   int *status)
{
	char **argv = command->argv;
	struct buf memory = {0};
	int r = run_set_environment(each->lock);

	*status = STATUS_CANNOT;
	command->elapsed_ms = 0;
	command->end = END_ITS_OWN;
	if (r == 0 && each->as_argument)
		r = arguments_fill(each, job_text(each), &memory,
				   &command->argv);
	if (r == 0) {
		*status = run_command(command, db, each->where, each->lock,
				      guard);
	} else {
		err_save(&record->why);
		program_complain();
	}
	command->argv = argv;
	buf_release(&memory);
	return each->lock->queue->results.len != 0
		       ? describe(each, command, *status, record)
		       : 0;
}

/* No job can succeed once the reader of the output has exited. */
static int check_output(struct command *command, int *status)
{
	struct out out = {.fd = STDOUT_FILENO, .name = "the output"};
	bool broken = false;
	int r = command->capture != NULL && capture_is_done(command->capture)
			? capture_result(command->capture, &broken)
			: 0;

	if (!broken && (*status != 128 + SIGPIPE || out_is_read(&out)))
		return r;
	*status = 128 + SIGPIPE;
	if (command->asked == 0)
		command->asked = SIGPIPE;
	return 0;
}

/* "job 'KEY' (VALUE)" and the news, outside the output of a group. */
static void announce(const struct each *each, const char *news)
{
	char key[KEY_TEXT_MAX], text[KEY_TEXT_MAX],
		value[KEY_TEXT_MAX + 8] = "";

	if (each->as_argument || each->is_watched)
		snprintf(value, sizeof(value), " (%s)",
			 key_text(job_text(each), text));
	printing_lock(&each->tally->printing);
	fprintf(stderr, "%s: job '%s'%s %s\n", program_invocation_short_name,
		key_text(each->lock->name, key), value, news);
	pthread_mutex_unlock(&each->tally->printing);
}

/* It asks for no next job yet, whose lease could expire while stderr blocks. */
static int put_off(const struct each *each, kv *db,
		   const struct command *command, struct job_result *result,
		   int status)
{
	const struct client_queue *q = each->lock->queue;
	uint64_t attempt = q->tries + 1;
	uint64_t pause_ms = job_backoff_ms(each->lock->holder, attempt);
	char key[KEY_TEXT_MAX], next[KEY_TEXT_MAX + 64] = "",
						    news[sizeof(next) + 64];
	bool gives_up = each->gives_up_on[(uint8_t)status];
	struct slice dead = {0};
	int r;

	do
		r = lock_fail_job(db, each->lock, (uint8_t)status, gives_up,
				  pause_ms, &dead);
	while (shortens(each, result, r));
	each->tally->failures++;
	each->tally->given_up += dead.len != 0;
	if (each->halts && (each->has_tries ? dead.len != 0 : !q->is_gone))
		each->tally->halted = each->tally->draining = true;
	if (dead.len != 0)
		snprintf(next, sizeof(next),
			 ": moved to '%s' after attempt %" PRIu64,
			 key_text(dead, key), attempt);
	else if (q->is_gone)
		snprintf(next, sizeof(next), ": it is no longer in the queue");
	else if (r == 0 && each->tally->halted)
		snprintf(next, sizeof(next), ": it stays in the queue");
	else if (r == 0)
		snprintf(next, sizeof(next), ": retrying in %.11g s",
			 (double)pause_ms / 1000);
	snprintf(news, sizeof(news), "%s with status %d%s",
		 command->end == END_TIME_LIMIT ? "ran out of time and failed"
						: "failed",
		 status, next);
	announce(each, news);
	return r;
}

/* Tells the server how the job has ended. One that was stopped has not failed:
 * it is free again as soon as kv-lock has left the queue. One that was
 * cancelled has no key to delete. */
static int report(const struct each *each, kv *db, struct command *command,
		  struct job_result *result, int *status)
{
	bool stopped = command->asked != 0;
	bool goes_on = !stopped && !each->tally->draining;
	bool cancelled = command->end == END_CANCELLED;
	char text[KEY_TEXT_MAX];
	int r = 0;

	if (*status == 0 || cancelled)
		do
			r = lock_end_job(db, each->lock,
					 goes_on && !cancelled &&
						 each->interval_ns == 0);
		while (shortens(each, result, r));
	else if (!stopped)
		r = put_off(each, db, command, result, *status);
	each->tally->done += r == 0 && *status == 0 && !cancelled;
	command->silent = r == KV_EUNREACHABLE;
	if (cancelled) {
		announce(each, "was cancelled");
		*status = 0;
	} else if (r != 0 && *status == 0) {
		fprintf(stderr,
			"%s: job '%s' succeeded, but may run again: its key "
			"could not be deleted\n",
			program_invocation_short_name,
			key_text(each->lock->name, text));
	}
	return r;
}

/* The job's input, and pipes for its output if that is recorded or grouped. */
static int open_streams(const struct each *each, struct command *command)
{
	bool records = each->lock->queue->results.len != 0;

	command->capture = NULL;
	command->input = open_value(each);
	if (command->input < 0)
		return KV_EIO;
	if (!records && !each->groups)
		return 0;
	return capture_new(
		&command->capture, each->groups ? CAPTURE_GROUP : CAPTURE_PASS,
		records ? JOB_RESULT_TEXT_MAX : 0, &each->tally->printing);
}

/* One job. True: there is to be another, and *status is that of the command;
 * else it is the end's. */
static bool work(const struct each *each, kv *db, const struct guard *guard,
		 struct command *command, int *status)
{
	struct attempt_record record = {.result.started_ms = clock_wall_ms()};
	int r = open_streams(each, command);

	if (r != 0) {
		program_complain();
		*status = STATUS_CANNOT;
		return false;
	}
	r = run_job(each, db, guard, command, &record, status);
	if (r == 0)
		r = check_output(command, status);
	close(command->input);
	if (command->lost)
		return false;
	guard_tell(guard, GUARD_LOCK);
	if (command->never_ran)
		return false; /* no other job would fare better */
	if (r == 0)
		r = report(each, db, command, &record.result, status);
	if (r != 0) {
		program_complain();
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

static int take_in_turn(const struct each *each, kv *db)
{
	struct tally *tally = each->tally;
	int r;

	before_wait(db, 0);
	printing_lock(&tally->turn);
	r = tally->last_refusal != 0 ? tally->last_refusal
				     : rate_await(each, db);
	enter_phase(WORKING);
	if (r == 0 && !tally->draining)
		r = take(each, db);
	else if (r == 0)
		exit_drained();
	if (r == 0)
		tally->next_start_ns = clock_monotonic_ns() + each->interval_ns;
	else if (each->wait_ms != 0 && each->wait_ms != UINT64_MAX &&
		 (r == KV_ECONDITION || r == KV_ENOTFOUND))
		tally->last_refusal = r;
	pthread_mutex_unlock(&tally->turn);
	return r;
}

/* Whether the exit status is to say that the queue is done. */
static bool answers_for_queue(const struct each *each)
{
	return each->wait_ms == UINT64_MAX && !each->lock->queue->endless &&
	       !each->ignores_dead && !each->is_batch;
}

/* The queue was empty. Returns KV_ENOTFOUND if it still is, and 0 if it has
 * jobs again, perhaps because its dead letters were retried. */
static int examine_end(const struct each *each, kv *db)
{
	const struct queue_names queue = queue_of_worker(each->lock->queue);
	enum queue_state state;
	int r = queue_examine(db, &queue, &state);

	/* The take has outlasted any outage so far. */
	for (uint64_t until = lock_clock_ms() + open_timeout_ms(each->where);
	     client_is_transient(r) && lock_clock_ms() < until;) {
		poll(NULL, 0, 50);
		r = queue_examine(db, &queue, &state);
	}
	if (r == 0 && state == QUEUE_HAS_ONLY_LETTERS)
		each->tally->has_letters = true;
	return r == KV_EPERM || (r == 0 && state != QUEUE_HAS_JOBS)
		       ? KV_ENOTFOUND
	       : client_is_transient(r) ? KV_EUNREACHABLE
					: r;
}

/* Another worker may get a job that has just arrived. But a server of 0.9.0
 * never offers one that was added as mail:!, so the rounds are limited. */
static int take_next(const struct each *each, kv *db)
{
	constexpr unsigned ROUNDS_MAX = 100;

	for (unsigned round = 0; round < ROUNDS_MAX; round++) {
		int r = (each->interval_ns != 0 ? take_in_turn : take)(each,
								       db);

		if (r != KV_ENOTFOUND || !answers_for_queue(each) ||
		    (r = examine_end(each, db)) != 0)
			return r;
	}
	return err_set(KV_EUSAGE, "the queue has jobs that the server does not "
				  "offer: add --nested to run them");
}

/* The worker has got no job, for this reason. */
static int give_up(const struct each *each, kv *db, struct command *command,
		   int r)
{
	struct tally *tally = each->tally;
	bool is_nested =
		r == KV_ENOTFOUND && queue_leaves_others(db, each->lock->queue);

	tally->remain = r == KV_ECONDITION;
	tally->nested = is_nested;
	if ((r == KV_ECONDITION || is_nested) &&
	    !atomic_exchange(&tally->told, true))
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
	const struct client_queue *q = each->lock->queue;
	sigset_t mask;
	int status;

	command->drain_signal = each->drain_signal;
	command->limit_ms = each->limit_ms;
	waiting = command;
	catch_drain(each);
	pthread_sigmask(SIG_SETMASK, NULL, &mask);
	/* A job that was asked for has its attempt counted, so it runs. */
	while (!tally->draining || q->asked_ms != 0) {
		int r = take_next(each, db);
		bool goes_on;

		if (r != 0)
			return give_up(each, db, command, r);
		if (each->halts &&
		    deaths_found(each->deaths, db, each->lock->ttl_ms / 12)) {
			tally->halted = tally->draining = true;
			break; /* leaving the queue releases this job */
		}
		tally->is_last[each->number] =
			q->limit != 0 && q->tries + 1 >= q->limit;
		tally->ran = tally->busy[each->number] = true;
		goes_on = work(each, db, guard, command, &status);
		capture_free(command->capture);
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

/* Those that these workers gave up count, whatever has become of them. */
static void report_letters(const struct each *each)
{
	const struct queue_names queue = queue_of_worker(each->lock->queue);
	uint64_t n = 0;
	kv *db = NULL;

	if (each->tally->has_letters && kv_open(&db, each->where) == 0)
		(void)queue_count_letters(db, &queue, &n);
	kv_close(db);
	n = MAX(n, each->tally->given_up);
	(void)queue_refuse_letters(&queue, MAX(n, 1));
	program_complain();
}

int each_status(const struct each *each)
{
	const struct tally *tally = each->tally;
	const bool has_letters = tally->given_up != 0 || tally->has_letters;
	int r = tally->halted || !tally->draining
			? deaths_report(each->deaths, each->where)
			: 0;

	if (r != 0) {
		program_complain();
		return err_exit_status(r);
	}
	if (!tally->draining &&
	    (tally->nested || (tally->remain && !tally->ran && !each->quiet)))
		program_log("", program_invocation_short_name, tally->why);
	if (each->is_batch)
		return 0;
	if (has_letters)
		report_letters(each);
	if (has_letters || tally->halted || each->deaths->found)
		return 1;
	if (tally->draining)
		return 0;
	if (tally->ran)
		return tally->remain ? tally->failed : 0;
	return tally->nested ? err_exit_status(KV_EUSAGE) : each->idle;
}
