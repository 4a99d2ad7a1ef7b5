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
#include <stdint.h>
#include <sys/types.h>

#define REAPER_GRACE_MS 5000u

/* The command's process group, and who gets a forwarded signal. */
enum reaper_group {
	REAPER_CHILD,	  /* the caller's; only the command */
	REAPER_OWN_GROUP, /* its own; that group */
	/* The caller's; the command and its descendants in that group, unless
	 * the whole group got the signal. It takes one more process, which also
	 * ends the descendants if caller and reaper are both killed. */
	REAPER_SHARED_GROUP,
};

struct reaper_command {
	const char *name; /* for messages */
	/* Executes the command in the new process, where all signals are
	 * blocked. Returns an exit status if that fails. With REAPER_OWN_GROUP
	 * it shares the reaper's memory until then. */
	int (*exec)(void *arg);
	/* Called before that in the caller's child, to close descriptors that
	 * it must not hold. NULL: none. */
	void (*prepare)(void *arg);
	/* With REAPER_OWN_GROUP, or NULL. A reaper whose command has ended by
	 * itself and left no descendant stays, and calls this to wait for the
	 * next one. False: there is none. See reaper_resume(). */
	bool (*await_next)(void *arg);
	void *arg;
	enum reaper_group group;
	char **caller_argv; /* of main(); for REAPER_SHARED_GROUP */
	/* By lock_clock_ms(), in shared memory, and only ever raised. Enforced
	 * even if caller and reaper are stopped. NULL: none. */
	const _Atomic uint64_t *deadline_ms;
	/* The same, or NULL, for SIGTERM. A caller that may have been suspended
	 * with the command is then continued. */
	const _Atomic uint64_t *term_ms;
	/* Called in the reaper when no descendant is left, even if the caller
	 * has died. Not if the reaper is killed or fails. NULL: none. */
	void (*clean_up)(void *arg);
};

struct reaper {
	pid_t pid; /* the caller's child */
	struct reaper_shared *shared;
	const char *name;
	bool spares_daemons, has_keeper, may_stay;
	/* Set by reaper_poll(): */
	int status;	/* of the command, as from waitpid() */
	bool expired;	/* the deadline passed */
	bool overdue;	/* term_ms passed */
	bool suspended; /* and the command was stopped then */
	bool killed;	/* the reaper was killed; status says SIGKILL */
	bool is_idle;	/* after REAPER_DONE: it is in await_next() */
};

enum reaper_event {
	REAPER_IDLE,	/* wait for SIGCHLD */
	REAPER_CHANGED, /* the command stopped, continued or exited */
	/* After these two, all resources are released, unless it is idle: */
	REAPER_DONE,
	REAPER_FAILED, /* the command was not started: see err_text() */
};

/* 0, or KV_E... with err_text(). */
int reaper_start(struct reaper *rp, const struct reaper_command *command);
enum reaper_event reaper_poll(struct reaper *rp);

/* For an idle reaper, before its await_next() is made to return true. */
void reaper_resume(struct reaper *rp);
/* Ends a reaper that has no command. */
void reaper_dismiss(struct reaper *rp);

/* Records a signal that the caller received. SIGHUP, SIGINT, SIGQUIT and
 * SIGTERM interrupt the command, unless the caller ignores them (nohup). */
void reaper_note_signal(struct reaper *rp, int sig);
/* Also sends it on; see enum reaper_group. */
void reaper_forward_signal(struct reaper *rp, int sig);
/* The same, but does not repeat what an outer reaper sent to a shared group. */
void reaper_pass_signal(struct reaper *rp, const siginfo_t *info);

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
