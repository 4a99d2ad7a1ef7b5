/*
 * primary_pending.c - see primary_requests.h.
 */
#include "coord/primary/primary_impl.h"

#include "base/bytes.h"
#include "base/err.h"
#include "ops/ops.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Bytes of requests that wait or are on their way. */
#define PENDING_MAX ((size_t)256 << 20)
#define HEALING_RETRY_MS 500u

/* Who answers a request. It only moves from ROUTE_SPREADS to ROUTE_CAUGHT_UP,
 * or to ROUTE_LEADER. */
enum route_kind {
	ROUTE_LEADER,	 /* whichever node leads */
	ROUTE_HERE,	 /* this node or none: see is_bound_here() */
	ROUTE_SPREADS,	 /* this node, after PENDING_BEHIND */
	ROUTE_CAUGHT_UP, /* which is over; if it fails here, the leader does */
};

/* Where a pending request is to be answered. */
struct route {
	struct pending pending;
	LIST_ENTRY(route) bucket; /* in requests.awaited, if is_awaited() */
	uint64_t attempt; /* names it to the leader; a new one for each retry */
	uint64_t leader;  /* whom it was sent to; 0: it is carried out here */
	uint64_t deadline_ms; /* unless it is sent */
	enum route_kind kind;
	uint64_t index; /* PENDING_BEHIND: when this is applied */
	/* It is_done_once(), and was asked for before, so that nothing but an
	 * answer to it says what became of it. */
	bool repeated;
	bool has_lost_link;	/* while it was sent */
	bool leader_was_silent; /* PENDING_ORPHANED: it did not hand over */
	bool resumes;		/* when it is due it runs here, */
	uint64_t term;		/* if this is still the term */
};

static struct route *route(struct pending *w)
{
	return (struct route *)w;
}

static struct primary *primary_of(struct executor *e)
{
	return (struct primary *)coord_of(e);
}

static struct pending *first_in(const struct primary *p, unsigned state)
{
	return TAILQ_FIRST(&p->replica.coord.exec.lists[state]);
}

bool primary_has_pending(const struct primary *p, enum pending_state state)
{
	return first_in(p, state) != NULL;
}

/* Never 0, which is the forwarding node itself. */
static uint64_t forward_stream(uint64_t stream)
{
	uint64_t tag = (stream >> STREAM_BITS) % ((1u << STREAM_BITS) - 1) + 1;

	return tag << FORWARD_STREAM_SHIFT;
}

static uint64_t forward_id(struct pending *w)
{
	return forward_stream(w->task.req->source.stream) |
	       route(w)->attempt << STREAM_BITS >> STREAM_BITS;
}

static bool is_awaited(struct pending *w)
{
	return (w->state == PENDING_SENT || w->state == PENDING_ORPHANED) &&
	       route(w)->leader != 0;
}

static void end_await(struct pending *w)
{
	if (is_awaited(w))
		LIST_REMOVE(route(w), bucket);
	route(w)->leader = 0;
}

static void fail(struct pending *w, int code, const char *message)
{
	struct reply reply = {.code = code, .message = message};

	end_await(w);
	if (route(w)->repeated) {
		reply.code = KV_EUNKNOWN;
		reply.message =
			"write outcome unknown: the leader was lost before it "
			"replied, and no other leader could confirm the write";
	}
	pending_finish(w, &reply);
}

/* A leader that has asked a peer for damaged data retries when the answer comes
 * or the round ends. Repeating a long read meanwhile would delay that answer
 * until it timed out. */
static uint64_t retry_delay_ms(const struct primary *p)
{
	return p->core.leads && p->heal.busy && !p->heal.rests
		       ? HEALING_RETRY_MS
		       : PRIMARY_RETRY_MS;
}

/* It is to be retried. Its stream restarts after a delay, once nothing else of
 * it is under way. */
static void put_back(struct pending *w)
{
	struct primary *p = primary_of(w->executor);

	end_await(w);
	assert(route(w)->kind != ROUTE_HERE);
	if (route(w)->kind == ROUTE_CAUGHT_UP)
		route(w)->kind = ROUTE_LEADER;
	route(w)->resumes = false;
	if (pending_put_back(w) != NULL)
		p->requests.retry_ms = p->now + retry_delay_ms(p);
}

