/*
 * demand.c - what a request needs of a store that is opened on demand; see
 * store/demand/demand.h.
 */
#include "store/demand/demand.h"

#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "store/live/liveness.h"
#include "store/secondary.h"
#include "txn/lock_name.h"
#include "txn/range.h"

#include <sys/param.h>

/* A search reads only the values under its prefix if they are this few, or at
 * most that fraction of the store. Words cost more, because their index is not
 * kept. */
constexpr uint64_t NARROW_KEYS = 5000;
constexpr uint64_t FILTERED_SHARE = 16;
constexpr uint64_t INDEXED_SHARE = 128;

#define COPIED_MAX 1024u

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

static bool narrow(struct store *s, const struct search_query *query)
{
	const bool only_filters = search_only_filters(query);
	const uint64_t share = only_filters ? FILTERED_SHARE : INDEXED_SHARE;

	return query->prefix.len != 0 && query->kind == SEARCH_WORDS &&
	       (only_filters || !store_has_word_index(s)) &&
	       liveness_narrow(s, query->prefix,
			       MAX(NARROW_KEYS, demand_entries(s) / share),
			       share);
}

static enum reach bring_for_search(struct bringing *b,
				   const struct search_query *query)
{
	if (!narrow(b->s, query) && !liveness_restore(b->s) &&
	    !liveness_rebuild(b->s))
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

/* The part of a request's needs that can take long. 1: more is left. */
static int load_step(struct store *s, const struct request *req)
{
	if ((req->op == OP_COMMAND &&
	     request_reach(req, skip_named, NULL) == REACH_ALL) ||
	    (request_has_vectors(req) &&
	     dimension_differs(s, req->changes, req->nchanges)))
		return demand_all_step(s);
	if (req->op == OP_INFO && demand_entries(s) > DEMAND_LOAD_MAX)
		liveness_take_census(s);
	return demand_plan_step(s, req);
}

bool store_loads_for(struct store *s, const struct request *req)
{
	return store_is_partial(s) &&
	       (req->op != OP_COMMAND ||
		!(req->call->traits.local || req->call->traits.never_pauses)) &&
	       load_step(s, req) == 1;
}

int demand_request(struct store *s, const struct request *req)
{
	struct bringing b = {s, 0};
	bool looks_up = true;

	do
		b.result = load_step(s, req);
	while (b.result == 1);
	if (b.result != 0 || !store_is_partial(s))
		return b.result;
	if (op_searches(req->op))
		return bring_for_search(&b, req->search) == REACH_ALL
			       ? demand_all(s)
			       : b.result;
	b.result = demand_plan_keys(s, req, &looks_up);
	if (looks_up)
		(void)request_reach(req, bring_named, &b);
	return b.result;
}

/* ---- the back end of requests that are streamed ---- */

static bool is_fill(struct slice key)
{
	return name_ends_with(key, FILL_SUFFIX);
}

/* A stream deletes no system keys; see ops/fill.h. An error counts as a fill.
 */
static bool may_meet_fill(struct store *s, struct slice prefix)
{
	struct buf states = {0};
	bool found;

	buf_append_str(&states, JOB_KEY_PREFIX);
	buf_append_slice(&states, prefix);
	found = buf_failed(&states) ||
		demand_scan_finds(s, buf_slice(&states), is_fill) != 0;
	buf_release(&states);
	return found;
}

bool demand_streams(struct store *s, const struct request *req)
{
	if (req->op == OP_DELETE && (!req->has_range || req->nchanges != 0 ||
				     key_has_database(req->range.to)))
		return false;
	return !uses_system_keys(req) && demand_can_scan(s, req->op) &&
	       (req->op != OP_DELETE || !may_meet_fill(s, req->range.prefix));
}

static void do_next(struct txn *t)
{
	demand_scan_next(txn_of(t)->s, &t->cursor);
}

/* Items are scattered over the log, so a small one is copied now: a second
 * visit at the end of the page would miss the CPU cache again. */
static void do_item(struct txn *t, struct item *item)
{
	struct store *s = txn_of(t)->s;

	if (!demand_scan_key(s, item))
		txn_read_item(txn_of(t), t->cursor.key, demand_scan_here(s),
			      item);
	item->key = txn_copy(t, item->key);
	if (item->value.len != 0 && item->value.len <= COPIED_MAX &&
	    !txn_of(t)->wants_sizes)
		item->value = txn_copy(t, item->value);
}

static uint64_t do_least_bytes(struct txn *t)
{
	return location_least_size(demand_scan_here(txn_of(t)->s));
}

static void do_close(struct txn *t)
{
	if (t->cursor.failed == 0)
		t->cursor.failed = demand_scan_end(txn_of(t)->s);
}

static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	static const struct txn_cursor_ops ops = {do_next, do_item, do_close,
						  do_least_bytes};

	t->cursor = (struct txn_cursor){.ops = &ops};
	demand_scan_seek(txn_of(t)->s, &t->cursor, range, after);
}

/* Where the range has most keys, it is quicker to count the others. */
static bool count_by_rest(struct txn *t, struct slice from, struct slice to,
			  uint64_t *n)
{
	struct store *s = txn_of(t)->s;
	uint64_t until_ms;

	if (liveness_estimate(s, from, to) <= demand_entries(s) / 2 ||
	    !liveness_count(s, n, &until_ms))
		return false;
	if (from.len != 0)
		*n -= txn_count_by_scan(t, &(struct range){.to = from});
	if (to.len != 0)
		*n -= txn_count_by_scan(t, &(struct range){.from = to});
	return t->failed == 0 && store_expiry_clock(s) < until_ms;
}

static uint64_t do_count(struct txn *t, const struct range *range)
{
	const struct slice from = slice_cmp(range->from, range->prefix) > 0
					  ? range->from
					  : range->prefix;
	struct slice to = range->to;
	struct buf end = {0};
	uint64_t n = 0;
	bool is_counted;

	if (prefix_end(range->prefix, &end) &&
	    (to.len == 0 || slice_cmp(buf_slice(&end), to) < 0))
		to = buf_slice(&end);
	is_counted = !buf_failed(&end) && count_by_rest(t, from, to, &n);
	buf_release(&end);
	return is_counted ? n : txn_count_by_scan(t, range);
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
	.count = do_count,
	.commit = do_commit,
	.now_ms = txn_do_now,
	.prefix_tombstone = txn_do_prefix_tombstone,
	.subkeys = &store_subkey_ops,
};
