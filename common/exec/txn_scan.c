/*
 * txn_scan.c - ranges of the store's live keys or of a snapshot: the cursor,
 * counts and ranks.
 */
#include "exec/txn_internal.h"
#include "txn/pace.h"

#include <assert.h>
#include <bsd/stdlib.h>

static inline bool is_alive(struct store_txn *x, struct slice key, location l)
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

static inline bool is_visible(struct store_txn *x, const struct view_walk *w)
{
	return is_live_view(w->view)
		       ? is_alive(x, w->key, w->at)
		       : snapshot_shows(x->s, x->pinned, w->key, w->at);
}

/* Skips keys that are deleted, have expired or are newer than the view. */
static void settle(struct store_txn *x)
{
	struct txn_cursor *c = &x->txn.cursor;
	struct view_walk *w = x->walk;

	c->failed = 0;
	for (; w->inside && c->failed == 0 && !is_visible(x, w); view_next(w))
		if (txn_pace(&x->txn, 1))
			c->failed = x->txn.failed;
	if (w->failed)
		c->failed = txn_no_memory();
	c->valid = w->inside && c->failed == 0;
	c->key = w->key;
}

static void do_next(struct txn *t)
{
	view_next(txn_of(t)->walk);
	settle(txn_of(t));
}

static void do_close(struct txn *t)
{
	view_end(txn_of(t)->walk);
	txn_of(t)->walk = &txn_of(t)->keys;
}

/* For an item that is being fetched: at most as large, so that the scan goes on
 * to the end of its page. The value has a length but no bytes, so it is never
 * typed. */
