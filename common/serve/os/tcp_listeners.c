/*
 * tcp_listeners.c - see tcp_listeners.h.
 */
#include "serve/os/tcp_listeners.h"

#include "base/err.h"

#include <stdcountof.h>
#include <unistd.h>

#define LATE_MS 1000u

static int adopt_sockets(struct tcp_listeners *t, const struct host_sockets *s)
{
	int r = 0;

	for (size_t i = 0; i < s->count; i++) {
		if (r == 0 && t->count == countof(t->list))
			r = err_set(KV_ETOOBIG, "too many addresses");
		if (r == 0)
			r = listener_open_tcp(&t->list[t->count++], t->loop,
					      s->fds[i], t->fn, t->arg);
		else
			close(s->fds[i]);
	}
	return r;
}

/* A wildcard would have covered the addresses that come later. */
static void add_late(uv_timer_t *timer)
{
	struct tcp_listeners *t = timer->data;
	struct host_sockets sockets;

	hosts_listen_late(t->late_hosts, t->late_port, &sockets);
	if (adopt_sockets(t, &sockets) == 0)
		return;
	log_printf(t->log, t->log_arg,
		   "warning: not listening on new addresses: %s", err_text());
	uv_timer_stop(timer);
}

int tcp_listeners_add(struct tcp_listeners *t, const struct hosts *hosts,
		      uint16_t port, int given)
{
	struct host_sockets sockets = {0};
	int r = 0;

	if (hosts != NULL)
		r = hosts_listen(hosts, port, t->log, t->log_arg, &sockets);
	if (r != 0)
		return r;
	if (given != 0)
		sockets.fds[sockets.count++] = given;
	if (hosts != NULL && hosts->split_family != 0 &&
	    t->late_hosts == NULL) {
		t->late_hosts = hosts;
		t->late_port = port;
		uv_timer_init(t->loop, &t->timer);
		t->timer.data = t;
		uv_timer_start(&t->timer, add_late, LATE_MS, LATE_MS);
	}
	return adopt_sockets(t, &sockets);
}

void tcp_listeners_close(struct tcp_listeners *t)
{
	for (size_t i = 0; i < t->count; i++)
		listener_close(&t->list[i]);
	if (t->late_hosts != NULL)
		uv_close((uv_handle_t *)&t->timer, NULL);
	t->late_hosts = NULL;
}
