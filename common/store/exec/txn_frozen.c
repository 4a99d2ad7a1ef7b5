/*
 * txn_frozen.c - reads of a request that takes several runs.
 *
 * When its first step is used up, the request gets a private snapshot. Nothing
 * has changed since that run began, so all its runs see the same state. If the
 * snapshot is lost to a rollback, the request starts over.
 */
#include "store/exec/txn_internal.h"

bool txn_do_freeze(struct txn *t, const struct range *range)
{
	static const struct range nothing = {
		.prefix = {KEY_SYSTEM_PREFIX, sizeof(KEY_SYSTEM_PREFIX) - 1}};
	struct store_txn *x = txn_of(t);

	if (x->frozen != NULL)
		return true;
	/* Starting over is cheap before that, and holds no snapshot. */
	if (t->work < PROGRESS_STEP || x->s->commit.steps != NULL ||
	    (range != NULL && backlog_waits(x)))
		return false;
	t->failed = snapshot_take_private(
		x->s, range != NULL ? range : &nothing, &t->progress->snapshot);
	t->paused = t->failed == 0;
	return t->paused;
}

void frozen_resume(struct store_txn *x)
{
	struct progress *p = x->txn.progress;

	x->frozen = snapshot_find(x->s, p->snapshot);
	if (x->frozen != NULL) {
		txn_depends(x, x->frozen->view.seq);
	} else {
		progress_release(p);
		p->paused = true;
	}
}

static bool has_expired(const struct store_txn *x,
			const struct stored_item *item)
{
	return item->expires_ms != 0 && item->expires_ms <= x->frozen->taken_ms;
}

int frozen_look_up(struct store_txn *x, struct slice key,
		   struct stored_item *item)
{
	const struct view *v = &x->frozen->view;
	struct store *s = x->s;
	uint64_t seq;
	location l;

	if (v->failed)
		return txn_no_memory();
	if (key_is_system(key) || !view_get(s, v, key, &l))
		return KV_ENOTFOUND;
	if (cold_pauses(x, l))
		return KV_EUNAVAILABLE;
	if (store_item_of(s, key, l, item, &seq) != 0) {
		(void)damage_at(s, l);
		return err_set(KV_EDAMAGED, "a requested value is damaged");
	}
	return has_expired(x, item) ? KV_ENOTFOUND : 0;
}

static bool is_visible(const struct store_txn *x)
{
	location l = x->view.at;
	struct stored_item item;
	uint64_t seq;

	if (l == UNDO_ABSENT || location_is_deleted(l))
		return false;
	return !location_has_ttl(l) || !x->frozen->has_expired ||
	       store_item_of(x->s, x->view.key, l, &item, &seq) != 0 ||
	       !has_expired(x, &item);
}

/* The operation does not see skipped keys, so the view keeps that position. */
static void settle(struct store_txn *x)
{
	struct txn_cursor *c = &x->txn.cursor;

	c->failed = 0;
	while (x->view.inside && c->failed == 0 && !is_visible(x)) {
		x->txn.work++;
		if (txn_step_is_over(&x->txn)) {
			view_pass(&x->frozen->view, x->view.key);
			c->failed = txn_pause(&x->txn);
		}
		view_next(&x->view);
	}
	if (x->view.failed)
		c->failed = txn_no_memory();
	c->valid = x->view.inside && c->failed == 0;
	c->key = x->view.key;
	x->here = x->view.at;
}

static void do_next(struct txn *t)
{
	view_next(&txn_of(t)->view);
	settle(txn_of(t));
}

static void do_close(struct txn *t)
{
	view_end(&txn_of(t)->view);
}

void frozen_seek(struct store_txn *x, const struct range *range,
		 struct slice after)
{
	static const struct txn_cursor_ops ops = {do_next, txn_do_item,
						  do_close};
	struct view *v = &x->frozen->view;

	if (slice_cmp(after, buf_slice(&v->passed)) > 0)
		view_pass(v, after);
	if (v->passed.len != 0)
		after = buf_slice(&v->passed);
	x->part = *v;
	x->part.range = *range;
	view_first(x->s, &x->part, &x->view, after);
	x->txn.cursor.ops = &ops;
	settle(x);
}
