/*
 * long_commit.c - the commit of a long transaction; see long_txn.h.
 *
 * A generation's owner record is written before its subkeys, so that the
 * collector finds them after a crash. The last record repeats it, because only
 * the rollback of an owner record makes the collector look again.
 */
#include "exec/long_txn_internal.h"

#include "base/bytes.h"
#include "ops/ops.h"
#include "store/memory.h"
#include "txn/pace.h"

#include <assert.h>

/* So many times steps_bytes() may be written ahead and not committed yet, with
 * an overhead for each item. Other clients' writes queue behind that. */
#define AHEAD_MAX 3u
#define ITEM_OVERHEAD 64u

struct commit {
	struct long_txn *l;
	struct vector_use vectors;
	/* What is written ahead: the next record, and the last few. */
	struct change *part;
	size_t npart, part_cost, bytes;
	uint64_t written[AHEAD_MAX];
};

static bool may_append(const struct store *s)
{
	return !store_is_in_steps(s) && !commit_is_held(s);
}

static int survey(struct commit *c)
{
	struct long_txn *l = c->l;
	const struct txn *t = &l->x.txn;
	int r = 0;

	for (size_t i = 0; i < t->writes.n && r == 0; i++) {
		const struct change *change = &t->writes.list[i];

		if (change->typed && store_frees_subkeys(l->x.s, change, 1))
			l->write.frees_subkeys = true;
		if (change->vector.len != 0)
			r = vector_use_add(&c->vectors, change, 1);
		if (r == 0 && (change->typed || i % 8 == 0))
			r = coroutine_spend(1);
	}
	return r;
}

/* ---- subkeys that are written ahead ---- */

static int write_part(struct commit *c)
{
	struct store *s = c->l->x.s;
	int r = 0;

	if (c->npart == 0)
		return 0;
	while (r == 0 &&
	       (!may_append(s) || !commit_is_revealed(s, c->written[0])))
		r = long_wait(c->l);
	for (size_t i = 0; i < c->npart && r == 0; i++)
		r = store_admit_part(s, &c->part[i], c->l->write.frees_subkeys);
	if (r == 0)
		r = store_append(s, c->part, c->npart);
	if (r != 0)
		return r;
	if (c->bytes >= steps_bytes(s)) {
		memmove(c->written, c->written + 1,
			(AHEAD_MAX - 1) * sizeof(*c->written));
		c->written[AHEAD_MAX - 1] = store_appended(s);
		c->bytes = 0;
	}
	c->npart = c->part_cost = 0;
	return coroutine_yield();
}

static int write_ahead(struct commit *c, const struct change *change)
{
	c->part[c->npart++] = *change;
	c->bytes += change_bytes(change) + ITEM_OVERHEAD;
	c->part_cost += steps_cost(change_bytes(change));
	return c->part_cost >= store_step_size(c->l->x.s) ? write_part(c) : 0;
}

static int write_owners(struct commit *c)
{
	struct long_txn *l = c->l;
	const struct write_set *w = &l->x.txn.writes;
	int r = 0;

	for (size_t i = 0; i < w->n && r == 0; i++) {
		const struct change *change = &w->list[i];
		location unused;

		if (change->kind != CHANGE_SET || !key_is_owner(change->key) ||
		    store_find(l->x.s, change->key, &unused)) {
			r = coroutine_spend(i % 8 == 0);
			continue;
		}
		r = collect_build(l->x.s, &l->builder,
				  key_generation(change->key));
		if (r == 0)
			r = write_ahead(c, change);
	}
	return r;
}

/* Leaves the other changes in the list. */
static int write_subkeys(struct commit *c)
{
	struct write_set *w = &c->l->x.txn.writes;
	size_t kept = 0;
	int r = 0;

	for (size_t i = 0; i < w->n && r == 0; i++) {
		const struct change *change = &w->list[i];

		if (!key_is_subkey(change->key) ||
		    !collect_builds(&c->l->builder,
				    key_generation(change->key)))
			w->list[kept++] = *change;
		else if (change->kind == CHANGE_SET)
			r = write_ahead(c, change);
		if (r == 0)
			r = coroutine_spend(i % 8 == 0);
	}
	write_set_shrink(w, kept);
	return r != 0 ? r : write_part(c);
}

static int write_new_collections(struct commit *c)
{
	struct long_txn *l = c->l;
	struct txn *t = &l->x.txn;
	int r;

	c->part = arena_alloc(&l->memory, store_step_size(l->x.s),
			      sizeof(*c->part));
	if (c->part == NULL || write_set_own(&t->writes) != 0)
		return txn_no_memory();
	/* It reads no more subkeys, and need not see past its own. */
	view_pass(&l->x.pinned->subkeys, slice_str(SUBKEYS_END));
	r = write_owners(c);
	return r != 0 ? r : write_subkeys(c);
}

/* ---- the last record ---- */

static int plan(struct long_txn *l)
{
	l->write.changes = l->x.txn.writes.list;
	l->write.n = l->x.txn.writes.n;
	return steps_plan(l->x.s, &l->write);
}

/* The reply has to follow the commit within one step, and freeing the memory of
 * the transaction may take several. So the changes are copied out of it. */
