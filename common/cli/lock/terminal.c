/*
 * terminal.c - see terminal.h.
 */
#include "cli/lock/terminal.h"

#include "base/clock.h"
#include "base/process.h"
#include "cli/reaper.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

/* Programs such as ssh catch SIGTTIN and then stop themselves. SIGCONT must
 * come after that, so it waits until their group is idle, for at most this
 * long. */
#define SELF_STOP_MS 2000u
#define PAGERS "@(less|more|most|pager|fzf|fzy|peco|sk|openssl)"
#define FILTERS                                                                \
	"(awk|base64|bzip2|cat|column|cut|dd|grep|gzip|head|jq|kv-get|kv-set|" \
	"kv-reaper|logger|md5sum|od|paste|sed|sha256sum|sort|tail|tar|tee|tr|" \
	"ts|uniq|wc|xxd|xz|zstd)"

static int own = -1; /* /dev/tty, non-blocking */

int terminal_find(void)
{
	if (own < 0)
		own = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
		if (isatty(fd))
			return fd;
	return own;
}

static bool is_ignored(int sig)
{
	struct sigaction action;

	return sigaction(sig, NULL, &action) == 0 &&
	       action.sa_handler == SIG_IGN;
}

static bool has_pipe(void)
{
	struct stat st;

	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
		if (fstat(fd, &st) == 0 &&
		    (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode)))
			return true;
	return false;
}

/* A pager cannot wait for the terminal: a script around it would stop too. Nor
 * can openssl, or an open prompt. Linux refuses even an empty read while one is
 * reading. Before the pipe that may be a mere filter, so there echo decides. */
static bool neighbour_keeps_it(bool is_worker)
{
	struct termios modes;

	if (is_worker)
		return !is_ignored(SIGTTIN) &&
		       process_find_neighbour("!" FILTERS) != 0;
	return process_find_neighbour(PAGERS) > 0 ||
	       (!is_ignored(SIGTTIN) && tcgetpgrp(own) == getpgrp() &&
		(isatty(STDIN_FILENO) ? read(own, &modes, 0) < 0
				      : tcgetattr(own, &modes) == 0 &&
						!(modes.c_lflag & ECHO)));
}

/* Whether our caller goes on beside us, and cannot ask for the terminal. A
 * script has the command of "&" ignore SIGINT; in "$(...)", that would get an
 * error instead. Other programs give it /dev/null, and do not wait. */
static bool caller_keeps_it(bool is_worker)
{
	struct stat st;

	return getpgrp() != getpid() && !is_ignored(SIGTTIN) &&
	       (is_ignored(SIGINT) ||
		(!isatty(STDIN_FILENO) && fstat(STDIN_FILENO, &st) == 0 &&
		 S_ISCHR(st.st_mode) &&
		 (is_worker || !process_callers_wait())));
}

static bool is_foreground(const struct terminal *t)
{
	return tcgetpgrp(t->fd) == getpgrp();
}

static bool is_stop(int sig)
{
	return sig == SIGTSTP || sig == SIGTTIN || sig == SIGTTOU;
}

void terminal_begin(struct terminal *t, int fd, bool is_worker, sigset_t *set)
{
	static int is_shared = -1; /* for all jobs of a worker */

	*t = (struct terminal){.fd = fd};
	if (fd < 0)
		return;
	if (is_shared < 0)
		is_shared = caller_keeps_it(is_worker) ||
			    (has_pipe() && neighbour_keeps_it(is_worker));
	t->is_shared = is_shared;
	t->is_lent = !t->is_shared && is_foreground(t);
	sigaddset(set, SIGTSTP);
	sigaddset(set, SIGTTIN);
	sigaddset(set, SIGTTOU); /* which also allows tcsetpgrp() */
	sigaddset(set, SIGCONT);
	sigaddset(set, SIGWINCH);
}

void terminal_enter(const struct terminal *t)
{
	if (t->is_lent)
		tcsetpgrp(t->fd, getpid());
}

