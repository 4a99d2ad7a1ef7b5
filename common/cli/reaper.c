/*
 * reaper.c - see reaper.h.
 *
 * The caller cannot be the only subreaper: it may be killed, and it could not
 * tell the daemons of earlier commands from the orphans of this one. A
 * reaper's exit passes the daemons on to init, so it takes another command only
 * if there are none. ECHILD from waitpid() proves that no descendant is left.
 *
 * The two communicate through shared memory. SIGCHLD wakes the caller. SIGCONT
 * wakes the reaper, for requests, timers and the caller's death alike, because
 * it also resumes a stopped process.
 *
 * REAPER_SHARED_GROUP puts a keeper between them, which stays in the caller's
 * process group. A signal does not say whether it was sent to a process or to
 * its group, but in the second case the keeper has it too. And since a shared
 * group cannot be killed, the keeper is the subreaper of last resort.
 */
#include "cli/reaper.h"

#include "base/err.h"
#include "base/process.h"
#include "cli/program.h"
#include "client/lock.h"

#include <assert.h>
#include <bsd/string.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define NO_STATUS (-1)
/* Between scans for processes that forked while the others were killed. */
#define RESCAN_MS 20

/* A goal overrides those listed before it. */
enum goal { RUN, RELEASE, TERMINATE, KILL };

struct reaper_shared {
	/* From the caller: */
	_Atomic enum goal goal;
	_Atomic unsigned received; /* signals for the keeper, one bit each */
	_Atomic bool interrupted;
	/* From the keeper, or else the caller: signals to forward, and those
	 * that the caller's group has received as a whole. */
	_Atomic unsigned signals, group_signals;
	/* From the reaper: */
	_Atomic int status; /* the latest, until the caller takes it */
	_Atomic int error;  /* errno, if the command was not started */
	_Atomic bool expired, overdue, suspended, idle;
};

/* The state of the reaper process. */
struct tree {
	const struct reaper_command *how;
	struct reaper_shared *shared;
	pid_t caller, group, command; /* the group is the caller's */
	pid_t parent;		      /* the caller or the keeper */
	unsigned own_signals;	      /* received, and not yet forwarded */
	timer_t timer;
	uint64_t grace_end_ms; /* UINT64_MAX: the grace period has not begun */
	bool stopped, exited;  /* the command; it was reaped */
	bool has_children;
	bool group_terminated, all_terminated; /* SIGTERM was sent */
};

static bool interrupts(int sig)
{
	struct sigaction action;

	return (sig == SIGHUP || sig == SIGINT || sig == SIGQUIT ||
		sig == SIGTERM) &&
	       sigaction(sig, NULL, &action) == 0 &&
	       action.sa_handler != SIG_IGN;
}

static bool is_final(int status)
{
	return WIFEXITED(status) || WIFSIGNALED(status);
}

/* 0 for the signals that are never forwarded. */
static unsigned bit_of(int sig)
{
	return sig < 32 && sig != SIGCHLD ? 1u << sig : 0;
}

static bool has_own_group(const struct tree *t)
{
	return t->how->group == REAPER_OWN_GROUP;
}

/* All signals are blocked. -1: none is pending. */
static int next_signal(siginfo_t *info, bool wait)
{
	const struct timespec zero = {0};
	sigset_t all;

	sigfillset(&all);
	return sigtimedwait(&all, info, wait ? NULL : &zero);
}

/* ---- starting the command ---- */

/* Like fork(), but the child dies with the reaper, and does not return before
 * the reaper has closed the gate. */
static pid_t fork_gated(const int gate[2])
{
	pid_t reaper = getpid(), pid = fork();
	char byte;

	if (pid != 0)
		return pid;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	close(gate[1]);
	if (read(gate[0], &byte, 1) != 0 || getppid() != reaper)
		_exit(1);
	return 0;
}

/*
 * The reaper leaves the caller's group, to survive a SIGKILL sent to it. Job
 * control depends on whether the command's group is orphaned, which must not
 * change: a new group needs its parent in the same session, and the caller's
 * group must not gain such a parent. These return 0 or an errno.
 */
