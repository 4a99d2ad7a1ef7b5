/*
 * execute.c - a request is carried out: in one transaction, whose changes
 * become one record.
 *
 * Everything happens at once and on one thread, so each request is atomic and
 * sees all that came before it. What a reply reveals may not be on disk yet:
 * reply.after says how far the disk must be before anybody may be told.
 */
#include "ops/ops.h"
#include "segment/prefix_tombstone.h"
#include "store/exec/demand.h"
#include "store/exec/dimension.h"
#include "store/exec/long_txn.h"
#include "store/log/log.h"
#include "store/memory.h"
#include "txn/typed.h"

/* Makes the store ready for the request. */
static int prepare(struct store *s, const struct request *req)
{
	const struct traits *traits = request_traits(req);
	int r = 0;

	if (!traits->looks_up && !traits->local)
		steps_finish(s);
	if (s->health.incomplete && !traits->local)
		return err_set(KV_ENOMEM, "%s", s->health.why);
	/* A replicated store may have to take back first what nobody agreed on;
	 * and writes are the leader's. */
	if (s->log != NULL) {
		s->log->no_clock = req->spreads && !req->stale_ok;
		r = traits->local ? 0 : log_settle(s);
		if (r == 0 && !traits->reads_only)
			r = store_may_append(s);
	} else if (s->ident.registers && !traits->reads_only) {
		r = err_set(KV_EUNAVAILABLE,
			    "'%s' belongs to a masterless cluster node and "
			    "accepts writes only through the cluster",
			    s->dir);
	}
	if (s->keys.expiry_floor != 0 && r == 0 && !s->options.read_only &&
	    s->keys.expiry_floor > store_now(s))
		r = expiry_floor_apply(s);
	if (r == 0 && s->demand != NULL)
		r = demand_request(s, req);
	return r;
}

/* What may pause the request before it runs. */
static void look_ahead(struct store_txn *x, const struct request *req)
{
	struct progress *p = req->progress;
	struct store *s = x->s;

	x->txn.progress = p;
	if (p != NULL && p->paused) {
		fetch_drop(p);
		if (p->snapshot != 0)
			frozen_resume(x);
	}
	if (p != NULL && p->spent >= PROGRESS_TURN &&
	    request_traits(req)->reads_only && !request_traits(req)->local &&
	    !request_traits(req)->looks_up) {
		(void)txn_pause(&x->txn);
		return;
	}
	if (s->keys.next_expiry_ms != UINT64_MAX) {
		uint64_t before = s->commit.appended;

		backlog_prepare(x, req);
		x->reply->expired = (uint32_t)(s->commit.appended - before);
		x->txn.version = s->commit.version + 1;
	}
	if (p != NULL && req->op == OP_COMMAND &&
	    req->call->traits.queues_search)
		search_await_index(x);
	if (p == NULL || request_may_rerun(req))
		return;
	if (!x->txn.paused)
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
	x->reply->unfinished = x->reply->paused = true;
}

bool change_is_idle(const struct store *s, const struct change *c)
{
	location l;

	return c->kind != CHANGE_SET &&
	       !index_get_near(keydir_index(&s->keys, c->key), c->key, &l) &&
	       !is_prefix_tombstone(c->key);
}

/* A deletion of an absent key may still undo an earlier set in the list. */
static bool may_undo_a_set(const struct store *s, const struct write_set *w)
{
	bool after_set = false;

	for (size_t i = 0; i < w->n; i++) {
		if (after_set && change_is_idle(s, &w->list[i]))
			return true;
		after_set = after_set || w->list[i].kind == CHANGE_SET;
	}
	return false;
}

/* Drops deletions of what is not there. A request that may be carried out in
 * steps is never run again, so its list need not be copied for that. */
static int drop_idle(struct store_txn *x, const struct request *req)
{
	struct write_set *w = &x->txn.writes;
	size_t n = 0;

	if (w->may_repeat && may_undo_a_set(x->s, w) &&
	    write_set_deduplicate(w) != 0)
		return KV_ENOMEM;
	for (size_t i = 0; i < w->n; i++) {
		if (!change_is_idle(x->s, &w->list[i])) {
			if (n++ != i)
				w->list[n - 1] = w->list[i];
		} else if (!req->in_steps && write_set_own(w) != 0) {
			return KV_ENOMEM;
		}
	}
	w->n = n;
	return 0;
}

inline int txn_keep_values(struct store_txn *x, struct change *changes,
			   size_t n)
{
	const struct group *g = TAILQ_LAST(&x->s->commit.groups, group_queue);
	uintptr_t from = g != NULL ? (uintptr_t)g->bytes.data : 0;

	for (size_t i = 0; i < n && from != 0; i++) {
		struct change *c = &changes[i];

		if ((uintptr_t)c->value.data - from < g->bytes.len)
			c->value = txn_copy(&x->txn, c->value);
		if ((uintptr_t)c->vector.data - from < g->bytes.len)
			c->vector = txn_copy(&x->txn, c->vector);
	}
	return x->txn.failed;
}

