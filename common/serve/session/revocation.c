/*
 * revocation.c - see revocation.h.
 */
#include "serve/session/revocation.h"

#include "proto/resp/channels.h"
#include "serve/loop/threads.h"
#include "serve/session/blocked.h"

static void check_session(struct session *s)
{
	const struct rights *rights;

	if (s->state == SESSION_CLOSING || pipeline_is_peer(&s->pipeline))
		return;
	rights = users_rights(s->hub->users, &s->login);
	if (!s->login.has_changed || rights == NULL)
		return;
	s->login.has_changed = false;
	if (blocked_is_waiting(s))
		blocked_end_soon(s, UNBLOCK_RIGHTS);
	if (reply_queue_awaits(&s->pipeline.queue, OP_LOCK) ||
	    reply_queue_awaits(&s->pipeline.queue, OP_TAKE) ||
	    (rights->text.len == 0 && inbox_count(s->inbox) != 0))
		session_doom(s);
}

void revocation_turn(struct hub *hub)
{
	struct session *s;

	if (hub->users == NULL || hub->users_seen == users_reading(hub->users))
		return;
	hub_enter(hub);
	hub->users_seen = users_reading(hub->users);
	TAILQ_FOREACH (s, &hub->sessions.all, all)
		check_session(s);
	hub_leave(hub);
	threads_wake(hub->threads); /* the other loops may be asleep */
}