static int start_in_callers_group(struct tree *t)
{
	int gate[2], error = 0;

	if (pipe2(gate, O_CLOEXEC) != 0)
		return errno;
	t->command = fork_gated(gate);
	if (t->command == 0)
		_exit(t->how->exec(t->how->arg));
	if (t->command < 0 || setsid() < 0)
		error = errno;
	if (error != 0 && t->command > 0)
		kill(t->command, SIGKILL);
	close(gate[0]);
	close(gate[1]);
	return error;
}

static int exec_in_own_group(const struct tree *t, pid_t reaper)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != reaper || setpgid(0, 0) != 0)
		return STATUS_CANNOT;
	return t->how->exec(t->how->arg);
}

/* The reaper has nothing to do until the exec, so it lends its memory, as
 * posix_spawn() does. That saves a tenth of the time of a short job. */
static int start_in_own_group(struct tree *t)
{
	pid_t reaper = getpid(), pid;

	if (setpgid(0, 0) != 0)
		return errno;
	/* NOLINTBEGIN(clang-analyzer-*fork,*-unsafe-functions,cert-msc*) */
	pid = vfork();
	if (pid == 0)
		_exit(exec_in_own_group(t, reaper));
	/* NOLINTEND(clang-analyzer-*fork,*-unsafe-functions,cert-msc*) */
	t->command = pid;
	return pid < 0 ? errno : 0;
}

static int start_command(struct tree *t)
{
	return has_own_group(t) ? start_in_own_group(t)
				: start_in_callers_group(t);
}

/* ---- the reaper ---- */

static void signal_caller(const struct tree *t, int sig)
{
	if (getppid() == t->parent)
		kill(t->caller, sig);
}

/* Whether it would be in the command's group, if that had one from the start.
 * Programs such as timeout(1) make one for themselves. */
static bool is_member(const void *arg, pid_t pid, pid_t group)
{
	const struct tree *t = arg;

	return group == t->command ||
	       (!has_own_group(t) && (group == t->group || pid == t->command));
}

static bool is_no_member(const void *arg, pid_t pid, pid_t group)
{
	return !is_member(arg, pid, group);
}

/* With `group_has_it`, only processes that left the caller's group need it. */
static void signal_command(struct tree *t, int sig, bool group_has_it)
{
	if (sig == SIGTERM && t->how->group != REAPER_CHILD &&
	    (group_has_it || !t->exited))
		t->group_terminated = true;
	/* Its process ID may be reused once its group is empty. Without /proc,
	 * that group is the only way to its descendants. */
	if (t->exited && (!has_own_group(t) || process_can_scan()))
		return;
	if (has_own_group(t) || group_has_it)
		kill(-t->command, sig);
	else if (t->how->group == REAPER_CHILD || sig == SIGKILL ||
		 !process_signal_descendants(sig, is_member, t))
		kill(t->command, sig);
}

/* A signal that has reached both the keeper and the reaper was sent by name, or
 * before the command existed. */
static void forward_signals(struct tree *t)
{
	unsigned alone = atomic_exchange(&t->shared->signals, 0);
	unsigned group = atomic_exchange(&t->shared->group_signals, 0);

	for (int sig = 1; sig < 32; sig++)
		if ((alone | group) & bit_of(sig))
			signal_command(
				t, sig,
				!((alone | t->own_signals) & bit_of(sig)));
	t->own_signals &= ~(alone | group);
}

/* Consumes the pending signals. "kill $PPID" in a command is meant for the
 * caller; an outer reaper's signal has reached the caller already. */
static void take_signals(struct tree *t, bool wait)
{
	siginfo_t info;
	int sig;

	for (int i = 0; i < NSIG; i++) {
		sig = next_signal(&info, wait && i == 0);
		if (sig < 0)
			break;
		if (sig == SIGCONT || process_is_tree_signal(&info))
			continue;
		t->own_signals |= bit_of(sig);
		if (info.si_code == SI_USER)
			signal_caller(t, sig);
	}
}

