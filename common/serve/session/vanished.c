/*
 * vanished.c - closes the connections of clients that acknowledge nothing.
 *
 * TCP keepalive finds only idle ones. TCP_USER_TIMEOUT would also disconnect a
 * client that is alive and does not read.
 */
#include "serve/session/session.h"

#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#define TICK_MS 5000u
#define SILENCE_MS 65000u /* about as long as keepalive takes */
#define TRIES 7u	  /* at least 25 s of retransmissions */

static void check(struct session *s)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);
	int fd, unacknowledged;

	if (uv_fileno(&s->transport.io.handle, &fd) != 0 ||
	    ioctl(fd, SIOCOUTQ, &unacknowledged) != 0 || unacknowledged == 0)
		session_delist(s, SESSIONS_UNACKED);
	else if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
		 info.tcpi_last_ack_recv >= SILENCE_MS &&
		 (unsigned)info.tcpi_retransmits + info.tcpi_probes >= TRIES)
		session_close(s);
}

static void on_tick(uv_timer_t *timer)
{
	struct hub *hub = timer->data;
	struct session_list *list = &hub->sessions.lists[SESSIONS_UNACKED];
	struct session *s, *next;

	for (s = TAILQ_FIRST(list); s != NULL; s = next) {
		next = TAILQ_NEXT(s, links[SESSIONS_UNACKED]);
		check(s);
	}
	if (TAILQ_EMPTY(list))
		uv_timer_stop(timer);
}

void vanished_watch(struct session *s)
{
	uv_timer_t *timer = &s->hub->sessions.unacked;

	session_enlist(s, SESSIONS_UNACKED);
	if (!uv_is_active((uv_handle_t *)timer))
		uv_timer_start(timer, on_tick, TICK_MS, TICK_MS);
}
