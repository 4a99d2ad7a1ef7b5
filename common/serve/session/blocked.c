/*
 * blocked.c - see blocked.h: the life of a wait, and its attempts.
 */
#include "serve/session/blocked_wait.h"

#include "base/clock.h"
#include "coord/coord.h"
#include "proto/resp/resp_wait.h"
#include "serve/loop/threads.h"
#include "serve/node/node.h"
#include "serve/node/peer_session.h"

#include <assert.h>
#include <poll.h>
#include <search.h>
#include <stdlib.h>
#include <sys/param.h>

/* How often a wait looks whether its client has gone, and whether the leader
 * still has its place. */
#define CHECK_MS 5000u

/* A wait without keys polls, at intervals that grow to this. */
#define POLL_MS 50u

/* Bytes of a command that waits, which no budget counts. */
#define COMMAND_MAX ((size_t)1 << 20)

static int by_ticket(const void *left, const void *right)
{
	const struct wait *a = left, *b = right;

	if (a->connection != b->connection)
		return a->connection < b->connection ? -1 : 1;
	return (a->ticket > b->ticket) - (a->ticket < b->ticket);
}

struct wait *wait_find(struct blocked *b, uint64_t connection, uint64_t ticket)
{
	const struct wait key = {.connection = connection, .ticket = ticket};
	struct wait **found = tfind(&key, &b->by_ticket, by_ticket);

	return found != NULL ? *found : NULL;
}

void wait_set_state(struct wait *w, enum wait_state state)
{
	struct blocked *b = w->table;

	if (w->state == WAIT_DUE || w->state == WAIT_CALLED)
		TAILQ_REMOVE(w->state == WAIT_DUE ? &b->due : &b->called, w,
			     turn);
	b->ntrying += (state == WAIT_TRYING) - (w->state == WAIT_TRYING);
	w->state = state;
	if (state == WAIT_DUE || state == WAIT_CALLED)
		TAILQ_INSERT_TAIL(state == WAIT_DUE ? &b->due : &b->called, w,
				  turn);
}

/* ---- places ---- */

/* False: out of memory. */
static bool take_places(struct wait *w, const struct wait_report *report)
{
	struct slice keys = report->keys;

	w->nplaces = 0;
	w->places = calloc(report->nkeys + 1, sizeof(*w->places));
	for (size_t i = 0; w->places != NULL && i < report->nkeys; i++) {
		struct slice key = wait_report_next(&keys);
		struct place *p = &w->places[w->nplaces];

		if (!key_can_exist(key))
			continue;
		p->queue = waiters_get(&w->table->keys, WAIT_KEY, key);
		if (p->queue == NULL)
			return false;
		p->wait = w;
		p->queue->has_groups |= w->group != 0;
		TAILQ_INSERT_TAIL(&p->queue->waiters, &p->link, next);
		w->nplaces++;
	}
	return w->places != NULL;
}

/* Those after it may have been waiting for its turn to end. */
static void pass_turn(struct wait *w)
{
	for (size_t i = 0; i < w->nplaces; i++)
		if (w->places[i].queue != w->table->serving)
			waiters_wake_queue(&w->table->keys, w->places[i].queue);
}

/* The wait has found nothing, and so would the others of its consumer group. */
static void mark_seen(struct place *p)
{
	struct waiter *link;

	p->seen = p->queue->changes;
	if (p->wait->group == 0)
		return;
	TAILQ_FOREACH (link, &p->queue->waiters, next) {
		struct place *other = (struct place *)link;

		if (other->wait->group == p->wait->group)
			other->seen = p->seen;
	}
}

static void leave_places(struct wait *w)
{
	if (w->state != WAIT_IDLE)
		pass_turn(w);
	for (size_t i = 0; i < w->nplaces; i++) {
		struct place *p = &w->places[i];

		TAILQ_REMOVE(&p->queue->waiters, &p->link, next);
		if (p->queue != w->table->serving)
			waiters_prune(&w->table->keys, p->queue);
	}
	free(w->places);
	w->places = NULL;
	w->nplaces = 0;
}

/* ---- the life of a wait ---- */

static void free_wait(struct wait *w)
{
	task_release(&w->task);
	buf_release(&w->timeout_reply);
	free(w);
}