/* The one who was asked has answered. */
static void take_reply(struct pending *w, const struct reply *reply)
{
	if (reply->code == KV_EUNAVAILABLE && route(w)->kind != ROUTE_HERE &&
	    primary_of(w->executor)->now < route(w)->deadline_ms) {
		progress_release(&w->progress);
		if (w->state != PENDING_MENDS) /* else it waits for more */
			put_back(w);
	} else if (reply->code != 0 && route(w)->repeated) {
		fail(w, reply->code, NULL);
	} else {
		pending_finish(w, reply);
	}
}

/* ---- out ---- */

static enum origin origin_of(struct pending *w)
{
	return route(w)->kind == ROUTE_CAUGHT_UP ? FROM_CATCH_UP : FROM_QUEUE;
}

/* Here, as this node leads now. Mostly, the reply comes during the call, while
 * the request is still in use. */
static void execute_pending(struct primary *p, struct pending *w)
{
	const struct request *req = pending_enter(w);

	route(w)->leader = 0;
	if (req != NULL)
		primary_dispatch(p, origin_of(w), req, pending_on_reply, w);
	if (pending_leave(w) && w->state == PENDING_RUNS &&
	    (op_may_wait(w->task.req->op) || w->task.req->op == OP_CLUSTER))
		pending_move(
			w, PENDING_SENT); /* later requests may end its wait */
}

static uint64_t whom_to_ask(const struct primary *p)
{
	if (p->core.leads)
		return admin_hands_over(&p->admin) || p->now < p->founding_ms
			       ? 0
			       : p->state.id;
	return p->core.leader != p->state.id ? p->core.leader : 0;
}

/* A renewal may run twice, but not before its client's earlier requests. */
static bool is_urgent(struct pending *w)
{
	return request_renews(w->task.req) && order_previous(&w->order) == NULL;
}

/* Sends the request in its own protocol, after its fencing token and rights. */
static bool send_request(struct primary *p, struct pending *w)
{
	struct frame frame = {.kind = FRAME_FORWARD,
			      .forward = {forward_id(w), FORWARD_LENGTH}};
	const struct request_fence fence = {
		.sender = primary_mix(p->options.seed) | 1,
		.term = (uint32_t)p->core.term,
		.epoch = p->requests.epoch,
	};
	const struct request *req = w->task.req;
	unsigned protocol =
		req->op == OP_COMMAND
			? req->call->protocol & ~FORWARD_IF_CONNECTED
			: FORWARD_JSON;
	struct buf body = {0};
	bool sent;

	if (route(w)->kind == ROUTE_SPREADS)
		return primary_send(p, route(w)->leader, &frame);
	frame.forward.protocol =
		req->rights != NULL ? FORWARD_LIMITED : protocol;
	fence_wrap(&frame, &fence, &body);
	if (req->rights != NULL)
		frame_put_rights(&body, protocol, req->rights->text);
	if (req->op == OP_COMMAND)
		req->call->encode(req->call, &body);
	frame.body = buf_slice(&body);
	sent = !buf_failed(&body) &&
	       (req->op == OP_COMMAND
			? primary_send(p, route(w)->leader, &frame)
			: primary_send_request(p, route(w)->leader, &frame,
					       &req->source, is_urgent(w)));
	buf_release(&body);
	return sent;
}

/* Why a command is not to be sent; NULL: it is. */
static const struct reply *objection(const struct request *req)
{
	static const struct reply gone = {
		.code = KV_EUNAVAILABLE,
		.message = "the connection is closing",
	};
	unsigned flags = req->op == OP_COMMAND ? req->call->protocol : 0;

	return flags & FORWARD_IF_CONNECTED &&
			       request_presence(req) != CLIENT_CONNECTED
		       ? &gone
		       : NULL;
}

static void await_reply(struct primary *p, struct pending *w)
{
	LIST_INSERT_HEAD(&p->requests.awaited[forward_id(w) % AWAITED_BUCKETS],
			 route(w), bucket);
	pending_move(w, PENDING_SENT);
}

