/*
 * on_demand.h - decides when a server that a client has started ends: when it
 * is idle, when an explicit kv-serve wants the store, when the rest of its unit
 * has ended, or when its socket was removed. It is for a solo server with one
 * event loop.
 */
#ifndef SERVE_ON_DEMAND_H
#define SERVE_ON_DEMAND_H

#include "serve/loop/hub.h"
#include "serve/os/listener.h"

struct on_demand {
	/* From the caller: */
	struct hub *hub;
	struct listener *listener; /* on a Unix socket */
	int dir;		   /* see dir_flags_open() */
	void (*stop)(void *arg);   /* gets the listener's argument */

	uv_timer_t timer;
	uint64_t idle_ms;
	uint64_t accepted; /* connections, as of the last tick */
	uint64_t due_ms;   /* the end of the idle time, or of the handover */
	uint64_t leaving_since_ms;
	unsigned ticks;
	bool leaving;
};

/* `open_ms`: how long it took to open the store. Close d->timer at the end. */
void on_demand_start(struct on_demand *d, uint64_t open_ms);

/* Calls d->stop later, after the requests and scans in flight. */
void on_demand_leave(struct on_demand *d);

#endif