/* Takes it out of the table. */
static void withdraw(struct wait *w)
{
	struct blocked *b = w->table;

	leave_places(w);
	wait_set_state(w, WAIT_IDLE);
	tdelete(w, &b->by_ticket, by_ticket);
	TAILQ_REMOVE(&b->all, w, all);
	if (--b->nwaits == 0)
		b->attempts = 0;
	b->nblocked -= w->has_blocked;
	if (w->session != NULL && w->connection == 0)
		w->session->waits->wait = NULL;
}

static void finish(struct wait *w, const struct reply *reply)
{
	withdraw(w);
	task_reply(&w->task, reply);
	if (!w->in_use)
		free_wait(w);
}

void wait_send_ticket(struct wait *w)
{
	peer_session_write_ticket(&w->session->transport.out, w->ticket);
	session_enlist(w->session, SESSIONS_DIRTY);
}

void wait_end(struct wait *w, enum unblock how)
{
	struct reply reply = {.encoded = slice_of("", 0)};

	if (w->state == WAIT_TRYING) {
		w->ending = how;
		return;
	}
	if (w->is_remote && w->session != NULL)
		node_send_ticket(w->session->hub->node, w->ticket);
	if (how == UNBLOCK_RIGHTS)
		reply = (struct reply){.code = KV_EPERM,
				       .message = "the user's rights changed "
						  "while the command waited"};
	else if (how == UNBLOCK_ERROR)
		reply.encoded = slice_str("-UNBLOCKED client unblocked via "
					  "CLIENT UNBLOCK\r\n");
	else if (how != UNBLOCK_STOPPING && w->timeout_reply.len != 0)
		reply.encoded = buf_slice(&w->timeout_reply);
	finish(w, &reply);
}

bool wait_client_has_gone(const struct wait *w)
{
	struct pollfd p = {w->session->transport.fd, POLLRDHUP, 0};

	return poll(&p, 1, 0) == 1 ||
	       request_presence(w->task.req) != CLIENT_CONNECTED;
}

void wait_arm(struct session *s, uint64_t until_ms)
{
	uint64_t now = clock_monotonic_ms();

	hub_note_wake(s->hub);
	uv_update_time(s->hub->loop);
	uv_timer_start(&s->waits->timer, wait_on_timer,
		       until_ms > now ? MIN(until_ms - now, CHECK_MS) : 0, 0);
}

/* A client's first attempt has found nothing. False: out of memory. */
static bool block(struct wait *w, const struct wait_report *report)
{
	struct txn_call *call = w->task.req->call;

	w->has_blocked = resp_call_attempt(call)->again = true;
	w->table->nblocked++;
	/* The clock has counted a part of this millisecond already. */
	if (report->timeout_ms != 0)
		w->until_ms = clock_monotonic_ms() +
			      MIN(report->timeout_ms, INT64_MAX) + 1;
	if (w->session != NULL)
		wait_arm(w->session, w->until_ms);
	buf_append_slice(&w->timeout_reply, report->timeout_reply);
	return !buf_failed(&w->timeout_reply) &&
	       (report->nwords == 0 || resp_call_set_words(call, report));
}

/* Its reply for a timeout is that of the last attempt. */
static bool poll_again(struct wait *w, const struct wait_report *report)
{
	w->poll_ms = MIN(w->poll_ms + 1 + w->poll_ms / 4, POLL_MS);
	if (w->session != NULL)
		wait_arm(w->session,
			 MIN(w->until_ms, clock_monotonic_ms() + w->poll_ms));
	buf_clear(&w->timeout_reply);
	buf_append_slice(&w->timeout_reply, report->timeout_reply);
	return !buf_failed(&w->timeout_reply);
}

