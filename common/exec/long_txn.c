/*
 * long_txn.c - see long_txn.h.
 *
 * A write waits only for earlier ones, so there is no deadlock. One that starts
 * over goes to the end of the list.
 */
#include "exec/long_txn_internal.h"

#include "ops/ops.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* The transactions share this many of the store's steps in one iteration. */
#define ITERATION_STEPS 4u
#define STEP_MS 2u /* for values that are large or on disk */

#define EXPIRY_BATCH 256u
#define COLLECTOR_STEPS 1000u
#define REPLY_SMALL ((size_t)64 << 10)
/* Keys of a request that are compared with the reserved ones. */
#define CHECKED_MAX 2048u
/* After so many conflicts, a write reserves all keys. */
#define CONFLICTS_MAX 2u

static void move(struct long_txn *l, enum long_state to)
{
	assert(to == LONG_QUEUED ? l->state <= LONG_RUNS
	       : to == LONG_DONE ? l->state != LONG_DONE
				 : to == l->state + 1);
	l->state = to;
}

static struct long_txn_list *list_of(const struct long_txn *l)
{
	return l->reserves ? &l->all->writes : &l->all->reads;
}

void long_txns_init(struct long_txns *all)
{
	*all = (struct long_txns){.room = SIZE_MAX};
	TAILQ_INIT(&all->reads);
	TAILQ_INIT(&all->writes);
}

/* ---- reserved keys ---- */

static bool has_key(const struct long_txn *l, struct slice key)
{
	location unused;

	return l->all_keys ||
	       (l->keys != NULL && index_get(l->keys, key, &unused));
}

int long_reserve(struct long_txn *l, struct slice key)
{
	location unused;
	bool existed;

	l->all_keys |= l->is_bulk;
	if (!l->reserves || l->all_keys || !key_can_exist(key))
		return 0;
	if (index_put(l->keys, key, 0, &existed, &unused) != 0)
		return txn_no_memory();
	if (!existed && l->x.pinned != NULL)
		view_watch(&l->x.pinned->view, l->keys, key);
	return 0;
}

bool long_is_outdated(const struct long_txn *l)
{
	const struct store *s = l->x.s;

	if (l->x.pinned == NULL)
		return true;
	if (l->reserves && !l->all_keys)
		return view_watch_has_changed(s, &l->x.pinned->view);
	return (l->reserves || l->x.txn.must_be_current) &&
	       !view_is_current(s, &l->x.pinned->view);
}

struct check {
	const struct long_txn *holder;
	unsigned keys;
	bool found;
};

static void check_key(void *arg, struct slice key)
{
	struct check *c = arg;

	if (!c->found && c->keys++ < CHECKED_MAX)
		c->found = has_key(c->holder, key);
}

static bool may_write_keys(const struct request *req)
{
	const struct traits *traits = request_traits(req);

	if (req->op == OP_UNLOCK)
		return req->changes[0].condition == KV_IF_VERSION;
	return !traits->reads_only && !traits->only_publishes &&
	       !op_may_wait(req->op) && req->op != OP_CLUSTER;
}

static bool has_key_in(const struct long_txn *l, const struct range *range)
{
	struct range_walk w;
	bool found;

	range_first(l->keys, &w, range, slice_of(NULL, 0));
	found = w.inside;
	range_end(&w);
	return found;
}

static bool blocks(const struct long_txn *l, const struct request *req)
{
	struct check c = {.holder = l, .found = l->all_keys};
	enum reach reach =
		c.found ? REACH_ALL : request_reach(req, check_key, &c);

	return c.found || (req->has_range && has_key_in(l, &req->range)) ||
	       (reach == REACH_ALL && l->conflicts != 0);
}

bool long_txns_reserve(const struct long_txns *all, const struct request *req)
{
	const struct long_txn *l = TAILQ_FIRST(&all->writes);

	if (!may_write_keys(req))
		return false;
	for (; l != NULL && l->state != LONG_QUEUED; l = TAILQ_NEXT(l, next))
		if (l->state == LONG_RUNS && blocks(l, req))
			return true;
	return false;
}

static bool is_taken(const struct long_txn *l, struct slice key)
{
	for (const struct long_txn *e = TAILQ_FIRST(&l->all->writes); e != l;
	     e = TAILQ_NEXT(e, next))
		if (l->all_keys || e->state < LONG_WAITS || has_key(e, key))
			return true;
	return false;
}

/* ---- in the coroutine ---- */

int long_wait(struct long_txn *l)
{
	l->waits = true;
	return coroutine_yield();
}