/* Every request that is not bound to this node starts here, each time. */
static void forward(struct primary *p, struct pending *w, uint64_t leader)
{
	const struct reply *refusal = objection(w->task.req);

	route(w)->leader = leader;
	route(w)->attempt = ++p->requests.last_attempt;
	if (!order_may_start(&w->order))
		pending_move(w, PENDING_HELD);
	else if (order_is_overtaken(&w->order))
		fail(w, KV_EUNAVAILABLE,
		     "not retried, because a later request of this connection "
		     "may have taken effect; try again");
	else if (refusal != NULL)
		pending_finish(w, refusal);
	else if (leader == p->state.id)
		execute_pending(p, w);
	else if (send_request(p, w))
		await_reply(p, w);
	else
		put_back(w);
}

/* Something may have healed since. */
static void go_on_here(struct primary *p)
{
	struct pending *w, *after;

	for (w = first_in(p, PENDING_MENDS); w != NULL && !primary_is_busy(p);
	     w = after) {
		after = TAILQ_NEXT(w, next);
		execute_pending(p, w);
	}
}

void primary_drain(struct primary *p)
{
	struct requests *r = &p->requests;
	struct pending *w;

	r->at_once = false;
	r->retry_ms = 0;
	if (p->phase == PRIMARY_DEAD)
		return;
	go_on_here(p);
	while ((w = first_in(p, PENDING_DEFERRED)) != NULL)
		pending_make_due(w);
	while ((w = first_in(p, PENDING_WAITS)) != NULL && r->retry_ms == 0) {
		uint64_t leader = whom_to_ask(p);

		if (leader != 0)
			forward(p, w, leader); /* or it is put back */
		else
			r->retry_ms = p->now + PRIMARY_RETRY_MS;
	}
	if (w == NULL)
		r->retry_ms = UINT64_MAX;
}

void primary_catch_up(struct primary *p)
{
	struct pending *w, *after;

	for (w = first_in(p, PENDING_BEHIND);
	     w != NULL && p->store != NULL && !primary_is_busy(p); w = after) {
		after = TAILQ_NEXT(w, next);
		if (route(w)->index > store_log_committed(p->store))
			continue;
		route(w)->kind = ROUTE_CAUGHT_UP;
		execute_pending(p, w);
	}
}

/* A write that changes nothing is not remembered, and would be done when an
 * old leader comes to it late: so only what always writes. */
static bool is_done_once(const struct request *req)
{
	return req->once.client.len != 0 && !request_has_conditions(req) &&
	       (req->op == OP_SET || req->op == OP_PUSH ||
		(req->op == OP_BULK_SET && req->nchanges != 0 &&
		 req->changes[0].kind == CHANGE_SET));
}

/* NULL: it has been refused. */
static struct pending *admit(struct primary *p, const struct request *req,
			     enum pending_state state, coord_reply_fn *fn,
			     void *arg)
{
	struct executor *e = &p->replica.coord.exec;
	struct pending *w;

	if (e->bytes - e->largest > PENDING_MAX) {
		request_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "too many requests are waiting for a leader");
		return NULL;
	}
	w = pending_new(e, sizeof(struct route), req, state, fn, arg);
	if (w == NULL)
		return NULL;
	route(w)->deadline_ms = p->now + primary_patience_ms(p);
	if (req->spreads && p->state.loss == 0)
		route(w)->kind = ROUTE_SPREADS;
	return w;
}

void primary_wait(struct primary *p, const struct request *req,
		  coord_reply_fn *fn, void *arg)
{
	bool alone = !primary_has_pending(p, PENDING_WAITS);
	struct pending *w = admit(
		p, req, request_stays(req) ? PENDING_MENDS : PENDING_WAITS, fn,
		arg);

	if (w == NULL || w->state != PENDING_WAITS)
		return;
	if (!order_may_start(&w->order))
		pending_move(w, PENDING_HELD);
	else if (alone)
		primary_drain(p);
}

/* ---- requests that go on here ---- */

