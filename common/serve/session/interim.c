/*
 * interim.c - see interim.h.
 */
#include "serve/session/interim.h"

#include "base/clock.h"
#include "coord/replica.h"
#include "serve/node/node.h"

#define TICK_MS 100u

static void put(struct session *s, struct slice tag, bool lags)
{
	const struct reply reply = {.stage = REPLY_INTERIM,
				    .stale = lags,
				    .count = s->pipeline.interim.count};

	if (session_is_closing(s) || transport_unsent(&s->transport) != 0)
		return;
	s->pipeline.protocol->write_reply(&s->transport.out, &reply, tag, 0);
	if (!s->pipeline.pumping)
		session_enlist(s, SESSIONS_DIRTY);
}

void interim_send(struct session *s, const struct reply_slot *slot,
		  const struct reply *reply)
{
	if (s == NULL || s->pipeline.protocol->framed ||
	    !reply_slot_is_first(slot))
		return;
	s->pipeline.interim.count = reply->count;
	put(s, reply_slot_tag(slot), false);
}

static bool is_unanswered(const struct pipeline *p)
{
	return p->queue.answered == p->interim.answered &&
	       (p->queue.count != 0 || p->stall == STALL_PARSE ||
		p->stall >= STALL_REPLY);
}

static bool advances(const struct session *s, uint64_t now, uint64_t waited_ms)
{
	const struct hub *hub = s->hub;

	if (s->pipeline.stall == STALL_PARSE && hub->is_parsing)
		return true;
	return executor_advances(&hub->coord->exec, now) ||
	       (hub->node != NULL && node_is_slow(hub->node, now, waited_ms));
}

static void on_tick(uv_timer_t *timer)
{
	struct hub *hub = timer->data;
	struct session_list *list = &hub->sessions.lists[SESSIONS_PATIENT];
	uint64_t now = clock_monotonic_ms();
	struct session *s, *next;

	hub_enter(hub);
	for (s = TAILQ_FIRST(list); s != NULL; s = next) {
		uint64_t due_ms = s->pipeline.interim.due_ms;

		next = TAILQ_NEXT(s, links[SESSIONS_PATIENT]);
		if (!is_unanswered(&s->pipeline))
			session_delist(s, SESSIONS_PATIENT);
		else if (now >= due_ms && advances(s, now, now - due_ms))
			put(s, slice_of(NULL, 0),
			    hub->node != NULL &&
				    node_replica(hub->node)->is_bypassed);
	}
	hub_leave(hub);
	if (!TAILQ_EMPTY(list))
		uv_timer_start(timer, on_tick, TICK_MS, 0);
}

void interim_begin(struct session *s, const struct feed *feed)
{
	uv_timer_t *timer = &s->hub->sessions.interim;
	struct pipeline *p = &s->pipeline;

	if (p->queue.count != 0)
		return;
	/* A request that is put off has no slot to keep its ID. */
	if (!feed->request.wants_progress || feed->tag.len != 0) {
		session_delist(s, SESSIONS_PATIENT);
		return;
	}
	if (session_is_listed(s, SESSIONS_PATIENT) &&
	    p->interim.answered == p->queue.answered)
		return; /* it was put off */
	p->interim = (struct interim){
		.answered = p->queue.answered,
		.due_ms =
			clock_monotonic_ms() + feed->request.wait_ms + TICK_MS,
	};
	session_enlist(s, SESSIONS_PATIENT);
	if (!uv_is_active((uv_handle_t *)timer))
		uv_timer_start(timer, on_tick, TICK_MS, 0);
}
