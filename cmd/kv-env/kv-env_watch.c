/*
 * kv-env_watch.c - see kv-env_watch.h.
 *
 * It polls, which works in every mode and outlasts any outage of the store.
 * While the variables cannot be read, the command keeps those that it has.
 */
#include "kv-env_watch.h"

#include "base/clock.h"
#include "cli/program.h"
#include "cli/reaper.h"
#include "cli/terminal.h"

#include <stdcountof.h>
#include <sys/wait.h>
#include <termios.h>

struct supervisor {
	const struct supervision *s;
	struct reaper reaper;
	sigset_t signals, mask;
	struct buf started; /* the variables of the running command */
	enum { RUNNING, RESTARTING, STOPPING } state;
	bool terminated; /* for a restart, even if that is called off */
	uint64_t due_ms; /* of the next read, or of SIGKILL */
};

static int become(void *arg)
{
	const struct supervisor *v = arg;

	return environment_become(v->s->environment, v->s->command, &v->mask);
}

static bool has_changed(struct supervisor *v)
{
	struct buf now = {0};
	int r = v->s->read(v->s->arg);
	bool differs;

	if (r == 0)
		r = environment_write(v->s->environment, false, &now);
	environment_report(v->s->environment, r);
	differs = r == 0 && !slice_eq(buf_slice(&now), buf_slice(&v->started));
	buf_release(&now);
	return differs;
}

static void on_time(struct supervisor *v)
{
	unsigned wait_ms = v->s->interval_ms;

	if (v->terminated) {
		reaper_kill(&v->reaper);
	} else if (v->state == RUNNING && has_changed(v)) {
		program_log(
			"", program_invocation_short_name,
			"the variables have changed: restarting the command");
		reaper_terminate(&v->reaper);
		v->state = RESTARTING;
		v->terminated = true;
		wait_ms = v->s->grace_ms;
	}
	v->due_ms = clock_monotonic_ms() + wait_ms;
}

/* The terminal sends its signals to the command as well, except that a hangup
 * goes to the session leader alone. */
static void on_signal(struct supervisor *v, const siginfo_t *info)
{
	int sig = info->si_signo;

	if (sig == SIGINT || sig == SIGQUIT || sig == SIGTERM ||
	    (sig == SIGHUP && v->state == RESTARTING))
		v->state = STOPPING;
	if (info->si_code <= 0 || (sig == SIGHUP && getsid(0) == getpid()))
		reaper_forward_signal(&v->reaper, sig);
	else
		reaper_note_signal(&v->reaper, sig);
}

static void await_event(struct supervisor *v)
{
	uint64_t now = clock_monotonic_ms();
	uint64_t left = v->due_ms > now ? v->due_ms - now : 0;
	const struct timespec t = {(time_t)(left / 1000),
				   (long)(left % 1000) * 1000000};
	siginfo_t info;
	int sig = sigtimedwait(&v->signals, &info, &t);

	if (sig < 0 && errno == EAGAIN)
		on_time(v);
	else if (sig > 0 && sig != SIGCHLD)
		on_signal(v, &info);
}

/* In a pipeline, the terminal's modes may be those of a pager. */
static bool owns_terminal(void)
{
	return tcgetpgrp(STDIN_FILENO) == getpgrp() && isatty(STDOUT_FILENO);
}

/* False: it could not be started. */
static bool run_once(struct supervisor *v)
{
	const struct reaper_command command = {
		.name = v->s->command[0], .exec = become, .arg = v};
	enum reaper_event event = REAPER_FAILED;
	struct termios modes;
	bool has_modes =
		owns_terminal() && tcgetattr(STDIN_FILENO, &modes) == 0;

	v->state = RUNNING;
	v->terminated = false;
	v->due_ms = clock_monotonic_ms() + v->s->interval_ms;
	buf_clear(&v->started);
	if (environment_write(v->s->environment, false, &v->started) == 0 &&
	    reaper_start(&v->reaper, &command) == 0)
		event = REAPER_IDLE;
	while (event == REAPER_IDLE || event == REAPER_CHANGED) {
		event = reaper_poll(&v->reaper);
		if (event == REAPER_IDLE)
			await_event(v);
	}
	terminal_reclaim();
	if (v->terminated && has_modes && owns_terminal())
		tcsetattr(STDIN_FILENO, TCSANOW, &modes);
	return event == REAPER_DONE;
}

int supervise(const struct supervision *s)
{
	static const int signals[] = {SIGCHLD, SIGHUP,	SIGINT, SIGQUIT,
				      SIGTERM, SIGUSR1, SIGUSR2};
	struct supervisor v = {.s = s};
	bool ran;

	environment_report(s->environment, 0);
	sigemptyset(&v.signals);
	for (size_t i = 0; i < countof(signals); i++)
		sigaddset(&v.signals, signals[i]);
	sigprocmask(SIG_BLOCK, &v.signals, &v.mask);
	do
		ran = run_once(&v);
	while (ran && v.state == RESTARTING);
	buf_release(&v.started);
	if (!ran) {
		program_complain();
		return STATUS_CANNOT;
	}
	if (WIFSIGNALED(v.reaper.status) &&
	    (WTERMSIG(v.reaper.status) == SIGINT ||
	     WTERMSIG(v.reaper.status) == SIGQUIT))
		return reaper_exit_status(v.reaper.status);
	return WIFEXITED(v.reaper.status) ? WEXITSTATUS(v.reaper.status)
					  : 128 + WTERMSIG(v.reaper.status);
}
