/*
 * run.c - the command that runs while the lock is held.
 *
 * It runs below a reaper (cli/reaper.h): in our process group, or in its own,
 * which never gets the terminal. One thread renews the lease, since a server
 * may be slow to answer. The main thread waits for the reaper, a signal to
 * forward, or the time when the command has to end.
 *
 * While a command without a time limit is stopped, the lock is not renewed: it
 * would keep others waiting for ever.
 */
#include "cli/program.h"

#include "base/thread.h"
#include "cli/lock/launch.h"
#include "cli/lock/parts.h"
#include "cli/reaper.h"
#include "cli/terminal.h"
#include "client/autostart.h"
#include "client/client.h"
#include "client/open.h"
#include "fs/flags.h"
#include "txn/lock_name.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>

/* Between two looks at a plain directory. */
#define LOOK_MS 100u
/* A reaper takes jobs for this long. It holds copies of our connections, which
 * must not stay open for much longer than ours. */
#define REAPER_REUSE_MS 250u

/* What the thread shares with the other, of which the last one frees it. */
struct renewal {
	pthread_mutex_t mutex; /* held while it asks */
	bool over;	       /* of the two, one has ended */
	kv *db;		       /* the thread's until `over` */
	/* In a Raft cluster, a read can time out behind a large write. That
	 * must not cost `db` its connection, so reads have their own. */
	kv *reader;	/* or NULL */
	bool shares_db; /* it is no such cluster */
	const struct kv_options *where;
	struct client_lock lock;  /* with a holder of its own */
	_Atomic uint64_t from_ms; /* when the last good renewal was sent */
	_Atomic bool lost;	  /* another may have the lock */
	_Atomic bool stopped;	  /* the command is */
	_Atomic bool cancelled;	  /* its job is */
	struct guard guard;
	char names[];
};

struct run {
	struct command *command;
	kv *db;
	const struct kv_options *where;
	const struct client_lock *lock;
	const struct guard *guard;
	struct renewal *renewal; /* NULL: short commands need none */
	struct reaper reaper;
	struct launch launch;
	int socket;		/* a new reaper's end of command.spare.socket */
	sigset_t mask;		/* for the command */
	uint64_t first_look_ms; /* at the directory, while the command runs */
	bool is_local;		/* an on-demand server has granted the lock */
	bool renews;		/* it was tried to begin with that */
	bool stopped;		/* the command is */
	bool told, killed;	/* SIGTERM was sent, and SIGKILL */
	bool is_reaped;		/* only its output is left to wait for */
	uint64_t started_ms;
	uint64_t kill_ms; /* after command.end was set */
};

/* ---- renewing ---- */

static bool is_abandoned(const struct run *run)
{
	return run->stopped && run->command->limit_ms == 0;
}

/* The last tenth of the lease is left for the killed processes to exit. */
static void set_deadlines(const struct guard *guard, uint64_t from_ms,
			  uint64_t ttl_ms)
{
	guard->board->term_ms = from_ms + ttl_ms / 3 * 2;
	guard->board->kill_ms = from_ms + ttl_ms / 10 * 9;
	guard_until(guard, from_ms + ttl_ms);
}

/* Of either thread. */
static void extend(struct renewal *n, uint64_t from_ms)
{
	static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

	pthread_mutex_lock(&mutex);
	if (from_ms > n->from_ms) {
		n->from_ms = from_ms;
		set_deadlines(&n->guard, from_ms, n->lock.ttl_ms);
	}
	pthread_mutex_unlock(&mutex);
}

static void sleep_until(uint64_t when_ms)
{
	const struct timespec t = {
		.tv_sec = (time_t)(when_ms / 1000),
		.tv_nsec = (long)(when_ms % 1000) * 1000000,
	};

	clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &t, NULL);
}

/* Of the thread, or of the other. */
static void end_renewal(struct renewal *r)
{
	bool last;

	pthread_mutex_lock(&r->mutex);
	last = r->over;
	r->over = true;
	pthread_mutex_unlock(&r->mutex);
	if (!last)
		return;
	kv_close(r->reader);
	free(r);
}

static void open_reader(struct renewal *n, unsigned timeout_ms)
{
	struct kv_options where = *n->where;
	bool is_raft;

	where.timeout_ms = timeout_ms;
	where.read_only = true;
	where.create = false;
	n->shares_db = open_named_dir(&where) != NULL;
	if (n->shares_db || kv_open(&n->reader, &where) != 0 ||
	    client_is_in_raft(n->reader, &is_raft) != 0 || is_raft)
		return;
	kv_close(n->reader);
	n->reader = NULL;
	n->shares_db = true;
}