/* Reports changes of the command. Returns whether any descendant is left. */
static bool reap(struct tree *t)
{
	const int options = WNOHANG | WUNTRACED | WCONTINUED;
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, options)) > 0) {
		if (pid != t->command || t->exited)
			continue;
		t->stopped = WIFSTOPPED(status);
		t->exited = is_final(status);
		t->shared->status = status;
	}
	if (pid == 0 && t->shared->status != NO_STATUS)
		signal_caller(t, SIGCHLD); /* otherwise our exit does */
	return pid == 0;
}

/* No process gets a second SIGTERM, which could abort its cleanup. */
static void terminate_all(struct tree *t)
{
	if (t->exited && t->grace_end_ms == UINT64_MAX)
		t->grace_end_ms = lock_clock_ms() + REAPER_GRACE_MS;
	if (t->all_terminated)
		return;
	t->all_terminated = true;
	if (has_own_group(t) && !t->group_terminated)
		signal_command(t, SIGTERM, false);
	if (!process_signal_descendants(
		    SIGTERM, t->group_terminated ? is_no_member : NULL, t) &&
	    !t->group_terminated)
		signal_command(t, SIGTERM, false);
	if (!process_signal_descendants(SIGCONT, NULL, NULL))
		signal_command(t, SIGCONT, false);
}

/* ^Z has stopped the caller in a shared group, even if the command ignores it.
 */
static void on_overdue(struct tree *t)
{
	t->shared->suspended = t->stopped;
	t->shared->overdue = true;
	terminate_all(t);
	if (t->stopped || !has_own_group(t))
		signal_caller(t, SIGCONT);
}

static uint64_t deadline_of(const struct tree *t)
{
	return t->how->deadline_ms != NULL ? *t->how->deadline_ms : UINT64_MAX;
}

/* Sends the signals that are due. Returns when to call it again. */
static uint64_t enforce(struct tree *t)
{
	uint64_t now = lock_clock_ms(), deadline = deadline_of(t);
	/* The keeper first has to say whether the group has had a SIGTERM. */
	bool terminates =
		t->shared->goal == TERMINATE && t->shared->received == 0;

	if (now >= deadline)
		t->shared->expired = true;
	if (t->shared->expired || t->shared->goal == KILL ||
	    now >= t->grace_end_ms || getppid() != t->parent) {
		signal_command(t, SIGKILL, false);
		process_kill_descendants(0);
		return lock_clock_ms() + RESCAN_MS;
	}
	forward_signals(t);
	if (t->how->term_ms != NULL && !t->all_terminated) {
		if (now < *t->how->term_ms)
			deadline = *t->how->term_ms;
		else
			on_overdue(t);
	}
	if (terminates || t->shared->overdue)
		terminate_all(t);
	return MIN(deadline, t->grace_end_ms);
}

static void wake_at(const struct tree *t, uint64_t when_ms)
{
	const struct itimerspec when = {
		.it_value.tv_sec = (time_t)(when_ms / 1000),
		.it_value.tv_nsec = (long)(when_ms % 1000) * 1000000,
	};

	if (when_ms != UINT64_MAX)
		timer_settime(t->timer, TIMER_ABSTIME, &when, NULL);
}

/* 0, or the errno that kept the command from starting. */
static int supervise_one(struct tree *t)
{
	int error;

	wake_at(t, deadline_of(t));
	error = getppid() == t->parent ? start_command(t) : ESRCH;
	if (error != 0)
		return error;
	take_signals(t, false);
	while ((t->has_children = reap(t)) &&
	       (t->shared->goal != RELEASE || t->shared->expired)) {
		wake_at(t, enforce(t));
		take_signals(t, true);
	}
	if (t->how->clean_up != NULL)
		t->how->clean_up(t->how->arg);
	take_signals(t, false);
	return 0;
}

/* Whether there is another command. Signals in between are for neither. */
static bool await_next(struct tree *t)
{
	siginfo_t info;

	if (t->how->await_next == NULL || t->has_children ||
	    t->shared->goal != RUN)
		return false;
	t->shared->idle = true;
	signal_caller(t, SIGCHLD);
	if (!t->how->await_next(t->how->arg)) {
		t->shared->error = ECANCELED; /* if one was sent */
		return false;
	}
	for (int i = 0; i < NSIG && next_signal(&info, false) > 0; i++)
		;
	return true;
}

