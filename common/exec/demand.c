/*
 * demand.c - what a request needs of a store that is opened on demand; see
 * store/demand/demand.h.
 */
#include "store/demand/demand.h"

#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "store/live/liveness.h"
#include "txn/typed.h"

#include <sys/param.h>

/* A filter reads the values under its prefix if they are this few; or, to avoid
 * loading all keys, the second number. */
#define NARROW_KEYS 128u
#define NARROW_KEYS_MAX 4096u

/* Looking up this part of all keys costs as much as loading them. */
#define NAMED_PART 8u
/* A server runs a request of up to so many steps in place. */
#define SERVED_STEPS 8u
/* From so many keys on, lookups are faster in mapped indexes. */
#define MAPPED_KEYS 100u
/* An overwrite looks up one key in so many, to estimate its garbage. */
#define SAMPLE_KEYS 64u

struct bringing {
	struct store *s;
	int result;
};

static void bring_named(void *arg, struct slice key)
{
	struct bringing *b = arg;

	if (b->result == 0)
		b->result = demand_key(b->s, key);
}

static enum reach bring_for_search(struct bringing *b,
				   const struct search_query *query)
{
	struct slice prefix =
		search_only_filters(query) ? query->prefix : slice_of(NULL, 0);

	if (!liveness_narrow(b->s, prefix, NARROW_KEYS) &&
	    !liveness_restore(b->s) &&
	    !liveness_narrow(b->s, prefix, NARROW_KEYS_MAX) &&
	    !(search_only_filters(query) && liveness_rebuild(b->s)))
		return REACH_ALL;
	bring_named(b, query->like);
	if (query->near.len != 0 || query->like.len != 0)
		bring_named(b, slice_str(DIMENSION_KEY));
	return REACH_NOTHING;
}

static void skip_named(void *arg, struct slice key)
{
	(void)arg;
	(void)key;
}

static bool is_much(const struct store *s, uint64_t keys)
{
	return keys > DEMAND_KEYS_MAX && keys > s->demand->entries / NAMED_PART;
}

/* Deleting must work in a store whose keys do not fit in memory. */
static bool prunes(const struct store *s, const struct request *req)
{
	return !s->serves && req->op == OP_DELETE && !req->has_range &&
	       s->demand->entries > DEMAND_LOAD_MAX &&
	       LIST_EMPTY(&s->history.views);
}

static bool wants_all(const struct store *s, const struct request *req)
{
	size_t n = req->nkeys + req->nchanges;

	/* Long transactions need all keys. */
	if (s->serves)
		return req->op == OP_COMMAND || op_searches(req->op) ||
		       n > SERVED_STEPS * store_step_size(s) ||
		       req->source.raw.len > s->options.segment_max;
	if (req->op == OP_INFO)
		return s->demand->entries <= DEMAND_LOAD_MAX ||
		       s->ident.registers;
	if (req->op == OP_COMMAND &&
	    request_reach(req, skip_named, NULL) == REACH_ALL)
		return true;
	return !prunes(s, req) && !op_searches(req->op) &&
	       (is_much(s, MAX(s->demand->named + n, keydir_count(&s->keys))) ||
		(req->op != OP_DELETE && demand_has_written_much(s)));
}

/* The part of a request's needs that can take long. 1: more is left. */
static int load_step(struct store *s, const struct request *req)
{
	const struct range *range = &req->range;
	int r = demand_prepare(s);

	if (r == 0 && request_has_vectors(req))
		r = demand_key(s, slice_str(DIMENSION_KEY));
	if (r != 0)
		return r;
	if (wants_all(s, req) ||
	    (request_has_vectors(req) &&
	     dimension_differs(s, req->changes, req->nchanges)))
		return demand_all_step(s);
	if (req->op == OP_INFO)
		return demand_census_step(s);
	s->demand->has_range = req->op == OP_SCAN;
	if (req->op == OP_SCAN && range->limit != 0 && req->cursor.len == 0 &&
	    req->separators.len == 0 && !req->samples &&
	    (r = demand_first_keys(s, range)) != 1)
		return r;
	return req->has_range || req->op == OP_SCAN || req->op == OP_COUNT ||
			       req->op == OP_TAKE
		       ? demand_range_step(s, range)
		       : 0;
}

