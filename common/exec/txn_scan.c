/*
 * txn_scan.c - a cursor over the store's live keys or a snapshot of them, and a
 * short cut for picking one.
 */
#include "exec/txn_internal.h"
#include "txn/pace.h"

#include <bsd/stdlib.h>

static bool is_alive(struct store_txn *x, struct slice key, location l)
{
	struct stored_item item;
	uint64_t seq;

	if (!location_has_ttl(l))
		return !location_is_deleted(l);
	if (!x->any_expired || store_item_of(x->s, key, l, &item, &seq) != 0)
		return true;
	if (item.expires_ms > x->backlog_ms || x->txn.own)
		return !txn_has_expired(x, item.expires_ms);
	if (!backlog_meet(x, key))
		x->txn.cursor.failed = txn_pause(&x->txn);
	return false;
}

/* Skips keys that are deleted or have expired. */
static void settle(struct store_txn *x)
{
	struct txn_cursor *c = &x->txn.cursor;

	c->failed = 0;
	for (; x->walk.inside && c->failed == 0; range_next(&x->walk)) {
		x->here = index_cursor_location(&x->walk.cursor);
		c->key = buf_slice(&x->walk.key);
		if (is_alive(x, c->key, x->here))
			break;
		if (txn_pace(&x->txn, 1))
			c->failed = x->txn.failed;
	}
	c->valid = x->walk.inside && c->failed == 0;
	if (x->walk.failed)
		c->failed = txn_no_memory();
}

static void do_next(struct txn *t)
{
	range_next(&txn_of(t)->walk);
	settle(txn_of(t));
}

static void do_close(struct txn *t)
{
	range_end(&txn_of(t)->walk);
}

/* For an item that is being fetched: at most as large, so that the scan goes on
 * to the end of its page. The value has a length but no bytes, so it is never
 * typed. */
static void stand_in(struct txn *t, location l, struct item *item)
{
	uint64_t size = location_size(l);
	uint64_t rest = size / 1000 + ITEM_HEAD + 24 + t->cursor.key.len;

	*item = (struct item){
		.key = txn_copy(t, t->cursor.key),
		.value = slice_of(NULL, size > rest ? size - rest : 0),
		.found = true,
	};
}

/* A lookup in a segment's index counts as this many residency checks, because
 * it may wait for the disk. */
#define INDEX_CHECKS 16u

/* An item without its value, from its segment's index. Only for a large one:
 * the header of a small one is in the same page as the value. A head is always
 * read, because it holds the type. */
static bool item_from_index(struct store_txn *x, struct item *item)
{
	const struct segment *seg = store_segment(x->s, x->here);
	struct txn_cursor *c = &x->txn.cursor;
	struct index_entry e;

	if (location_size(x->here) < COLD_LARGE || location_is_typed(x->here) ||
	    seg->index == NULL || seg->damaged || seg->doubted ||
	    segment_index_find(seg->index, c->key, &e) != 1 ||
	    e.offset != location_offset(x->here))
		return false;
	c->checked += INDEX_CHECKS;
	*item = (struct item){
		.key = txn_copy(&x->txn, c->key),
		.version = e.tag != 0 ? e.tag : e.version,
		.expires_ms = e.expires_ms,
		.found = true,
	};
	return true;
}

void txn_item_at(struct store_txn *x, location l, struct item *item)
{
	struct txn *t = &x->txn;
	struct stored_item stored;
	uint64_t seq;

	if (cold_is_likely(x))
		t->cursor.checked++;
	if (cold_pauses(x, l)) {
		stand_in(t, l, item);
		return;
	}
	if (store_item_of(x->s, t->cursor.key, l, &stored, &seq) == 0) {
		txn_scanned_item(x, &stored, item);
		return;
	}
	damage_in_scan(x->s, t->cursor.key, l);
	*item = (struct item){.key = txn_copy(t, t->cursor.key),
			      .found = true,
			      .damaged = true};
}

void txn_do_item(struct txn *t, struct item *item)
{
	struct store_txn *x = txn_of(t);

	if (!t->keys_only || !item_from_index(x, item))
		txn_item_at(x, x->here, item);
}

void txn_do_seek(struct txn *t, const struct range *range, struct slice after)
{
	static const struct txn_cursor_ops ops = {do_next, txn_do_item,
						  do_close};
	struct store_txn *x = txn_of(t);

	txn_depends(x, x->s->commit.applied);
	range_first(t->own ? x->s->keys.system : x->s->keys.index, &x->walk,
		    range, after);
	t->cursor.ops = &ops;
	x->any_expired = store_has_expired(x->s);
	settle(x);
}

#define PICK_TRIES 100
#define PICK_FEW 64

bool txn_do_pick(struct txn *t, struct slice *key)
{
	struct store_txn *x = txn_of(t);
	struct index_cursor cur;
	struct buf name = {0};
	uint64_t random;
	location l;

	x->any_expired = store_has_expired(x->s);
	for (int i = 0;
	     i < PICK_TRIES && index_count(x->s->keys.index) > PICK_FEW; i++) {
		arc4random_buf(&random, sizeof(random));
		index_pick(x->s->keys.index, random, &cur);
		l = index_cursor_location(&cur);
		index_cursor_key(&cur, &name);
		if (buf_failed(&name) || !is_alive(x, buf_slice(&name), l))
			continue;
		txn_depends(x, x->s->commit.applied);
		*key = txn_copy(t, buf_slice(&name));
		break;
	}
	buf_release(&name);
	return key->len != 0 || t->paused;
}

bool txn_do_nth(struct txn *t, const struct range *range, uint64_t n,
		struct slice *key)
{
	const struct store *s = txn_of(t)->s;
	struct range_walk w;
	bool found;