int long_pace(struct txn *t, uint64_t units)
{
	const struct store_txn *x = txn_of(t);

	if (t->own) /* a scan of system keys has no snapshot */
		return 0;
	return store_now(x->s) > x->paced_ms + STEP_MS ? coroutine_yield()
						       : coroutine_spend(units);
}

static void gather_key(void *arg, struct slice key)
{
	struct long_txn *l = arg;
	int *r = &l->x.txn.failed;

	if (*r == 0)
		*r = long_reserve(l, key);
	if (*r == 0)
		*r = coroutine_spend(1);
}

static int gather_keys(struct long_txn *l)
{
	l->all_keys = l->conflicts >= (l->is_bulk ? 1 : CONFLICTS_MAX);
	l->keys = index_new();
	if (l->keys == NULL)
		return txn_no_memory();
	if (!l->is_bulk)
		(void)request_reach(l->req, gather_key, l);
	return l->x.txn.failed;
}

static int await_key(struct long_txn *l, struct slice key)
{
	int r = 0;

	if (!is_taken(l, key))
		return coroutine_spend(1);
	while (r == 0 && is_taken(l, key))
		r = long_wait(l);
	/* The short writes that have waited too go first. */
	return r != 0 ? r : coroutine_yield();
}

static int await_keys(struct long_txn *l)
{
	static const struct range all;
	struct range_walk w;
	int r = 0;

	if (l->all_keys)
		return await_key(l, all.prefix);
	range_first(l->keys, &w, &all, all.prefix);
	for (; w.inside && r == 0; range_next(&w))
		r = await_key(l, buf_slice(&w.key));
	range_end(&w);
	return r == 0 && w.failed ? txn_no_memory() : r;
}

/* A snapshot must not show a half-applied record, and needs tombstones for
 * the keys that have expired. The store may be replaced meanwhile. */
static int await_store(struct long_txn *l)
{
	int r = 0;

	if (steps_hidden(l->x.s) != NULL &&
	    request_avoids_hidden(l->x.s, l->req))
		return 0;
	while (r == 0) {
		if (store_is_in_steps(l->x.s)) {
			r = long_wait(l);
		} else if (store_expire(l->x.s, EXPIRY_BATCH) == EXPIRY_BATCH) {
			l->expired += EXPIRY_BATCH;
			r = coroutine_yield();
		} else {
			break;
		}
	}
	return r;
}

/* What the failed attempts have written ahead takes memory until then. */
static int await_collector(struct long_txn *l)
{
	int r = 0;

	for (unsigned i = 0;
	     r == 0 && i < COLLECTOR_STEPS && collect_is_due(l->x.s); i++)
		r = coroutine_yield();
	return r;
}

static void freeze_clock(struct long_txn *l)
{
	store_freeze_expiry(l->x.s, true);
	l->has_frozen = true;
}

static void lose_snapshot(void *arg);

static int take_snapshot(struct long_txn *l)
{
	struct store *s = l->x.s;
	int r = store_admit_request(s, request_traits(l->req));

	if (r == 0)
		r = snapshot_take_private(s, lose_snapshot, l, &l->x.pinned);
	if (r != 0)
		return r;
	move(l, LONG_RUNS);
	l->x.pinned->view.watched = l->keys;
	if (l->all_keys)
		freeze_clock(l);
	l->x.txn.version = store_version(s) + 1;
	l->x.txn.now_ms = store_now(s);
	l->x.await = long_await_item;
	l->probe.s = s;
	txn_depends_on_all(&l->x);
	txn_ignore_hidden(&l->x);
	return 0;
}

static bool has_no_effect(const struct long_txn *l)
{
	return l->state == LONG_RUNS && !l->reply.wrote;
}

static int run(void *arg)
{
	struct long_txn *l = arg;
	bool answered = false;
	int r = l->reserves ? gather_keys(l) : 0;

	move(l, LONG_WAITS);
	if (r == 0 && l->reserves)
		r = await_keys(l);
	if (r == 0 && l->runs_alone)
		r = await_collector(l);
	if (r == 0)
		r = await_store(l);
	if (r == 0)
		r = take_snapshot(l);
	if (r == 0 && l->req->once.client.len != 0)
		r = dedup_answered(&l->x, l->req, &answered);
	if (r == 0 && !answered)
		r = request_run(&l->x.txn, l->req, &l->reply);
	if (l->req->once.again && !answered && has_no_effect(l))
		r = long_remember_retry(l, r);
	txn_end(&l->x.txn);
	/* Only the reply of a command lies elsewhere. */
	if (l->req->op == OP_COMMAND && l->state != LONG_APPLIES)
		for (size_t n; (n = arena_release_part(&l->memory)) != 0;)
			(void)coroutine_spend(n / COROUTINE_UNIT_BYTES);
	return r;
}

