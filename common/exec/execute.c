/*
 * execute.c - a request is carried out: in one transaction, whose changes
 * become one record.
 *
 * Everything happens at once and on one thread, so each request is atomic and
 * sees all that came before it. What a reply reveals may not be on disk yet:
 * reply.after says how far the disk must be before anybody may be told.
 */
#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "store/demand/demand.h"
#include "store/write/steps.h"
#include "txn/pace.h"

/* A transaction may take this many of the store's steps in place, and this much
 * time, for values that are large or on disk. */
#define IN_PLACE_STEPS 4u
#define IN_PLACE_MS 10u

struct hidden_check {
	const struct store *s;
	size_t left; /* keys that may still be checked */
	bool touches;
};

static void check_hidden(void *arg, struct slice key)
{
	struct hidden_check *c = arg;

	if (!c->touches && key_can_exist(key))
		c->touches = c->left-- == 0 ||
			     hidden_touches(c->s, steps_hidden(c->s), key);
}

bool request_avoids_hidden(const struct store *s, const struct request *req)
{
	struct hidden_check c = {s, .left = 2 * IN_PLACE_STEPS * STORE_STEP};
	const struct traits *traits = request_traits(req);
	const struct hidden *h = steps_hidden(s);

	if (!traits->reads_only || h == NULL)
		return traits->reads_only;
	if (req->op == OP_SCAN || req->op == OP_COUNT)
		return !hidden_touches_range(s, h, &req->range);
	return (traits->looks_up || traits->names_keys) &&
	       request_reach(req, check_hidden, &c) == REACH_KEYS && !c.touches;
}

void txn_ignore_hidden(struct store_txn *x)
{
	const struct hidden *h = steps_hidden(x->s);

	if (h != NULL && x->reply->after >= h->seq) {
		x->reply->after = 0;
		txn_depends(x, h->seq - 1);
	}
}

bool store_holds_up(const struct store *s, const struct request *req)
{
	const struct traits *traits = request_traits(req);

	return !traits->looks_up && !traits->local && store_is_in_steps(s) &&
	       !request_avoids_hidden(s, req);
}

/* Makes the store ready for the request. */
static int prepare(struct store *s, const struct request *req)
{
	int r;

	if (steps_are_open(s) && store_holds_up(s, req))
		steps_finish(s);
	r = store_prepare(s, request_traits(req),
			  req->spreads && !req->stale_ok);
	if (r == 0 && store_is_partial(s))
		r = demand_request(s, req);
	return r;
}

/* What may pause the request before it runs. */
static void look_ahead(struct store_txn *x, const struct request *req)
{
	struct progress *p = req->progress;
	struct store *s = x->s;

	if (req->op == OP_COMMAND && req->call->traits.never_pauses)
		p = NULL;
	x->txn.progress = p;
	if (p != NULL && p->paused)
		fetch_drop(p);
	if (p != NULL && p->spent >= PROGRESS_TURN &&
	    !request_traits(req)->local && !request_traits(req)->looks_up) {
		(void)txn_pause(&x->txn);
		return;
	}
	if (store_has_ttls(s)) {
		backlog_prepare(x, req);
		x->txn.version = store_version(s) + 1;
	}
	if (p != NULL && req->op == OP_COMMAND &&
	    req->call->traits.queues_search)
		search_await_index(x, req->call->traits.queues_filter);
	if (p == NULL || request_may_rerun(req))
		return;
	/* An EXEC that is bound to fail is local, and cannot be cloned. */
	if (!x->txn.paused && !request_traits(req)->local)
		cold_check_request(x, req);
	if (!x->txn.paused)
		x->txn.progress = NULL;
}

static void pause_request(struct store_txn *x, const struct request *req)
{
	struct progress *p = req->progress;

	if (p->fetch != NULL)
		cold_wait(x, req);
	if (x->met != NULL) {
		backlog_remove_met(x);
		p->spent += PROGRESS_STEP;
	}
	p->paused = true;
	x->reply->stage = REPLY_PAUSED;
}

static bool may_detach(const struct store_txn *x)
{
	const struct request *req = x->detachable;

	if (req == NULL || store_is_partial(x->s) || request_traits(req)->local)
		return false;
	/* A follower cannot hold the leader's writes up for a search. */
	if (req->stale_ok && request_traits(req)->queues_search)
		return false;
	if (req->op == OP_COMMAND)
		return req->call->may_detach != NULL &&
		       req->call->may_detach(req->call);
	return (req->op == OP_MGET && !req->reply_strict) ||
	       request_is_bulk(req);
}

