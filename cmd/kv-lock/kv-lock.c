/*
 * kv-lock - run a command while holding a lock, or for each job of a queue.
 */
#include "program.h"

#include "base/parse.h"
#include "cli/options.h"
#include "client/client.h"
#include "client/open.h"
#include "kv-lock_parts.h"
#include "ops/job.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <strings.h>

#define HELP                                                                   \
	"usage: kv-lock [options] NAME COMMAND [ARGUMENT...]\n"                \
	"       kv-lock [options] --each PREFIX COMMAND [ARGUMENT...]\n"       \
	"       kv-lock [options] --list [PREFIX]\n"                           \
	"\n"                                                                   \
	"Waits for the lock NAME, runs COMMAND while holding it, and exits\n"  \
	"with COMMAND's status.\n"                                             \
	"\n"                                                                   \
	"      --each PREFIX      run COMMAND for each key with this "         \
	"prefix,\n"                                                            \
	"                         with its value as standard input and the "   \
	"key in\n"                                                             \
	"                         KV_KEY; delete the key if COMMAND "          \
	"succeeds\n"                                                           \
	"  -P, --parallel N       with --each: run up to N jobs at once (1)\n" \
	"      --tries N          with --each and --dead: give up after N "    \
	"failures\n"                                                           \
	"      --dead PREFIX      move such a job to this prefix\n"            \
	"      --drain SIGNAL     with --each: on this signal, finish the "    \
	"running\n"                                                            \
	"                         jobs and exit (URG)\n"                       \
	"  -n, --no-wait          do not wait: exit 1 if the lock is held\n"   \
	"  -w, --wait SECONDS     wait at most this long; with --each and "    \
	"no\n"                                                                 \
	"                         SECONDS, indefinitely\n"                     \
	"  -E, --status N         exit with N if the lock was not acquired "   \
	"(1)\n"                                                                \
	"      --ttl SECONDS      lease duration: the lock expires this long " \
	"after\n"                                                              \
	"                         its last renewal (10)\n"                     \
	"      --list             list the held locks and their "              \
	"holders\n"                                                            \
	"  -j, --json             with --list: locks and jobs as JSON, with "  \
	"state,\n"                                                             \
	"                         attempts, last exit status and next "        \
	"try\n" CLIENT_OPTIONS_HELP_DIR(                                       \
		"store directory of a running server\n")

/* "+": what stands behind NAME belongs to COMMAND. */
#define SHORT_OPTIONS "+nw:E:P:j" CLIENT_OPTIONS_SHORT

#define TTL_MS 10000u
#define TTL_MIN_MS 1000u

enum {
	OPT_TTL = 256,
	OPT_LIST,
	OPT_EACH,
	OPT_WAIT,
	OPT_TRIES,
	OPT_DEAD,
	OPT_DRAIN
};

static const struct option long_options[] = {
	{"no-wait", no_argument, NULL, 'n'},
	{"wait", optional_argument, NULL, OPT_WAIT},
	{"status", required_argument, NULL, 'E'},
	{"ttl", required_argument, NULL, OPT_TTL},
	{"list", no_argument, NULL, OPT_LIST},
	{"each", required_argument, NULL, OPT_EACH},
	{"parallel", required_argument, NULL, 'P'},
	{"tries", required_argument, NULL, OPT_TRIES},
	{"dead", required_argument, NULL, OPT_DEAD},
	{"drain", required_argument, NULL, OPT_DRAIN},
	{"json", no_argument, NULL, 'j'},
	CLIENT_OPTIONS_LONG,
};

struct job {
	struct kv_options where;
	struct client_lock lock;
	struct client_queue queue;
	uint64_t wait_ms;
	uint64_t refused; /* the exit status if the lock was not obtained */
	struct each each;
	char **argv; /* the command */
	bool list, json, no_wait;
	bool needs_each; /* an option that only --each has was given */
};

static int take_queue(struct job *job)
{
	job->queue.prefix = slice_str(optarg);
	job->lock.queue = &job->queue;
	return optarg[0] != '\0'
		       ? 0
		       : err_set(KV_EUSAGE,
				 "--each requires a non-empty prefix");
}

