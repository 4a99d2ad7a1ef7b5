/*
 * long_txn.c - see long_txn.h.
 *
 * What the transaction has read must stay in memory. Segments do, because
 * background work waits for the steps. Groups that are flushed meanwhile are
 * kept in steps.flushed.
 */
#include "store/exec/long_txn.h"

#include "ops/ops.h"
#include "store/exec/dimension.h"
#include "store/memory.h"
#include "store/write/collect.h"
#include "store/write/steps.h"
#include "txn/coroutine.h"
#include "txn/pace.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* A transaction may take this many steps' work in place. */
#define IN_PLACE_STEPS 4u

/* Time limits, for values that are large or on disk. */
#define IN_PLACE_MS 10u
#define STEP_MS 2u

/* Between two of them, for other writers and for background work. */
#define GAP_MS 2u

struct long_txn {
	struct store_txn x;
	struct txn_ops ops;
	struct request *req; /* a clone */
	struct arena memory;
	struct group_queue flushed;
	struct coroutine *coroutine;
	bool frees_subkeys;
	int failed;
	char why[ERR_TEXT_MAX];
};

/* ---- in place ---- */

static bool may_detach(const struct store_txn *x)
{
	const struct request *req = x->detachable;

	if (x->txn.paused || x->txn.resumable || x->s->commit.steps != NULL ||
	    x->s->commit.stepped != NULL || x->s->demand != NULL ||
	    request_traits(req)->looks_up)
		return false;
	if (req->op == OP_COMMAND)
		return req->call->may_detach != NULL &&
		       req->call->may_detach(req->call);
	return (req->op == OP_SET || req->op == OP_BULK_SET) &&
	       request_has_parts(req);
}

bool long_txn_detect(struct txn *t)
{
	struct store_txn *x = txn_of(t);

	if (x->detachable == NULL)
		return false;
	if (t->effort == PACE_UNITS)
		x->paced_ms = store_now(x->s);
	if (t->effort < IN_PLACE_STEPS * x->s->options.step &&
	    store_now(x->s) < x->paced_ms + IN_PLACE_MS)
		return false;
	x->is_long = may_detach(x);
	x->detachable = NULL;
	return x->is_long && txn_pause(t) != 0;
}

bool long_txn_is_known(const struct store_txn *x)
{
	return x->detachable != NULL && may_detach(x);
}

/* A series of them must not make garbage faster than it is freed. That gets as
 * much time as the last one took. */
bool long_txn_waits(const struct store *s, struct progress *p)
{
	uint64_t gap = store_now(s) - s->commit.steps_ended_ms;
	bool has_waited = p->is_long;

	p->is_long = true;
	return !has_waited || gap < GAP_MS ||
	       (gap < s->commit.long_txn_ms &&
		(collect_is_due(s) || s->history.bytes != 0));
}

/* ---- in the coroutine ---- */

/* Returns the error that ends the transaction, or 0. */
static int spend(struct long_txn *l, size_t units)
{
	coroutine_spend(units);
	return l->failed != 0 ? err_set(l->failed, "%s", l->why) : 0;
}

static bool pace(struct txn *t)
{
	struct long_txn *l = (struct long_txn *)t;
	bool is_late = store_now(l->x.s) > l->x.paced_ms + STEP_MS;
	int r = spend(l, is_late ? SIZE_MAX : 1);

	if (r != 0)
		t->failed = r;
	return r != 0;
}

/* Upper bounds for the record. */
struct plan {
	uint64_t size;
	enum space_use use;
	bool format_3;
	struct vector_use vectors;
};

static int plan_changes(struct long_txn *l, struct plan *p,
			struct change *changes, size_t n)
{
	struct stored_item item;

	for (size_t i = 0; i < n; i++) {
		change_item(&changes[i], 0, &item);
		p->size += item_size(&item);
		p->format_3 = p->format_3 || item_needs_format_3(&item);
	}
	if (store_space_use(l->x.s, changes, n) == SPACE_GROWTH)
		p->use = SPACE_GROWTH;
	l->frees_subkeys |= store_frees_subkeys(l->x.s, changes, n);
	if (txn_keep_values(&l->x, changes, n) != 0)
		return l->x.txn.failed;
	return vector_use_add(&p->vectors, changes, n);
}

/* Adds the changes from *done on to the plan. */
static int plan_rest(struct long_txn *l, struct plan *p, size_t *done)
{
	const struct write_set *w = &l->x.txn.writes;
	int r = 0;

	while (r == 0 && *done < w->n) {
		size_t n = MIN(w->n - *done, PACE_UNITS);

		r = plan_changes(l, p, w->list + *done, n);
		if (r == 0)
			r = spend(l, n / 8);
		*done += n;
	}
	return r;
}

