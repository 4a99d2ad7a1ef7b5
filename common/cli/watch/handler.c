/*
 * handler.c - the command that handles changes: see watch.h.
 *
 * It never runs twice at once, whatever ends kv-get. A signal that would end us
 * is handed on to the command, and obeyed when that has ended and what it did
 * is saved. The reaper (cli/reaper.h) ends the command's descendants, also
 * if kv-get is killed.
 */
#include "cli/program.h"
#include "cli/watch/watch.h"

#include "cli/reaper.h"

#include <stdcountof.h>
#include <sys/wait.h>

/* Those that would end us; with SIGCHLD. */
static void choose_signals(sigset_t *set)
{
	static const int ends[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT};
	struct sigaction now;

	sigemptyset(set);
	sigaddset(set, SIGCHLD);
	for (size_t i = 0; i < countof(ends); i++)
		if (sigaction(ends[i], NULL, &now) == 0 &&
		    now.sa_handler != SIG_IGN)
			sigaddset(set, ends[i]);
}

void handler_hold(struct handler *h)
{
	choose_signals(&h->signals);
	sigprocmask(SIG_BLOCK, &h->signals, &h->mask);
	h->asked = 0;
}

void handler_release(struct handler *h)
{
	sigprocmask(SIG_SETMASK, &h->mask, NULL);
	if (h->asked != 0)
		raise(h->asked);
}

/* In the new process. */
static int become(void *arg)
{
	const struct handler *h = arg;

	return program_become(h->argv, h->input, &h->mask);
}

/* The terminal sends its signals to both of us. */
static void hand_on(struct handler *h, struct reaper *reaper)
{
	siginfo_t info;
	int sig = sigwaitinfo(&h->signals, &info);

	if (sig <= 0 || sig == SIGCHLD)
		return;
	h->asked = sig;
	if (info.si_code <= 0)
		reaper_forward_signal(reaper, sig);
	else
		reaper_note_signal(reaper, sig);
}

int handler_run(struct handler *h, int input)
{
	const struct reaper_command command = {
		.name = h->argv[0],
		.exec = become,
		.arg = h,
	};
	enum reaper_event event;
	struct reaper reaper;

	h->input = input;
	event = reaper_start(&reaper, &command) == 0 ? REAPER_IDLE
						     : REAPER_FAILED;
	while (event == REAPER_IDLE || event == REAPER_CHANGED) {
		event = reaper_poll(&reaper);
		if (event == REAPER_IDLE)
			hand_on(h, &reaper);
	}
	if (event == REAPER_FAILED) {
		program_complain();
		return STATUS_CANNOT;
	}
	return WIFEXITED(reaper.status) ? WEXITSTATUS(reaper.status)
					: 128 + WTERMSIG(reaper.status);
}
