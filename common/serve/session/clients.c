/*
 * clients.c - see struct resp_host_ops. Commands run inside the gate; what can
 * be told of a connection then is what its session shows.
 */
#include "base/clock.h"
#include "proto/resp/resp.h"
#include "serve/loop/threads.h"
#include "serve/loop/users.h"
#include "serve/node/node.h"
#include "serve/session/blocked.h"
#include "serve/session/tracking.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define seen_of(s, field) \
	atomic_load_explicit(&(s)->seen.field, memory_order_relaxed)

static const char *user_of(struct session *s)
{
	const struct rights *rights = users_rights(s->hub->users, &s->login);

	return rights != NULL && rights->text.len != 0 ? rights->name : NULL;
}

static void tell(struct session *s, uint64_t now, resp_client_fn *fn, void *arg)
{
	const struct transport *t = &s->transport;
	const char *ends = t->ends != NULL ? t->ends : "?:0\0?:0";
	uint64_t heard_ms =
		atomic_load_explicit(&t->heard_ms, memory_order_relaxed);
	struct resp_client client = {
		.id = s->id,
		.address = ends,
		.local = ends + strlen(ends) + 1,
		.fd = t->fd,
		.is_unix = t->origin == TRANSPORT_UNIX,
		.is_blocked = blocked_is_waiting(s),
		/* Each loop has a clock of its own. */
		.age_ms = now > t->began_ms ? now - t->began_ms : 0,
		.idle_ms = now > heard_ms ? now - heard_ms : 0,
		.input = seen_of(s, input),
		.input_free = seen_of(s, input_free),
		.output = seen_of(s, output),
		.replies = seen_of(s, replies),
		.conn = s->pipeline.protocol == &protocol_resp ? s->pipeline.own
							       : NULL,
		.user = user_of(s),
	};

	fn(arg, &client);
}

static void each_client(void *host, resp_client_fn *fn, void *arg)
{
	struct hub *hub = host;
	uint64_t now = uv_now(hub->loop);
	struct session *s;

	TAILQ_FOREACH (s, &hub->sessions.all, all) {
		if (session_is_closing(s) || s->doomed || s->seen.is_excess)
			continue;
		session_show(s);
		tell(s, now, fn, arg);
	}
	for (unsigned i = 0; i < hub->threads->n; i++) {
		struct hub *other = threads_hub(hub->threads, i);

		if (other == hub)
			continue;
		TAILQ_FOREACH (s, &other->sessions.all, all)
			if (!s->seen.condemned && !s->seen.is_excess)
				tell(s, now, fn, arg);
	}
}

static void kill_client(void *host, uint64_t id)
{
	struct hub *hub = host;
	struct session *s;

	hub->ops->doom(hub, id);
	for (unsigned i = 0; i < hub->threads->n; i++) {
		struct hub *other = threads_hub(hub->threads, i);

		if (other == hub)
			continue;
		TAILQ_FOREACH (s, &other->sessions.all, all) {
			if (s->id != id || s->seen.condemned)
				continue;
			s->seen.condemned = other->mailbox.condemns = true;
			uv_async_send(&other->mailbox.wake);
		}
	}
}

static bool unblock(void *host, uint64_t id, bool with_error)
{
	const struct threads *threads = ((struct hub *)host)->threads;
	struct session *s;

	for (unsigned i = 0; i < threads->n; i++)
		TAILQ_FOREACH (s, &threads_hub(threads, i)->sessions.all, all)
			if (s->id == id && blocked_is_waiting(s)) {
				blocked_end_soon(s, with_error
							    ? UNBLOCK_ERROR
							    : UNBLOCK_TIMEOUT);
				return true;
			}
	return false;
}