static int place(struct long_txn *l)
{
	struct plan p = {.use = SPACE_DELETIONS};
	struct store *s = l->x.s;
	size_t n = 0;
	int r = plan_rest(l, &p, &n);

	if (r == 0 && p.vectors.dims != 0)
		r = dimension_admit(&l->x, l->req, p.vectors);
	if (r == 0 && l->req->once.client.len != 0)
		r = dedup_remember(&l->x, l->req);
	if (r == 0)
		r = plan_rest(l, &p, &n);
	if (r == 0 && p.use == SPACE_GROWTH)
		r = store_admit_record(s, p.size);
	return r != 0 ? r
		      : steps_place(s, RECORD_HEADER + p.size, n, p.use,
				    p.format_3);
}

static int commit(struct txn *t, const struct request *req, struct reply *reply)
{
	struct long_txn *l = (struct long_txn *)t;
	struct write_set *w = &t->writes;
	struct store *s = l->x.s;
	int r = t->uses_types ? store_admit_types(s) : 0;

	(void)req;
	(void)reply;
	if (r == 0)
		r = write_set_own(w);
	if (r == 0)
		r = place(l);
	for (size_t i = 0; i < w->n && r == 0; i++) {
		const struct change *c = &w->list[i];

		if (!change_is_idle(s, c) &&
		    (r = store_admit_part(s, c, l->frees_subkeys)) == 0)
			r = steps_add(s, c);
		if (r == 0)
			r = spend(l, steps_cost(change_bytes(c)));
	}
	return r;
}

static void fail(struct long_txn *l, int code)
{
	if (l->failed != 0)
		return;
	l->failed = code;
	snprintf(l->why, sizeof(l->why), "%s", err_text());
}

static void run(void *arg)
{
	struct long_txn *l = arg;
	int r = request_run(&l->x.txn, l->req, l->x.reply);

	if (r != 0)
		fail(l, r);
	txn_end(&l->x.txn);
	for (size_t bytes; (bytes = arena_release_part(&l->memory)) != 0;)
		coroutine_spend(bytes / COROUTINE_UNIT_BYTES);
}

/* ---- steps ---- */

static void step(struct store *s)
{
	struct long_txn *l = s->commit.steps->source;

	l->x.paced_ms = store_now(s);
	if (!coroutine_resume(l->coroutine))
		return;
	s->commit.steps->flushed = NULL;
	s->commit.frozen_ms = 0;
	s->commit.long_txn_ms =
		l->x.paced_ms - MIN(l->x.txn.now_ms, l->x.paced_ms);
	if (l->failed != 0)
		steps_fail(s, err_set(l->failed, "%s", l->why));
	else
		steps_complete(s);
}

/* The coroutine has to return first, which takes further steps. */
static void abandon(struct store *s)
{
	if (s->commit.steps->source != NULL)
		fail(s->commit.steps->source, steps_refuse_leader());
}

static void free_long_txn(void *source)
{
	struct long_txn *l = source;
	struct group *g;

	while ((g = TAILQ_FIRST(&l->flushed)) != NULL) {
		TAILQ_REMOVE(&l->flushed, g, next);
		group_free(g);
	}
	request_free(l->req);
	free(l);
}

static void attach(struct store *s, struct long_txn *l)
{
	struct steps *x = s->commit.steps;

	l->ops = store_txn_ops;
	l->ops.pace = pace;
	l->ops.commit = commit;
	l->memory.budget = s->memory.budget;
	txn_begin(&l->x.txn, &l->ops, &l->memory, s->ident.id,
		  s->commit.version + 1);
	/* Any value may have to be read from disk. */
	l->x.txn.paces_each = true;
	l->x.s = s;
	l->x.reply = &x->outcome->reply;
	l->x.txn.now_ms = store_now(s);
	if (l->req->op == OP_COMMAND) {
		l->req->out = &s->commit.output;
		l->x.txn.messages = &s->commit.messages;
	}
	s->commit.frozen_ms = store_expiry_clock(s);
	x->abandon = abandon;
	x->flushed = &l->flushed;
}

int long_txn_begin(struct store *s, const struct request *req,
		   struct reply *reply)
{
	struct long_txn *l = calloc(1, sizeof(*l));
	size_t size;
	int r;

	if (l == NULL)
		return txn_no_memory();
	TAILQ_INIT(&l->flushed);
	l->req = request_clone(req, &size);
	r = l->req != NULL ? steps_open(s, step, req->op) : KV_ENOMEM;
	if (r != 0) {
		free_long_txn(l);
		return r;
	}
	s->commit.steps->source = l;
	s->commit.steps->free_source = free_long_txn;
	r = coroutine_new(&l->coroutine, run, l, s->options.step);
	if (r != 0)
		steps_fail(s, r);
	else
		attach(s, l);
	reply->unfinished = reply->detached = true;
	return 0;
}
