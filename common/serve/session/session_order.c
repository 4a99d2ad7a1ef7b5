/*
 * session_order.c - which requests have to wait before they are carried out,
 * and what goes in front of them; see session.h. Inside the gate.
 */
#include "serve/session/session.h"

#include "coord/coord.h"
#include "ops/ops.h"
#include "serve/loop/threads.h"
#include "serve/session/blocked.h"

/* What others ask for goes in front of a long write that is under way, and of
 * writes that wait for the disk; more writes do not. */
static bool has_to_wait_for_store(const struct session *s,
				  const struct request *req)
{
	if (!hub_is_busy(s->hub))
		return false;
	/* Monitoring must work while the disk hangs. A ping waits, so that a
	 * client with several addresses chooses another node. */
	if (request_traits(req)->local)
		return req->op == OP_PING && !s->hub->coord->busy;
	if (request_traits(req)->reads_only && !s->hub->coord->unordered)
		return false; /* the coordinator knows which reads must wait */
	return !request_traits(req)->looks_up;
}

static bool has_to_wait_for_blocked(const struct session *s,
				    const struct request *req)
{
	return !TAILQ_EMPTY(&s->hub->coord->watchers->all) &&
	       blocked_goes_first(s->hub->threads->blocked, req);
}

static enum claim_mode mode_of(const struct hub *hub)
{
	if (hub->coord->unordered)
		return hub->node != NULL ? CLAIMS_QUEUED : CLAIMS_UNORDERED;
	return hub->node != NULL ? CLAIMS_FORWARDED : CLAIMS_LOCAL;
}

struct pending *session_pending(const struct session *s)
{
	struct pending *w = pending_of_entry(
		order_last(&s->hub->coord->exec.order, session_stream(s)));

	if (w == NULL || !pending_is_local(w) || pipeline_is_peer(&s->pipeline))
		return NULL;
	/* A node queues the unlock that may come to end its wait. */
	return s->hub->node != NULL && op_may_wait(w->task.req->op) ? NULL : w;
}

bool session_puts_off(struct session *s, const struct request *req,
		      struct claim *claim)
{
	struct pipeline *p = &s->pipeline;

	if (p->protocol->framed) /* its requests are those of many clients */
		return false;
	if (has_to_wait_for_store(s, req)) {
		p->stall = STALL_STORE;
	} else if (has_to_wait_for_blocked(s, req)) {
		p->stall = STALL_POLL;
		hub_poll(s->hub);
	} else if (s->hub->coord->congested &&
		   !request_traits(req)->reads_only && req->op != OP_LOCK &&
		   req->op != OP_UNLOCK && req->op != OP_CLUSTER) {
		p->stall = STALL_LINKS;
	} else if (s->hub->coord->unordered &&
		   p->queue.count >= UNORDERED_MAX) {
		p->stall = STALL_QUEUE;
	} else if (!claims_admit(&p->queue.claims, mode_of(s->hub), req,
				 claim)) {
		p->stall = STALL_REPLY;
	}
	return p->stall != STALL_NONE;
}