/* ---- outside the coroutine ---- */

static void end_snapshot(struct long_txn *l)
{
	if (l->x.pinned == NULL)
		return;
	collect_end_build(l->x.s, &l->builder);
	snapshot_end(l->x.s, l->x.pinned);
	l->x.pinned = NULL;
}

static void release(struct long_txn *l)
{
	coroutine_cancel(&l->coroutine);
	end_snapshot(l);
	if (l->has_frozen)
		store_freeze_expiry(l->x.s, false);
	fetch_drop(&l->progress);
	arena_release(&l->memory);
	arena_release(&l->record);
	buf_release(&l->messages);
	index_free(l->keys);
	l->keys = NULL;
	l->all_keys = l->has_frozen = l->has_prefetched = false;
	TAILQ_REMOVE(list_of(l), l, next);
}

static void start_over(struct long_txn *l, bool conflict)
{
	release(l);
	if (l->req->op == OP_COMMAND)
		buf_clear(l->req->out);
	l->conflicts += conflict && l->reserves;
	l->reserves |= conflict;
	TAILQ_INSERT_TAIL(list_of(l), l, next);
	move(l, LONG_QUEUED);
}

/* The store is about to roll back or to close. A failed write of the coroutine
 * itself can cause that; it then returns without reading anything. */
static void lose_snapshot(void *arg)
{
	struct long_txn *l = arg;

	if (l->state == LONG_DONE || l->coroutine == coroutine_running)
		end_snapshot(l);
	else
		start_over(l, false);
}

struct long_txn *long_txn_new(struct long_txns *all, const struct request *req,
			      struct fetcher *fetcher)
{
	struct long_txn *l = calloc(1, sizeof(*l));

	if (l == NULL)
		return NULL;
	l->all = all;
	all->count++;
	l->req = req;
	l->reserves = !request_traits(req)->reads_only;
	l->is_bulk = request_is_bulk(req) && !request_has_parts(req);
	l->progress.fetcher = fetcher;
	l->probe.txn.progress = &l->progress;
	TAILQ_INSERT_TAIL(list_of(l), l, next);
	return l;
}

void long_txn_free(struct long_txn *l)
{
	if (l == NULL)
		return;
	if (l->state == LONG_APPLIES)
		long_txn_end_apply(l, &(struct reply){0});
	release(l);
	l->all->count--;
	free(l);
}

uint64_t long_txn_work(const struct long_txn *l)
{
	return l->expired + l->x.txn.work;
}

static int begin(struct long_txn *l, struct store *s)
{
	l->reply = (struct reply){.op = l->req->op};
	l->x = (struct store_txn){.s = s, .reply = &l->reply};
	l->write = (struct stepped_write){0};
	l->memory.budget = l->record.budget = store_memory_budget(s);
	/* Its list gives way to its record, which is admitted instead. */
	if (l->is_bulk && (l->req->nchanges != 0 || !l->req->has_range))
		l->memory.budget = NULL;
	txn_begin(&l->x.txn, &long_txn_ops, &l->memory, store_id(s), 0);
	l->x.txn.writes.appends = l->is_bulk;
	l->x.txn.messages = &l->messages;
	move(l, LONG_GATHERS);
	return coroutine_new(&l->coroutine, run, l);
}

static size_t reply_bytes(const struct long_txn *l)
{
	return l->req->op == OP_COMMAND ? l->req->out->len : 0;
}

size_t long_txns_held(const struct long_txns *all)
{
	const struct long_txn *l = TAILQ_FIRST(&all->reads);
	size_t bytes = 0;

	for (; l != NULL && l->state != LONG_QUEUED; l = TAILQ_NEXT(l, next))
		bytes += reply_bytes(l);
	return bytes;
}

/* Whether the earlier ones leave it a coroutine, and room for its reply. A bulk
 * write does not wait for reserved keys, so it waits here for a write that it
 * could starve. */
static bool has_turn(const struct long_txn *l)
{
	const struct long_txn *e = TAILQ_FIRST(list_of(l));
	size_t held = 0;

	for (unsigned n = 1; e != l; e = TAILQ_NEXT(e, next), n++) {
		if (n == LONG_TXNS_MAX || e->state == LONG_QUEUED ||
		    e->runs_alone || l->runs_alone ||
		    (l->is_bulk &&
		     (e->is_bulk || e->all_keys || e->conflicts != 0)))
			return false;
		held += reply_bytes(e);
	}
	return l->reserves || held < l->all->room ||
	       (l->req->op == OP_COMMAND && reply_bytes(l) <= REPLY_SMALL);
}

