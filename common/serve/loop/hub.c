/*
 * hub.c - see hub.h.
 */
#include "serve/loop/hub.h"

#include "coord/coord.h"
#include "exec/reader.h"
#include "proto/resp/channels.h"
#include "proto/resp/resp.h"
#include "serve/loop/threads.h"

#include <assert.h>
#include <stdlib.h>

static void on_message(void *arg)
{
	struct hub *hub = arg;

	uv_async_send(&hub->mailbox.wake);
}

int hub_init(struct hub *hub, struct threads *threads, uv_loop_t *loop,
	     const struct hub_ops *ops)
{
	int r;

	*hub = (struct hub){
		.ops = ops,
		.loop = loop,
		.threads = threads,
		.budget = &threads->budget,
		.options = {.max_reply = SIZE_MAX,
			    .max_waiting = HUB_STORE_MAX},
		.mailbox.kept = UINT64_MAX,
	};
	reply_pool_init(&hub->pool);
	timings_init(&hub->timings);
	hub->pool.timings = &hub->timings;
	TAILQ_INIT(&hub->sessions.all);
	for (unsigned i = 0; i < SESSION_LISTS; i++)
		TAILQ_INIT(&hub->sessions.lists[i]);
	TAILQ_INIT(&hub->larges);
	STAILQ_INIT(&hub->mailbox.late);
	TAILQ_INIT(&hub->subscribers.list);
	TAILQ_INIT(&hub->subscribers.parked);
	hub->parser = parser_new();
	hub->buffers.read = malloc(BUFFERS_READ_SIZE);
	hub->reader = store_reader_new();
	if (hub->parser == NULL || hub->buffers.read == NULL ||
	    hub->reader == NULL) {
		hub_release(hub);
		return err_set(KV_ENOMEM, "out of memory");
	}
	hub->published = resp_published(hub->parser->resp);
	hub->inboxes = resp_inboxes(hub->parser->resp);
	hub->inboxes->wake = on_message;
	hub->inboxes->arg = hub;
	ops->init(hub);
	hub->mailbox.wake.data = hub;
	r = uv_async_init(loop, &hub->mailbox.wake, ops->woken);
	if (r != 0) {
		hub_release(hub);
		return err_sys(-r,
			       "cannot set up notifications between threads");
	}
	uv_timer_init(loop, &hub->sessions.patience);
	hub->sessions.patience.data = hub;
	uv_timer_init(loop, &hub->sessions.excess);
	hub->sessions.excess.data = hub;
	uv_timer_init(loop, &hub->sessions.interim);
	hub->sessions.interim.data = hub;
	uv_timer_init(loop, &hub->sessions.unacked);
	hub->sessions.unacked.data = hub;
	uv_timer_init(loop, &hub->subscribers.timer);
	hub->subscribers.timer.data = hub;
	uv_timer_init(loop, &hub->poll);
	hub->poll.data = hub;
	return 0;
}

void hub_detach(struct hub *hub)
{
	uv_close((uv_handle_t *)&hub->mailbox.wake, NULL);
	uv_close((uv_handle_t *)&hub->sessions.patience, NULL);
	uv_close((uv_handle_t *)&hub->sessions.excess, NULL);
	uv_close((uv_handle_t *)&hub->sessions.interim, NULL);
	uv_close((uv_handle_t *)&hub->sessions.unacked, NULL);
	uv_close((uv_handle_t *)&hub->subscribers.timer, NULL);
	uv_close((uv_handle_t *)&hub->poll, NULL);
}

void hub_release(struct hub *hub)
{
	assert(hub->counts.sessions == 0);
	parser_free(hub->parser);
	store_reader_free(hub->reader);
	free(hub->buffers.read);
	buf_release(&hub->mailbox.arrivals);
	buf_release(&hub->buffers.scratch);
	buf_release(&hub->buffers.command);
	buf_release(&hub->buffers.plain);
	while (hub->buffers.nspares != 0)
		buf_release(&hub->buffers.spares[--hub->buffers.nspares]);
	reply_pool_release(&hub->pool);
}

static void fail_lost(struct hub *hub)
{
	struct reply_failure failure = {hub->mailbox.lost_code,
					hub->mailbox.lost_why};
	/* A request that only read what was rolled back had no effect. */
	struct reply_failure full = {KV_EFULL, "the disk is full; try again"};

	hub->ops->fail_waiting(
		hub, (struct reply_gate){.after = hub->mailbox.kept}, &failure,
		failure.code == KV_EUNKNOWN ? &full : &failure);
	if (hub->mailbox.awaits > hub->mailbox.kept)
		hub->mailbox.awaits = hub->mailbox.kept;
	hub->mailbox.kept = UINT64_MAX;
	hub->sessions.progress = true;
}

