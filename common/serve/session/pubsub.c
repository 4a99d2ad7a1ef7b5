/*
 * pubsub.c - see pubsub.h.
 */
#include "serve/session/pubsub.h"

#include "proto/resp/channels.h"
#include "proto/resp/resp.h"
#include "serve/loop/threads.h"
#include "serve/node/node.h"

/* Subscribers that messages are delivered to in one go. */
#define DELIVER_MAX 65536u

/* Bytes of messages in one connection's output, and written in one turn. */
#define OUTPUT_MAX BUDGET_FREE
#define TURN_MAX ((size_t)4 << 20)

static void release(struct hub *hub)
{
	struct outbox *outbox = &hub->threads->outbox;
	const struct reply_gate reached = hub_reached(hub);
	bool was_full = outbox->bytes >= hub->options.max_waiting;
	struct slice batch;
	size_t work = 0;

	while ((batch = outbox_peek(outbox, &reached)).len != 0) {
		if (work >= DELIVER_MAX) {
			uv_async_send(&hub->mailbox.wake);
			break;
		}
		if (!coord_publish(hub->coord, batch))
			break;
		work += channels_deliver(resp_channels(hub->parser->resp),
					 batch);
		if (hub->node != NULL)
			node_publish(hub->node, batch);
		outbox_pop(outbox);
	}
	if (was_full && work != 0)
		threads_wake(hub->threads);
}

const struct reply *pubsub_post(struct hub *hub, const struct reply *reply,
				struct reply *raised)
{
	struct reply_gate gate = {reply->after, reply->confirm, true};
	bool ran = reply->op == OP_COMMAND && reply->code == 0;
	bool alone = hub->threads->outbox.first == NULL;

	if (ran && !outbox_post(&hub->threads->outbox,
				buf_slice(hub->published), &gate))
		channels_break(resp_channels(hub->parser->resp));
	buf_clear(hub->published);
	buf_trim(hub->published, BUFFERS_KEEP);
	if (!ran)
		return reply;
	if (alone)
		release(hub);
	*raised = *reply;
	raised->after = gate.after;
	raised->confirm = gate.confirm;
	return raised;
}

static void write_messages(struct session *s, size_t max, struct buf *out)
{
	inbox_write(s->inbox, users_rights(s->hub->users, &s->login), max, out);
}

void pubsub_flush(struct session *s)
{
	if (s->inbox->overflowed) /* it is closed in this iteration */
		return;
	write_messages(s, SIZE_MAX, &s->hub->buffers.scratch);
	session_push(s);
}

/* Messages must not overtake the confirmation of a subscription. */
static bool takes_messages(const struct session *s)
{
	size_t owed = s->pipeline.queue.count;

	return (owed == 0 || (owed == 1 && s->pipeline.stall == STALL_BLOCK)) &&
	       transport_unsent(&s->transport) < OUTPUT_MAX;
}

/* Returns the bytes written. */
static size_t serve(struct session *s)
{
	struct buf *out = &s->transport.out;
	size_t mark = out->len;

	if (s->inbox->overflowed)
		session_doom(s);
	if (s->state != SESSION_OPEN || s->doomed) {
		inbox_clear(s->inbox);
		return 0;
	}
	/* One message may be large. */
	if (!session_may_reply(s) && s->inbox->backlog > BUDGET_REPLY_SMALL) {
		budget_await(s->hub->budget);
		write_messages(s, 0, out);
		return 0;
	}
	write_messages(s, takes_messages(s) ? OUTPUT_MAX : 0, out);
	if (out->len != mark)
		session_enlist(s, SESSIONS_DIRTY);
	return out->len - mark;
}

void pubsub_turn(struct hub *hub)
{
	struct inbox_list *list = hub->inboxes;
	size_t written = 0;

	/* Left by a transaction whose reply the coordinator has withheld. */
	if (hub->published->len != 0)
		buf_clear(hub->published);
	if (hub->threads->outbox.bytes == 0 && list->count == 0)
		return;
	hub_enter(hub);
	release(hub);
	for (size_t n = list->count; n != 0 && written < TURN_MAX; n--)
		written += serve(TAILQ_FIRST(&list->ready)->owner);
	if (written != 0 && list->count != 0)
		uv_async_send(&hub->mailbox.wake);
	hub_leave(hub);
}
