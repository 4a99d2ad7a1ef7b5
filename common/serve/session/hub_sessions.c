/*
 * hub_sessions.c - see hub_sessions.h. A session leaves `all` only when its
 * handle is closed, so that walking the list may close what it meets.
 */
#include "serve/session/hub_sessions.h"

#include "proto/resp/channels.h"
#include "proto/resp/resp.h"
#include "serve/loop/late.h"
#include "serve/loop/threads.h"
#include "serve/node/node.h"
#include "serve/session/blocked.h"
#include "serve/session/excess.h"
#include "serve/session/follower.h"
#include "serve/session/pubsub.h"
#include "serve/session/request_log.h"
#include "serve/session/revocation.h"
#include "serve/session/session.h"
#include "serve/session/tracking.h"
#include "store/store.h"

#include <stdio.h>

static void fail_waiting(struct hub *hub, struct reply_gate reached,
			 const struct reply_failure *wrote,
			 const struct reply_failure *other)
{
	struct session *s;

	TAILQ_FOREACH (s, &hub->sessions.all, all) {
		if (session_closes_for(s, other->code))
			reply_queue_withhold_reads(&s->pipeline.queue,
						   &reached);
		if (s->pipeline.protocol != NULL)
			reply_queue_fail(&s->pipeline.queue, &reached, wrote,
					 other,
					 s->pipeline.protocol->write_error);
		follower_cut(s->follower);
		if (s->cache != NULL)
			tracking_forget_writes(s);
	}
}

static void send_dirty(struct hub *hub)
{
	struct session *s;

	hub->sessions.nput_off = 0;
	while ((s = TAILQ_FIRST(&hub->sessions.lists[SESSIONS_DIRTY])) !=
	       NULL) {
		session_delist(s, SESSIONS_DIRTY);
		session_release(s);
	}
}

/* Empties the list, calling `fn` for each. One that puts itself back is not
 * visited again. */
static inline void visit(struct hub *hub, enum session_list_id id,
			 void (*fn)(struct session *s))
{
	struct session_list list = TAILQ_HEAD_INITIALIZER(list);
	struct session *s;

	TAILQ_CONCAT(&list, &hub->sessions.lists[id], links[id]);
	while ((s = TAILQ_FIRST(&list)) != NULL) {
		TAILQ_REMOVE(&list, s, links[id]);
		s->links[id].tqe_prev = NULL;
		fn(s);
	}
}

/* Sends the replies that may leave, and resumes stalled sessions. */
static void advance(struct hub *hub)
{
	hub->sessions.progress = false;
	if (!TAILQ_EMPTY(&hub->sessions.lists[SESSIONS_OWED]))
		timings_tick(&hub->timings);
	visit(hub, SESSIONS_OWED, session_release);
	visit(hub, SESSIONS_STALLED, session_pump);
}

void hub_committed(struct hub *hub)
{
	char text[ERR_TEXT_MAX], unknown[ERR_TEXT_MAX];
	struct reply_failure wrote = {KV_EUNKNOWN, unknown};
	struct reply_failure other = {KV_EREADONLY, text};
	const char *why;
	bool failed;

	hub_enter(hub);
	failed = hub->store != NULL && store_failed(hub->store, &why) != 0;
	if (failed) {
		const struct reply_gate reached = hub_reached(hub);

		outbox_drop(&hub->threads->outbox, &reached);
		snprintf(text, sizeof(text), "the store is read-only: %s", why);
		/* Some of it may be on the disk. */
		snprintf(unknown, sizeof(unknown),
			 "the write may or may not have been applied: %s", why);
	}
	hub_leave(hub);
	if (failed)
		fail_waiting(hub, hub_reached(hub), &wrote, &other);
	hub->subscribers.due = true;
	advance(hub);
}

/* Takes what others have left here. */
static enum hub_order take_news(struct hub *hub, struct buf *arrivals)
{
	struct mailbox *mailbox = &hub->mailbox;
	enum hub_order order;
	struct session *s;

	hub_enter(hub);
	order = mailbox->order;
	*arrivals = mailbox->arrivals;
	buf_init(&mailbox->arrivals);
	if (mailbox->condemns)
		TAILQ_FOREACH (s, &hub->sessions.all, all)
			if (s->seen.condemned && !s->doomed)
				session_doom(s);
	mailbox->condemns = false;
	late_take(hub);
	blocked_refill(hub);
	hub_leave(hub);
	return order;
}

/* A search may wait minutes for its index. */
static void cancel_paused_read(struct session *s)
{
	struct pending *w;

	hub_enter(s->hub);
	w = session_pending(s);
	if (w != NULL && w->progress.paused && !w->order.writes)
		pending_finish(w, &(struct reply){
					  .code = KV_EUNAVAILABLE,
					  .message = "the server is stopping"});
	hub_leave(s->hub);
}

