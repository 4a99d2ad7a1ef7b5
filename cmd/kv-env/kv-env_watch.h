/*
 * kv-env_watch.h - restarts a command when its variables change.
 */
#ifndef CMD_KV_ENV_WATCH_H
#define CMD_KV_ENV_WATCH_H

#include "cli/env/environment.h"

struct supervision {
	struct environment *environment; /* has been read */
	int (*read)(void *arg);		 /* reads it again */
	void *arg;
	char *const *command;
	unsigned interval_ms; /* between two reads */
	unsigned grace_ms;    /* between SIGTERM and SIGKILL */
};

/* Returns the exit status when the command has ended for another reason. */
int supervise(const struct supervision *s);

#endif
