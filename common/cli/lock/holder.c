/*
 * holder.c - see holder.h.
 */
#include "cli/lock/holder.h"

#include "base/parse.h"
#include "cli/program.h"
#include "client/open.h"
#include "ops/job.h"

#include <stdatomic.h>
#include <strings.h>

#define TTL_MS 10000u
#define TTL_MIN_MS 1000u

/* ---- options ---- */

void holder_init(struct holder *h)
{
	*h = (struct holder){
		.where.server_only = true,
		.lock.ttl_ms = TTL_MS,
		.wait_ms = UINT64_MAX,
		.refused = 1,
		.each = {.workers = 1, .drain_signal = SIGURG},
	};
}

static int take_wait(void *context, const char *text)
{
	struct holder *h = context;

	h->wait_ms = UINT64_MAX;
	return text != NULL
		       ? parse_duration("--wait", text, 1000, 0, &h->wait_ms)
		       : 0;
}

static int take_dead(void *context, const char *prefix)
{
	(void)context;
	return prefix[0] != '\0'
		       ? 0
		       : err_set(KV_EUSAGE,
				 "--dead requires a non-empty prefix");
}

static int take_drain(void *context, const char *text)
{
	struct holder *h = context;
	static const struct {
		const char *name;
		int number;
	} signals[] = {
		{"HUP", SIGHUP},   {"INT", SIGINT},   {"QUIT", SIGQUIT},
		{"TERM", SIGTERM}, {"USR1", SIGUSR1}, {"USR2", SIGUSR2},
		{"URG", SIGURG},
	};
	const char *name = strncasecmp(text, "SIG", 3) == 0 ? text + 3 : text;

	for (size_t i = 0; i < sizeof(signals) / sizeof(*signals); i++)
		if (strcasecmp(name, signals[i].name) == 0) {
			h->each.drain_signal = signals[i].number;
			return 0;
		}
	return err_set(KV_EUSAGE,
		       "--drain '%s' is not one of HUP, INT, QUIT, TERM, USR1, "
		       "USR2 and URG",
		       text);
}

void holder_add_options(struct options *o, struct holder *h)
{
	bool *for_worker = &h->has_worker_option;
	struct option_row rows[] = {
		{"no-wait", 'n', NULL,
		 "exit 1 at once if no lock or job is available",
		 .given = &h->no_wait},
		{"wait", 'w', "SECONDS",
		 "wait at most this long; a worker without SECONDS waits for "
		 "new jobs indefinitely",
		 .given = &h->queue.endless, .take = take_wait,
		 .optional = true},
		{"status", 'E', "N", "exit with N if no command was run (1)",
		 .small = &h->refused, .max = 255},
		{"parallel", 'P', "N", "run up to N jobs at once (1)",
		 .given = for_worker, .small = &h->each.workers, .min = 1,
		 .max = WORKERS_MAX},
		{"tries", 0, "N",
		 "with --dead: give up on a job after N failures",
		 .given = for_worker, .small = &h->queue.limit, .min = 1,
		 .max = JOB_TRIES_MAX},
		{"drain", 0, "SIGNAL",
		 "on this signal, finish the running jobs and exit (URG)",
		 .given = for_worker, .take = take_drain},
		{"dead", 0, "PREFIX",
		 "where jobs are moved when they are given up",
		 .given = for_worker, .slice = &h->queue.dead,
		 .take = take_dead, .selects = true, .commands = "work retry"},
		{0},
	};

	for (struct option_row *row = rows; row->name != NULL; row++)
		row->commands = row->commands != NULL ? row->commands : "work";
	options_add(o, rows, h);
}

int holder_check_options(struct holder *h)
{
	const struct client_queue *q = &h->queue;
	const struct request take = {
		.range.prefix = q->prefix,
		.job = {.tries = q->limit, .dead = q->dead},
	};

	if (h->lock.ttl_ms < TTL_MIN_MS)
		return err_set(KV_EUSAGE, "--ttl must be at least 1 second");
	if (h->no_wait && q->endless)
		return err_set(KV_EUSAGE,
			       "--no-wait and --wait are mutually exclusive");
	if (h->no_wait)
		h->wait_ms = 0;
	if ((q->limit != 0) != (q->dead.len != 0))
		return err_set(KV_EUSAGE,
			       "--tries and --dead must be given together");
	return job_check_limit(&take);
}

/* ---- running ---- */

/* Ends as the command did, which the terminal has interrupted: the shell that
 * runs us would have got the same signal. */
static void die_of(int sig)
{
	sigset_t set;

	signal(sig, SIG_DFL);
	sigemptyset(&set);
	sigaddset(&set, sig);
	kill(0, sig);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
}

static int run_one(struct holder *h, kv *db, struct client_lock *lock,
		   const struct guard *guard, struct command *command)
{
	int r = lock_take(db, lock, h->wait_ms, open_timeout_ms(&h->where));

	if (r == 0) {
		if (h->hold_ms != 0)
			guard->board->hold_ms = lock_clock_ms() + h->hold_ms;
		r = run_set_environment(lock);
	}
	if (r == 0)
		return run_command(command, &h->where, lock, guard);
	command->silent = r == KV_EUNREACHABLE;
	program_complain();
	return r == KV_ECONDITION ? (int)h->refused : err_exit_status(r);
}

/* Holds the lock for the command, or is one worker of a queue. */
static int run(void *arg)
{
	struct holder *h = arg;
	struct client_lock *lock = &h->lock;
	struct command command = {.argv = h->argv, .input = -1};
	struct guard guard;
	struct buf holder = {0};
	kv *db = NULL;
	int r = lock_name_holder(&holder), status;

	lock->holder = buf_slice(&holder);
	if (r == 0)
		r = kv_open(&db, &h->where);
	if (r == 0)
		r = guard_start(&h->where, lock, &guard);
	if (r == 0)
		r = open_tell_others(&h->where);
	if (r != 0) {
		if (lock->queue == NULL ||
		    !atomic_exchange(&h->each.tally->complained, true))
			program_complain();
		kv_close(db);
		buf_release(&holder);
		return err_exit_status(r);
	}
	status = lock->queue != NULL ? each_run(&h->each, db, &guard, &command)
				     : run_one(h, db, lock, &guard, &command);
	if (!command.lost) {
		guard_tell(&guard, GUARD_LOCK);
		/* What is not done here, the guard does. */
		r = command.silent ? KV_EUNREACHABLE
				   : guard_leave(guard.board, db, lock);
		if (r == 0)
			guard_tell(&guard, GUARD_NOTHING);
		if (r != 0 && guard.board->hold_ms != 0 && status == 0) {
			program_complain();
			status = err_exit_status(r);
		}
	}
	kv_close(db);
	buf_release(&holder);
	buf_release(&h->queue.key);
	buf_release(&h->queue.value);
	if (command.signal != 0)
		die_of(command.signal);
	return status;
}

static int run_queue(struct holder *h)
{
	static struct tally alone;
	struct each *each = &h->each;
	int status;

	each->where = &h->where;
	each->lock = &h->lock;
	each->wait_ms = h->wait_ms;
	each->idle = (int)h->refused;
	if (each->workers > 1)
		return pool_run(each, run, h);
	each->tally = &alone;
	status = run(h);
	return status != 0 ? status : each_status(each);
}

int holder_run(struct holder *h)
{
	return h->lock.queue != NULL ? run_queue(h) : run(h);
}
