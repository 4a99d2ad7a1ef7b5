/*
 * watch.h - follows changes, for kv-watch and kv-get.
 */
#ifndef CLI_WATCH_H
#define CLI_WATCH_H

#include "cli/out.h"
#include "cli/records.h"
#include "kv.h"

#include <signal.h>

struct follow_job {
	struct kv_follow what;
	uint64_t limit; /* ends after so many changes; 0: never */
	bool json;
	bool once; /* ends when it has caught up */
	bool times;
	bool one_key; /* the prefix is a whole key, and a NUL follows it */
	bool hides_database; /* as in struct printer */
	const char *state;   /* the file with the position, or NULL */
	/* Is run for the changes, which are its standard input; NULL: they are
	 * printed. */
	char *const *command;
};

/* Prints changes as they come, or has them handled. *status: that of the
 * command that ended it, or 0. A store in this process is closed before
 * anything is printed or handled. */
int follow_changes(const struct kv_options *where, const struct follow_job *job,
		   struct out *out, int *status);

/* ---- wait.c ---- */

/* Returns 0 when the key exists, or is missing at that time of the monotonic
 * clock. A store that is unavailable is tried until then. */
int wait_for_key(const struct kv_options *where, struct slice key,
		 uint64_t deadline_ms);
/* The same until is_met() returns 1 for a prefix, whose changes are awaited. It
 * may also return 0 or KV_E... KV_ECONDITION: it was not met in time. */
typedef int wait_test_fn(void *arg, kv *db);
int wait_for_prefix(const struct kv_options *where, struct slice prefix,
		    wait_test_fn *is_met, void *arg, uint64_t deadline_ms);

/* ---- handler.c ---- */

struct handler {
	char *const *argv; /* ends with NULL */
	int input;	   /* of the running command */
	sigset_t signals, mask;
	int asked; /* the signal that wants to end us, or 0 */
};

/* From now on a signal that would end us waits, until handler_release(), which
 * may not return then. */
void handler_hold(struct handler *h);
void handler_release(struct handler *h);

/* Runs the command with that file as its input. Returns its exit status, as a
 * shell has it. */
int handler_run(struct handler *h, int input);

/* ---- state.c ---- */

struct state {
	const char *path;
	char *target;	     /* the path without symbolic links */
	unsigned timeout_ms; /* for the command of a killed kv-get to end */
	struct buf prefix;   /* as it is written there */
	int fd;		     /* of the file, which is locked; -1: not open */
};

/* *position is what was saved, a text; or empty: nothing was. KV_ELOCKED:
 * another has the file; KV_EUSAGE: it is about other keys. */
int state_open(struct state *s, struct slice prefix, struct buf *position);
int state_save(struct state *s, struct slice cursor);
void state_close(struct state *s);

#endif