/* An attempt has found nothing. False: out of memory. */
static bool go_on_waiting(struct wait *w, const struct wait_report *report)
{
	bool had_places = w->places != NULL, is_drained = report->absent;

	assert(had_places || w->nplaces == 0);
	if (w->connection == 0 && !w->has_blocked && !block(w, report))
		return false;
	if (w->connection == 0 && report->nkeys == 0 && !poll_again(w, report))
		return false;
	w->is_remote = w->connection == 0 && report->remote;
	if (w->is_remote)
		leave_places(w);
	else if (w->places == NULL && !take_places(w, report))
		return false;
	for (size_t i = 0; i < w->nplaces; i++) {
		mark_seen(&w->places[i]);
		/* An XREADGROUP has to learn that its stream is gone. */
		if (w->places[i].queue->has_groups)
			is_drained = false;
	}
	if (is_drained && w->has_blocked && !w->is_remote)
		w->table->is_drained = true;
	if (!is_drained && had_places)
		pass_turn(w);
	wait_set_state(w, w->is_woken && w->is_remote ? WAIT_DUE : WAIT_IDLE);
	return true;
}

static bool read_report(const struct reply *reply, struct wait_report *report)
{
	return reply->code == 0 &&
	       wait_report_read(reply->encoded.data != NULL ? reply->encoded
							    : reply->raw,
				report);
}

static const struct reply no_memory = {
	.code = KV_ENOMEM,
	.message = "out of memory for a blocked client",
};

static void on_attempt(void *arg, const struct request *req,
		       const struct reply *reply)
{
	struct wait *w = arg;
	static const struct reply too_long = {
		.code = KV_ETOOBIG,
		.message = "a command that blocks may take at most 1 MiB; wait "
			   "for fewer keys",
	};
	struct wait_report report;

	(void)req;
	if (reply->code == KV_EUNAVAILABLE && w->ending == UNBLOCK_STOPPING)
		finish(w, &(struct reply){.encoded = slice_of("", 0)});
	else if (!read_report(reply, &report))
		finish(w, reply);
	else if (w->task.size > COMMAND_MAX)
		finish(w, &too_long);
	else if (!go_on_waiting(w, &report))
		finish(w, &no_memory);
	else if (w->ending != UNBLOCK_NONE)
		wait_end(w, w->ending);
}

/* The follower gets the report at once: it reveals nothing to a client. */
static void on_forwarded_attempt(void *arg, const struct request *req,
				 const struct reply *reply)
{
	struct wait *w = arg;
	struct task task = w->task;
	struct wait_report report;
	struct reply passed = *reply;
	bool waits = read_report(reply, &report);

	w->task.fn = NULL;
	if (waits)
		passed.after = passed.confirm = 0;
	if (waits && !go_on_waiting(w, &report))
		passed = no_memory;
	if (!waits || passed.code != 0 || w->ending != UNBLOCK_NONE)
		finish(w, reply);
	task.fn(task.arg, req, &passed);
}

static bool rights_have_changed(struct wait *w)
{
	struct session *s = w->session;
	const struct rights *now = users_rights(s->hub->users, &s->login);
	const struct rights *then = w->task.req->rights;

	return now != NULL &&
	       (then == NULL || !slice_eq(now->text, then->text));
}

bool wait_attempt(struct wait *w)
{
	struct coord *coord = w->table->coord;
	const struct request *req = task_request(&w->task);

	w->in_use = true;
	w->is_woken = false;
	w->table->attempts += w->has_blocked;
	if (w->ending != UNBLOCK_NONE) {
		wait_end(w, w->ending);
	} else if (w->has_blocked && wait_client_has_gone(w)) {
		wait_end(w, UNBLOCK_TIMEOUT);
	} else if (w->has_blocked && rights_have_changed(w)) {
		wait_end(w, UNBLOCK_RIGHTS);
	} else {
		wait_set_state(w, WAIT_TRYING);
		coord_submit(coord, req, on_attempt, w);
	}
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): in_use has kept it */
	w->in_use = false;
	if (w->task.fn != NULL)
		return true;
	free_wait(w);
	return false;
}

/* NULL: out of memory. */
static struct wait *wait_new(struct session *s, uint64_t connection,
			     uint64_t ticket)
{
	struct blocked *b = s->hub->threads->blocked;
	struct wait *w = malloc(sizeof(*w));

	if (s->waits == NULL &&
	    (s->waits = calloc(1, sizeof(*s->waits))) != NULL) {
		uv_timer_init(s->hub->loop, &s->waits->timer);
		s->waits->timer.data = s;
	}
	if (w != NULL)
		*w = (struct wait){connection, ticket, b, s,
				   .until_ms = UINT64_MAX};
	if (w == NULL || s->waits == NULL ||
	    tsearch(w, &b->by_ticket, by_ticket) == NULL) {
		free(w);
		return NULL;
	}
	TAILQ_INSERT_TAIL(&b->all, w, all);
	b->nwaits++;
	return w;
}