/* A number behind --wait is its own; without one it is for ever. */
static int take_wait(struct job *job, char **argv)
{
	job->queue.endless = true;
	if (optarg == NULL && argv[optind] != NULL &&
	    strchr("0123456789.", argv[optind][0]) != NULL &&
	    argv[optind][strspn(argv[optind], "0123456789.")] == '\0')
		optarg = argv[optind++];
	job->wait_ms = UINT64_MAX;
	if (optarg == NULL)
		return 0;
	if (strcmp(optarg, "0") != 0)
		return parse_seconds("--wait", optarg, &job->wait_ms);
	job->wait_ms = 0;
	return 0;
}

static int take_drain(struct job *job, const char *text)
{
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
			job->each.drain_signal = signals[i].number;
			return 0;
		}
	return err_set(KV_EUSAGE,
		       "--drain '%s' is not one of HUP, INT, QUIT, TERM, USR1, "
		       "USR2 and URG",
		       text);
}

static int take_worker_option(struct job *job, int letter)
{
	uint64_t n = 0;
	int r;

	job->needs_each = true;
	switch (letter) {
	case 'P':
		r = parse_number("--parallel", optarg, 1, WORKERS_MAX, &n);
		job->each.workers = (unsigned)n;
		return r;
	case OPT_TRIES:
		r = parse_number("--tries", optarg, 1, JOB_TRIES_MAX, &n);
		job->queue.limit = (uint32_t)n;
		return r;
	case OPT_DEAD:
		job->queue.dead = slice_str(optarg);
		return optarg[0] != '\0'
			       ? 0
			       : err_set(KV_EUSAGE,
					 "--dead requires a non-empty prefix");
	default:
		return take_drain(job, optarg);
	}
}

static int take_option(struct job *job, int letter, char **argv)
{
	int r;

	switch (letter) {
	case 'n':
		job->no_wait = true;
		return 0;
	case 'w':
	case OPT_WAIT:
		return take_wait(job, argv);
	case OPT_EACH:
		return take_queue(job);
	case 'E':
		return parse_number("--status", optarg, 0, 255, &job->refused);
	case OPT_TTL:
		r = parse_seconds("--ttl", optarg, &job->lock.ttl_ms);
		if (r == 0 && job->lock.ttl_ms < TTL_MIN_MS)
			r = err_set(KV_EUSAGE,
				    "--ttl must be at least 1 second");
		return r;
	case 'P':
	case OPT_TRIES:
	case OPT_DEAD:
	case OPT_DRAIN:
		return take_worker_option(job, letter);
	case 'j':
		job->json = true;
		return 0;
	case OPT_LIST:
		job->list = true;
		return 0;
	default:
		return client_option(&job->where, letter, optarg);
	}
}

static int list(const struct job *job, const char *prefix)
{
	struct slice names = slice_str(prefix != NULL ? prefix : "");
	struct out out;
	kv *db = NULL;
	int r = kv_open(&db, &job->where);

	out_init(&out, STDOUT_FILENO, "standard output");
	if (r == 0)
		r = job->json ? lock_list_json(db, names, &out)
			      : lock_list(db, names, &out.buf);
	kv_close(db);
	return program_end(&out, r);
}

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

static int run_one(const struct job *job, kv *db, struct client_lock *lock,
		   const struct guard *guard, struct command *command)
{
	int r = lock_take(db, lock, job->wait_ms, open_timeout_ms(&job->where));

	if (r == 0)
		r = run_set_environment(lock);
	if (r == 0)
		return run_command(command, &job->where, lock, guard);
	command->silent = r == KV_EUNREACHABLE;
	program_complain();
	return r == KV_ECONDITION ? (int)job->refused : err_exit_status(r);
}