static bool is_bound_here(const struct request *req)
{
	return req->source.from_peer || request_is_stale_read(req) ||
	       request_is_about_node(req);
}

static struct pending *keep(struct executor *e, const struct request *req,
			    coord_reply_fn *fn, void *arg)
{
	struct primary *p = primary_of(e);
	struct pending *w = pending_of_call(fn, arg);

	if (w == NULL) {
		w = admit(p, req, PENDING_RUNS, fn, arg);
		if (w == NULL)
			return NULL;
		if (is_bound_here(req))
			route(w)->kind = ROUTE_HERE;
	}
	route(w)->resumes = true;
	route(w)->term = p->core.term;
	return w;
}

void primary_allow_retry(struct pending *w)
{
	if (route(w)->kind != ROUTE_HERE)
		return;
	route(w)->kind = ROUTE_LEADER;
	if (request_stays(w->task.req))
		pending_move(w, PENDING_MENDS);
}

bool primary_must_queue(const struct primary *p, const struct request *req,
			coord_reply_fn *fn)
{
	const struct order_entry *last;

	if (fn == pending_on_reply)
		return false; /* it is in the queue, and this is its turn */
	last = order_last(&p->replica.coord.exec.order, req->source.stream);
	/* A stale read need not see writes that are in flight. */
	return last != NULL &&
	       !(request_is_stale_read(req) && order_may_follow(last));
}

void primary_queue(struct primary *p, const struct request *req,
		   coord_reply_fn *fn, void *arg)
{
	if (is_bound_here(req))
		(void)executor_keep(&p->replica.coord.exec, req, PENDING_HELD,
				    fn, arg);
	else
		primary_wait(p, req, fn, arg);
}

bool primary_defer(struct primary *p, const struct request *req,
		   coord_reply_fn *fn, void *arg)
{
	struct requests *r = &p->requests;
	struct pending *w = arg;

	if (!req->source.from_peer || !p->core.leads ||
	    (fn == pending_on_reply && route(w)->deadline_ms <= p->now))
		return false;
	w = executor_keep(&p->replica.coord.exec, req, PENDING_DEFERRED, fn,
			  arg);
	if (w != NULL)
		progress_release(&w->progress);
	r->retry_ms = MIN(r->retry_ms, p->now + retry_delay_ms(p));
	return true;
}

static const struct reply lost = {
	.code = KV_EUNAVAILABLE,
	.message = "the leader has changed; try again",
};

/* Whether only the leader of its term may answer it. */
static bool needs_leader(struct pending *w)
{
	return route(w)->kind != ROUTE_CAUGHT_UP &&
	       !request_is_stale_read(w->task.req) &&
	       !request_is_about_node(w->task.req);
}

/* False: it cannot go on here, and has been answered or put back. */
static bool may_go_on(struct primary *p, struct pending *w)
{
	const struct request_source *source = &w->task.req->source;

	if (!source->from_peer)
		route(w)->deadline_ms = p->now + primary_patience_ms(p);
	/* Without the link, the peer may have sent later requests elsewhere. */
	if ((route(w)->term == p->core.term || !needs_leader(w)) &&
	    (!source->from_peer ||
	     request_presence(w->task.req) != CLIENT_GONE))
		return true;
	take_reply(w, &lost);
	return false;
}

static void start(struct pending *w)
{
	struct primary *p = primary_of(w->executor);
	struct requests *r = &p->requests;
	uint64_t leader = whom_to_ask(p);

	if (route(w)->resumes) {
		if (may_go_on(p, w))
			execute_pending(p, w);
	} else if (leader != 0) {
		forward(p, w, leader);
	} else {
		pending_move(w, PENDING_WAITS);
		r->retry_ms = MIN(r->retry_ms, p->now + PRIMARY_RETRY_MS);
	}
}

/* Until it commits, a long transaction has had no effect. So a leader that
 * hands over does not wait for it. */
static struct store *may_step(struct pending *w)
{
	struct primary *p = primary_of(w->executor);