static void submit_forwarded(struct session *s, const struct request *req,
			     coord_reply_fn *fn, void *arg)
{
	uint64_t ticket = resp_call_attempt(req->call)->ticket;
	struct wait *w = wait_find(s->hub->threads->blocked, s->id, ticket);

	if (w != NULL && w->state == WAIT_TRYING) {
		request_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "the leader is busy; try again");
		return;
	}
	if (w == NULL)
		w = wait_new(s, s->id, ticket);
	if (w == NULL) {
		fn(arg, req, &no_memory);
		return;
	}
	w->task = (struct task){.fn = fn, .arg = arg};
	w->group = resp_call_group(req->call);
	wait_set_state(w, WAIT_TRYING);
	coord_submit(s->hub->coord, req, on_forwarded_attempt, w);
}

void blocked_submit(struct session *s, const struct request *req,
		    coord_reply_fn *fn, void *arg)
{
	struct blocked *b = s->hub->threads->blocked;
	struct task task = {.fn = fn, .arg = arg};
	int r = capability_check(b->coord->ops->capabilities, CAN_TYPES);
	struct wait *w;

	if (r != 0) {
		request_refuse(req, fn, arg, r, "%s", err_text());
		return;
	}
	if (pipeline_is_peer(&s->pipeline)) {
		submit_forwarded(s, req, fn, arg);
		return;
	}
	if (task_keep(&task, req) != 0 ||
	    (w = wait_new(s, 0, ++b->last_ticket)) == NULL) {
		task_reply(&task, &no_memory);
		task_release(&task);
		return;
	}
	w->task = task;
	w->group = resp_call_group(req->call);
	s->waits->wait = w;
	resp_call_attempt(task.req->call)->ticket = w->ticket;
	(void)wait_attempt(w);
}

/* ---- sessions ---- */

bool blocked_has_waits(const struct blocked *b)
{
	return atomic_load_explicit(&b->nwaits, memory_order_relaxed) != 0;
}

size_t blocked_count(const struct blocked *b)
{
	return b->nblocked;
}

bool blocked_is_waiting(const struct session *s)
{
	return s->waits != NULL && s->waits->wait != NULL &&
	       s->waits->wait->has_blocked;
}

void blocked_end(struct session *s, enum unblock how)
{
	if (s->waits != NULL && s->waits->wait != NULL)
		wait_end(s->waits->wait, how);
}

void blocked_end_soon(struct session *s, enum unblock how)
{
	s->waits->wait->ending = how;
	wait_retry(s->waits->wait);
}

/* The timer is the first member. */
static void on_closed(uv_handle_t *timer)
{
	free(timer);
}

static void orphan(struct wait *w)
{
	if (w->state == WAIT_TRYING)
		w->session = NULL;
	wait_end(w, UNBLOCK_TIMEOUT);
}

void blocked_release(struct session *s)
{
	struct wait *w, *after;

	if (s->waits == NULL)
		return;
	if (s->waits->wait != NULL)
		orphan(s->waits->wait);
	for (w = TAILQ_FIRST(&s->hub->threads->blocked->all);
	     w != NULL && pipeline_is_peer(&s->pipeline); w = after) {
		after = TAILQ_NEXT(w, all);
		if (w->session == s)
			orphan(w);
	}
	uv_close((uv_handle_t *)&s->waits->timer, on_closed);
	s->waits = NULL;
}

struct blocked *blocked_new(struct coord *coord)
{
	struct blocked *b = calloc(1, sizeof(*b));

	if (b == NULL)
		return NULL;
	b->coord = coord;
	waiters_init(&b->keys);
	TAILQ_INIT(&b->all);
	TAILQ_INIT(&b->due);
	TAILQ_INIT(&b->called);
	coord->watchers = &b->keys;
	return b;
}

void blocked_free(struct blocked *b)
{
	if (b == NULL)
		return;
	waiters_end(&b->keys, NULL);
	free(b);
}