/* Holds the lock for the command, or is one worker of a queue. */
static int run(void *arg)
{
	struct job *job = arg;
	struct client_lock *lock = &job->lock;
	struct command command = {.argv = job->argv, .input = -1};
	struct guard guard;
	struct buf holder = {0};
	kv *db = NULL;
	int r = lock_name_holder(&holder), status;

	lock->holder = buf_slice(&holder);
	if (r == 0)
		r = kv_open(&db, &job->where);
	if (r == 0)
		r = guard_start(&job->where, lock, &guard);
	if (r == 0)
		r = open_tell_others(&job->where);
	if (r != 0) {
		if (lock->queue == NULL ||
		    !atomic_exchange(&job->each.tally->complained, true))
			program_complain();
		kv_close(db);
		buf_release(&holder);
		return err_exit_status(r);
	}
	status = lock->queue != NULL
			 ? each_run(&job->each, db, &guard, &command)
			 : run_one(job, db, lock, &guard, &command);
	if (!command.lost) {
		guard_tell(&guard, GUARD_LOCK);
		/* What is not done here, the guard does. */
		if (!command.silent && lock_leave(db, lock) == 0)
			guard_tell(&guard, GUARD_NOTHING);
	}
	kv_close(db);
	buf_release(&holder);
	buf_release(&job->queue.key);
	buf_release(&job->queue.value);
	if (command.signal != 0)
		die_of(command.signal);
	return status;
}

static int run_queue(struct job *job)
{
	static struct tally alone;
	struct each *each = &job->each;
	int status;

	each->where = &job->where;
	each->lock = &job->lock;
	each->wait_ms = job->wait_ms;
	each->idle = (int)job->refused;
	if (each->workers > 1)
		return pool_run(each, run, job);
	each->tally = &alone;
	status = run(job);
	return status != 0 ? status : each_status(each);
}

static int check_options(const struct job *job)
{
	const struct client_queue *q = &job->queue;
	const struct request take = {
		.range.prefix = q->prefix,
		.job = {.tries = q->limit, .dead = q->dead},
	};

	if (job->json && !job->list)
		return err_set(KV_EUSAGE, "--json requires --list");
	if (job->needs_each && job->lock.queue == NULL)
		return err_set(KV_EUSAGE, "--parallel, --tries, --dead and "
					  "--drain require --each");
	if ((q->limit != 0) != (q->dead.len != 0))
		return err_set(KV_EUSAGE,
			       "--tries and --dead must be given together");
	return job_check_limit(&take);
}

static int check_operands(struct job *job, int n, char **operands)
{
	bool each = job->lock.queue != NULL;

	if (job->no_wait && job->queue.endless)
		return err_set(KV_EUSAGE,
			       "--no-wait and --wait are mutually exclusive");
	if (job->no_wait)
		job->wait_ms = 0;
	if (job->list && each)
		return err_set(KV_EUSAGE,
			       "--list and --each are mutually exclusive");
	if (job->list && n > 1)
		return err_set(KV_EUSAGE, "--list takes at most one PREFIX");
	if (!each && job->queue.endless && job->wait_ms == UINT64_MAX)
		return err_set(KV_EUSAGE,
			       "--wait requires SECONDS, except with --each");
	if (!job->list && n < (each ? 1 : 2))
		return err_set(KV_EUSAGE, n == 0 && !each ? "missing NAME"
							  : "missing COMMAND");
	if (!job->list && !each && operands[1][0] == '-')
		return err_set(
			KV_EUSAGE,
			"'%s' is not a command: options must come before NAME",
			operands[1]);
	return 0;
}

int main(int argc, char **argv)
{
	struct job job = {
		.where.server_only = true,
		.lock.ttl_ms = TTL_MS,
		.wait_ms = UINT64_MAX,
		.refused = 1,
		.each = {.workers = 1, .drain_signal = SIGURG},
	};
	int letter, r = 0;

	program_begin();
	while (r == 0 && (letter = program_option(argc, argv, SHORT_OPTIONS,
						  long_options)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = take_option(&job, letter, argv);
	}
	if (r == 0)
		r = check_operands(&job, argc - optind, argv + optind);
	if (r == 0)
		r = check_options(&job);
	if (r != 0)
		return program_fail(r);
	if (job.list)
		return list(&job, argv[optind]);
	job.argv = argv + optind + (job.lock.queue == NULL);
	if (job.lock.queue != NULL)
		return run_queue(&job);
	job.lock.name = slice_str(argv[optind]);
	r = client_check_key(job.lock.name);
	return r != 0 ? program_fail(r) : run(&job);
}
