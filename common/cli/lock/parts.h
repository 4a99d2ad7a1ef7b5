/*
 * parts.h - the parts of kv-lock and kv-queue: the lock holder, its watchdog,
 * and the command.
 */
#ifndef CLI_LOCK_PARTS_H
#define CLI_LOCK_PARTS_H

#include "base/err.h"
#include "cli/lock/capture.h"
#include "cli/progress.h"
#include "cli/reaper.h"
#include "cli/terminal.h"
#include "client/lock.h"
#include "txn/request.h"

#include <signal.h>
#include <sys/types.h>
#include <time.h>

/* ---- guard.c ---- */

/* What all processes of a kv-lock see. */
struct board {
	_Atomic pid_t group; /* that the guard has to end first, or GUARD_... */
	_Atomic int error;   /* errno: why the command could not be run */
	_Atomic uint64_t term_ms, kill_ms; /* the deadlines for the reaper */
	_Atomic uint64_t hold_ms; /* when --hold ends; 0: there is none */
};

struct guard {
	int fd; /* a pipe that closes when kv-lock and its reaper are gone */
	int life_fd; /* from the caller: see holders_announce() */
	timer_t timer;
	struct board *board;
};

/*
 * A process that outlives kv-lock for as long as it takes to end what it
 * started and then to give the lock back, in that order, should kv-lock be
 * killed. Begun before the lock is asked for. 0 or KV_E... with err_text().
 */
int guard_start(const struct kv_options *where, const struct client_lock *lock,
		struct guard *guard);
/* What is left for it to do, should kv-lock end now: to give back the lock
 * (GUARD_LOCK), nothing (GUARD_NOTHING), or to end that process group first. */
#define GUARD_NOTHING 0
#define GUARD_LOCK (-1)
void guard_tell(const struct guard *guard, pid_t what);
/* Releases the lock. The server keeps it for the rest of --hold. */
int guard_leave(const struct board *board, kv *db,
		const struct client_lock *lock);
/* Unless this is called again before that time (lock_clock_ms()), the kernel
 * kills kv-lock then, also one that is stopped; 0: never. */
void guard_until(const struct guard *guard, uint64_t when_ms);

/* ---- run.c ---- */

#define STATUS_LOST 75	      /* the lock, while the command ran */
#define STATUS_TIME_LIMIT 124 /* as in timeout(1) */

/* The reaper of a worker's last job, if it is idle. */
struct spare_reaper {
	struct reaper reaper;
	int socket; /* see launch.h */
	uint64_t until_ms;
};

struct command {
	char **argv;
	char **main_argv;	 /* of this program */
	int input;		 /* what it reads; -1: standard input */
	int drain_signal;	 /* is not forwarded; 0: none */
	bool in_our_group;	 /* else it gets its own process group */
	uint64_t limit_ms;	 /* it is ended after this time; 0: never */
	struct capture *capture; /* of its output; or NULL */
	struct spare_reaper spare;
	/* How it ended: */
	enum command_end {
		END_ITS_OWN,
		END_TIME_LIMIT,
		END_CANCELLED, /* its job was */
	} end;
	uint64_t elapsed_ms;
	bool never_ran;
	bool lost; /* it was ended because the lock may be another's */
	int asked; /* the last one handed on that is to end programs; or 0 */
	bool is_typed; /* that one came from the terminal */
	bool silent;   /* no server answers: the guard gives back the lock */
};

/* The signals that kv-lock forwards, and SIGCHLD. */
void run_signals(sigset_t *set);

/* Tells the command which lock it has, and which job. 0 or KV_E... */
int run_set_environment(const struct client_lock *lock);

/* Runs the command while the lock is held, and renews it. Returns the exit
 * status for kv-lock. Signals are blocked from then on. After command.lost, a
 * renewal may still be using `db`. Its capture is done, unless the lock is
 * lost, a signal has ended the wait for it, or the command never ran. */
int run_command(struct command *command, kv *db, const struct kv_options *where,
		const struct client_lock *lock, const struct guard *guard);

/* Ends the spare reaper, when no job follows at once. */
void run_dismiss(struct command *command);

/* ---- each.c ---- */

#define WORKERS_MAX 1024u

/* What the workers of one kv-lock share. */
struct tally {
	_Atomic bool draining; /* no more jobs are to start */
	_Atomic bool halted;   /* by --halt */
	_Atomic bool ran;      /* a job has */
	_Atomic int failed;    /* the status of the last one that failed */
	_Atomic uint64_t done, failures, given_up;
	_Atomic bool remain; /* jobs, when the last worker gave up waiting */
	_Atomic bool nested; /* instead, only those of other queues did */
	_Atomic bool has_letters; /* the queue had, when it was empty */
	_Atomic bool complained;  /* about an error that each of them gets */
	_Atomic bool told;	  /* `why` is set */
	char why[ERR_TEXT_MAX];	  /* those jobs are not available */
	_Atomic bool busy[WORKERS_MAX];	   /* by worker: it has a job */
	_Atomic bool is_last[WORKERS_MAX]; /* that attempt */
	pthread_mutex_t printing;	   /* for --group */
	/* For --rate. The worker that has the mutex may use the rest. */
	pthread_mutex_t turn;
	uint64_t next_start_ns;
	int last_refusal; /* of a take that has waited long enough for all */
};