static void drain(struct hub *hub)
{
	struct session *s;

	hub->draining = true;
	TAILQ_FOREACH (s, &hub->sessions.all, all) {
		if (!pipeline_is_peer(&s->pipeline))
			session_finish(s);
		cancel_paused_read(s);
	}
}

static void on_wake(uv_async_t *async)
{
	struct hub *hub = async->data;
	struct buf news;
	enum hub_order order = take_news(hub, &news);
	const struct hub_arrival *arrivals = (const void *)news.data;

	for (size_t i = 0; i < news.len / sizeof(*arrivals); i++)
		session_adopt(hub, arrivals[i]);
	buf_release(&news);
	sessions_resume(hub);
	hub_committed(hub);
	if (order >= HUB_DRAIN && !hub->draining)
		drain(hub);
	if (order >= HUB_CLOSE)
		hub_close_all(hub);
}

static void doom(struct hub *hub, uint64_t id)
{
	struct session *s;

	TAILQ_FOREACH (s, &hub->sessions.all, all)
		if (s->id == id)
			session_doom(s);
}

bool hub_turn(struct hub *hub)
{
	bool work;

	revocation_turn(hub);
	admin_log_turn(hub);
	work = blocked_turn(hub) || hub->sessions.progress ||
	       !TAILQ_EMPTY(&hub->sessions.lists[SESSIONS_DIRTY]);
	pubsub_turn(hub);
	if (hub->tracker != NULL)
		tracking_turn(hub);
	send_dirty(hub);
	if (hub->timings.nwhich != 0)
		timings_tick(&hub->timings);
	if (hub->sessions.progress)
		advance(hub);
	followers_turn(hub);
	if (hub->node != NULL && hub->coord->exec.due)
		uv_async_send(&hub->mailbox.wake);
	return work;
}

bool hub_is_drained(const struct hub *hub)
{
	const struct session *s;

	TAILQ_FOREACH (s, &hub->sessions.all, all)
		if (!pipeline_is_peer(&s->pipeline) ||
		    s->pipeline.queue.count != 0)
			return false;
	return true;
}

void hub_close_all(struct hub *hub)
{
	struct session *s;

	TAILQ_FOREACH (s, &hub->sessions.all, all)
		session_close(s);
}

static bool speaks_resp(const struct session *s)
{
	return s->pipeline.protocol == &protocol_resp &&
	       s->pipeline.own != NULL;
}

/* A connection that only reads stale data is served well enough. One that gets
 * keyspace notifications has a longer patience: see follower.c. */
static bool has_to_move(const struct session *s, enum isolation whom)
{
	bool subscribed = inbox_count(s->inbox) != 0;

	if (!speaks_resp(s))
		return false;
	if (whom == ISOLATE_SUBSCRIBERS)
		return subscribed && s->follower == NULL;
	return subscribed ||
	       (!resp_is_readonly(s->pipeline.own) &&
		(whom == ISOLATE_ALL || s->pipeline.queue.count != 0));
}

static void isolated(struct hub *hub, enum isolation whom)
{
	struct session *s;

	TAILQ_FOREACH (s, &hub->sessions.all, all) {
		if (s->state == SESSION_OPEN && has_to_move(s, whom))
			session_finish(s);
		else if (speaks_resp(s) && s->pipeline.queue.count != 0)
			resp_set_stranded(s->pipeline.own, true);
	}
	/* Sentinel clients have left by now, but cluster clients reconnect. */
	if (whom == ISOLATE_ACTIVE)
		resp_strand_all(hub->parser->resp);
}

/* A Sentinel disconnects the clients of a server whose role has changed.
 * StackExchange.Redis relies on that to learn the new roles. */
static void leader_changed(struct hub *hub)
{
	bool leads = node_is_leader(hub->node);
	bool disconnects = leads != hub->leads &&
			   hub->place.sentinel_port != 0 &&
			   node_has_sentinels(hub->node);
	struct session *s;

	hub->leads = leads;
	TAILQ_FOREACH (s, &hub->sessions.all, all) {
		if (!speaks_resp(s))
			continue;
		resp_set_stranded(s->pipeline.own, false);
		if (disconnects && !resp_is_sentinel(s->pipeline.own))
			session_finish(s);
	}
	blocked_start_over(hub);
	resp_leader_changed(hub->parser->resp, leads);
}

static void init(struct hub *hub)
{
	clients_init(hub);
	excess_init(hub);
	hub->timings.slow_end = slow_end;
	hub->timings.slowest = slowest_end;
}

const struct hub_ops hub_session_ops = {
	.init = init,
	.woken = on_wake,
	.fail_waiting = fail_waiting,
	.doom = doom,
	.ticket = blocked_ticket,
	.isolated = isolated,
	.leader_changed = leader_changed,
};