bool store_loads_for(struct store *s, const struct request *req)
{
	return store_is_on_demand(s) &&
	       (req->op != OP_COMMAND ||
		!(req->call->traits.local || req->call->traits.never_pauses)) &&
	       load_step(s, req) == 1;
}

/* A set looks its key up only to account for the old item. That must be exact
 * for collections, snapshots and the search index. */
static int plan_overwrite(struct store *s, const struct request *req)
{
	const struct range owners = {.prefix = slice_str(OWNER_PREFIX)};
	struct demand *d = s->demand;
	uint64_t learned = d->learned;
	struct index_entry e;
	struct segment *seg;
	int r = demand_seek(s, &owners, slice_of(NULL, 0));

	if (r == 0)
		r = merge_next(&d->merge, &seg, &e);
	if (r < 0 || (r == 1 && range_contains(&owners, e.key)) ||
	    req->op != OP_BULK_SET || req->nchanges <= DEMAND_KEYS_MAX ||
	    s->serves || s->segs.live.tracked || !LIST_EMPTY(&s->history.views))
		return MIN(r, 0);
	d->overwrites = true;
	r = 0;
	for (size_t i = 0; i < req->nchanges && r == 0; i += SAMPLE_KEYS)
		r = demand_key(s, req->changes[i].key);
	d->garbage += (SAMPLE_KEYS - 1) * (d->learned - learned);
	return r;
}

int demand_request(struct store *s, const struct request *req)
{
	size_t n = req->nkeys + req->nchanges;
	struct bringing b = {s, 0};
	struct demand *d = s->demand;

	if (prunes(s, req) && !d->stale &&
	    index_count(s->keys.removed) > DEMAND_KEYS_MAX)
		d->stale = true;
	do
		b.result = load_step(s, req);
	while (b.result == 1);
	if (b.result != 0 || !store_is_on_demand(s))
		return b.result;
	d->named += prunes(s, req) ? 0 : n;
	d->overwrites = false;
	if (op_searches(req->op))
		return bring_for_search(&b, req->search) == REACH_ALL
			       ? demand_all(s)
			       : b.result;
	if (n >= MAPPED_KEYS)
		b.result = plan_overwrite(s, req);
	if (!d->overwrites)
		(void)request_reach(req, bring_named, &b);
	return b.result;
}

/* ---- the back end of requests that are streamed ---- */

bool demand_streams(const struct store *s, const struct request *req)
{
	if (req->op == OP_DELETE && (!req->has_range || req->nchanges != 0 ||
				     key_has_database(req->range.to)))
		return false;
	return !uses_system_keys(req) && demand_can_scan(s, req->op);
}

static void do_next(struct txn *t)
{
	demand_scan_next(txn_of(t)->s, &t->cursor);
}

static void do_item(struct txn *t, struct item *item)
{
	txn_read_item(txn_of(t), t->cursor.key, demand_scan_here(txn_of(t)->s),
		      item);
}

static void do_close(struct txn *t)
{
	if (t->cursor.failed == 0)
		t->cursor.failed = demand_scan_end(txn_of(t)->s);
}

static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	static const struct txn_cursor_ops ops = {do_next, do_item, do_close};

	t->cursor = (struct txn_cursor){.ops = &ops};
	demand_scan_seek(txn_of(t)->s, &t->cursor, range, after);
}

static int do_commit(struct txn *t, const struct request *req,
		     struct reply *reply)
{
	struct store *s = txn_of(t)->s;
	int r = demand_scan_delete(s, t->writes.list, t->writes.n);

	(void)req;
	if (r != 0)
		return r;
	reply->version = store_version(s);
	txn_depends_on_all(txn_of(t));
	return 0;
}

const struct txn_ops stream_txn_ops = {
	.seek = do_seek,
	.count = txn_count_by_scan,
	.commit = do_commit,
	.now_ms = txn_do_now,
	.prefix_tombstone = txn_do_prefix_tombstone,
	.subkeys = &store_subkey_ops,
};
