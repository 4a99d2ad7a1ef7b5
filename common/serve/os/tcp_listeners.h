/*
 * tcp_listeners.h - the TCP sockets that a server listens on.
 */
#ifndef SERVE_TCP_LISTENERS_H
#define SERVE_TCP_LISTENERS_H

#include "serve/os/hosts.h"
#include "serve/os/listener.h"

/* The caller sets the first five members, and the rest to zeros. */
struct tcp_listeners {
	uv_loop_t *loop;
	listener_fn *fn;
	void *arg;
	hosts_log_fn *log;
	void *log_arg;

	struct listener list[2 * INET_LIST_MAX + 1];
	size_t count;
	/* A split wildcard, whose new addresses the timer adds; or NULL. */
	const struct hosts *late_hosts;
	uint16_t late_port;
	uv_timer_t timer;
};

/* Listens on the hosts, unless they are NULL, and takes over the listening
 * socket `given`, unless it is 0. The hosts must outlive `t`. */
int tcp_listeners_add(struct tcp_listeners *t, const struct hosts *hosts,
		      uint16_t port, int given);

/* As listener_close(). */
void tcp_listeners_close(struct tcp_listeners *t);

#endif