/* It gives up on a server that hangs in time for the next renewal. */
static bool is_cancelled(struct renewal *n)
{
	const unsigned timeout_ms = (unsigned)MAX(n->lock.ttl_ms / 12, 1);
	const unsigned usual_ms = client_timeout_ms(n->db);
	bool cancelled;

	if (n->reader == NULL && !n->shares_db)
		open_reader(n, timeout_ms);
	if (!n->shares_db)
		return n->reader != NULL &&
		       lock_job_is_cancelled(n->reader, &n->lock);
	client_set_timeout(n->db, timeout_ms);
	cancelled = lock_job_is_cancelled(n->db, &n->lock);
	client_set_timeout(n->db, usual_ms);
	return cancelled;
}

/* False: nobody wants that any more. */
static bool renew_once(struct renewal *n, int *r)
{
	bool wanted;

	pthread_mutex_lock(&n->mutex);
	wanted = !n->over;
	*r = wanted && !n->stopped ? 0 : KV_ETIMEOUT;
	if (*r == 0)
		*r = lock_keep(n->db, &n->lock);
	if (*r == 0)
		extend(n, n->lock.from_ms);
	if (*r == 0 && n->lock.queue != NULL && !n->cancelled &&
	    is_cancelled(n)) {
		n->cancelled = true;
		kill(getpid(), SIGCHLD);
	}
	pthread_mutex_unlock(&n->mutex);
	return wanted;
}

static void *renew(void *arg)
{
	struct renewal *n = arg;
	uint64_t third = n->lock.ttl_ms / 3;
	bool wanted = true;
	int r = 0;

	while (wanted && r != KV_ECONDITION) {
		/* After a failure at once, almost. */
		sleep_until(r == 0 ? n->lock.from_ms + third
				   : lock_clock_ms() + third / 10);
		wanted = renew_once(n, &r);
	}
	if (wanted) {
		n->lost = true;
		kill(getpid(), SIGCHLD); /* so that the other looks */
	}
	end_renewal(n);
	return NULL;
}

static int try_to_renew(struct run *run)
{
	const struct client_lock *lock = run->lock;
	size_t len = lock->name.len;
	struct renewal *n = calloc(1, sizeof(*n) + len + lock->holder.len);
	pthread_t thread;
	int e;

	if (n == NULL)
		return ENOMEM;
	pthread_mutex_init(&n->mutex, NULL);
	memcpy(n->names, lock->name.data, len);
	memcpy(n->names + len, lock->holder.data, lock->holder.len);
	n->db = run->db;
	n->where = run->where;
	n->lock = *lock;
	n->lock.name = slice_of(n->names, len);
	n->lock.holder = slice_of(n->names + len, lock->holder.len);
	n->from_ms = lock->from_ms;
	n->stopped = is_abandoned(run);
	n->guard = *run->guard;
	e = thread_start(&thread, renew, n);
	if (e != 0) {
		free(n);
		return e;
	}
	pthread_detach(thread);
	run->renewal = n;
	return 0;
}

/* Without the thread the command has the time that the lock has. */
static void begin_to_renew(struct run *run)
{
	int e = try_to_renew(run);

	run->renews = true;
	if (e == 0)
		return;
	err_sys(e, "cannot renew the lock");
	program_complain();
}

/* ---- the command ---- */

static void prepare(void *arg)
{
	const struct run *run = arg;

	if (run->command->capture != NULL)
		capture_forget_readers(run->command->capture);
	if (run->socket >= 0)
		close(run->command->spare.socket);
}

static bool await_next(void *arg)
{
	struct run *run = arg;

	return launch_receive(run->socket, &run->launch);
}

/* In the new process. */
static int become(void *arg)
{
	const struct run *run = arg;
	const int *fds = run->launch.fds;
	pid_t self = getpid();
	int status = STATUS_CANNOT;

	/* From here on the guard knows whom to end. */
	guard_tell(run->guard, self);
	if ((fds[1] < 0 || dup2(fds[1], STDOUT_FILENO) >= 0) &&
	    (fds[2] < 0 || dup2(fds[2], STDERR_FILENO) >= 0))
		status = program_become(run->launch.argv, fds[0], &run->mask);
	run->guard->board->error = errno;
	return status;
}

void run_dismiss(struct command *command)
{
	if (!command->spare.reaper.is_idle)
		return;
	reaper_dismiss(&command->spare.reaper);
	close(command->spare.socket);
}