struct each {
	const struct kv_options *where;
	struct client_lock *lock; /* of a queue */
	const char *placeholder;  /* for the job, in the arguments; or NULL */
	bool as_argument;	  /* --arg, -I or --embed */
	bool embeds, as_input;	  /* --embed, --stdin */
	bool shows_progress;
	bool ignores_dead;
	/* For kv-queue run, which judges the jobs by their results; and whether
	 * an earlier worker may have died with some of them. */
	bool is_batch, expects_deaths;
	uint64_t interval_ns;		 /* between two starts; 0: no --rate */
	bool groups, halts, has_tries;	 /* --group, --halt, --tries */
	uint64_t limit_ms;		 /* --time-limit; 0: none */
	bool is_watched;		 /* its messages end up on a terminal */
	bool gives_up_on[UINT8_MAX + 1]; /* by exit status */
	uint64_t wait_ms;
	int idle;   /* the exit status if there was nothing to do */
	bool quiet; /* do not report why no job was available */
	int drain_signal;
	bool has_drain;		  /* --drain was given */
	unsigned workers, number; /* how many, and which one this is */
	struct tally *tally;
	struct deaths *deaths;
};

/* Whether the workers run below a supervisor, where the terminal's signals
 * reach neither them nor their jobs. */
static inline bool each_is_supervised(const struct each *each)
{
	return each->workers > 1 || each->shows_progress ||
	       ((each->has_drain || each->groups || each->limit_ms != 0) &&
		terminal_exists());
}

void tally_init(struct tally *tally);

/* Runs the command for one job after the other. Returns 0 if it has run out of
 * jobs or was drained, else the exit status. */
int each_run(const struct each *each, kv *db, const struct guard *guard,
	     struct command *command);

/* The exit status when all workers have returned 0. */
int each_status(const struct each *each);

/* ---- missed.c ---- */

/* Dead letters whose last worker died. */
struct deaths {
	const struct client_queue *queue; /* NULL: they are of no interest */
	uint64_t earlier;	  /* the highest version of one at the start */
	bool found;		  /* a later one */
	uint64_t listed, next_ms; /* to limit the cost of deaths_found() */
};

/* Before the first job. KV_EUNREACHABLE; other errors are left to the workers.
 */
int deaths_begin(struct deaths *d, const struct each *each);
/* Whether there is a new one. False after an error, or if it is too soon to
 * list many dead letters again. */
bool deaths_found(struct deaths *d, kv *db, uint64_t timeout_ms);
/* Prints the new ones, and sets d->found. 0 or KV_E... */
int deaths_report(struct deaths *d, const struct kv_options *where);

/* ---- rate.c ---- */

/* Parses N/DURATION. KV_EUSAGE. */
int rate_parse(const char *text, uint64_t *interval_ns);
/* Waits for tally.next_start_ns, in the worker that has the turn. KV_ENOTFOUND:
 * the queue has run out of jobs meanwhile. */
int rate_await(const struct each *each, kv *db);

/* ---- arguments.c ---- */

/* KV_EUSAGE for a command that would not get its jobs safely. */
int arguments_check(const struct each *each, char *const *argv);
/* Replaces *argv by the words for that job, which are in `memory`. */
int arguments_fill(const struct each *each, struct slice job,
		   struct buf *memory, char ***argv);

/* ---- meter.c ---- */

struct queue_meter {
	struct progress_line line;
	uint64_t total; /* jobs in the queue, and those that we have ended */
	bool has_total;
	int output[2];	 /* a pipe, if the line is shown; it raises SIGCHLD */
	bool is_in_line; /* that output has not ended its line */
	bool is_piped;	 /* standard output */
	uint64_t count_ms, print_ms; /* when to count and print again */
};

int meter_begin(struct queue_meter *m, const struct each *each);
/* In a worker. */
void meter_redirect(const struct queue_meter *m);
void meter_update(struct queue_meter *m, const struct each *each);
/* Prints the summary. */
void meter_end(struct queue_meter *m, const struct each *each);

/* ---- pool.c ---- */

/* Runs `work` in each->workers processes, which differ in each->number and
 * share a tally. Returns the first status other than 0, or each_status(). */
int pool_run(struct each *each, int (*work)(void *arg), void *arg);

/* ---- list.c ---- */

/* kv_open(); it reads the files if it could not start a server. */
int lock_list_open(kv **db, const struct kv_options *where);

/* Appends a line for each lock whose name begins with the prefix: name, token,
 * host, process and since when, with tabs between. KV_ENOTFOUND: none. */
int lock_list(kv *db, struct slice prefix, struct buf *out);

/* Calls `fn` for each page of the locks and jobs with that prefix, in key
 * order, until it returns an error. */
typedef int job_page_fn(void *arg, const struct item *jobs, size_t n);
int lock_walk_jobs(kv *db, enum job_action listing, struct slice prefix,
		   job_page_fn *fn, void *arg);

/* Whether an item of JOB_LIST has the state of a dead letter. */
bool lock_lists_letter(const struct item *job);

/* LIST_QUEUE: not the lock of "add --new". */
enum list_flag { LIST_JSON = 1, LIST_VALUES = 2, LIST_QUEUE = 4 };

/* Writes a JSON object for each such lock and job; or a line with its key,
 * state, attempts and last exit status. Unless `issued` is 0, only the keys
 * that name_covers(), and dead letters. Errors as above. */
struct out;
int lock_list_jobs(kv *db, struct slice prefix, unsigned flags, uint64_t issued,
		   struct out *out);

#endif