static void facts(void *host, struct resp_server_facts *out)
{
	const struct hub *hub = host;
	const struct hub_place *place = &hub->place;
	struct hub_counts counts = threads_counts(hub->threads);

	*out = (struct resp_server_facts){
		.up_ms = clock_monotonic_ms() - place->started_ms,
		.clients = counts.sessions,
		.clients_max = hub->options.max_clients,
		.blocked = blocked_count(hub->threads->blocked),
		.accepted = counts.accepted,
		.refused = counts.refused,
		.requests = counts.requests,
		.threads = hub->threads->n,
		.port = place->port,
		.sentinel_port = place->sentinel_port,
		.host = place->host,
		.socket = place->socket,
		.dir = place->dir,
		.memory = hub->memory,
	};
	for (unsigned i = 0; i < hub->threads->n; i++) {
		out->received += threads_hub(hub->threads, i)->received;
		out->sent += threads_hub(hub->threads, i)->sent;
		out->tracked_keys +=
			threads_hub(hub->threads, i)->tracked.nkeys;
		out->tracked_items +=
			threads_hub(hub->threads, i)->tracked.nentries;
	}
	threads_longest(hub->threads, &out->loop_max_ms, &out->loop_recent_ms);
	if (hub->node != NULL)
		node_facts(hub->node, &out->cluster);
}

static uint64_t calls(void *host, unsigned kind, uint64_t *ns)
{
	struct histogram_sum sum =
		threads_requests(((struct hub *)host)->threads, kind);

	*ns = sum.ns;
	return sum.count;
}

static int newest_first(const void *x, const void *y)
{
	const struct slow_entry *a = x, *b = y;

	return (a->id < b->id) - (a->id > b->id);
}

static void each_slow(void *host, resp_slow_fn *fn, void *arg)
{
	struct slow_entry list[SLOWEST_MAX];
	uint64_t now = clock_monotonic_ns();
	uint64_t zero_ms = clock_wall_ms() - now / 1000000;
	size_t n = slowest_read(&((struct hub *)host)->threads->slowest, now,
				list);
	const char *protocol;

	qsort(list, n, sizeof(*list), newest_first);
	for (const struct slow_entry *e = list; e < list + n; e++)
		fn(arg, &(struct resp_slow){
				.id = e->id,
				.ended_ms = zero_ms + e->ended_ns / 1000000,
				.took_us = e->took_ns / 1000,
				.name = request_kind_name(e->kind, &protocol),
				.key = slice_of(e->key.bytes, e->key.len),
				.client = e->client,
			});
}

static void clear_slow(void *host)
{
	slowest_clear(&((struct hub *)host)->threads->slowest);
}

static bool has_port(const char *address)
{
	return strchr(address, ':') != NULL &&
	       address[strlen(address) - 1] != ']';
}

static void local_address(void *host, uint64_t id, char *text, size_t size)
{
	const struct hub *hub = host;
	const char *name = hub->place.announce;
	const struct session *s;

	if (name != NULL && has_port(name))
		snprintf(text, size, "%s", name);
	else
		snprintf(text, size, "%s:%u", name != NULL ? name : "127.0.0.1",
			 hub->place.port);
	if (name != NULL)
		return;
	TAILQ_FOREACH (s, &hub->sessions.all, all) {
		const char *ends = s->transport.ends;

		if (s->id != id || ends == NULL ||
		    s->transport.origin == TRANSPORT_UNIX)
			continue;
		ends += strlen(ends) + 1;
		if (hub->place.sentinel_port == 0)
			snprintf(text, size, "%s", ends);
		else
			snprintf(text, size, "%.*s:%u",
				 (int)(strrchr(ends, ':') - ends), ends,
				 hub->place.port);
	}
}

static int prepare_tracking(void *host)
{
	return tracking_open(host);
}

static void note_sentinel(void *host)
{
	node_note_sentinel(((struct hub *)host)->node);
}

static enum login_result login(void *host, struct login *login,
			       struct slice name, struct slice token,
			       const struct rights **rights)
{
	struct users *users = ((struct hub *)host)->users;

	if (users == NULL)
		return LOGIN_NOT_ASKED;
	if (!users_login(users, login, "RESP", name, token))
		return LOGIN_WRONG;
	*rights = users_rights(users, login);
	return LOGIN_DONE;
}

void clients_init(struct hub *hub)
{
	static const struct resp_host_ops ops = {
		.clients = each_client,
		.kill = kill_client,
		.unblock = unblock,
		.facts = facts,
		.calls = calls,
		.each_slow = each_slow,
		.clear_slow = clear_slow,
		.local_address = local_address,
		.note_sentinel = note_sentinel,
		.prepare_tracking = prepare_tracking,
		.login = login,
	};

	resp_shared_set_host(hub->parser->resp, &ops, hub);
}