/* Gives the command to the reaper of the last one, if it can. */
static bool resume(struct run *run)
{
	struct spare_reaper *spare = &run->command->spare;

	if (run->started_ms >= spare->until_ms)
		run_dismiss(run->command);
	if (!spare->reaper.is_idle)
		return false;
	reaper_resume(&spare->reaper);
	if (launch_send(spare->socket, &run->launch)) {
		run->reaper = spare->reaper;
		run->reaper.name = run->launch.argv[0];
		return true;
	}
	reaper_dismiss(&spare->reaper);
	close(spare->socket);
	return false;
}

static int start_reaper(struct run *run)
{
	struct spare_reaper *spare = &run->command->spare;
	int ends[2] = {-1, -1}, r;
	bool stays = run->lock->queue != NULL && !run->command->in_our_group &&
		     socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0,
				ends) == 0;
	struct reaper_command command = {
		.name = run->command->argv[0],
		.exec = become,
		.prepare = prepare,
		.await_next = stays ? await_next : NULL,
		.arg = run,
		.group = run->command->in_our_group ? REAPER_SHARED_GROUP
						    : REAPER_OWN_GROUP,
		.caller_argv = run->command->main_argv,
		.deadline_ms = &run->guard->board->kill_ms,
		.term_ms = &run->guard->board->term_ms,
	};

	run->socket = ends[0];
	spare->socket = ends[1];
	spare->until_ms = run->started_ms + REAPER_REUSE_MS;
	r = reaper_start(&run->reaper, &command);
	if (stays)
		close(ends[0]);
	return r;
}

static int start(struct run *run)
{
	struct capture *capture = run->command->capture;
	int r;

	run->launch = (struct launch){run->command->argv,
				      {run->command->input, -1, -1}};
	for (int fd = STDOUT_FILENO; capture != NULL && fd <= STDERR_FILENO;
	     fd++)
		run->launch.fds[fd] = capture_writer(capture, fd);
	r = resume(run) ? 0 : start_reaper(run);
	if (r == 0 && capture != NULL)
		capture_start(capture);
	return r;
}

static enum reaper_event poll_command(struct run *run)
{
	enum reaper_event event;

	while ((event = reaper_poll(&run->reaper)) == REAPER_CHANGED) {
		run->stopped = WIFSTOPPED(run->reaper.status);
		if (run->renewal != NULL)
			run->renewal->stopped = is_abandoned(run);
		if (run->stopped && !run->command->in_our_group &&
		    (WSTOPSIG(run->reaper.status) == SIGTTIN ||
		     WSTOPSIG(run->reaper.status) == SIGTTOU))
			program_log(
				"", program_invocation_short_name,
				"the command has stopped: it cannot use "
				"the terminal with -P, --progress, --drain, "
				"--group or --time-limit, or without /proc; "
				"kv-queue run shows progress unless its "
				"standard error is redirected");
	}
	return event;
}

static void report_loss(struct run *run, bool lost)
{
	char text[KEY_TEXT_MAX];

	run->told = true;
	fprintf(stderr, "%s: the lock '%s' %s: terminating the command%s\n",
		program_invocation_short_name,
		key_text(seat_read(run->lock->name).lock, text),
		lost ? "was lost" : "could not be renewed in time",
		run->reaper.suspended ? ", which was suspended" : "");
}

/* The lock went with its store; see cluster/placeholder.h. */
static bool is_discarded(const struct run *run)
{
	return run->is_local &&
	       autostart_met_cluster(open_named_dir(run->where));
}

/* Seeing that no server counts the lease is as good as renewing it. So the lock
 * outlasts an import that keeps the next server from starting. */
static void extend_if_paused(const struct run *run)
{
	struct renewal *n = run->renewal;
	uint64_t before = lock_clock_ms();

	if (n != NULL && run->is_local && !is_abandoned(run) && !run->told &&
	    dir_pauses_leases(run->guard->life_fd) &&
	    lock_clock_ms() < run->guard->board->kill_ms)
		extend(n, before);
}

/* The reaper cannot act while the command hangs in its exec. */
static void kill_command(struct run *run)
{
	pid_t group = run->guard->board->group;

	if (group > 0 && !run->command->in_our_group)
		kill(-group, SIGKILL);
	reaper_kill(&run->reaper);
}

/* Ends the command when the lock's time runs out; returns when to look again.
 */