int store_admit_types(const struct store *s)
{
	if (commit_is_local(s) || s->log->prefixes)
		return 0;
	return err_set(KV_EPROTO,
		       "cannot store a collection or use a numbered database: "
		       "a member may run an older release; upgrade and start "
		       "every node");
}

/* drop_idle() and the accounts need the subkeys that are replaced. */
static int bring_written(struct store *s, const struct write_set *w)
{
	int r = 0;

	for (size_t i = 0; i < w->n && r == 0; i++)
		if (key_generation(w->list[i].key) != 0)
			r = demand_generation(s,
					      key_generation(w->list[i].key));
	return r;
}

int txn_do_commit(struct txn *t, const struct request *req, struct reply *reply)
{
	struct write_set *w = &t->writes;
	struct store_txn *x = txn_of(t);
	struct store *s = x->s;
	int r;

	if (s->keys.next_expiry_ms != UINT64_MAX && t->progress != NULL &&
	    cold_check_writes(x))
		return KV_EUNAVAILABLE;
	r = t->uses_types ? store_admit_types(s) : 0;
	if (r == 0 && s->demand != NULL)
		r = bring_written(s, w);
	if (r == 0)
		r = drop_idle(x, req);
	if (r != 0 || w->n == 0)
		return r;
	if (t->has_vectors)
		r = dimension_admit_writes(x, req);
	if (r == 0)
		r = store_admit(s, w->list, w->n);
	if (r == 0)
		r = txn_keep_values(x, w->list, w->n);
	if (r == 0 && req->once.client.len != 0)
		r = dedup_remember(x, req);
	if (r == 0 && steps_worth_it(s, req, w->n))
		return steps_append(s, w->list, w->n, reply);
	if (r == 0)
		r = store_append(s, w->list, w->n);
	if (r != 0)
		return r;
	if (reply->version == 0) /* else a fencing token */
		reply->version = s->commit.version;
	txn_depends(x, s->commit.appended);
	return 0;
}

/* Discards the run of a transaction that has turned out to be long. */
static int detach(struct store_txn *x, const struct request *req)
{
	struct reply *reply = x->reply;
	int r = 0;

	if (reply->raw.len != 0)
		req->out->len -= reply->raw.len;
	*reply = (struct reply){.op = req->op, .expired = reply->expired};
	if (req->progress != NULL && long_txn_waits(x->s, req->progress)) {
		pause_request(x, req);
		return KV_EUNAVAILABLE;
	}
	if (req->in_steps)
		r = long_txn_begin(x->s, req, reply);
	reply->unfinished = r == 0;
	return r;
}

static inline int run(struct store_txn *x, const struct request *req)
{
	if (req->in_steps && batch_is_long(x->s, req))
		return batch_begin(x->s, req, x->reply);
	if (req->progress != NULL && req->progress->is_long &&
	    long_txn_is_known(x)) {
		x->is_long = true;
		return txn_pause(&x->txn);
	}
	return request_run(&x->txn, req, x->reply);
}

static void execute(struct store *s, const struct request *req,
		    struct reply *reply, bool may_be_long)
{
	struct store_txn x;
	bool answered = false;
	int r;

	*reply = (struct reply){.op = req->op};
	arena_empty(&s->memory);
	if (s->search != NULL)
		store_forget_search(s);
	if (s->demand != NULL && stream_execute(s, req, reply))
		return;
	r = prepare(s, req);
	txn_begin(&x.txn, &store_txn_ops, &s->memory, s->ident.id,
		  s->commit.version + 1);
	x.s = s;
	x.reply = reply;
	x.stream = req->source.stream;
	x.backlog_ms = 0;
	x.met = NULL;
	x.frozen = x.pinned = NULL;
	x.first_cold = 0;
	x.stops_at_miss = x.scans = x.is_long = false;
	x.detachable = may_be_long ? req : NULL;
	if (r == 0)
		look_ahead(&x, req);
	if (x.txn.paused)
		r = KV_EUNAVAILABLE;
	if (r == 0 && req->once.client.len != 0)
		r = dedup_answered(&x, req, &answered);
	if (r == 0 && !answered)
		r = run(&x, req);
	if (req->once.again && !answered)
		r = dedup_remember_retry(&x, req, r);
	txn_end(&x.txn);
	if (x.txn.work != 0 && req->progress != NULL)
		req->progress->spent += x.txn.work;
	if (x.txn.paused && !x.is_long)
		pause_request(&x, req);
	else if (x.txn.paused)
		r = detach(&x, req);
	if (s->log != NULL)
		s->log->no_clock = false;
	if (r != 0)
		request_fail(req, reply, r);
	if (req->op == OP_COMMAND && x.txn.allocated > ARENA_KEEP)
		arena_empty(&s->memory); /* its reply is elsewhere */
}

void store_execute(struct store *s, const struct request *req,
		   struct reply *reply)
{
	execute(s, req, reply, req->in_steps);
}

bool store_execute_short(struct store *s, const struct request *req,
			 struct reply *reply)
{
	execute(s, req, reply, true);
	return !reply->unfinished || reply->paused;
}
