/*
 * sim_wrap.h - the seam between a server and the simulator.
 *
 * A simulated node is the code of serve/, unchanged. Programs that use the
 * simulator are linked with ld --wrap for each function that is defined with
 * WRAP(); the Makefile finds them. A server that starts to use another libuv
 * function, thread or source of time needs a replacement for it here.
 *
 *	sim_loop.c	libuv's loop, timers and thread pool; worker threads
 *	sim_socket.c	libuv's streams; dialling
 *	sim_host.c	clocks, random numbers, the cluster secret
 */
#ifndef CHECK_SIM_WRAP_H
#define CHECK_SIM_WRAP_H

#include "check/sim/sim_impl.h"

/* Defines the replacement of a function, with the type of the original. */
#define WRAP(type, name, ...)                      \
	typeof(name) __real_##name, __wrap_##name; \
	type __wrap_##name(__VA_ARGS__)

/* uv_handle_t.flags */
enum { HANDLE_ACTIVE = 1, HANDLE_CLOSING = 2 };

/* sim_loop.c */
void sim_handle_init(uv_loop_t *loop, void *handle, uv_handle_type type);

/* sim_socket.c: passes the input of the current node's sockets to it. */
void sim_sockets_poll(void);

#endif