/* Results as above. */
static int supervise(const struct tree *start)
{
	struct tree fresh = *start, t;
	struct sigevent wake = {
		.sigev_notify = SIGEV_SIGNAL,
		.sigev_signo = SIGCONT,
	};
	int error;

	prctl(PR_SET_NAME, "kv-reaper"); /* survives "killall -9 kv-lock" */
	if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
	    prctl(PR_SET_PDEATHSIG, SIGCONT) != 0 ||
	    timer_create(CLOCK_BOOTTIME, &wake, &fresh.timer) != 0)
		return errno;
	do {
		t = fresh;
		error = supervise_one(&t);
	} while (error == 0 && await_next(&t));
	return error;
}

/* ---- the keeper ---- */

/* It must outlive a "pkill -9 -f" for any of the caller's arguments. */
static void rename_keeper(char **argv)
{
	size_t size = strlen(argv[0]) + 1;

	for (char **word = argv; *word != NULL; word++)
		memset(*word, 0, strlen(*word));
	strlcpy(argv[0], "keeper", size);
	prctl(PR_SET_NAME, "kv-keeper");
}

/* Consumes the pending signals, and returns those that the group may have got.
 */
static unsigned witness_signals(bool wait)
{
	unsigned seen = 0;
	siginfo_t info;
	int sig;

	for (int i = 0; i < NSIG; i++) {
		sig = next_signal(&info, wait && i == 0);
		if (sig < 0)
			break;
		if (sig != SIGCONT && !process_is_tree_signal(&info))
			seen |= bit_of(sig);
	}
	return seen;
}

/* Linux signals a group's newest member first, so the keeper has a signal by
 * the time that the caller reports it. It ends as the reaper does. */
static void keep(const struct tree *t, pid_t reaper)
{
	struct reaper_shared *shared = t->shared;
	unsigned seen = 0;
	int status = 0;

	(void)witness_signals(false); /* the command does not exist yet */
	rename_keeper(t->how->caller_argv);
	for (;;) {
		unsigned received = shared->received;

		seen |= witness_signals(false);
		shared->group_signals |= received & seen;
		shared->signals |= received & ~seen;
		shared->received &= ~received;
		seen &= ~received;
		if (getppid() != t->caller && shared->goal != RELEASE)
			shared->goal = KILL;
		if (waitpid(reaper, &status, WNOHANG) != 0)
			break;
		kill(reaper, SIGCONT);
		/* The SIGCONT for a later signal may just have been consumed.
		 */
		seen |= witness_signals(shared->received == 0);
	}
	if (!WIFSIGNALED(status))
		return;
	while (process_kill_descendants(0))
		poll(NULL, 0, RESCAN_MS);
	(void)raise(SIGKILL);
}

/* In the caller's child. 0, or the errno that kept the command from starting.
 */
static int run_tree(struct tree *t)
{
	sigset_t all;
	pid_t reaper;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, NULL);
	if (t->how->prepare != NULL)
		t->how->prepare(t->how->arg);
	if (t->how->group != REAPER_SHARED_GROUP)
		return supervise(t);
	if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
	    prctl(PR_SET_PDEATHSIG, SIGCONT) != 0)
		return errno;
	if (getppid() != t->caller)
		return ESRCH;
	t->parent = getpid();
	reaper = fork();
	if (reaper <= 0)
		return reaper == 0 ? supervise(t) : errno;
	keep(t, reaper);
	return 0;
}

/* ---- the caller ---- */

static void release(struct reaper *rp)
{
	prctl(PR_SET_CHILD_SUBREAPER, 0);
	munmap(rp->shared, sizeof(*rp->shared));
	rp->shared = NULL;
}

