/*
 * demand.c - what a request needs of a store that is opened on demand; see
 * store/access/demand.h.
 */
#include "store/access/demand.h"

#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "store/access/liveness.h"

static bool deletes_many(const struct demand *d, const struct request *req)
{
	return req->op == OP_DELETE && !req->has_range && req->nkeys == 0 &&
	       req->lock.len == 0 && req->once.client.len == 0 &&
	       d->entries > DEMAND_LOAD_MAX &&
	       d->nknown + req->nchanges > DEMAND_KEYS_MAX;
}

struct bringing {
	struct store *s;
	int result;
};

static void bring_named(void *arg, struct slice key)
{
	struct bringing *b = arg;

	/* Of more than that, all are brought in. */
	if (b->result == 0 && b->s->demand->nknown <= DEMAND_KEYS_MAX)
		b->result = demand_key(b->s, key);
}

static enum reach bring_for_search(struct bringing *b,
				   const struct search_query *query)
{
	if (!liveness_restore(b->s))
		return REACH_ALL;
	bring_named(b, query->like);
	if (query->near.len != 0 || query->like.len != 0)
		bring_named(b, slice_str(DIMENSION_KEY));
	return REACH_NOTHING;
}

static int bring(struct store *s, const struct request *req)
{
	struct bringing b = {.s = s};
	enum reach reach = op_searches(req->op)
				   ? bring_for_search(&b, req->search)
				   : request_reach(req, bring_named, &b);
	/* What came of the client's last write has a key of its own, and so has
	 * a lock. */
	bool all = reach == REACH_ALL || req->once.client.len != 0 ||
		   req->lock.len != 0;

	if (!all && (req->op == OP_TOUCH || req->op == OP_COMMAND ||
		     request_has_vectors(req))) {
		bring_named(&b, slice_str(DIMENSION_KEY));
		all = dimension_differs(s, req->changes, req->nchanges);
	}
	/* A program that keeps writing needs compaction between its requests.
	 */
	if (!all && req->op != OP_DELETE && reach == REACH_KEYS)
		all = s->stats.written_bytes > s->options.segment_max;
	if (reach == REACH_RANGE) {
		all = req->op != OP_SCAN || req->range.reverse ||
		      req->cursor.len != 0;
		if (!all)
			b.result = demand_range(s, &req->range, &all);
	}
	if (b.result == 0 && (all || s->demand->nknown > DEMAND_KEYS_MAX))
		b.result = demand_all(s);
	return b.result;
}

int demand_request(struct store *s, const struct request *req)
{
	struct demand *d = s->demand;
	int r = d->stale ? demand_restart(s) : 0;

	if (r != 0)
		return r;
	d->interrupted = true;
	return deletes_many(d, req)
		       ? demand_only(s, req->changes, req->nchanges)
		       : bring(s, req);
}