/* The command may have passed it on, and our shell may have taken it. */
static bool is_with_command(const struct terminal *t, pid_t command)
{
	pid_t group = tcgetpgrp(t->fd);

	return group > 0 && (group == command || process_is_descendant(group) ||
			     !process_group_is_alive(group));
}

void terminal_reclaim(struct terminal *t, pid_t command)
{
	if (t->is_lent && is_with_command(t, command))
		tcsetpgrp(t->fd, getpgrp());
	t->is_lent = false;
}

/* After "kill %1", the command must not get to stop again first. */
static void resume(struct terminal *t, pid_t command, bool lends)
{
	sigset_t set;

	sigpending(&set);
	t->is_held = sigismember(&set, SIGTERM) == 1 ||
		     sigismember(&set, SIGHUP) == 1;
	t->is_lent |=
		lends && is_foreground(t) && tcsetpgrp(t->fd, command) == 0;
	if (!t->is_held)
		kill(-command, SIGCONT);
}

/* Stops this process, or with a `target` of 0 its group, until it is continued.
 * False: the kernel has discarded the signal, as in an orphaned group. */
static bool stop(pid_t target, int sig)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, sig);
	kill(target, sig);
	pthread_sigmask(SIG_UNBLOCK, &set, NULL);
	pthread_sigmask(SIG_BLOCK, &set, NULL);
	return sigpending(&set) == 0 && sigismember(&set, SIGCONT) == 1;
}

void terminal_on_status(struct terminal *t, pid_t command, int status)
{
	int sig = WIFSTOPPED(status) ? WSTOPSIG(status) : 0;
	bool is_ours = t->passed_stop && sig == SIGTSTP, was_lent = t->is_lent;

	t->passed_stop = false;
	if (t->fd < 0 || sig != SIGTSTP || is_ours)
		return;
	terminal_reclaim(t, command);
	(void)stop(was_lent ? 0 : getpid(), sig);
	resume(t, command, was_lent || !t->is_shared);
}

void terminal_on_denial(struct terminal *t, pid_t command, int sig)
{
	uint64_t now = clock_monotonic_ms();

	if (t->denial == 0) {
		t->denial = sig;
		t->denied_ms = now;
	}
	if (t->denial == 0 || (now < t->denied_ms + SELF_STOP_MS &&
			       process_group_is_busy(command)))
		return;
	sig = t->denial;
	t->denial = 0;
	if (t->is_held)
		return;
	t->is_lent = t->is_lent && is_with_command(t, command);
	if (!t->is_lent && !is_foreground(t) && !stop(0, sig))
		return; /* it will never get the terminal */
	resume(t, command, true);
}

bool terminal_on_signal(struct terminal *t, pid_t command,
			const siginfo_t *info)
{
	int sig = info->si_signo;

	if (sig == SIGWINCH && command > 0)
		kill(-command, sig);
	if (!is_stop(sig))
		return sig == SIGWINCH || sig == SIGCONT ||
		       terminal_is_ignored(info);
	terminal_reclaim(t, command);
	if (sig != SIGTSTP && is_foreground(t)) {
		t->is_shared = true;
		kill(0, SIGCONT);
		return true;
	}
	t->passed_stop = command > 0 && kill(-command, SIGTSTP) == 0;
	(void)stop(getpid(), sig);
	if (t->passed_stop)
		resume(t, command, !t->is_shared);
	return true;
}

static bool is_key(int sig)
{
	return sig == SIGINT || sig == SIGQUIT;
}

bool terminal_is_ignored(const siginfo_t *info)
{
	return is_key(info->si_signo) && info->si_code == SI_KERNEL &&
	       is_ignored(info->si_signo);
}

void terminal_die_of(int sig)
{
	if (is_key(sig) && terminal_find() >= 0)
		(void)reaper_exit_status(W_EXITCODE(0, sig));
}
