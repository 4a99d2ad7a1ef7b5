/*
 * excess.c - see excess.h.
 */
#include "serve/session/excess.h"

#include "proto/resp/resp_write.h"
#include "serve/loop/threads.h"
#include "serve/metrics/http_session.h"
#include "serve/os/listener.h"
#include "tls/tls.h"

#include <stdio.h>
#include <sys/param.h>

/* Enough for a TLS handshake and a request from far away. */
#define WAIT_MS 2000u

/* How many wait at most, on all loops together. */
#define WAITING_MAX 128u
/* How many of those may use descriptors that are reserved for the store. */
#define BORROWED_MAX 16u

/* Enough to tell the protocols apart. */
#define PEEK_SIZE 16u

static void write_error(struct session *s, struct slice input)
{
	struct buf *out = &s->transport.out;
	char text[128];

	snprintf(text, sizeof(text),
		 "too many connections: the limit is %zu (--max-clients)",
		 s->hub->options.max_clients);
	if (http_sniff(input) == HTTP_YES)
		http_write_refusal(out, input, KV_EUNAVAILABLE, text);
	else if (input.len != 0 && session_sniff(input) == &protocol_resp)
		/* Redis client libraries compare the whole text. */
		resp_error(out, "ERR max number of clients reached");
	else
		protocol_json.write_error(out, KV_EUNAVAILABLE, text,
					  slice_of(NULL, 0));
	session_finish(s);
}

void excess_answer(struct session *s, struct slice input)
{
	if (http_sniff(input) != HTTP_UNDECIDED)
		write_error(s, input);
}

/* In a burst of connections, a request may have arrived but not been read. A
 * TLS handshake gets the JSON error, which kv's own clients display. */
static struct slice first_bytes(const struct transport *t, char room[PEEK_SIZE])
{
	ssize_t n;

	if (t->in.len != 0 || t->tls != NULL)
		return buf_slice(&t->in);
	n = recv(t->fd, room, PEEK_SIZE, MSG_PEEK | MSG_DONTWAIT);
	return slice_of(room,
			n > 0 && room[0] != TLS_FIRST_BYTE ? (size_t)n : 0);
}

void excess_close(struct session *s)
{
	const struct transport *t = &s->transport;
	char room[PEEK_SIZE];

	if (s->state == SESSION_OPEN &&
	    (t->tls == NULL || tls_is_ready(t->tls)))
		write_error(s, first_bytes(t, room));
	session_close(s);
}

static void on_timer(uv_timer_t *timer)
{
	struct hub *hub = timer->data;
	uint64_t now = uv_now(hub->loop);
	struct session *s;

	while ((s = TAILQ_FIRST(&hub->sessions.lists[SESSIONS_EXCESS])) !=
	       NULL) {
		uint64_t until = s->transport.began_ms + WAIT_MS;

		if (until > now) {
			uv_timer_start(timer, on_timer, until - now, 0);
			return;
		}
		excess_close(s);
	}
}

/* This loop's share of the limit. */
static size_t waiting_max(const struct hub *hub)
{
	size_t most = hub->sessions.connections_max;
	size_t spare =
		most - hub->options.max_clients + MIN(most / 8, BORROWED_MAX);

	return MIN(spare, WAITING_MAX) / hub->threads->n;
}

void excess_init(struct hub *hub)
{
	hub->sessions.connections_max = listener_connections_max();
}

void excess_begin(struct session *s)
{
	struct hub *hub = s->hub;
	struct session_list *list = &hub->sessions.lists[SESSIONS_EXCESS];
	size_t n = 0;

	if (session_is_closing(s))
		return;
	session_enlist(s, SESSIONS_EXCESS);
	if (!uv_is_active((uv_handle_t *)&hub->sessions.excess))
		uv_timer_start(&hub->sessions.excess, on_timer, WAIT_MS, 0);
	TAILQ_FOREACH (s, list, links[SESSIONS_EXCESS])
		n++;
	if (n > MAX(waiting_max(hub), 1))
		excess_close(TAILQ_FIRST(list));
}
