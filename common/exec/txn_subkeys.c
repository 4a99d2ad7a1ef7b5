/*
 * txn_subkeys.c - the store as the back end of txn/subkeys.h.
 *
 * Subkeys are in the index of system keys. They have no TTL, so that index
 * answers counts and ranks without reading an item.
 *
 * Every record that changes a subkey also writes its head, which the
 * transaction has read. So the reply already waits for that record, and for no
 * later one.
 */
#include "exec/txn_internal.h"
#include "store/access/demand.h"
#include "txn/subkeys.h"

/* The view that the transaction reads; NULL: the store as it is. */
static const struct view *view_of(const struct store_txn *x)
{
	return x->pinned != NULL ? &x->pinned->subkeys : NULL;
}

/* False: txn.failed. */
static bool prepare(struct store_txn *x, struct slice key)
{
	const struct view *v = view_of(x);

	if (v != NULL && v->failed)
		x->txn.failed = txn_no_memory();
	else if (x->s->demand != NULL && x->txn.failed == 0)
		x->txn.failed = demand_generation(x->s, key_generation(key));
	return x->txn.failed == 0;
}

static bool find(const struct store_txn *x, struct slice key, location *l)
{
	const struct store *s = x->s;

	if (view_of(x) != NULL)
		return view_get(s, view_of(x), key, l);
	return s->commit.steps == NULL ? index_get_near(s->keys.system, key, l)
				       : steps_find_before(s, key, l);
}

int txn_refuse_element(void)
{
	return err_set(KV_EDAMAGED, "an element of the collection is damaged");
}

static bool do_get(struct txn *t, struct slice key, struct slice *value)
{
	struct store_txn *x = txn_of(t);
	struct store *s = x->s;
	struct stored_item item;
	uint64_t seq;
	location l;

	if (!prepare(x, key) || !find(x, key, &l))
		return false;
	if (value == NULL)
		return true;
	/* Its neighbours in the log tend to be read next, as in a queue. */
	x->scans = true;
	if (cold_pauses(x, l)) {
		x->stops_at_miss = true;
		(void)txn_pause(t);
		return false;
	}
	if (store_item_of(s, key, l, &item, &seq) != 0) {
		damage_in_scan(s, key, l);
		t->failed = txn_refuse_element();
		return false;
	}
	if (!txn_make_plain(x, &item))
		return false;
	*value = item.value;
	return true;
}

/* ---- the cursor ---- */

static void walk_first(const struct store_txn *x, struct subkey_walk *w,
		       const struct range *range, struct slice after)
{
	w->in_view = view_of(x) != NULL;
	w->changes = index_changes(x->s->keys.system);
	if (w->in_view) {
		w->part = *view_of(x);
		w->part.range = *range;
		view_first(x->s, &w->part, &w->view, after);
	} else {
		range_first(x->s->keys.system, &w->live, range, after);
	}
}

static void walk_next(const struct store_txn *x, struct subkey_walk *w)
{
	const struct index *ix = x->s->keys.system;

	if (w->in_view) {
		view_next(&w->view);
		return;
	}
	/* A lookup has brought in the subkeys of another collection. */
	if (x->s->demand != NULL && w->changes != index_changes(ix))
		index_seek(ix, buf_slice(&w->live.key), &w->live.cursor);
	w->changes = index_changes(ix);
	range_next(&w->live);
}

/* Sets the cursor to the walk's key. A view skips the keys that are newer than
 * it, which costs less than it did to write them. */
static void walk_settle(struct subkey_walk *w, struct txn_cursor *c)
{
	bool failed;

	if (w->in_view) {
		while (w->view.inside && w->view.at == UNDO_ABSENT)
			view_next(&w->view);
		failed = w->view.failed;
		c->valid = w->view.inside;
		c->key = w->view.key;
		w->at = w->view.at;
	} else {
		failed = w->live.failed;
		c->valid = w->live.inside;
		c->key = buf_slice(&w->live.key);
		w->at = c->valid ? index_cursor_location(&w->live.cursor) : 0;
	}
	c->failed = failed ? txn_no_memory() : 0;
}