void hub_enter(struct hub *hub)
{
	gate_enter(&hub->threads->gate);
	hub->view.inside = true;
	hub->coord->exec.loop = hub;
	if (hub->mailbox.kept != UINT64_MAX)
		fail_lost(hub);
}

static struct reply_gate now_reached(const struct hub *hub)
{
	return (struct reply_gate){
		.after = hub->coord->revealed,
		.confirm = hub->coord->confirmed,
	};
}

/* A node may be between two stores. */
static size_t now_waiting(const struct hub *hub)
{
	return hub->store != NULL ? store_waiting(hub->store) : 0;
}

static bool is_busy(const struct hub *hub, size_t waiting)
{
	return hub->coord->busy ||
	       (waiting >= hub->options.max_waiting && !hub->coord->forwards) ||
	       hub->threads->outbox.bytes >= hub->options.max_waiting;
}

/* The replies that long reads are building count towards the budget. */
static void count_long_replies(struct hub *hub)
{
	struct budget_claim *claim = &hub->threads->long_replies;
	struct long_txns *all = &hub->coord->exec.long_txns;
	struct budget *b = hub->budget;
	size_t others;

	budget_hold_replies(b, claim, long_txns_held(all));
	others = budget_replies(b) - claim->replies;
	all->room = others < b->max ? b->max - others : 0;
	if (!budget_has_room(b))
		budget_await(b);
}

void hub_leave(struct hub *hub)
{
	if (hub->coord->exec.due && hub->node == NULL) { /* see hub_turn() */
		hub->coord->exec.due = false;
		uv_async_send(&hub->mailbox.wake);
	}
	if (!TAILQ_EMPTY(&hub->coord->exec.long_txns.reads) ||
	    hub->threads->long_replies.replies != 0)
		count_long_replies(hub);
	hub->view.reached = now_reached(hub);
	hub->view.waiting = now_waiting(hub);
	hub->view.busy = is_busy(hub, hub->view.waiting);
	/* Sessions will stall for it. */
	if (hub->view.waiting >= hub->options.max_waiting)
		hub->mailbox.awaits = store_appended(hub->store);
	else if (hub->mailbox.awaits <= hub->view.reached.after)
		hub->mailbox.awaits = 0;
	hub->view.inside = false;
	gate_leave(&hub->threads->gate);
}

struct reply_gate hub_reached(const struct hub *hub)
{
	/* Where the gate is open nobody else moves the numbers. */
	return hub->view.inside || hub->threads->gate.open ? now_reached(hub)
							   : hub->view.reached;
}

static void on_poll(uv_timer_t *timer)
{
	on_message(timer->data);
}

void hub_poll(struct hub *hub)
{
	if (!uv_is_active((uv_handle_t *)&hub->poll))
		uv_timer_start(&hub->poll, on_poll, 1, 0);
}

bool hub_is_busy(const struct hub *hub)
{
	return hub->view.inside ? is_busy(hub, now_waiting(hub))
				: hub->view.busy;
}

void hub_progress(struct hub *hub)
{
	hub->sessions.progress = true;
}

static const struct reply_failure lost_wrote = {
	KV_EUNKNOWN, "the leader was lost before a majority had the write; it "
		     "may or may not have been applied"};
static const struct reply_failure lost_other = {
	KV_EUNAVAILABLE, "the leader was lost before it replied; try again"};

struct hub *hub_of_slot(const struct reply_slot *slot)
{
	return (struct hub *)((char *)reply_slot_pool(slot) -
			      offsetof(struct hub, pool));
}

void hub_lost(struct hub *hub)
{
	const struct reply_gate reached = hub_reached(hub);

	outbox_drop(&hub->threads->outbox, &reached);
	uv_async_send(&hub->mailbox.wake); /* it may have been full */
	hub->ops->fail_waiting(hub, reached, &lost_wrote, &lost_other);
	hub->sessions.progress = true;
}

const char *hub_refuses_far(const struct hub *hub, bool encrypted)
{
	if (hub->options.only_near)
		return "this server has no users file and accepts only local "
		       "requests: start it with --users, or with "
		       "--allow-anyone to give full access to everyone who can "
		       "reach it";
	if (hub->options.only_encrypted && !encrypted)
		return "this server requires TLS from other machines: connect "
		       "to tls:HOST:PORT (the server needs --tls-cert and "
		       "--tls-key), or start it with --allow-plain on a "
		       "trusted network";
	return NULL;
}
