/*
 * terminal.h - job control for a command in its own process group.
 *
 * Only one group can have the terminal. The command has it from the start,
 * because some programs fail when they get SIGTTOU. After that it goes to the
 * group that is stopped for using it. Stops pass from either group to the
 * other, so that the shell sees one job.
 *
 * Our group keeps it at first if it has a known pager, a prompt or a caller
 * that goes on. A worker has no --foreground, so it trusts only known filters.
 */
#ifndef CLI_LOCK_TERMINAL_H
#define CLI_LOCK_TERMINAL_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

struct terminal {
	int fd;		  /* -1: there is none */
	bool is_shared;	  /* other processes of our group may use it */
	bool is_lent;	  /* to the command */
	bool passed_stop; /* the command's next stop is our doing */
	bool is_held; /* it stays stopped until a pending signal is forwarded */
	int denial;   /* a SIGTTIN or SIGTTOU that is not yet handled, or 0 */
	uint64_t denied_ms;
};

/* A descriptor of the terminal that stays open, or -1. */
int terminal_find(void);

/* Adds the signals for terminal_on_signal() to `set`; the caller blocks them.
 */
void terminal_begin(struct terminal *t, int fd, bool is_worker, sigset_t *set);
/* In the command's process, before it is executed. */
void terminal_enter(const struct terminal *t);
void terminal_reclaim(struct terminal *t, pid_t command);

/* The command has stopped, continued or exited, with that status of waitpid().
 */
void terminal_on_status(struct terminal *t, pid_t command, int status);
/* See reaper_take_denial(). Call it again soon while `denial` is set. */
void terminal_on_denial(struct terminal *t, pid_t command, int sig);
/* We have received a signal. False: it is for the caller to forward. */
bool terminal_on_signal(struct terminal *t, pid_t command,
			const siginfo_t *info);

/* Whether it is a ^C or ^\ that we were started to ignore, as after "&". */
bool terminal_is_ignored(const siginfo_t *info);

/* Dies of `sig` if it may have come from the keyboard. Only then does a shell
 * end its script. */
void terminal_die_of(int sig);

#endif