	if (whom_to_ask(p) != p->state.id && needs_leader(w))
		take_reply(w, &lost);
	else if (may_go_on(p, w) && !p->core.rising &&
		 store_log_is_settled(p->store))
		return p->store;
	return NULL;
}

static void conclude(struct pending *w, struct reply *reply)
{
	primary_conclude(primary_of(w->executor), origin_of(w), w->task.req,
			 reply, pending_on_reply, w);
}

const struct executor_ops primary_executor_ops = {
	keep, start, take_reply, may_step, conclude,
};

void primary_resume_paused(struct coord *c)
{
	executor_resume(&c->exec, ((struct primary *)c)->now);
}

void primary_hang_up(struct coord *c, uint64_t stream)
{
	struct primary *p = (struct primary *)c;
	struct frame gone = {
		.kind = FRAME_FORWARD,
		.forward = {forward_stream(stream), FORWARD_HANG_UP},
	};

	executor_hang_up(&c->exec, stream);
	if (p->store != NULL)
		store_hang_up(p->store, stream);
	if (!p->core.leads && p->core.leader != 0 &&
	    stream % (1u << STREAM_BITS) == 0)
		(void)primary_send(p, p->core.leader, &gone);
}

/* ---- what becomes of them ---- */

static struct pending *find_awaited(struct primary *p, uint64_t id)
{
	struct pending *oldest = first_in(p, PENDING_SENT);
	struct route *r;

	/* In a deep pipeline, that one is at the far end of its bucket. */
	if (oldest != NULL && is_awaited(oldest) && forward_id(oldest) == id)
		return oldest;
	LIST_FOREACH (r, &p->requests.awaited[id % AWAITED_BUCKETS], bucket)
		if (forward_id(&r->pending) == id)
			return &r->pending;
	return NULL;
}

void primary_forwarded(struct primary *p, const struct frame *f)
{
	struct reply reply = {.code = (int)f->forwarded.code};
	char text[ERR_TEXT_MAX];
	struct pending *w = find_awaited(p, f->forwarded.id);

	if (w == NULL)
		return;
	assert(is_awaited(w));
	end_await(w);
	if (route(w)->kind == ROUTE_SPREADS && reply.code == 0) {
		route(w)->index =
			f->body.len == 8 ? get_le64(f->body.data) : UINT64_MAX;
		route(w)->deadline_ms = p->now + primary_patience_ms(p);
		order_note_effect(&w->order);
		pending_move(w, PENDING_BEHIND);
		return;
	}
	if (reply.code == 0)
		reply.encoded = f->body;
	snprintf(text, sizeof(text), "%.*s",
		 reply.code != 0 ? (int)f->body.len : 0, f->body.data);
	reply.message = text;
	if (reply.code != 0 && f->body.len == strlen(text) + 2)
		reply.cause =
			(enum cause)(uint8_t)f->body.data[f->body.len - 1];
	if (reply.code == KV_ECONDITION && f->body.len == strlen(text) + 9) {
		reply.op = OP_BULK_SET;
		reply.count = get_le64(f->body.data + f->body.len - 8);
	}
	take_reply(w, &reply);
}

/* Whether the store itself would refuse the previous request after this one: it
 * has a lower number of the same client. */
static bool continues_client(struct pending *w)
{
	struct pending *previous = pending_of_entry(order_previous(&w->order));

	return previous != NULL && route(previous)->repeated &&
	       route(w)->repeated &&
	       previous->task.req->once.number < w->task.req->once.number &&
	       slice_eq(previous->task.req->once.client,
			w->task.req->once.client);
}

static bool is_leader_silent(const struct primary *p)
{
	return primary_lag_ms(p) >= primary_election_ms(p) / 2;
}

static void orphan(struct primary *p, struct pending *w, bool link_lost)
{
	route(w)->deadline_ms = p->now + primary_patience_ms(p);
	route(w)->repeated = is_done_once(w->task.req);
	if (w->order.writes && !request_traits(w->task.req)->repeats &&
	    !route(w)->repeated) {
		route(w)->leader_was_silent = is_leader_silent(p);
		pending_move(w, PENDING_ORPHANED);
		return;
	}
	/* It is retried without an answer, so it may have been applied. */
	if (w->order.writes && !continues_client(w))
		order_note_effect(&w->order);
	/* It may be this request that the link cannot carry. */
	if (link_lost && route(w)->has_lost_link) {
		fail(w, KV_EUNAVAILABLE,
		     "the link to the leader keeps failing: use another node");
		return;
	}
	route(w)->has_lost_link = link_lost && !op_may_wait(w->task.req->op);
	put_back(w);
}