static unsigned count_running(const struct long_txn_list *list)
{
	const struct long_txn *l = TAILQ_FIRST(list);
	unsigned n = 0;

	for (; l != NULL && l->state != LONG_QUEUED; l = TAILQ_NEXT(l, next))
		n++;
	return n;
}

static size_t quantum(const struct long_txn *l)
{
	unsigned n =
		count_running(&l->all->reads) + count_running(&l->all->writes);

	return 1 + ITERATION_STEPS * store_step_size(l->x.s) / MAX(n, 1);
}

static bool has_conflict(const struct long_txn *l)
{
	return has_no_effect(l) && long_is_outdated(l);
}

static void finish(struct long_txn *l, int code, struct reply *reply)
{
	move(l, LONG_DONE);
	*reply = l->reply;
	reply->budgeted = true;
	if (code != 0)
		request_fail(l->req, reply, code);
	else if (l->req->op == OP_COMMAND)
		reply->messages = buf_slice(&l->messages);
}

/* Until the steps end, nothing else is written and no segment is released, so
 * the changes need no snapshot. A key that they carry over must not be seen to
 * expire meanwhile. */
int long_begin_steps(struct long_txn *l)
{
	int r = steps_begin(l->x.s, &l->write);

	if (r != 0)
		return r;
	move(l, LONG_APPLIES);
	end_snapshot(l);
	if (!l->is_bulk && (l->has_read_ttl || l->all_keys))
		freeze_clock(l);
	return 0;
}

void long_txn_end_apply(struct long_txn *l, struct reply *reply)
{
	int r;

	assert(l->state == LONG_APPLIES && l->coroutine == NULL);
	r = steps_end(l->x.s);
	l->reply.wrote = l->write.seq != 0;
	if (r != 0) /* what it has read may be rolled back too */
		l->reply.after = 0;
	else if (l->reply.wrote)
		l->reply.after = l->write.seq;
	if (l->reply.version == 0) /* else a fencing token */
		l->reply.version = l->write.version;
	finish(l, r, reply);
}

static enum long_step apply(struct long_txn *l, struct reply *reply)
{
	struct change *list = l->x.txn.writes.list;
	size_t from = l->write.done;

	if (!steps_take(l->x.s)) {
		if (l->x.txn.writes.cap != 0)
			arena_discard(list + from, list + l->write.done);
		return LONG_STEP_MORE;
	}
	if (l->req->op == OP_COMMAND && arena_release_part(&l->memory) != 0)
		return LONG_STEP_MORE;
	/* An earlier reply would hold up those to the reads that a follower
	 * forwards meanwhile. */
	if (store_log_hides(l->x.s))
		return LONG_STEP_WAITS;
	long_txn_end_apply(l, reply);
	return LONG_STEP_DONE;
}

enum long_step long_txn_step(struct long_txn *l, struct store *s,
			     struct reply *reply)
{
	int r = 0;

	if (l->state == LONG_APPLIES)
		return apply(l, reply);
	assert(l->state != LONG_DONE);
	assert(l->state != LONG_RUNS || l->x.s == s);
	l->x.s = s;
	if (has_conflict(l))
		start_over(l, true);
	if (!has_turn(l) || !progress_is_ready(&l->progress))
		return LONG_STEP_WAITS;
	if (l->state == LONG_QUEUED)
		r = begin(l, s);
	l->has_shared |= count_running(list_of(l)) > 1;
	l->waits = false;
	l->x.paced_ms = store_now(s);
	if (r == 0)
		r = coroutine_resume(&l->coroutine, quantum(l));
	if (l->state == LONG_APPLIES) {
		assert(r == 0);
		return LONG_STEP_APPLIES;
	}
	if (r == COROUTINE_YIELDED)
		return l->waits ? LONG_STEP_WAITS : LONG_STEP_MORE;
	if (has_conflict(l)) {
		start_over(l, true);
		return LONG_STEP_MORE;
	}
	if (r == KV_ENOMEM && l->has_shared && !l->runs_alone &&
	    !l->reply.wrote) {
		l->runs_alone = true;
		start_over(l, false);
		return LONG_STEP_MORE;
	}
	finish(l, r, reply);
	return LONG_STEP_DONE;
}