static uint64_t mind_time(struct run *run)
{
	const struct client_lock *lock = run->lock;
	const struct renewal *n = run->renewal;
	uint64_t now = lock_clock_ms();
	bool lost = (n != NULL && n->lost) ||
		    (now >= run->first_look_ms && is_discarded(run));
	uint64_t from = n != NULL ? n->from_ms : lock->from_ms;
	uint64_t term =
		lost || run->reaper.overdue ? 0 : run->guard->board->term_ms;
	uint64_t end = lost ? 0 : run->guard->board->kill_ms;
	uint64_t third = from + lock->ttl_ms / 3;

	if (!run->renews && !lost && now < third)
		return third;
	if (!run->renews && !lost)
		begin_to_renew(run);
	if (now >= term && !run->told) {
		report_loss(run, lost);
		if (now < end && !run->is_reaped)
			reaper_terminate(&run->reaper);
	}
	if (now >= end && run->told) {
		run->killed = true;
		if (!run->is_reaped)
			kill_command(run);
		guard_until(run->guard, 0);
	}
	return run->killed ? now + 1000 : run->told ? end : term;
}

static void end_command(struct run *run, enum command_end end,
			uint64_t grace_ms)
{
	run->command->end = end;
	run->kill_ms = MIN(run->kill_ms, lock_clock_ms() + grace_ms);
	reaper_terminate(&run->reaper);
}

/* Ends a command that is cancelled or has run out of time; returns when to look
 * again. A cancellation takes a third of the lease to arrive, and is complete
 * within the lease. */
static uint64_t mind_limits(struct run *run)
{
	const struct command *command = run->command;
	uint64_t limit_ms = command->limit_ms != 0
				    ? run->started_ms + command->limit_ms
				    : UINT64_MAX;

	if (command->end != END_CANCELLED && run->renewal != NULL &&
	    run->renewal->cancelled)
		end_command(run, END_CANCELLED,
			    MIN(REAPER_GRACE_MS, run->lock->ttl_ms / 2));
	if (command->end == END_ITS_OWN && lock_clock_ms() >= limit_ms)
		end_command(run, END_TIME_LIMIT, REAPER_GRACE_MS);
	if (lock_clock_ms() >= run->kill_ms) {
		kill_command(run);
		run->kill_ms = UINT64_MAX;
	}
	return command->end == END_ITS_OWN ? limit_ms : run->kill_ms;
}

/* Returns whether the signal asks the command to end. */
static bool note_signal(struct command *command, const siginfo_t *info)
{
	struct sigaction hangup;

	command->is_typed = info->si_code == SI_KERNEL;
	if (info->si_signo == SIGUSR1 || info->si_signo == SIGUSR2 ||
	    (info->si_signo == SIGHUP &&
	     sigaction(SIGHUP, NULL, &hangup) == 0 &&
	     hangup.sa_handler == SIG_IGN)) /* under nohup */
		return false;
	command->asked = info->si_signo;
	return true;
}

static bool is_for_command(const siginfo_t *info)
{
	return info->si_signo != SIGCHLD && !terminal_is_ignored(info);
}

/* The command may have ended before we saw a signal, or because of it. */
static void note_last_signals(struct command *command, const sigset_t *set)
{
	siginfo_t info;

	for (int i = 0;
	     i < NSIG && sigtimedwait(set, &info, &(struct timespec){0}) > 0;
	     i++)
		if (is_for_command(&info))
			(void)note_signal(command, &info);
}

/* Minds the lease until that time at most. True: a signal for the command has
 * come. */
static bool await_signal(struct run *run, const sigset_t *set,
			 uint64_t until_ms, siginfo_t *info)
{
	uint64_t due = mind_time(run), next = MIN(due, until_ms),
		 now = lock_clock_ms();
	uint64_t left = MIN(next > now ? next - now : 0,
			    run->is_local ? LOOK_MS : UINT64_MAX);
	const struct timespec t = {
		.tv_sec = (time_t)(left / 1000),
		.tv_nsec = (long)(left % 1000) * 1000000,
	};
	int sig = sigtimedwait(set, info, &t);

	extend_if_paused(run);
	return sig > 0 && is_for_command(info);
}

/* A job is not done before its output is printed. A signal cuts that short. */
static void await_output(struct run *run, const sigset_t *set)
{
	uint64_t until_ms = UINT64_MAX;
	siginfo_t info;

	run->is_reaped = true;
	guard_tell(run->guard, GUARD_LOCK);
	capture_finish(run->command->capture);
	while (!capture_is_done(run->command->capture) && !run->killed) {
		if (lock_clock_ms() >= until_ms) {
			run->reaper.status = W_EXITCODE(0, run->command->asked);
			return;
		}
		if (await_signal(run, set, until_ms, &info) &&
		    note_signal(run->command, &info))
			until_ms = MIN(until_ms,
				       lock_clock_ms() + 2 * CAPTURE_LINGER_MS);
	}
}