static int free_memory(struct long_txn *l)
{
	struct txn *t = &l->x.txn;
	size_t n = t->writes.n;
	struct change *list = arena_alloc(&l->record, n + 1, sizeof(*list));
	int r = 0;

	if (list == NULL)
		return txn_no_memory();
	memcpy(list, t->writes.list, n * sizeof(*list));
	txn_end(t);
	write_set_init(&t->writes, &l->record, store_id(l->x.s));
	t->allocated = 0;
	for (size_t i = 0; i < n; i++) {
		list[i].key = txn_copy(t, list[i].key);
		list[i].value = txn_copy(t, list[i].value);
		list[i].vector = txn_copy(t, list[i].vector);
	}
	for (size_t bytes; r == 0 && (bytes = arena_release_part(&l->memory));)
		r = coroutine_spend(bytes / COROUTINE_UNIT_BYTES);
	if (r == 0)
		r = t->failed;
	return r != 0 ? r : write_set_put_all(&t->writes, list, n);
}

/* Other writes get at least one iteration between two records in steps. */
static int await_turn(struct long_txn *l, bool is_large)
{
	int r = is_large && may_append(l->x.s) ? coroutine_yield() : 0;

	while (r == 0 && !may_append(l->x.s)) {
		r = long_wait(l);
		if (r == 0 && is_large && may_append(l->x.s))
			r = coroutine_yield();
	}
	return r;
}

/* A push may start an epoch of serial numbers (ops/floor.h), which refers to
 * the version of its record. */
static bool has_lost_its_version(const struct long_txn *l)
{
	const struct txn *t = &l->x.txn;
	size_t per_job = request_is_delayed(l->req) ? 3 : 1;

	return l->req->op == OP_PUSH &&
	       t->writes.n > (per_job * l->req->nchanges) + l->req->nkeys &&
	       t->version != store_version(l->x.s) + 1;
}

/* Whether what held when it began still does. */
static int validate(struct long_txn *l, bool *answered)
{
	const struct request *req = l->req;
	int r;

	if (l->x.pinned != NULL && has_lost_its_version(l))
		l->x.pinned->view.has_changed = true;
	r = long_is_outdated(l) ? KV_EUNAVAILABLE : 0;
	if (r == 0 && l->x.txn.keeps_delays) {
		op_drop_ended_delays(&l->x.txn);
		l->write.planned = l->write.n = l->x.txn.writes.n;
		r = l->x.txn.failed;
	}
	if (r == 0 && req->once.client.len != 0)
		r = dedup_answered(&l->x, req, answered);
	if (r != 0 || *answered || req->lock.len == 0)
		return r;
	/* The lock is not among its changes, which need no index for that. */
	l->x.txn.writes.n = 0;
	r = op_check_lock(&l->x.txn, req->lock, req->token);
	l->x.txn.writes.n = l->write.n;
	if (r != 0)
		l->reply.count = req->nchanges; /* it is about none of them */
	return r;
}

/* It has been validated for this step, and must not yield. */
static int write_last(struct commit *c, bool is_large)
{
	struct long_txn *l = c->l;
	uint64_t before = store_appended(l->x.s);
	int r = 0;

	assert(may_append(l->x.s));
	if (l->x.txn.version_slot != NULL)
		put_le64(l->x.txn.version_slot, store_version(l->x.s) + 1);
	if (!is_large) {
		r = txn_do_commit(&l->x.txn, l->req, &l->reply);
		l->reply.wrote = store_appended(l->x.s) != before;
		return r;
	}
	if (c->vectors.dims != 0)
		r = dimension_admit(&l->x, l->req, c->vectors);
	if (r == 0 && l->req->once.client.len != 0)
		r = dedup_remember(&l->x, l->req);
	if (r == 0)
		r = plan(l);
	return r != 0 ? r : long_begin_steps(l);
}

int long_commit(struct txn *t, const struct request *req, struct reply *reply)
{
	struct long_txn *l = long_txn_of(t);
	struct commit c = {.l = l};
	struct store *s = l->x.s;
	size_t step = store_step_size(s);
	bool is_large, answered = false;
	int r = coroutine_spend(0);

	assert(req == l->req && reply == &l->reply);
	write_set_release(&t->writes);
	if (r == 0 && (t->uses_types || t->has_vectors))
		r = survey(&c);
	if (r == 0 && t->uses_types && !l->is_bulk && t->writes.n > step)
		r = write_new_collections(&c);
	if (r == 0 && (t->has_vectors || req->once.client.len != 0))
		r = write_set_reserve(&t->writes, 2); /* for write_last() */
	if (r == 0)
		r = plan(l);
	is_large = t->writes.n > step || l->write.size > steps_bytes_large(s);
	if (r == 0 && !is_large && !l->is_bulk)
		r = free_memory(l);
	if (r == 0)
		r = await_turn(l, is_large);
	coroutine_hold(true);
	if (r == 0)
		r = validate(l, &answered);
	if (r == 0 && !answered)
		r = write_last(&c, is_large);
	coroutine_hold(false);
	return r;
}

int long_remember_retry(struct long_txn *l, int code)
{
	bool answered = false;
	int r = coroutine_spend(0);

	if (r == 0)
		r = await_turn(l, false);
	if (r == 0 && long_is_outdated(l))
		r = KV_EUNAVAILABLE;
	if (r == 0)
		r = dedup_answered(&l->x, l->req, &answered);
	return r != 0 || answered ? r
				  : dedup_remember_retry(&l->x, l->req, code);
}
