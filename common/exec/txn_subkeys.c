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
#include "store/demand/demand.h"
#include "txn/subkeys.h"

static const struct view *view_of(const struct store_txn *x)
{
	return x->pinned != NULL ? &x->pinned->subkeys : &live_system;
}

/* False: txn.failed. */
static bool prepare(struct store_txn *x, struct slice key)
{
	if (view_of(x)->failed)
		x->txn.failed = txn_no_memory();
	else if (store_is_partial(x->s) && x->txn.failed == 0)
		x->txn.failed = demand_generation(x->s, key_generation(key));
	return x->txn.failed == 0;
}

static bool do_get(struct txn *t, struct slice key, struct slice *value)
{
	struct store_txn *x = txn_of(t);
	struct item item;
	location l;

	if (!prepare(x, key) ||
	    !(x->pinned != NULL ? view_get(x->s, view_of(x), key, &l)
				: steps_find_subkey(x->s, key, &l)))
		return false;
	if (value == NULL)
		return true;
	/* Its neighbours in the log tend to be read next, as in a queue. */
	x->scans = true;
	if (x->await != NULL) {
		x->await(x, l, NULL);
	} else if (cold_pauses(x, l)) {
		x->stops_at_miss = true;
		(void)txn_pause(t);
		return false;
	}
	txn_read_item(x, key, l, &item);
	if (!item.damaged)
		*value = item.value;
	else if (t->failed == 0)
		t->failed = err_set(KV_EDAMAGED,
				    "an element of the collection is damaged");
	return !item.damaged;
}

static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	struct store_txn *x = txn_of(t);

	if (store_is_partial(x->s))
		demand_trim_subkeys(x->s, key_generation(range->prefix));
	(void)prepare(x, range->prefix);
	txn_seek_in(x, &x->subkeys, view_of(x), range, after);
}

static uint64_t do_count(struct txn *t, const struct range *range)
{
	struct store_txn *x = txn_of(t);
	uint64_t n = 0;

	if (prepare(x, range->prefix) &&
	    !view_count(x->s, view_of(x), range, &n))
		t->failed = txn_no_memory();
	return n;
}

static bool do_nth(struct txn *t, const struct range *range, uint64_t n,
		   struct slice *key)
{
	struct store_txn *x = txn_of(t);

	return prepare(x, range->prefix) &&
	       txn_nth_in(x, view_of(x), range, n, key);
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
