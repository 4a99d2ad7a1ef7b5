/*
 * terminal.c - see terminal.h.
 */
#include "cli/terminal.h"

#include "cli/reaper.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

/* A descriptor of the terminal that stays open, or -1. */
static int descriptor(void)
{
	static bool known;
	static int fd;

	if (!known)
		fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	known = true;
	return fd;
}

bool terminal_exists(void)
{
	return descriptor() >= 0;
}

void terminal_reclaim(void)
{
	pid_t group = terminal_exists() ? tcgetpgrp(descriptor()) : -1;
	sigset_t ttou, mask;

	if (group <= 1 || kill(-group, 0) == 0 || errno != ESRCH)
		return;
	sigemptyset(&ttou);
	sigaddset(&ttou, SIGTTOU);
	pthread_sigmask(SIG_BLOCK, &ttou, &mask);
	tcsetpgrp(descriptor(), getpgrp());
	pthread_sigmask(SIG_SETMASK, &mask, NULL);
}

static bool is_key(int sig)
{
	return sig == SIGINT || sig == SIGQUIT;
}

bool terminal_is_ignored(const siginfo_t *info)
{
	struct sigaction action;

	return is_key(info->si_signo) && info->si_code == SI_KERNEL &&
	       sigaction(info->si_signo, NULL, &action) == 0 &&
	       action.sa_handler == SIG_IGN;
}

void terminal_die_of(int sig)
{
	if (is_key(sig) && terminal_exists())
		(void)reaper_exit_status(W_EXITCODE(0, sig));
}