void primary_orphan(struct primary *p, uint64_t leader, bool link_lost)
{
	struct pending *w, *after;

	p->requests.epoch++;
	for (w = first_in(p, PENDING_SENT); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if (route(w)->leader == leader)
			orphan(p, w, link_lost);
	}
	for (w = first_in(p, PENDING_ORPHANED); w != NULL && link_lost;
	     w = after) {
		after = TAILQ_NEXT(w, next);
		if (route(w)->leader == leader)
			fail(w, KV_EUNKNOWN,
			     "the leader was lost before it replied: the write "
			     "may or may not have been applied");
	}
}

static const char leader_changed[] =
	"the leader changed before it replied: "
	"the write may or may not have been applied";

void primary_give_up_orphans(struct primary *p)
{
	struct pending *w, *after;

	for (w = first_in(p, PENDING_ORPHANED); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if (route(w)->leader_was_silent &&
		    route(w)->leader != p->core.leader)
			fail(w, KV_EUNKNOWN, leader_changed);
	}
}

static void expire(struct primary *p, enum pending_state state, int code,
		   const char *why)
{
	struct pending *w, *after;

	for (w = first_in(p, state); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if (route(w)->deadline_ms <= p->now)
			fail(w, code, why);
	}
}

/* Their last try says why they could not run. */
static void expire_deferred(struct primary *p)
{
	struct pending *w, *after;

	for (w = first_in(p, PENDING_DEFERRED); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if (route(w)->deadline_ms <= p->now)
			pending_make_due(w);
	}
}

void primary_expire_pending(struct primary *p)
{
	expire_deferred(p);
	if (!primary_advances(p))
		expire(p, PENDING_BEHIND, KV_EUNAVAILABLE,
		       "this node is too far behind the leader: try again or "
		       "use another node");
	expire(p, PENDING_MENDS, KV_EUNAVAILABLE,
	       "this node is still restoring damaged data: try again or use "
	       "another node");
	/* A leader that hands over completes its long write first. */
	if (!p->core.leads || !primary_advances(p))
		expire(p, PENDING_WAITS, KV_EUNAVAILABLE,
		       whom_to_ask(p) != 0
			       ? "timed out waiting for the leader: try again"
			       : "no leader was found in time: a majority of "
				 "the nodes "
				 "are unreachable or need repair, or a new "
				 "cluster "
				 "still waits for all its members");
	expire(p, PENDING_ORPHANED, KV_EUNKNOWN, leader_changed);
}

static bool may_have_run(struct pending *w)
{
	return w->state == PENDING_SENT || w->state == PENDING_ORPHANED ||
	       w->state == PENDING_RUNS || w->state == PENDING_APPLIES;
}

void primary_fail_pending(struct primary *p, int code, const char *why)
{
	struct pending *w;

	for (unsigned i = 0; i < PENDING_STATES; i++)
		while ((w = first_in(p, i)) != NULL)
			/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
			fail(w, may_have_run(w) ? KV_EUNKNOWN : code, why);
}

/* Searches too: one that this node gave up would go to the leader. */
static bool may_wait_long(struct pending *w)
{
	return (op_may_wait(w->task.req->op) && w->state == PENDING_SENT) ||
	       w->task.req->spreads;
}

void primary_end_lock_waits(struct primary *p)
{
	struct pending *w, *after;

	for (unsigned i = 0; i < PENDING_STATES; i++)
		for (w = first_in(p, i); w != NULL; w = after) {
			after = TAILQ_NEXT(w, next);
			if (may_wait_long(w))
				fail(w, KV_EUNAVAILABLE,
				     "the server is stopping");
		}
}