static void stand_in(struct txn *t, location l, struct item *item)
{
	uint64_t size = location_least_size(l);
	uint64_t rest = ITEM_HEAD + 24 + t->cursor.key.len;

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
static bool item_from_index(struct store_txn *x, location l, struct item *item)
{
	const struct segment *seg = store_segment(x->s, l);
	struct txn_cursor *c = &x->txn.cursor;
	struct index_entry e;

	if (location_size(l) < COLD_LARGE || location_is_typed(l) ||
	    seg->index == NULL || seg->damaged || seg->doubted ||
	    segment_index_find(seg->index, c->key, &e) != 1 ||
	    e.offset != location_offset(l))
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

static void do_item(struct txn *t, struct item *item)
{
	struct store_txn *x = txn_of(t);
	const struct view_walk *w = x->walk;

	if (w == &x->subkeys && x->await != NULL)
		store_hint_ahead(w);
	if (x->await != NULL && w->view != &live_system)
		x->await(x, w->at, w);
	else if (t->keys_only && w == &x->keys &&
		 item_from_index(x, w->at, item))
		return;
	if (cold_is_likely(x))
		t->cursor.checked++;
	if (cold_pauses(x, w->at))
		stand_in(t, w->at, item);
	else
		txn_read_item(x, w->key, w->at, item);
}

static uint64_t do_least_bytes(struct txn *t)
{
	return location_least_size(txn_of(t)->walk->at);
}

void txn_seek_in(struct store_txn *x, struct view_walk *w, const struct view *v,
		 const struct range *range, struct slice after)
{
	static const struct txn_cursor_ops ops = {do_next, do_item, do_close,
						  do_least_bytes};

	assert(is_live_view(v) || x->pinned != NULL);
	x->txn.cursor.ops = &ops;
	x->walk = w;
	view_first(x->s, v, w, range, after);
	settle(x);
}

static void load_range(struct store_txn *x, const struct range *range)
{
	if (store_is_partial(x->s) && x->txn.failed == 0)
		x->txn.failed = demand_scanned(x->s, range, x->txn.own);
}

void txn_do_seek(struct txn *t, const struct range *range, struct slice after)
{
	struct store_txn *x = txn_of(t);

	load_range(x, range);
	txn_depends_on_all(x);
	x->any_expired = store_has_expired(x->s);
	txn_seek_in(x, &x->keys, t->own ? &live_system : &live_keys, range,
		    after);
}

/* ---- counts and ranks ---- */

uint64_t txn_do_count(struct txn *t, const struct range *range)
{
	struct store_txn *x = txn_of(t);
	uint64_t n;

	load_range(x, range);
	txn_depends_on_all(x);
	if (t->own || !view_count(x->s, &live_keys, range, &n))
		return txn_count_by_scan(t, range);
	if (x->backlog_ms != 0 && t->progress != NULL)
		return n > PROGRESS_STEP && backlog_waits(x)
			       ? 0
			       : txn_count_by_scan(t, range);
	return store_count_alive(x->s, range, &n) ? n
						  : txn_count_by_scan(t, range);
}

bool txn_nth_in(struct store_txn *x, const struct view *v,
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

bool txn_do_nth(struct txn *t, const struct range *range, uint64_t n,
		struct slice *key)
{
	return store_all_are_alive(txn_of(t)->s) &&
	       txn_nth_in(txn_of(t), &live_keys, range, n, key);
}

#define PICK_TRIES 100
#define PICK_FEW 64

bool txn_do_pick(struct txn *t, struct slice *key)
{
	static const struct range all;
	struct store_txn *x = txn_of(t);
	uint64_t n, random;
	location l;

	if (!view_count(x->s, &live_keys, &all, &n) || n <= PICK_FEW)
		return false;
	txn_depends_on_all(x);
	x->any_expired = store_has_expired(x->s);
	for (int i = 0; i < PICK_TRIES; i++) {
		arc4random_buf(&random, sizeof(random));
		if (txn_nth_in(x, &live_keys, &all, random % n, key) &&
		    store_find(x->s, *key, &l) && is_alive(x, *key, l))
			return true;
	}
	*key = slice_of(NULL, 0);
	return t->paused;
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
	return x->keys.inside && x->page.count < x->page.snapshot->max;
}

/* After too many keys that are skipped, the page ends early. */
static void settle_snapshot(struct store_txn *x)
{
	struct txn_cursor *c = &x->txn.cursor;
	struct view_walk *w = &x->keys;

	c->valid = false;
	while (snapshot_has_more(x) && x->page.skipped < VIEW_SKIP_MAX) {
		c->valid =
			snapshot_shows(x->s, x->page.snapshot, w->key, w->at);
		if (c->valid)
			break;
		x->page.skipped++;
		view_next(w);
	}
	c->key = w->key;
	c->failed = w->failed ? txn_no_memory() : 0;
}

static void next_in_snapshot(struct txn *t)
{
	if (!t->keys_only)
		store_hint_ahead(&txn_of(t)->keys);
	txn_of(t)->page.count++;
	view_next(&txn_of(t)->keys);
	settle_snapshot(txn_of(t));
}

static void item_in_snapshot(struct txn *t, struct item *item)
{
	do_item(t, item);
	txn_of(t)->page.met_damage |= item->damaged;
}

static void close_snapshot(struct txn *t)
{
	struct store_txn *x = txn_of(t);
	const struct scan_page *p = &x->page;

	*p->at = SNAPSHOT_END;
	if (snapshot_has_more(x))
		*p->at = snapshot_add_page(p->snapshot,
					   buf_slice(&x->keys.after), p->count);
	/* A node asks for the page again when the damage has healed. */
	else if (!p->met_damage && !t->paused && x->pinned != p->snapshot)
		snapshot_end(x->s, p->snapshot);
	view_end(&x->keys);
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
		ops = {next_in_snapshot, item_in_snapshot, close_snapshot,
		       NULL};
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
	txn_depends_on_all(x);
	snap->stream = x->stream;
	x->page = (struct scan_page){snap, at, .count = page->count};
	x->scans = snapshot_is_long(s, snap, page->count);
	x->walk = &x->keys;
	view_first(s, &snap->view, x->walk, &snap->view.range,
		   buf_slice(&page->after));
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