static void walk_end(struct subkey_walk *w)
{
	if (w->in_view)
		view_end(&w->view);
	else
		range_end(&w->live);
}

static void do_next(struct txn *t)
{
	walk_next(txn_of(t), &txn_of(t)->subkeys);
	walk_settle(&txn_of(t)->subkeys, &t->cursor);
}

static void do_item(struct txn *t, struct item *item)
{
	struct store_txn *x = txn_of(t);

	txn_item_at(x, x->subkeys.at, item);
}

static void do_close(struct txn *t)
{
	walk_end(&txn_of(t)->subkeys);
}

static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	static const struct txn_cursor_ops ops = {do_next, do_item, do_close};
	struct store_txn *x = txn_of(t);

	if (x->s->demand != NULL)
		demand_trim_subkeys(x->s, key_generation(range->prefix));
	(void)prepare(x, range->prefix);
	t->cursor.ops = &ops;
	walk_first(x, &x->subkeys, range, after);
	walk_settle(&x->subkeys, &t->cursor);
}

/* ---- counts and ranks ---- */

uint64_t txn_count_subkeys(struct store_txn *x, const struct view *v,
			   const struct range *range)
{
	uint64_t n;

	if (!view_count(x->s, v, range, &n))
		x->txn.failed = txn_no_memory();
	return n;
}

bool txn_nth_subkey(struct store_txn *x, const struct view *v,
		    const struct range *range, uint64_t n, struct slice *key)
{
	struct buf name = {0};

	*key = slice_of(NULL, 0);
	if (!view_nth(x->s, v, range, n, &name))
		x->txn.failed = txn_no_memory();
	else if (name.len != 0)
		*key = txn_copy(&x->txn, buf_slice(&name));
	buf_release(&name);
	return key->len != 0;
}

static uint64_t do_count(struct txn *t, const struct range *range)
{
	struct store_txn *x = txn_of(t);
	bool failed;
	uint64_t n;

	if (!prepare(x, range->prefix))
		return 0;
	if (view_of(x) != NULL)
		return txn_count_subkeys(x, view_of(x), range);
	n = range_count(x->s->keys.system, range, &failed);
	if (failed)
		t->failed = txn_no_memory();
	return n;
}

static bool do_nth(struct txn *t, const struct range *range, uint64_t n,
		   struct slice *key)
{
	struct store_txn *x = txn_of(t);
	const struct index *ix = x->s->keys.system;
	struct index_cursor cursor;
	struct buf name = {0};

	*key = slice_of(NULL, 0);
	if (!prepare(x, range->prefix))
		return false;
	if (view_of(x) != NULL)
		return txn_nth_subkey(x, view_of(x), range, n, key);
	index_seek_rank(ix, range_rank(ix, range) + n, &cursor);
	if (cursor.valid)
		index_cursor_key(&cursor, &name);
	if (buf_failed(&name))
		t->failed = txn_no_memory();
	else if (cursor.valid && range_contains(range, buf_slice(&name)))
		*key = txn_copy(t, buf_slice(&name));
	buf_release(&name);
	return key->len != 0;
}

static void do_from_snapshot(struct txn *t, uint64_t id)
{
	struct store_txn *x = txn_of(t);

	x->pinned = id != 0 ? snapshot_find(x->s, id) : NULL;
	if (x->pinned != NULL)
		txn_depends(x, x->pinned->subkeys.seq);
	else
		t->failed = txn_refuse_snapshot();
}

const struct subkey_ops store_subkey_ops = {
	.get = do_get,
	.seek = do_seek,
	.count = do_count,
	.nth = do_nth,
	.from_snapshot = do_from_snapshot,
};