int reaper_start(struct reaper *rp, const struct reaper_command *command)
{
	struct tree tree = {
		.how = command,
		.shared =
			mmap(NULL, sizeof(*rp->shared), PROT_READ | PROT_WRITE,
			     MAP_SHARED | MAP_ANONYMOUS, -1, 0),
		.caller = getpid(),
		.group = getpgrp(),
		.grace_end_ms = UINT64_MAX,
	};
	int r;

	if (tree.shared == MAP_FAILED)
		return err_sys(errno, "cannot run '%s'", command->name);
	tree.parent = tree.caller;
	*rp = (struct reaper){
		.name = command->name,
		.shared = tree.shared,
		.spares_daemons = command->clean_up == NULL,
		.may_stay = command->await_next != NULL,
		.has_keeper = command->group == REAPER_SHARED_GROUP,
	};
	rp->shared->status = NO_STATUS;
	(void)signal(SIGCHLD, SIG_DFL);	  /* SIG_IGN discards exit statuses */
	prctl(PR_SET_CHILD_SUBREAPER, 1); /* in case the reaper is killed */
	rp->pid = fork();
	if (rp->pid == 0) {
		r = run_tree(&tree);
		if (r != 0)
			rp->shared->error = r;
		_exit(0);
	}
	if (rp->pid > 0)
		return 0;
	r = err_sys(errno, "cannot run '%s'", rp->name);
	release(rp);
	return r;
}

void reaper_resume(struct reaper *rp)
{
	assert(rp->is_idle);
	*rp->shared = (struct reaper_shared){.status = NO_STATUS};
	rp->is_idle = false;
	prctl(PR_SET_CHILD_SUBREAPER, 1);
}

void reaper_dismiss(struct reaper *rp)
{
	kill(rp->pid, SIGKILL);
	waitpid(rp->pid, NULL, 0);
	rp->is_idle = false;
	release(rp);
}

static void request(struct reaper *rp, enum goal goal)
{
	if (goal > rp->shared->goal)
		rp->shared->goal = goal;
	kill(rp->pid, SIGCONT);
}

void reaper_note_signal(struct reaper *rp, int sig)
{
	if (interrupts(sig))
		rp->shared->interrupted = true;
}

void reaper_forward_signal(struct reaper *rp, int sig)
{
	reaper_note_signal(rp, sig);
	if (rp->has_keeper)
		rp->shared->received |= bit_of(sig);
	else
		rp->shared->signals |= bit_of(sig);
	request(rp, RUN);
}

void reaper_pass_signal(struct reaper *rp, const siginfo_t *info)
{
	if (!rp->has_keeper || !process_is_tree_signal(info)) {
		reaper_forward_signal(rp, info->si_signo);
		return;
	}
	reaper_note_signal(rp, info->si_signo);
	rp->shared->group_signals |= bit_of(info->si_signo);
	request(rp, RUN);
}

/* Only the hangup of a terminal goes to the session leader alone. */
static bool group_has_signal(const siginfo_t *info)
{
	return info->si_code == SI_KERNEL && info->si_signo != SIGALRM &&
	       (info->si_signo != SIGHUP || getsid(0) != getpid());
}

void reaper_terminate(struct reaper *rp)
{
	request(rp, TERMINATE);
}

void reaper_kill(struct reaper *rp)
{
	request(rp, KILL);
}

static bool exited_normally(struct reaper *rp)
{
	sigset_t pending;

	/* A signal sent to both may have ended the command first. */
	sigpending(&pending);
	for (int sig = 1; sig < NSIG; sig++)
		if (sigismember(&pending, sig) == 1)
			reaper_note_signal(rp, sig);
	if (rp->has_keeper && is_final(rp->status) &&
	    sigismember(&pending, SIGTERM) == 1)
		rp->shared->received |= bit_of(SIGTERM);
	return WIFEXITED(rp->status) && !rp->shared->interrupted &&
	       !rp->overdue && rp->shared->goal == RUN;
}

static enum reaper_event finish(struct reaper *rp)
{
	int error;

	/* The unreaped reaper separates its orphans from our older children. */
	while (rp->killed && process_kill_descendants(rp->pid))
		poll(NULL, 0, RESCAN_MS);
	if (rp->killed)
		rp->status = W_EXITCODE(0, SIGKILL);
	waitpid(rp->pid, NULL, 0);
	rp->expired = rp->shared->expired;
	error = rp->shared->error;
	release(rp);
	if (error == 0)
		return REAPER_DONE;
	err_sys(error, "cannot run '%s'", rp->name);
	return REAPER_FAILED;
}

enum reaper_event reaper_poll(struct reaper *rp)
{
	siginfo_t info = {0};
	bool is_idle;
	int status;