	if (store_has_expired(s) || s->keys.deleted != 0)
		return false;
	range_first(s->keys.index, &w, range, slice_of(NULL, 0));
	found = w.inside;
	if (found) {
		n += index_count_range(s->keys.index, slice_of(NULL, 0),
				       buf_slice(&w.key));
		index_seek_rank(s->keys.index, n, &w.cursor);
		found = w.cursor.valid;
	}
	if (found) {
		index_cursor_key(&w.cursor, &w.key);
		found = !buf_failed(&w.key);
		*key = txn_copy(t, buf_slice(&w.key));
	}
	range_end(&w);
	return found;
}

/* ---- snapshots ---- */

int txn_do_snapshot(struct txn *t, const struct range *range,
		    struct slice after, uint64_t max, uint64_t *id)
{
	struct store_txn *x = txn_of(t);
	int r = backlog_waits(x) ? KV_EUNAVAILABLE
				 : snapshot_take(x->s, range, after, max, id);

	if (r == 0)
		snapshot_find(x->s, *id)->stream = x->stream;
	return r;
}

static bool snapshot_has_more(const struct store_txn *x)
{
	return x->view.inside && x->count < x->snapshot->max;
}

/* After too many keys that are skipped, the page ends early. */
static void settle_snapshot(struct store_txn *x)
{
	struct txn_cursor *c = &x->txn.cursor;

	c->valid = false;
	while (snapshot_has_more(x) && x->skipped < VIEW_SKIP_MAX) {
		c->valid = snapshot_shows(x->s, x->snapshot, x->view.key,
					  x->view.at);
		if (c->valid)
			break;
		x->skipped++;
		view_next(&x->view);
	}
	c->key = x->view.key;
	x->here = x->view.at;
	c->failed = x->view.failed ? txn_no_memory() : 0;
}

/* Items lie in no order, so each is a miss in the CPU's caches. */
#define ITEMS_AHEAD 4u

static void prefetch_ahead(const struct store_txn *x)
{
	struct index_cursor cur = x->view.sources->cursor;
	const struct segment *seg;
	location l;

	for (unsigned i = 0; i < ITEMS_AHEAD && cur.valid; i++)
		index_next(&cur);
	if (!cur.valid)
		return;
	l = index_cursor_location(&cur);
	seg = store_segment(x->s, l);
	if (seg == NULL || seg->base == NULL ||
	    location_offset(l) + 256 > seg->durable)
		return;
	for (uint64_t line = 0; line < 256; line += 64)
		__builtin_prefetch(seg->base + location_offset(l) + line);
}

static void next_in_snapshot(struct txn *t)
{
	if (!t->keys_only)
		prefetch_ahead(txn_of(t));
	txn_of(t)->count++;
	view_next(&txn_of(t)->view);
	settle_snapshot(txn_of(t));
}

static void item_in_snapshot(struct txn *t, struct item *item)
{
	txn_do_item(t, item);
	txn_of(t)->met_damage |= item->damaged;
}

static void close_snapshot(struct txn *t)
{
	struct store_txn *x = txn_of(t);

	*x->at = SNAPSHOT_END;
	if (snapshot_has_more(x))
		*x->at = snapshot_add_page(x->snapshot,
					   buf_slice(&x->view.after), x->count);
	/* A node asks for the page again when the damage has healed. */
	else if (!x->met_damage && !t->paused && x->pinned != x->snapshot)
		snapshot_end(x->s, x->snapshot);
	view_end(&x->view);
}

/* It covers a quarter of the store, and was not abandoned after a glance. */
static bool is_long_scan(const struct store *s, const struct snapshot *snap,
			 uint64_t done)
{
	uint64_t keys = keydir_count(&s->keys);
	bool failed;

	return done >= keys / 200 && snap->max >= keys / 4 &&
	       range_count(s->keys.index, &snap->view.range, &failed) >=
		       keys / 4;
}

/* The client did nothing wrong: what it reads from is gone with the time, or
 * with the node that led. */
int txn_refuse_snapshot(void)
{
	return err_set(KV_ETIMEOUT, "the scan cursor is no longer valid: it "
				    "expired, or its server has stopped or is "
				    "no longer the leader; restart the scan");
}

void txn_do_seek_snapshot(struct txn *t, uint64_t id, uint64_t *at)
{
	static const struct txn_cursor_ops none,
		ops = {next_in_snapshot, item_in_snapshot, close_snapshot};
	struct store_txn *x = txn_of(t);
	struct store *s = x->s;
	struct snapshot *snap = snapshot_find(s, id);
	const struct snapshot_page *page =
		snap != NULL ? snapshot_page(snap, *at) : NULL;

	t->cursor = (struct txn_cursor){.ops = page != NULL ? &ops : &none};
	if (page == NULL) {
		t->cursor.failed = txn_refuse_snapshot();
		return;
	}
	txn_depends(x, s->commit.applied);
	snap->stream = x->stream;
	x->snapshot = snap;
	x->at = at;
	x->count = page->count;
	x->skipped = 0;
	x->met_damage = false;
	x->scans = is_long_scan(s, snap, page->count);
	view_first(s, &snap->view, &x->view, buf_slice(&page->after));
	settle_snapshot(x);
}

void txn_do_end_snapshot(struct txn *t, uint64_t id)
{
	struct snapshot *snap = snapshot_find(txn_of(t)->s, id);

	if (snap == txn_of(t)->pinned)
		txn_of(t)->pinned = NULL;
	if (snap != NULL)
		snapshot_end(txn_of(t)->s, snap);
}
