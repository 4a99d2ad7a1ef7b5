/*
 * commit.c - the changes of a transaction become one record.
 */
#include "exec/txn_internal.h"
#include "store/demand/demand.h"
#include "store/memory.h"
#include "txn/pace.h"
#include "txn/typed.h"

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

/* Drops deletions of what is not there. */
static int drop_idle(struct store_txn *x)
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
		} else if (write_set_own(w) != 0) {
			return KV_ENOMEM;
		}
	}
	write_set_shrink(w, n);
	return 0;
}

/* Copies the values that lie in the last group, which may move when it grows.
 */
static int keep_values(struct store_txn *x, struct change *changes, size_t n)
{
	struct slice group = store_movable_bytes(x->s);
	uintptr_t from = (uintptr_t)group.data;

	for (size_t i = 0; i < n && from != 0; i++) {
		struct change *c = &changes[i];

		if ((uintptr_t)c->value.data - from < group.len)
			c->value = txn_copy(&x->txn, c->value);
		if ((uintptr_t)c->vector.data - from < group.len)
			c->vector = txn_copy(&x->txn, c->vector);
	}
	return x->txn.failed;
}

int dimension_admit(struct store_txn *x, const struct request *req,
		    struct vector_use use)
{
	char *value = txn_alloc(&x->txn, DIMENSION_VALUE_MAX);
	struct change change;
	int r;

	if (value == NULL)
		return txn_no_memory();
	/* A refusal may be due to a write that is not durable yet. */
	txn_depends_on_all(x);
	r = dimension_check(x->s,
			    req->has_range && !req->keeps_checked ? &req->range
								  : NULL,
			    use);
	if (r != 0 || !dimension_update(x->s, use, value, &change))
		return r;
	return write_set_append(&x->txn.writes, &change);
}

static int dimension_admit_writes(struct store_txn *x,
				  const struct request *req)
{
	struct vector_use use = {0};
	int r = vector_use_add(&use, x->txn.writes.list, x->txn.writes.n);

	return r != 0 || use.dims == 0 ? r : dimension_admit(x, req, use);
}

int txn_do_commit(struct txn *t, const struct request *req, struct reply *reply)
{
	struct write_set *w = &t->writes;
	struct store_txn *x = txn_of(t);
	struct store *s = x->s;
	int r;

	/* An operation need not have counted all of its changes as work. */
	if (w->n > PACE_UNITS && w->n > t->work && request_may_rerun(req) &&
	    txn_pace(t, w->n - t->work))
		return t->failed;
	if (store_has_ttls(s) && t->progress != NULL && cold_check_writes(x))
		return KV_EUNAVAILABLE;
	r = store_is_partial(s) ? demand_written(s, w) : 0;
	if (r == 0)
		r = drop_idle(x);
	if (r != 0 || w->n == 0)
		return r;
	if (t->has_vectors)
		r = dimension_admit_writes(x, req);
	if (r == 0)
		r = store_admit(s, w->list, w->n);
	if (r == 0)
		r = keep_values(x, w->list, w->n);
	if (r == 0 && req->once.client.len != 0)
		r = dedup_remember(x, req);
	if (r == 0)
		r = store_append(s, w->list, w->n);
	if (r != 0)
		return r;
	if (reply->version == 0) /* else a fencing token */
		reply->version = store_version(s);
	txn_depends_on_all(x);
	return 0;
}
