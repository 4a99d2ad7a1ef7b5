/*
 * reaper.h - run a command so that all its descendants can be ended.
 *
 * The command's parent is a reaper process, a child subreaper that adopts every
 * orphan below it. What happens to the descendants depends on the outcome:
 *
 *   the command exits by itself         they keep running, unless there is a
 *                                         clean_up function: then as below
 *   it is interrupted, or dies of a     SIGTERM once it has exited, and SIGKILL
 *     signal                              REAPER_GRACE_MS later
 *   the caller or the reaper dies, or   SIGKILL
 *     the deadline passes
 *
 * The reaper holds copies of the caller's descriptors until it is done, so a
 * pipe or an open file description lock shows other processes when that is.
 *
 * The caller blocks SIGCHLD and the signals that it forwards, and calls
 * reaper_poll() after each. One command at a time, from the main thread.
 */
#ifndef CLIENT_REAPER_H
#define CLIENT_REAPER_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define REAPER_GRACE_MS 5000u

struct reaper_command {
	const char *name; /* for messages */
	/* Executes the command in the new process, where all signals are
	 * blocked. Returns an exit status if that fails. */
	int (*exec)(void *arg);
	void *arg;
	bool own_group;	  /* else it stays in the caller's process group */
	bool on_terminal; /* that own group may become the foreground group */
	/* By lock_clock_ms(), in shared memory, and only ever raised. Enforced
	 * even if caller and reaper are stopped. NULL: none. */
	const _Atomic uint64_t *deadline_ms;
	/* The same, or NULL. If the command is stopped then, it is terminated,
	 * and the caller is continued. */
	const _Atomic uint64_t *stopped_until_ms;
	/* Called in the reaper when no descendant is left, even if the caller
	 * has died. Not if the reaper is killed or fails. NULL: none. */
	void (*clean_up)(void *arg);
};

struct reaper {
	pid_t pid;
	struct reaper_shared *shared;
	const char *name;
	bool spares_daemons;
	/* Set by reaper_poll(): */
	pid_t command;
	int status;	/* of the command, as from waitpid() */
	int typed;	/* the signal of ^C or ^\, if its own group got one */
	bool expired;	/* the deadline passed */
	bool overslept; /* see stopped_until_ms */
	bool killed;	/* the reaper was killed; status says SIGKILL */
};

enum reaper_event {
	REAPER_IDLE,	/* wait for SIGCHLD */
	REAPER_CHANGED, /* the command stopped, continued or exited */
	/* After these two, all resources are released: */
	REAPER_DONE,
	REAPER_FAILED, /* the command was not started: see err_text() */
};

/* 0, or KV_E... with err_text(). */
int reaper_start(struct reaper *rp, const struct reaper_command *command);
enum reaper_event reaper_poll(struct reaper *rp);

/* Records a signal that the caller received. SIGHUP, SIGINT, SIGQUIT and
 * SIGTERM interrupt the command, unless the caller ignores them (nohup). */
void reaper_note_signal(struct reaper *rp, int sig);
/* Also sends it to the command, or to its group if it has its own. */
void reaper_forward_signal(struct reaper *rp, int sig);
/* Whether a terminal has sent it, and so also to a command in our group. */
bool reaper_group_has_signal(const siginfo_t *info);

/* SIGTTIN or SIGTTOU, if any process in the command's own group has been denied
 * the terminal since the last call; else 0. */
int reaper_take_denial(struct reaper *rp);

/* Send SIGTERM, or SIGKILL, to the command and all its descendants now. */
void reaper_terminate(struct reaper *rp);
void reaper_kill(struct reaper *rp);

/*
 * All of the above for a function: a child process exits with the result of
 * `run`, without flushing stdio. It gets the caller's signals, which stay
 * blocked in the caller afterwards. `clean_up`, unless NULL, is called when all
 * descendants have been ended, even if the caller was killed. Returns the
 * child's status, as from waitpid(). The caller must have no other threads.
 */
int reaper_run(const char *name, int (*run)(void *arg),
	       void (*clean_up)(void *arg), void *arg);

/* Returns the child's exit status, or dies of the signal that killed it. */
int reaper_exit_status(int status);

#endif
