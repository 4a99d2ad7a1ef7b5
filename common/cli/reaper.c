/*
 * reaper.c - see reaper.h.
 *
 * The caller cannot be the only subreaper: it may be killed, and it could not
 * tell the daemons of earlier commands from the orphans of this one. Each
 * command gets a new reaper, whose exit passes the daemons on to init. ECHILD
 * from waitpid() proves that no descendant is left.
 *
 * The two communicate through shared memory. SIGCHLD wakes the caller. SIGCONT
 * wakes the reaper, for requests, timers and the caller's death alike, because
 * it also resumes a stopped process.
 */
#include "cli/reaper.h"

#include "base/err.h"
#include "base/process.h"
#include "cli/program.h"
#include "client/lock.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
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
	_Atomic unsigned signals;  /* to forward, one bit each */
	_Atomic bool interrupted;  /* also from the witness */
	_Atomic int typed, denied; /* only from the witness */
	/* From the reaper: */
	_Atomic pid_t command;
	_Atomic int status; /* the latest, until the caller takes it */
	_Atomic int error;  /* errno, if the command was not started */
	_Atomic bool expired, overslept;
};

/* The state of the reaper process. */
struct tree {
	const struct reaper_command *how;
	struct reaper_shared *shared;
	pid_t caller, group, command; /* the group is the caller's */
	pid_t witness;		      /* 0: none */
	timer_t timer;
	uint64_t grace_end_ms; /* UINT64_MAX: the grace period has not begun */
	bool stopped, exited;  /* the command; it was reaped */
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

/* ---- the reaper's children ---- */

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

/* A terminal signals only its foreground group, and a command may catch ^C and
 * then exit. The witness is a member of that group which reports the signal.
 * SIGRTMIN ends it: Linux delivers pending standard signals first. */
static _Noreturn void witness(struct reaper_shared *shared, pid_t caller)
{
	siginfo_t info;
	sigset_t all;
	int sig;

	sigfillset(&all);
	while ((sig = sigwaitinfo(&all, &info)) != SIGRTMIN)
		if (interrupts(sig) && info.si_code == SI_KERNEL) {
			shared->interrupted = true;
			shared->typed = sig != SIGHUP ? sig : 0;
		} else if (sig == SIGTTIN || sig == SIGTTOU) {
			shared->denied = sig;
			kill(caller, SIGCHLD);
		}
	_exit(0);
}

static void end_witness(struct tree *t)
{
	if (t->witness == 0)
		return;
	kill(t->witness, SIGRTMIN);
	kill(t->witness, SIGCONT);
	waitpid(t->witness, NULL, 0);
	t->witness = 0;
}

/*
 * The reaper leaves the caller's group, to survive a SIGKILL sent to it. Job
 * control depends on whether the command's group is orphaned, which must not
 * change: a new group needs its parent in the same session, and the caller's
 * group must not gain such a parent.
 */
static bool arrange_groups(struct tree *t, const int gate[2])
{
	if (!t->how->own_group)
		return setsid() >= 0;
	if (setpgid(0, 0) != 0 || setpgid(t->command, t->command) != 0)
		return false;
	if (!t->how->on_terminal)
		return true;
	t->witness = fork_gated(gate);
	if (t->witness == 0)
		witness(t->shared, t->caller);
	return t->witness > 0 && setpgid(t->witness, t->command) == 0;
}

/* 0 or an errno. */
static int start_command(struct tree *t)
{
	int gate[2], error = 0;

	if (pipe2(gate, O_CLOEXEC) != 0)
		return errno;
	t->command = fork_gated(gate);
	if (t->command == 0)
		_exit(t->how->exec(t->how->arg));
	if (t->command < 0 || !arrange_groups(t, gate))
		error = errno;
	if (error != 0 && t->command > 0)
		kill(t->command, SIGKILL);
	t->shared->command = t->command;
	close(gate[0]);
	close(gate[1]);
	return error;
}

/* ---- the reaper ---- */

static void signal_caller(const struct tree *t, int sig)
{
	if (getppid() == t->caller)
		kill(t->caller, sig);
}

static void signal_command(struct tree *t, int sig)
{
	if (t->exited)
		return; /* its process ID may have been reused */
	kill(t->how->own_group ? -t->command : t->command, sig);
	if (sig == SIGTERM && t->how->own_group)
		t->group_terminated = true;
}

/* Consumes the pending signals. "kill $PPID" in a command is meant for the
 * caller; an outer reaper's sigqueue() has reached the caller already. */
static void take_signals(const struct tree *t, bool wait)
{
	const struct timespec zero = {0};
	siginfo_t info;
	sigset_t all;

	sigfillset(&all);
	for (int i = 0; i < NSIG; i++) {
		int sig = sigtimedwait(&all, &info,
				       wait && i == 0 ? NULL : &zero);

		if (sig < 0)
			break;
		if (sig != SIGCONT && info.si_code == SI_USER)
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
		if (pid == t->witness && is_final(status))
			t->witness = 0;
		if (pid != t->command || t->exited)
			continue;
		t->stopped = WIFSTOPPED(status);
		t->exited = is_final(status);
		if (t->exited)
			end_witness(t);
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
	if (t->how->own_group && !t->group_terminated)
		signal_command(t, SIGTERM);
	if (t->how->own_group)
		signal_command(t, SIGCONT);
	process_terminate_descendants(t->group_terminated ? t->command : 0);
	if (t->shared->overslept)
		signal_caller(t, SIGCONT);
}

static uint64_t deadline_of(const struct tree *t)
{
	return t->how->deadline_ms != NULL ? *t->how->deadline_ms : UINT64_MAX;
}

/* For a caller that was killed. */
static void return_terminal(const struct tree *t)
{
	int fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);

	if (tcgetpgrp(fd) == t->command && tcsetpgrp(fd, t->group) == 0)
		kill(-t->group, SIGCONT);
	if (fd >= 0)
		close(fd);
}

/* Sends the signals that are due. Returns when to call it again. */
static uint64_t enforce(struct tree *t)
{
	uint64_t now = lock_clock_ms(), deadline = deadline_of(t);
	unsigned signals = atomic_exchange(&t->shared->signals, 0);

	if (now >= deadline)
		t->shared->expired = true;
	if (getppid() != t->caller && t->how->on_terminal)
		return_terminal(t);
	if (t->shared->expired || t->shared->goal == KILL ||
	    now >= t->grace_end_ms || getppid() != t->caller) {
		signal_command(t, SIGKILL);
		process_kill_descendants(0);
		return lock_clock_ms() + RESCAN_MS;
	}
	for (int sig = 0; signals != 0; sig++, signals >>= 1)
		if (signals & 1)
			signal_command(t, sig);
	if (t->stopped && t->how->stopped_until_ms != NULL &&
	    !t->all_terminated) {
		if (now < *t->how->stopped_until_ms)
			deadline = *t->how->stopped_until_ms;
		else
			t->shared->overslept = true;
	}
	if (t->shared->goal == TERMINATE || t->shared->overslept)
		terminate_all(t);
	return deadline < t->grace_end_ms ? deadline : t->grace_end_ms;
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
static int supervise(struct tree *t)
{
	struct sigevent wake = {
		.sigev_notify = SIGEV_SIGNAL,
		.sigev_signo = SIGCONT,
	};
	sigset_t all;
	int error;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, NULL);
	prctl(PR_SET_NAME, "kv-reaper"); /* survives "killall -9 kv-lock" */
	if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
	    prctl(PR_SET_PDEATHSIG, SIGCONT) != 0 ||
	    timer_create(CLOCK_BOOTTIME, &wake, &t->timer) != 0)
		return errno;
	wake_at(t, deadline_of(t));
	error = getppid() == t->caller ? start_command(t) : ESRCH;
	if (error != 0)
		return error;
	while (reap(t) && (t->shared->goal != RELEASE || t->shared->expired)) {
		wake_at(t, enforce(t));
		take_signals(t, true);
	}
	if (t->how->clean_up != NULL)
		t->how->clean_up(t->how->arg);
	take_signals(t, false);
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
	*rp = (struct reaper){
		.name = command->name,
		.shared = tree.shared,
		.spares_daemons = command->clean_up == NULL,
	};
	rp->shared->status = NO_STATUS;
	(void)signal(SIGCHLD, SIG_DFL);	  /* SIG_IGN discards exit statuses */
	prctl(PR_SET_CHILD_SUBREAPER, 1); /* in case the reaper is killed */
	rp->pid = fork();
	if (rp->pid == 0) {
		rp->shared->error = supervise(&tree);
		_exit(0);
	}
	if (rp->pid > 0)
		return 0;
	r = err_sys(errno, "cannot run '%s'", rp->name);
	release(rp);
	return r;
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
	rp->shared->signals |= 1u << sig;
	request(rp, RUN);
}