	assert(rp->shared != NULL);
	/* In this order, so that the reaper's last report is not missed. */
	waitid(P_PID, (id_t)rp->pid, &info, WEXITED | WNOHANG | WNOWAIT);
	is_idle = rp->shared->idle;
	status = atomic_exchange(&rp->shared->status, NO_STATUS);
	rp->overdue = rp->shared->overdue;
	rp->suspended = rp->shared->suspended;
	if (status != NO_STATUS)
		rp->status = status;
	if (info.si_pid != 0) {
		rp->killed = info.si_code != CLD_EXITED;
		return finish(rp);
	}
	if (is_idle) {
		rp->expired = rp->shared->expired;
		rp->is_idle = true;
		return REAPER_DONE;
	}
	if (status == NO_STATUS)
		return REAPER_IDLE;
	if (rp->spares_daemons && exited_normally(rp)) {
		prctl(PR_SET_CHILD_SUBREAPER, 0); /* do not adopt its daemons */
		request(rp, RELEASE);
		return rp->may_stay ? REAPER_CHANGED : finish(rp);
	}
	if (is_final(status))
		request(rp, TERMINATE);
	return REAPER_CHANGED;
}

/* ---- a caller that only waits ---- */

struct foreground {
	int (*run)(void *arg);
	void (*clean_up)(void *arg);
	void *arg;
	sigset_t signals; /* that are blocked and waited for */
	sigset_t mask;	  /* as it was before */
};

static int call_run(void *arg)
{
	const struct foreground *f = arg;

	prctl(PR_SET_NAME, program_invocation_short_name);
	sigprocmask(SIG_SETMASK, &f->mask, NULL);
	return f->run(f->arg);
}

static void call_clean_up(void *arg)
{
	const struct foreground *f = arg;

	f->clean_up(f->arg);
}

static void block_signals(struct foreground *f)
{
	static const int signals[] = {SIGCHLD, SIGHUP,	SIGINT,	 SIGQUIT,
				      SIGTERM, SIGUSR1, SIGUSR2, SIGALRM};

	sigemptyset(&f->signals);
	for (size_t i = 0; i < countof(signals); i++)
		sigaddset(&f->signals, signals[i]);
	sigprocmask(SIG_BLOCK, &f->signals, &f->mask);
}

static void forward_signal(const struct foreground *f, struct reaper *reaper)
{
	siginfo_t info;
	int sig = sigwaitinfo(&f->signals, &info);

	if (sig > 0 && sig != SIGCHLD && !group_has_signal(&info))
		reaper_forward_signal(reaper, sig);
}

int reaper_run(const char *name, int (*run)(void *arg),
	       void (*clean_up)(void *arg), void *arg)
{
	struct foreground f = {.run = run, .clean_up = clean_up, .arg = arg};
	const struct reaper_command command = {
		.name = name,
		.exec = call_run,
		.arg = &f,
		.clean_up = clean_up != NULL ? call_clean_up : NULL,
	};
	enum reaper_event event;
	struct reaper reaper = {0};

	block_signals(&f);
	event = reaper_start(&reaper, &command) == 0 ? REAPER_IDLE
						     : REAPER_FAILED;
	while (event == REAPER_IDLE || event == REAPER_CHANGED) {
		event = reaper_poll(&reaper);
		if (event == REAPER_IDLE)
			forward_signal(&f, &reaper);
	}
	if (event == REAPER_FAILED)
		program_complain();
	if (clean_up != NULL && (event == REAPER_FAILED || reaper.killed))
		clean_up(arg);
	return event == REAPER_FAILED ? W_EXITCODE(STATUS_CANNOT, 0)
				      : reaper.status;
}

/* A shell ends its script on ^C only if the command died of SIGINT. */
int reaper_exit_status(int status)
{
	int sig = WTERMSIG(status);
	sigset_t set;

	if (!WIFSIGNALED(status))
		return WEXITSTATUS(status);
	prctl(PR_SET_DUMPABLE, 0); /* keep the command's core file */
	(void)signal(sig, SIG_DFL);
	(void)raise(sig);
	sigemptyset(&set);
	sigaddset(&set, sig);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
	return 128 + sig;
}
