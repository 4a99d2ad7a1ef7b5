/*
 * holder.h - runs a command under a lock, or for each job of a queue. It is the
 * work of kv-lock, kv-queue and kv-cache.
 */
#ifndef CLI_LOCK_HOLDER_H
#define CLI_LOCK_HOLDER_H

#include "cli/lock/parts.h"
#include "cli/options.h"

struct holder {
	struct kv_options where;
	struct client_lock lock; /* with a name, or with `queue` */
	struct client_queue queue;
	struct each each;
	char **argv;	  /* the command */
	char **main_argv; /* of this program */
	uint64_t wait_ms;
	uint64_t hold_ms; /* nobody else gets the lock sooner after its grant */
	unsigned slots;	  /* how many holders it tolerates */
	struct buf seat;  /* for lock.name, if that is more than one */
	unsigned refused; /* the exit status if the lock was not acquired */
	uint64_t backoff_ms, backoff_max_ms; /* of a worker; 0: the default */
	bool quiet; /* do not report that the lock is held */
	bool no_wait;
	bool keeps_env, foreground;
	/* For a program that does more with the lock than run_command(), and
	 * whose command is not told about it. Returns the exit status. */
	int (*use)(struct holder *h, kv *db, const struct guard *guard,
		   struct command *command);
};

void holder_init(struct holder *h, char **main_argv);

/* Adds the options of a lock, or those of "kv-queue work". */
void holder_add_options(struct options *o, struct holder *h, bool is_queue);

/* 0 or KV_E... with err_text(). */
int holder_check_options(struct holder *h);

/* Parses the argument of --backoff. Errors as above. */
int holder_set_backoff(struct holder *h, const char *text);

/* These return the exit status. */
int holder_run(struct holder *h);
int holder_end_hold(struct holder *h);

#endif