/* False, with err_text(): the command was not started. */
static bool await(struct run *run, const sigset_t *set)
{
	enum reaper_event event;
	siginfo_t info;

	while ((event = poll_command(run)) == REAPER_IDLE) {
		if (!await_signal(run, set, mind_limits(run), &info))
			continue;
		reaper_pass_signal(&run->reaper, &info);
		if (note_signal(run->command, &info) && run->stopped)
			reaper_forward_signal(&run->reaper, SIGCONT);
	}
	run->command->elapsed_ms = lock_clock_ms() - run->started_ms;
	note_last_signals(run->command, set);
	if (run->command->capture != NULL && event == REAPER_DONE &&
	    !run->reaper.killed)
		await_output(run, set);
	if ((run->reaper.expired || run->reaper.overdue) && !run->told)
		report_loss(run, false);
	if (!run->told && is_discarded(run))
		report_loss(run, true);
	return event == REAPER_DONE;
}

static int status_of(const struct run *run)
{
	int sig = WIFSIGNALED(run->reaper.status) ? WTERMSIG(run->reaper.status)
						  : 0;

	if (run->told)
		return STATUS_LOST;
	if (run->command->end == END_TIME_LIMIT)
		return STATUS_TIME_LIMIT;
	return sig != 0 ? 128 + sig : WEXITSTATUS(run->reaper.status);
}

void run_signals(sigset_t *set)
{
	static const int signals[] = {SIGCHLD, SIGTERM, SIGINT, SIGHUP,
				      SIGQUIT, SIGUSR1, SIGUSR2};

	sigemptyset(set);
	for (size_t i = 0; i < countof(signals); i++)
		sigaddset(set, signals[i]);
}

int run_set_environment(const struct client_lock *lock)
{
	const char *name = lock->name.data;
	char token[24], attempt[24];
	bool failed;

	if (strlen(name) !=
	    (lock->queue == NULL ? seat_read(lock->name).lock : lock->name).len)
		return err_set(KV_EDATA, "cannot pass a key that contains a "
					 "NUL byte to the command");
	snprintf(token, sizeof(token), "%" PRIu64, lock->token);
	failed = setenv("KV_LOCK", name, 1) != 0 ||
		 setenv("KV_LOCK_TOKEN", token, 1) != 0;
	if (!failed && lock->queue != NULL) {
		snprintf(attempt, sizeof(attempt), "%" PRIu64,
			 lock->queue->tries + 1);
		failed = setenv("KV_KEY", name, 1) != 0 ||
			 setenv("KV_ATTEMPT", attempt, 1) != 0;
	}
	return failed ? err_sys(errno, "cannot set the lock's environment "
				       "variables for the command")
		      : 0;
}

int run_command(struct command *command, kv *db, const struct kv_options *where,
		const struct client_lock *lock, const struct guard *guard)
{
	struct run run = {
		.command = command,
		.db = db,
		.where = where,
		.lock = lock,
		.guard = guard,
		.first_look_ms = lock_clock_ms() + LOOK_MS,
		.started_ms = lock_clock_ms(),
		.kill_ms = UINT64_MAX,
	};
	sigset_t set;
	bool started;
	int status;

	run_signals(&set);
	if (command->drain_signal != 0)
		sigdelset(&set, command->drain_signal);
	pthread_sigmask(SIG_BLOCK, &set, &run.mask);
	guard->board->error = 0;
	command->end = END_ITS_OWN;
	run.is_local = autostart_is_used() &&
		       !autostart_met_cluster(open_named_dir(where));
	set_deadlines(guard, lock->from_ms, lock->ttl_ms);
	started = start(&run) == 0 && await(&run, &set);
	if (!started)
		program_complain();
	if (run.reaper.is_idle)
		command->spare.reaper = run.reaper;
	else if (command->spare.socket >= 0)
		close(command->spare.socket);
	command->never_ran = !started || guard->board->error != 0;
	command->lost = run.told;
	if (run.renewal != NULL && !run.told) {
		guard_until(guard, 0); /* it may be waiting for its server */
		end_renewal(run.renewal);
	}
	guard_until(guard, 0);
	status = started ? status_of(&run) : STATUS_CANNOT;
	if (command->in_our_group)
		terminal_reclaim();
	if (run.reaper.killed)
		raise(SIGKILL); /* "kill -9 $PPID" is meant for kv-lock */
	return status;
}
