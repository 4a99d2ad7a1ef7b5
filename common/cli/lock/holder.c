/*
 * holder.c - see holder.h.
 */
#include "cli/lock/holder.h"

#include "base/parse.h"
#include "base/process.h"
#include "cli/database.h"
#include "cli/program.h"
#include "cli/terminal.h"
#include "client/autostart.h"
#include "client/open.h"
#include "fs/flags.h"
#include "fs/holders.h"
#include "ops/job.h"
#include "txn/lock_name.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <strings.h>
#include <sys/param.h>

#define TTL_MS 10000u
#define TTL_MIN_MS 1000u

/* ---- options ---- */

void holder_init(struct holder *h, char **main_argv)
{
	*h = (struct holder){
		.where.server_only = true,
		.main_argv = main_argv,
		.lock.ttl_ms = TTL_MS,
		.wait_ms = UINT64_MAX,
		.refused = 1,
		.slots = 1,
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

	for (size_t i = 0; i < countof(signals); i++)
		if (strcasecmp(name, signals[i].name) == 0) {
			h->each.drain_signal = signals[i].number;
			h->each.has_drain = true;
			return 0;
		}
	return err_set(KV_EUSAGE,
		       "--drain '%s' is not one of HUP, INT, QUIT, TERM, USR1, "
		       "USR2 and URG",
		       text);
}

int holder_set_backoff(struct holder *h, const char *text)
{
	size_t len = strcspn(text, ",");
	char *first = strndup(text, len);
	uint64_t ms = 0, max_ms;
	int r = first != NULL ? parse_duration("--backoff", first, 1000, 0, &ms)
			      : err_set(KV_ENOMEM, "out of memory");

	free(first);
	max_ms = ms != 0 ? MAX(ms, JOB_BACKOFF_MAX_MS) : 0;
	if (r == 0 && text[len] == ',')
		r = parse_duration("--backoff", text + len + 1, 1000, 0,
				   &max_ms);
	if (r != 0)
		return r;
	if (max_ms < ms)
		return err_set(
			KV_EUSAGE,
			"--backoff '%s': MAX is shorter than the first backoff",
			text);
	if (max_ms > JOB_BACKOFF_LIMIT_MS)
		return err_set(KV_EUSAGE, "--backoff must be at most 365 days");
	h->backoff_ms = MAX(ms, 1);
	h->backoff_max_ms = MAX(max_ms, 1);
	return 0;
}

void holder_add_options(struct options *o, struct holder *h, bool is_queue)
{
	struct option_row rows[] = {
		{"no-wait", 'n', NULL,
		 is_queue ? "exit instead of waiting"
			  : "exit 1 instead of waiting",
		 .given = &h->no_wait, .commands = "work run wait"},
		{"nonblock", 0, NULL, "the same as --no-wait",
		 .given = &h->no_wait},
		{"keep-env", 0, NULL,
		 "do not set KV_DIR or KV_ADDR for COMMAND",
		 .given = &h->keeps_env},
		{"wait", 'w', "SECONDS",
		 is_queue ? "wait at most this long; a worker without SECONDS "
			    "waits for new jobs indefinitely"
			  : "wait at most this long",
		 .given = &h->queue.endless, .take = take_wait,
		 .optional = true, .repeats = true,
		 .commands = "work run wait"},
		{"status", 'E', "N", "exit with N if no command was run (1)",
		 .small = &h->refused, .max = 255, .commands = "work"},
		{0},
	};
	const struct option_row worker_rows[] = {
		{"parallel", 'P', "N", "run up to N jobs at once (1)",
		 .small = &h->each.workers, .min = 1, .max = WORKERS_MAX,
		 .commands = "work run"},
		{"tries", 0, "N",
		 "give up on a job after N failures; see --dead",
		 .small = &h->queue.limit, .min = 1, .max = JOB_TRIES_MAX,
		 .commands = "work run"},
		{"drain", 0, "SIGNAL",
		 "on this signal, finish the running jobs and exit (URG)",
		 .take = take_drain, .repeats = true, .commands = "work run"},
		{"dead", 0, "PREFIX",
		 "where jobs are moved when they are given up",
		 .slice = &h->queue.dead, .take = take_dead,
		 .commands = "add work run wait retry"},
		{0},
	};

	for (struct option_row *row = rows; row->name != NULL; row++)
		row->commands =
			row->commands != NULL ? row->commands : "work run";
	options_add(o, rows, h);
	if (is_queue)
		options_add(o, worker_rows, h);
}

int holder_check_options(struct holder *h)
{
	const struct client_queue *q = &h->queue;
	const struct request take = {
		.range.prefix = q->prefix,
		.job = {.tries = q->limit,
			.dead = q->limit != 0 ? q->dead : slice_of(NULL, 0),
			.results = q->results},
	};

	if (h->lock.ttl_ms < TTL_MIN_MS)
		return err_set(KV_EUSAGE, "--ttl must be at least 1 second");
	if (h->no_wait && q->endless)
		return err_set(KV_EUSAGE,
			       "--no-wait and --wait are mutually exclusive");
	if (h->no_wait)
		h->wait_ms = 0;
	return job_check_take(&take);
}

/* ---- running ---- */

static void report_wait(void)
{
	fprintf(stderr, "%s: waiting: %s\n", program_invocation_short_name,
		err_text());
}

static int report_failure(const struct holder *h, int r)
{
	if (r != KV_ECONDITION || !h->quiet)
		program_complain();
	return r == KV_ECONDITION ? (int)h->refused : err_exit_status(r);
}

static int run_one(struct holder *h, kv *db, struct client_lock *lock,
		   const struct guard *guard, struct command *command)
{
	int r, status;

	if (!h->quiet && isatty(STDERR_FILENO))
		lock->on_held = report_wait;
	r = lock_take(db, lock, h->wait_ms, open_timeout_ms(&h->where));
	if (r == 0 && h->use == NULL)
		r = run_set_environment(lock);
	if (r != 0) {
		command->silent = r == KV_EUNREACHABLE;
		return report_failure(h, r);
	}
	if (h->hold_ms != 0)
		guard->board->hold_ms = lock_clock_ms() + h->hold_ms;
	status = h->use != NULL
			 ? h->use(h, db, guard, command)
			 : run_command(command, db, &h->where, lock, guard);
	if (command->never_ran)
		guard->board->hold_ms = 0;
	return status;
}

static int identify(struct holder *h, struct buf *holder, struct guard *guard)
{
	int r = lock_name_holder(holder);

	guard->life_fd =
		autostart_is_used()
			? holders_announce(open_named_dir(&h->where), holder)
			: -1;
	if (h->backoff_ms != 0)
		buf_printf(holder, JOB_BACKOFF_MARK "%" PRIu64 ",%" PRIu64,
			   h->backoff_ms, h->backoff_max_ms);
	h->lock.holder = buf_slice(holder);
	if (buf_failed(holder) ||
	    buf_reserve(&h->seat, h->lock.name.len + SEAT_SUFFIX_BYTES) == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	h->lock.name = seat_name((struct seat){h->lock.name, h->slots},
				 h->lock.holder, h->seat.data);
	return r;
}

/* An import keeps a server from starting. That is part of the wait for the
 * lock. */
static int open_store(struct holder *h, kv **db)
{
	const char *dir = open_named_dir(&h->where);

	for (;;) {
		uint64_t began = lock_clock_ms();
		bool is_busy = dir != NULL && dir_has_flag(dir, DIR_EMBEDDED);
		int r = kv_open(db, &h->where);

		if (is_busy && h->wait_ms != UINT64_MAX)
			h->wait_ms -= MIN(h->wait_ms, lock_clock_ms() - began);
		if (r != KV_EUNREACHABLE || !is_busy || h->wait_ms == 0)
			return r;
	}
}

/* Only the caller's process group can use the terminal beside the caller. In
 * that group, the command's descendants can only be found through /proc. */
static bool shares_group(const struct holder *h)
{
	return h->foreground || (terminal_exists() && process_can_scan() &&
				 !each_is_supervised(&h->each));
}

/* Holds the lock for the command, or is one worker of a queue. */
static int run(void *arg)
{
	static const struct kv_options nowhere;
	struct holder *h = arg;
	struct client_lock *lock = &h->lock;
	struct command command = {
		.argv = h->argv,
		.main_argv = h->main_argv,
		.input = -1,
		.in_our_group = shares_group(h),
	};
	struct guard guard;
	struct buf holder = {0};
	static kv *db; /* it outlives this call if the lock is lost */
	int r = open_store(h, &db), status;

	if (r == 0 && lock->queue != NULL)
		r = database_check_prefix(db, lock->queue->prefix);
	if (r == 0)
		r = identify(h, &holder, &guard);
	if (r == 0)
		r = guard_start(&h->where, lock, &guard);
	if (r == 0)
		r = open_tell_others(h->keeps_env ? &nowhere : &h->where);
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
	run_dismiss(&command);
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
		kv_close(db);
	}
	buf_release(&holder);
	buf_release(&h->seat);
	buf_release(&h->queue.key);
	buf_release(&h->queue.value);
	buf_release(&h->queue.result);
	if (status == 128 + command.asked || (command.is_typed && status != 0))
		terminal_die_of(command.asked);
	return status;
}

static int run_queue(struct holder *h)
{
	static struct tally alone;
	static struct deaths deaths;
	struct each *each = &h->each;
	int status, r;

	each->where = &h->where;
	each->lock = &h->lock;
	each->wait_ms = h->wait_ms;
	each->quiet = h->quiet;
	each->is_watched = isatty(STDERR_FILENO);
	each->idle = (int)h->refused;
	each->deaths = &deaths;
	r = deaths_begin(&deaths, each);
	if (r != 0) {
		status = report_failure(h, r);
	} else if (each_is_supervised(each)) {
		status = pool_run(each, run, h);
	} else {
		each->tally = &alone;
		tally_init(&alone);
		status = run(h);
		status = status != 0 ? status : each_status(each);
	}
	return status;
}

int holder_run(struct holder *h)
{
	h->where.create = h->lock.queue == NULL || h->queue.endless;
	return h->lock.queue != NULL ? run_queue(h) : run(h);
}

int holder_end_hold(struct holder *h)
{
	kv *db = NULL;
	int r = kv_open(&db, &h->where), status;

	h->lock.holder = slice_str("kv-lock --release");
	if (r == 0)
		r = lock_end_hold(db, &h->lock);
	status = r != 0 ? report_failure(h, r) : 0;
	kv_close(db);
	return status;
}
