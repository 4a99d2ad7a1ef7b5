/*
 * scripts.h - a server's Lua scripts, as the rest of the server sees them; see
 * kv-lua(7).
 *
 * Threads: one at a time for all loops, unless noted.
 */
#ifndef PROTO_RESP_SCRIPTS_H
#define PROTO_RESP_SCRIPTS_H

#include <stddef.h>

struct resp_shared;
struct scripts;

#define SCRIPT_TIMEOUT_MS 10000u

struct script_options {
	unsigned timeout_ms;  /* 0: SCRIPT_TIMEOUT_MS */
	unsigned election_ms; /* 0: the server is not in a cluster */
	void (*log)(void *arg, const char *line); /* may be NULL */
	void *log_arg;
};

struct script_stats {
	size_t cached, cache_bytes, lua_bytes;
};

/* 0 or KV_ENOMEM. Without this call the options are zero. */
int scripts_configure(struct resp_shared *shared,
		      const struct script_options *options);
void scripts_free(struct scripts *scripts); /* NULL is allowed */

struct script_stats scripts_stats(const struct resp_shared *shared);

/* Renews the time that scripts may take on the calling thread, which needs no
 * lock. On a thread that never calls it, only each script is limited. */
void scripts_end_iteration(void);

#endif
