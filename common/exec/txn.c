/*
 * txn.c - the store as the back end of a transaction; see txn/txn.h.
 */
#include "exec/txn_internal.h"
#include "ops/floor.h"
#include "txn/pace.h"
#include "txn/value_pool.h"

/* Beyond this, decompressed values are only lent, so that a long script reuses
 * their memory. */
#define KEPT_BYTES (256u << 10)

bool txn_decompress(struct txn *t, struct decompressor *d,
		    const struct dictionaries *set, struct stored_item *item)
{
	size_t len = item_plain_length(item);
	char *to = t->allocated + len <= KEPT_BYTES ? txn_alloc(t, len)
						    : txn_lend(t, len);
	int r = to != NULL ? item_decompress(d, set, item, to)
			   : txn_no_memory();

	t->work += len / PACE_UNIT_BYTES;
	if (r != 0)
		t->failed = r;
	return r == 0;
}

static inline bool make_plain(struct store_txn *x, struct stored_item *item)
{
	struct compression *c;

	if (!(item->flags & ITEM_COMPRESSED))
		return true;
	c = compression_refresh(x->s);
	return txn_decompress(&x->txn, &c->decompressor, &c->dictionaries,
			      item);
}

/* During a yield, only the durable items of the snapshot stay in place. */
static void copy_item(struct txn *t, struct item *item)
{
	item->key = txn_copy(t, item->key);
	item->value = txn_copy(t, item->value);
	item->vector = txn_copy(t, item->vector);
}

void txn_read_item(struct store_txn *x, struct slice key, location l,
		   struct item *item)
{
	struct txn *t = &x->txn;
	struct stored_item stored;
	int before = t->failed;
	uint64_t seq;

	if (store_item_of(x->s, key, l, &stored, &seq) != 0) {
		damage_in_scan(x->s, key, l);
	} else if ((t->keys_only && !key_is_subkey(key)) ||
		   make_plain(x, &stored)) {
		txn_stored_item(&stored, item);
		if (x->await != NULL && !store_item_is_durable(x->s, l))
			copy_item(t, item);
		return;
	} else if (t->failed == KV_EDAMAGED) {
		t->failed = before;
	}
	*item = (struct item){
		.key = txn_copy(t, key), .found = true, .damaged = true};
}

/* As store_look_up(), but KV_EUNAVAILABLE if it has paused. */
static int look_up(struct store_txn *x, struct slice key,
		   struct stored_item *item, uint64_t *seq)
{
	struct store *s = x->s;
	location l;
	int r;

	if (store_find_hinted(s, key, &l)) {
		if (cold_pauses(x, l))
			return KV_EUNAVAILABLE;
		if (store_item_of(s, key, l, item, seq) == 0)
			return 0;
	}
	if (store_is_partial(s) && (r = demand_key(s, key)) != 0)
		return r;
	if (!steps_find(s, key, &l))
		return KV_ENOTFOUND;
	if (cold_pauses(x, l))
		return KV_EUNAVAILABLE;
	return store_item_of(s, key, l, item, seq) == 0
		       ? 0
		       : damage_note(s, key, l);
}

static bool do_get(struct txn *t, struct slice key, struct item *item)
{
	struct store_txn *x = txn_of(t);
	struct store *s = x->s;
	struct stored_item stored;
	uint64_t seq;
	location l;
	int r;

	if (key.len == 0 || key.len > KV_KEY_MAX)
		return false;
	r = x->txn.own ? store_find_system(s, key, &l, &stored, &seq)
		       : look_up(x, key, &stored, &seq);
	if (r != 0) {
		if (!t->own || !key_is_floor(key))
			txn_depends(x, store_last_delete(s));
		if (r != KV_ENOTFOUND)
			x->txn.failed = r;
		x->stops_at_miss |= r == KV_EUNAVAILABLE;
		return false;
	}
	txn_depends(x, seq);
	if (stored.expires_ms - 1 < x->backlog_ms && !x->txn.own) {
		(void)backlog_meet(x, key);
		if (t->paused)
			(void)txn_pause(t);
		return false;
	}
	if (txn_has_expired(x, stored.expires_ms) || !make_plain(x, &stored))
		return false;
	txn_stored_item(&stored, item);
	if (x->await != NULL)
		copy_item(t, item);
	return true;
}

/* Marks of keys that are there and of those that are not never meet. */
uint64_t txn_do_mark(struct txn *t, struct slice key)
{
	struct item item;

	return t->ops->get(t, key, &item) ? item.version
					  : ~store_created(txn_of(t)->s, key);
}

void txn_do_stats(struct txn *t, struct txn_stats *stats)
{
	store_report(txn_of(t)->s, stats);
}

uint64_t txn_do_now(struct txn *t)
{
	return store_now(txn_of(t)->s);
}

static uint64_t do_expired_to(struct txn *t)
{
	return store_expired_to(txn_of(t)->s);
}

bool txn_do_has_chunks(struct txn *t, size_t n)
{
	return store_admits_chunks(txn_of(t)->s, t->writes.n + n);
}

bool txn_do_prefix_tombstone(struct txn *t, struct slice prefix, uint64_t keys,
			     struct slice *tombstone)
{
	char *key;

	if (!store_deletes_by_prefix(txn_of(t)->s, prefix, keys))
		return false;
	key = txn_alloc(t, PREFIX_TOMBSTONE_LEN + prefix.len);
	if (key == NULL) {
		t->failed = txn_no_memory();
		return false;
	}
	*tombstone = slice_of(key, PREFIX_TOMBSTONE_LEN + prefix.len);
	key = mempcpy(key, PREFIX_TOMBSTONE, PREFIX_TOMBSTONE_LEN);
	if (prefix.len != 0)
		memcpy(key, prefix.data, prefix.len);
	return true;
}

const struct txn_ops store_txn_ops = {
	.get = do_get,
	.mark = txn_do_mark,
	.seek = txn_do_seek,
	.count = txn_do_count,
	.commit = txn_do_commit,
	.stats = txn_do_stats,
	.now_ms = txn_do_now,
	.expired_to = do_expired_to,
	.prefix_tombstone = txn_do_prefix_tombstone,
	.pick = txn_do_pick,
	.nth = txn_do_nth,
	.snapshot = txn_do_snapshot,
	.seek_snapshot = txn_do_seek_snapshot,
	.end_snapshot = txn_do_end_snapshot,
	.search = txn_do_search,
	.subkeys = &store_subkey_ops,
	.has_chunks = txn_do_has_chunks,
	.pace = txn_do_pace,
};
