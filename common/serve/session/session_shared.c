/*
 * session_shared.c - lookups that several event loops answer at once; see
 * session.h and gate.h.
 *
 * It takes only what needs none of the shared state of session.c: the session
 * owes no reply, and the reply needs no wait. The first request that is
 * otherwise stays in the input, for the exclusive path.
 */
#include "serve/session/session.h"

#include "coord/coord.h"
#include "exec/reader.h"
#include "serve/loop/threads.h"
#include "serve/session/blocked.h"
#include "txn/txn.h"

static bool may_share(const struct session *s)
{
	const struct pipeline *p = &s->pipeline;
	const struct hub *hub = s->hub;

	return p->queue.count == 0 && p->stall == STALL_NONE &&
	       hub->slow.limit_ns == 0 && !hub->draining &&
	       session_may_reply(s);
}

static bool answer(struct session *s, struct feed *feed)
{
	const struct protocol *protocol = s->pipeline.protocol;
	struct request *req = &feed->request;
	struct hub *hub = s->hub;
	struct reply reply;

	if (protocol->feed(s->pipeline.own, feed) != FEED_REQUEST)
		return false;
	if (feed->hints != NULL)
		store_reader_hint(hub->reader, hub->store, feed->hints,
				  feed->nhints, feed->hint_values);
	req->rights = feed->rights;
	hub_limit_reply(hub, req, false);
	req->progress = NULL;
	if (req->op == OP_COMMAND)
		req->out = &s->transport.out;
	if (!store_reader_execute(hub->reader, hub->store,
				  &hub->coord->exec.fetcher, req, &reply))
		return false;
	if (req->op != OP_COMMAND || reply.code != 0)
		protocol->write_reply(&s->transport.out, &reply, feed->tag,
				      feed->now_ms);
	if (protocol->settle != NULL)
		(void)protocol->settle(s->pipeline.own, feed);
	hub->counts.requests += feed->count;
	hub->shared_by =
		hub->shared_reads == 0 || hub->shared_by == s->id ? s->id : 0;
	hub->shared_reads += feed->count;
	timings_note(&hub->timings, feed);
	return true;
}

/* Inside the gate, with other readers. False: a request was not answered. */
static bool answer_ahead(struct session *s, struct feed *feed,
			 struct slice *input)
{
	const struct protocol *protocol = s->pipeline.protocol;
	struct hub *hub = s->hub;

	store_reader_hint(hub->reader, hub->store, NULL, 0, false);
	do {
		feed->input = *input;
		feed->used = 0;
		feed->hints = NULL;
		feed->kinds = NULL;
		if (!answer(s, feed))
			return false;
		input->data += feed->used;
		input->len -= feed->used;
	} while (protocol->ahead(s->pipeline.own) == AHEAD_LOOKUP &&
		 !session_is_full(s));
	return true;
}

bool session_handle_shared(struct session *s, struct feed *feed,
			   struct slice *input)
{
	const struct protocol *protocol = s->pipeline.protocol;
	struct hub *hub = s->hub;
	bool may, answered = false;

	if (!may_share(s))
		return false;
	gate_enter_shared(&hub->threads->gate, &hub->gate_reader);
	may = hub->mailbox.kept == UINT64_MAX &&
	      !store_readers_rest(&hub->coord->exec.fetcher) &&
	      !blocked_is_trying(hub->threads->blocked) &&
	      users_rights_known(hub->users, &s->login, &feed->rights) &&
	      (feed->rights == NULL || feed->rights->text.len != 0);
	if (may)
		answered = answer_ahead(s, feed, input);
	if (may && !answered) {
		if (protocol->repeat != NULL)
			protocol->repeat(s->pipeline.own);
		(void)protocol->pause(s->pipeline.own);
	}
	gate_leave_shared(&hub->gate_reader);
	return answered;
}
