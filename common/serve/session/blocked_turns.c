/*
 * blocked_turns.c - see blocked.h: whose turn it is after a change of a key or
 * of the leader, and timeouts.
 */
#include "serve/session/blocked_wait.h"

#include "base/clock.h"
#include "ops/ops.h"
#include "serve/loop/threads.h"
#include "serve/node/node.h"

/* Attempts between two polls of the sockets. */
#define ATTEMPTS_MAX 512u

/* A follower that does not use its turn within this time loses all its places.
 */
#define TURN_MS 500u

static void call_follower(struct wait *w)
{
	w->until_ms = clock_monotonic_ms() + TURN_MS;
	wait_set_state(w, WAIT_CALLED);
	if (session_is_closing(w->session))
		return; /* blocked_release() follows */
	wait_send_ticket(w);
	if (!uv_is_active((uv_handle_t *)&w->session->waits->timer))
		wait_arm(w->session, w->until_ms);
}

/* Stops at a wait whose turn is not over; that wakes the queue again. */
static void serve_queue(struct blocked *b, struct wait_queue *q)
{
	struct waiter *link = TAILQ_FIRST(&q->waiters);

	b->serving = q;
	b->is_drained = false;
	while (link != NULL && !b->is_drained) {
		struct place *p = (struct place *)link;

		if (p->wait->state != WAIT_IDLE)
			break;
		if (p->seen == q->changes) {
			link = TAILQ_NEXT(link, next);
		} else if (p->wait->connection != 0) {
			call_follower(p->wait);
		} else if (b->attempts >= ATTEMPTS_MAX) {
			waiters_wake_queue(&b->keys, q);
			break;
		} else if (!wait_attempt(p->wait) || p->wait->places == NULL) {
			link = TAILQ_FIRST(&q->waiters);
		}
	}
	b->serving = NULL;
	waiters_prune(&b->keys, q);
}

static bool has_work(const struct blocked *b)
{
	return !TAILQ_EMPTY(&b->due) || !TAILQ_EMPTY(&b->keys.woken);
}

bool blocked_serve(struct hub *hub)
{
	struct blocked *b = hub->threads->blocked;
	bool served = false;

	while (has_work(b) && !hub_is_busy(hub)) {
		if (b->attempts >= ATTEMPTS_MAX) {
			uv_async_send(&hub->mailbox.wake);
			break;
		}
		if (!TAILQ_EMPTY(&b->due))
			(void)wait_attempt(TAILQ_FIRST(&b->due));
		else
			serve_queue(b, waiters_take_woken(&b->keys));
		served = true;
	}
	return served;
}

bool blocked_turn(struct hub *hub)
{
	struct blocked *b = hub->threads->blocked;
	bool served;

	if (!blocked_has_waits(b))
		return false;
	hub_enter(hub);
	served = blocked_serve(hub);
	if (!has_work(b))
		b->attempts = 0;
	hub_leave(hub);
	return served;
}

bool blocked_is_trying(const struct blocked *b)
{
	return b->ntrying != 0;
}

struct turn_search {
	const struct blocked *table;
	bool found;
};

static void find_turn(void *arg, struct slice key)
{
	struct turn_search *s = arg;
	const struct wait_queue *q =
		waiters_find(&s->table->keys, WAIT_KEY, key);
	const struct place *first =
		q != NULL ? (struct place *)TAILQ_FIRST(&q->waiters) : NULL;

	s->found |= first != NULL && first->wait->state == WAIT_TRYING;
}

bool blocked_goes_first(const struct blocked *b, const struct request *req)
{
	struct turn_search s = {.table = b};

	if (b->ntrying != 0)
		(void)request_reach(req, find_turn, &s);
	return s.found;
}

void blocked_refill(struct hub *hub)
{
	hub->threads->blocked->attempts = 0;
}

void wait_retry(struct wait *w)
{
	w->is_woken = true;
	if (w->state == WAIT_IDLE)
		wait_set_state(w, WAIT_DUE);
}

/* Its follower asks for a new one if it is still there. */
static void drop_place(struct wait *w)
{
	if (w->state != WAIT_CALLED && w->session != NULL &&
	    !session_is_closing(w->session))
		wait_send_ticket(w);
	wait_end(w, UNBLOCK_TIMEOUT);
}

static void check_follower(struct session *s)
{
	struct blocked *b = s->hub->threads->blocked;
	struct wait *w = TAILQ_FIRST(&b->called), *after;

	while (w != NULL && w->session != s)
		w = TAILQ_NEXT(w, turn);
	if (w == NULL)
		return;
	if (clock_monotonic_ms() < w->until_ms) {
		wait_arm(s, w->until_ms);
		return;
	}
	for (w = TAILQ_FIRST(&b->all); w != NULL; w = after) {
		after = TAILQ_NEXT(w, all);
		if (w->session == s && w->state != WAIT_TRYING)
			drop_place(w);
	}
}

static void check_client(struct wait *w)
{
	if (clock_monotonic_ms() >= w->until_ms || wait_client_has_gone(w)) {
		wait_end(w, UNBLOCK_TIMEOUT);
		return;
	}
	if (w->poll_ms != 0 ||
	    (w->is_remote && w->until_ms - clock_monotonic_ms() > TURN_MS))
		wait_retry(w);
	wait_arm(w->session, w->until_ms);
}

void wait_on_timer(uv_timer_t *timer)
{
	struct session *s = timer->data;

	hub_enter(s->hub);
	if (pipeline_is_peer(&s->pipeline))
		check_follower(s);
	else if (blocked_is_waiting(s))
		check_client(s->waits->wait);
	hub_leave(s->hub);
}

void blocked_ticket(struct hub *hub, uint64_t connection, uint64_t ticket)
{
	struct wait *w = wait_find(hub->threads->blocked, connection, ticket);

	if (w != NULL && connection == 0)
		wait_retry(w);
	else if (w != NULL)
		wait_end(w, UNBLOCK_TIMEOUT);
	else if (connection == 0)
		node_send_ticket(hub->node, ticket);
}

void blocked_start_over(struct hub *hub)
{
	struct wait *w, *after;

	for (w = TAILQ_FIRST(&hub->threads->blocked->all); w != NULL;
	     w = after) {
		after = TAILQ_NEXT(w, all);
		if (w->connection == 0)
			wait_retry(w);
		else if (w->state != WAIT_TRYING)
			drop_place(w);
	}
}
