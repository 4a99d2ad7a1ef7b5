/*
 * backlog.c - requests that meet keys which have expired but are not removed.
 *
 * A client that learns of an expiry must not see the key again, whatever the
 * clock does or whichever node leads, so the tombstone is logged first. After a
 * mass expiry, removing all keys takes long. A request therefore removes those
 * that it names, and a scan pauses to remove those that it has met. Only what
 * depends on all keys, such as a count or a snapshot, waits for the whole
 * backlog, and removes a batch of it in each run.
 */
#include "exec/exec.h"
#include "exec/txn_internal.h"
#include "ops/ops.h"

/* Keys removed by a request that cannot pause, by one that waits for the
 * backlog, and by any other. The last is more than a write of one key adds. */
#define BATCH_BLOCKING 1000u
#define BATCH_WAITING 256u
#define BATCH_SHARE 2u

/* Expired keys that a scan collects in one run. */
#define MET_MAX 512u

static void expire_key(void *arg, struct slice key)
{
	struct store_txn *x = arg;

	if (!store_expire_key(x->s, key))
		x->backlog_ms = 0;
}

static void count_key(void *arg, struct slice key)
{
	(void)key;
	++*(uint64_t *)arg;
}

static bool is_about_locks(const struct request *req)
{
	return op_may_wait(req->op) || req->op == OP_UNLOCK ||
	       req->op == OP_LOCKS || request_is_delayed(req);
}

/* On a leader, searches rely on the tombstones. A forwarded ping asks for the
 * log's length on behalf of a search. */
static bool needs_tombstones(const struct store *s, const struct request *req)
{
	return !commit_is_local(s) &&
	       (req->spreads || op_searches(req->op) ||
		(req->op == OP_PING && req->source.from_peer));
}

static bool needs_all(const struct store_txn *x, const struct request *req,
		      enum reach reach, uint64_t keys)
{
	const struct progress *p = x->txn.progress;

	if (needs_tombstones(x->s, req))
		return true;
	if (request_traits(req)->local || is_about_locks(req))
		return false;
	if (p == NULL)
		return reach > REACH_KEYS;
	return p->catches_up ||
	       (request_traits(req)->reads_only && keys > PROGRESS_STEP) ||
	       (reach > REACH_KEYS && !request_may_rerun(req));
}

/* True if the batch did not reach the end of the backlog. */
static bool remains_after(struct store *s, size_t batch)
{
	return store_expire(s, batch) == batch && store_has_expired(s);
}

static void catch_up(struct store_txn *x)
{
	struct progress *p = x->txn.progress;

	if (p == NULL) {
		while (remains_after(x->s, BATCH_BLOCKING))
			continue;
	} else if (remains_after(x->s, BATCH_WAITING)) {
		p->done += BATCH_WAITING;
		p->spent += PROGRESS_STEP;
		(void)txn_pause(&x->txn);
	}
}

void backlog_prepare(struct store_txn *x, const struct request *req)
{
	const struct progress *p = x->txn.progress;
	bool blocks = p == NULL && !is_about_locks(req);
	uint64_t keys = 0;
	enum reach reach;

	if (!remains_after(x->s, blocks ? BATCH_BLOCKING : BATCH_SHARE))
		return;
	/* Without a server, the expiry floor covers the rest. */
	if (blocks && commit_is_local(x->s))
		return;
	reach = request_reach(req, count_key, &keys);
	if (needs_all(x, req, reach, keys)) {
		catch_up(x);
		return;
	}
	/* A batch pays for the keys that it may add. */
	if (keys > 1 && !request_traits(req)->reads_only &&
	    !remains_after(x->s, keys < BATCH_BLOCKING ? keys : BATCH_BLOCKING))
		return;
	x->backlog_ms = store_expiry_clock(x->s);
	(void)request_reach(req, expire_key, x);
}

struct overdue_check {
	const struct store *s;
	uint64_t now;
	unsigned keys;
	bool found;
};

static void check_overdue(void *arg, struct slice key)
{
	struct overdue_check *c = arg;
	struct stored_item item;
	location l;

	c->found |= ++c->keys > PROGRESS_STEP;
	if (!c->found && key_can_exist(key) && steps_find(c->s, key, &l) &&
	    location_has_ttl(l))
		c->found = !store_item_peek(c->s, l, &item) ||
			   item.expires_ms <= c->now;
}

/* The write has frozen the clock, or a leader cannot log tombstones during its
 * steps. */
bool store_postpones_expiry(const struct store *s, const struct request *req)
{
	struct overdue_check c = {.s = s};

	if (!store_clock_is_frozen(s) &&
	    (commit_is_local(s) || !commit_leads(s) || !store_is_in_steps(s)))
		return false;
	c.now = store_now(s);
	if (!store_may_have_expired(s, c.now) ||
	    !request_traits(req)->reads_only || request_traits(req)->local ||
	    is_about_locks(req))
		return false;
	return request_reach(req, check_overdue, &c) > REACH_KEYS || c.found;
}

bool backlog_meet(struct store_txn *x, struct slice key)
{
	struct met_key *met;

	if (x->txn.progress == NULL)
		return true;
	met = txn_alloc(&x->txn, sizeof(*met) + key.len);
	if (met == NULL)
		return true;
	met->key = slice_of(memcpy(met + 1, key.data, key.len), key.len);
	met->next = x->met;
	met->count = x->met != NULL ? x->met->count + 1 : 1;
	x->met = met;
	x->txn.paused = true;
	return met->count < MET_MAX;
}

bool backlog_waits(struct store_txn *x)
{
	if (x->backlog_ms == 0 || x->txn.progress == NULL)
		return false;
	x->txn.progress->catches_up = true;
	(void)txn_pause(&x->txn);
	return true;
}

void backlog_remove_met(struct store_txn *x)
{
	for (const struct met_key *met = x->met; met != NULL; met = met->next) {
		expire_key(x, met->key);
		x->txn.progress->done++;
	}
}
