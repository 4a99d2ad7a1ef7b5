/*
 * init.c - see init.h.
 *
 * The child stays in the process group, so job control and terminal access are
 * what they would be without the fork.
 */
#include "cli/init.h"

#include "client/autostart.h"

#include <signal.h>
#include <stdcountof.h>
#include <sys/wait.h>
#include <unistd.h>

#define SIGNAL_STATUS 128

static void on_signal(int sig)
{
	_exit(SIGNAL_STATUS + sig);
}

void init_without_children(void)
{
	static const int fatal[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};

	if (getpid() != 1)
		return;
	(void)signal(SIGCHLD, SIG_IGN);
	for (size_t i = 0; i < countof(fatal); i++)
		if (signal(fatal[i], on_signal) == SIG_IGN)
			(void)signal(fatal[i], SIG_IGN);
}

/* A terminal signals the whole process group, except that a hangup goes to the
 * session leader alone. */
static bool has_reached_child(const siginfo_t *info)
{
	return info->si_code == SI_KERNEL && info->si_signo != SIGHUP &&
	       info->si_signo != SIGCONT;
}

static void reap(pid_t child)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
		if (pid == child)
			_exit(WIFSIGNALED(status)
				      ? SIGNAL_STATUS + WTERMSIG(status)
				      : WEXITSTATUS(status));
}

[[noreturn]] static void supervise(pid_t child, const sigset_t *signals)
{
	siginfo_t info;

	/* The child may close one to signal something. The standard ones stay:
	 * other processes of a container log to /proc/1/fd/1. */
	closefrom(STDERR_FILENO + 1);
	for (;;) {
		int sig = sigwaitinfo(signals, &info);

		if (sig == SIGCHLD)
			reap(child);
		else if (sig > 0 && !has_reached_child(&info))
			kill(child, sig);
	}
}

void init_fork(void)
{
	sighandler_t on_child;
	sigset_t all, before;
	pid_t child;

	if (getpid() != 1)
		return;
	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before);
	on_child = signal(SIGCHLD, SIG_DFL); /* SIG_IGN discards statuses */
	child = fork();
	if (child > 0)
		supervise(child, &all);
	(void)signal(SIGCHLD, on_child);
	if (child < 0)
		init_without_children();
	sigprocmask(SIG_SETMASK, &before, NULL);
}

void init_client(void)
{
	autostart_enable();
}
