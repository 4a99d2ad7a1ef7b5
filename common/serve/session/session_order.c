/*
 * session_order.c - which requests have to wait before they are carried out,
 * and what goes in front of them; see session.h. Inside the gate.
 */
#include "serve/session/session.h"

#include "coord/coord.h"
#include "ops/ops.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

/* What others ask for goes in front of a long write that is under way, and of
 * writes that wait for the disk; more writes do not. */
static bool has_to_wait_for_store(const struct session *s,
				  const struct request *req)
{
	return hub_is_busy(s->hub) && !s->pipeline.protocol->framed &&
	       !request_traits(req)->looks_up;
}

/* Several count as any. */
static void add_hash(uint64_t *to, struct slice bytes)
{
	uint64_t hash = XXH3_64bits(bytes.data, bytes.len) | 1;

	*to = *to == 0 || *to == hash ? hash : UINT64_MAX;
}

static void add_key(void *arg, struct slice key)
{
	struct reply_scope *scope = arg;

	add_hash(&scope->key, key);
	add_hash(&scope->tag, key_tag(key));
}

/* Where requests that are under way take effect in any order, one that others
 * of this connection matter for waits until they are done. */
static bool has_to_wait_for_others(struct session *s, const struct request *req,
				   struct reply_scope *scope)
{
	enum reach reach;

	if (!s->hub->coord->unordered || s->pipeline.protocol->framed)
		return false;
	scope->writes = !request_traits(req)->reads_only;
	reach = request_reach(req, add_key, scope);
	/* Writes with numbers must not overtake each other. */
	if (reach == REACH_RANGE || reach == REACH_ALL ||
	    req->once.client.len != 0)
		scope->key = scope->tag = UINT64_MAX;
	return s->pipeline.queue.count >= UNORDERED_MAX ||
	       reply_queue_conflicts(&s->pipeline.queue, scope);
}

/* A node forwards a large request on a link of its own, in no order with the
 * requests before and after it. */
static bool has_to_wait_for_large(struct session *s, const struct request *req,
				  struct reply_scope *scope)
{
	if (s->hub->node == NULL || s->hub->coord->unordered ||
	    s->pipeline.protocol->framed)
		return false;
	scope->key = scope->tag = UINT64_MAX;
	scope->writes = req->source.owner != NULL;
	s->pipeline.had_large |= scope->writes;
	return s->pipeline.had_large &&
	       reply_queue_conflicts(&s->pipeline.queue, scope);
}

/* A Raft follower searches its own store, perhaps much later. It must not see
 * the effect of requests that came after it, which go to the leader at once. */
static bool has_to_wait_for_search(struct session *s, const struct request *req)
{
	static const struct reply_scope all = {
		.key = UINT64_MAX, .tag = UINT64_MAX, .writes = true};
	struct pipeline *p = &s->pipeline;

	if (req->spreads) {
		p->had_search = s->hub->node != NULL &&
				!s->hub->coord->unordered &&
				!p->protocol->framed;
		return false;
	}
	if (p->had_search)
		p->had_search = reply_queue_conflicts(&p->queue, &all);
	return p->had_search;
}

bool session_puts_off(struct session *s, const struct request *req,
		      struct reply_scope *scope)
{
	if (has_to_wait_for_store(s, req))
		s->pipeline.stall = STALL_STORE;
	else if (has_to_wait_for_large(s, req, scope) ||
		 has_to_wait_for_search(s, req))
		s->pipeline.stall = STALL_REPLY;
	else if (has_to_wait_for_others(s, req, scope))
		s->pipeline.stall = s->pipeline.queue.count >= UNORDERED_MAX
					    ? STALL_QUEUE
					    : STALL_REPLY;
	return s->pipeline.stall != STALL_NONE;
}