/* It is known to be long before it runs. */
static bool is_large_write(const struct store *s, const struct request *req)
{
	if (req->op == OP_COMMAND)
		return req->call->bulk_words > 2 * store_step_size(s);
	return request_is_bulk(req) &&
	       (req->nchanges > store_step_size(s) ||
		req->source.raw.len > steps_bytes_large(s));
}

int txn_do_pace(struct txn *t, uint64_t units)
{
	struct store_txn *x = txn_of(t);

	(void)units;
	if (x->detachable == NULL || t->paused)
		return x->is_long && t->paused ? KV_EUNAVAILABLE : 0;
	if (t->paced == 0)
		x->paced_ms = store_now(x->s);
	if (t->work < IN_PLACE_STEPS * store_step_size(x->s) &&
	    store_now(x->s) < x->paced_ms + IN_PLACE_MS)
		return 0;
	x->is_long = may_detach(x);
	x->detachable = NULL;
	return x->is_long ? txn_pause(t) : 0;
}

/* A read of many items that misses again would start over for each batch. */
static bool is_long_and_cold(const struct store_txn *x)
{
	const struct progress *p = x->txn.progress;

	return p != NULL && p->fetch != NULL && p->fetches != 0 &&
	       x->txn.work >= PACE_UNITS && may_detach(x) &&
	       request_traits(x->detachable)->reads_only;
}

/* Discards the run of a transaction that has turned out to be long. */
static void detach(const struct request *req, struct reply *reply)
{
	if (reply->raw.len != 0)
		req->out->len -= reply->raw.len;
	if (req->progress != NULL)
		fetch_drop(req->progress);
	*reply = (struct reply){.op = req->op, .stage = REPLY_LONG};
}

static void execute(struct store *s, const struct request *req,
		    struct reply *reply, bool may_be_long)
{
	bool streams = store_is_partial(s) && demand_streams(s, req);
	struct store_txn x;
	uint64_t before;
	bool answered = false;
	int r;

	*reply = (struct reply){.op = req->op};
	store_forget_reply(s);
	r = streams ? demand_scan_prepare(s, req->op == OP_SCAN &&
						     !req->range.keys_only)
		    : prepare(s, req);
	store_begin_txn(s, &x.txn, streams ? &stream_txn_ops : &store_txn_ops);
	x.s = s;
	x.reply = reply;
	x.stream = req->source.stream;
	x.wants_sizes = req->wants_sizes;
	x.backlog_ms = 0;
	x.met = NULL;
	x.pinned = NULL;
	x.await = NULL;
	x.first_cold = 0;
	x.stops_at_miss = x.scans = x.is_long = false;
	x.detachable = may_be_long ? req : NULL;
	if (r == 0 && is_large_write(s, req))
		(void)txn_pace(&x.txn, PACE_LONG);
	if (r == 0 && !x.txn.paused && !streams)
		look_ahead(&x, req);
	before = store_appended(s); /* with the tombstones of expired keys */
	if (x.txn.paused)
		r = KV_EUNAVAILABLE;
	if (r == 0 && req->once.client.len != 0)
		r = dedup_answered(&x, req, &answered);
	if (steps_are_open(s) && request_traits(req)->looks_up)
		x.txn.must_not_scan = !request_avoids_hidden(s, req);
	if (r == 0 && !answered)
		r = request_run(&x.txn, req, reply);
	if (steps_are_open(s))
		txn_ignore_hidden(&x);
	if (req->once.again && !answered && !x.txn.paused &&
	    store_version(s) < x.txn.version)
		r = dedup_remember_retry(&x, req, r);
	store_end_txn(s, &x.txn);
	reply->wrote = store_appended(s) != before;
	if (x.txn.work != 0 && req->progress != NULL)
		req->progress->spent += x.txn.work;
	if (x.txn.paused && (x.is_long || is_long_and_cold(&x))) {
		detach(req, reply);
		r = 0;
	} else if (x.txn.paused) {
		pause_request(&x, req);
	}
	if (r != 0)
		request_fail(req, reply, r);
	if (req->op == OP_COMMAND && x.txn.allocated > ARENA_KEEP)
		store_forget_reply(s); /* its reply is elsewhere */
}

void store_execute(struct store *s, const struct request *req,
		   struct reply *reply)
{
	execute(s, req, reply, false);
}

bool store_execute_short(struct store *s, const struct request *req,
			 struct reply *reply)
{
	execute(s, req, reply, true);
	return reply->stage != REPLY_LONG;
}
