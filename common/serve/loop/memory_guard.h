/*
 * memory_guard.h - the timer that keeps a server within its memory limit.
 *
 * Ten times a second it updates the budget, drops history under pressure, and
 * returns freed memory to the system. Refusals are made where memory is asked
 * for: see store/memory.h, base/arena.h and search/search.h.
 *
 * Threads: the first loop's.
 */
#ifndef SERVE_MEMORY_GUARD_H
#define SERVE_MEMORY_GUARD_H

#include "serve/loop/hub.h"

struct memory_guard {
	struct hub *hub;
	uv_timer_t timer;
	uint64_t trimmed_ms, trim_ns; /* the last trim, and what it took */
	bool refuses;		      /* as last logged */
	uint64_t logged_ms;
	void (*log)(void *arg, const char *line);
	void *log_arg;
};

/* hub->memory must be set. */
void memory_guard_start(struct memory_guard *g, struct hub *hub,
			void (*log)(void *arg, const char *line), void *arg);

/* It looks less often while the server is idle. */
void memory_guard_rest(struct memory_guard *g, bool rests);

/* The loop has to run once more. */
void memory_guard_stop(struct memory_guard *g);

/* Brings hub->memory up to date; true if new keys are refused. Inside the gate,
 * on any loop. */
bool memory_guard_update(const struct hub *hub);

#endif