/* Only the hangup of a terminal goes to the session leader alone. */
bool reaper_group_has_signal(const siginfo_t *info)
{
	return info->si_code == SI_KERNEL && info->si_signo != SIGALRM &&
	       (info->si_signo != SIGHUP || getsid(0) != getpid());
}

int reaper_take_denial(struct reaper *rp)
{
	return rp->command > 0 ? atomic_exchange(&rp->shared->denied, 0) : 0;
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
	return WIFEXITED(rp->status) && !rp->shared->interrupted &&
	       !rp->overslept && rp->shared->goal == RUN;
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
	rp->typed = rp->shared->typed;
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
	int status;

	assert(rp->shared != NULL);
	/* In this order, so that the reaper's last report is not missed. */
	waitid(P_PID, (id_t)rp->pid, &info, WEXITED | WNOHANG | WNOWAIT);
	status = atomic_exchange(&rp->shared->status, NO_STATUS);
	rp->command = rp->shared->command;
	rp->overslept = rp->shared->overslept;
	if (status != NO_STATUS)
		rp->status = status;
	if (info.si_pid != 0) {
		rp->killed = info.si_code != CLD_EXITED;
		return finish(rp);
	}
	if (status == NO_STATUS)
		return REAPER_IDLE;
	if (rp->spares_daemons && exited_normally(rp)) {
		prctl(PR_SET_CHILD_SUBREAPER, 0); /* do not adopt its daemons */
		request(rp, RELEASE);
		return finish(rp);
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
	for (size_t i = 0; i < sizeof(signals) / sizeof(*signals); i++)
		sigaddset(&f->signals, signals[i]);
	sigprocmask(SIG_BLOCK, &f->signals, &f->mask);
}

static void forward_signal(const struct foreground *f, struct reaper *reaper)
{
	siginfo_t info;
	int sig = sigwaitinfo(&f->signals, &info);

	if (sig > 0 && sig != SIGCHLD && !reaper_group_has_signal(&info))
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
