/*
 * long_read.c - the back end of a long transaction, over its snapshot.
 *
 * The snapshot keeps the segments that it reads. An item that is not durable
 * yet lies in memory that may move or be freed, so it is copied. System keys
 * other than subkeys are read as they are now.
 */
#include "exec/long_txn_internal.h"

#include "ops/ops.h"
#include "txn/pace.h"
#include "txn/subkeys.h"

/* After a miss, a scan fetches this many more items with it. */
#define SCAN_AHEAD 128u

/* The keys that a request names are fetched in batches, up to a total. */
#define BATCH_KEYS PROGRESS_STEP
#define BATCH_BYTES ((uint64_t)16 << 20)

/* ---- items ---- */

/* True if the item is on disk, and has been added to the fetch. */
static bool misses(struct long_txn *l, location at)
{
	return cold_pauses(&l->probe, at);
}

static void await_fetch(struct long_txn *l)
{
	if (l->progress.fetch == NULL)
		return;
	store_fetch_start(&l->progress);
	(void)coroutine_yield(); /* the next step waits for the fetch */
	fetch_drop(&l->progress);
	l->progress.fetches = 0;
}

struct prefetch {
	struct long_txn *l;
	uint64_t keys, bytes; /* of the batch */
	uint64_t total;
};

static void prefetch_key(void *arg, struct slice key)
{
	struct prefetch *p = arg;
	struct long_txn *l = p->l;
	location at;

	if (p->total > REQUEST_REPLY_MAX || coroutine_spend(0) != 0)
		return;
	if (key_can_exist(key) &&
	    view_get(l->x.s, &l->snapshot->view, key, &at) && misses(l, at))
		p->bytes += location_size(at);
	if (++p->keys < BATCH_KEYS && p->bytes < BATCH_BYTES)
		return;
	await_fetch(l);
	(void)coroutine_spend(p->keys);
	*p = (struct prefetch){.l = l, .total = p->total + p->bytes};
}

static void fetch_named_keys(struct long_txn *l)
{
	if (!l->has_prefetched)
		(void)request_reach(l->req, prefetch_key,
				    &(struct prefetch){.l = l});
	l->has_prefetched = true;
	await_fetch(l);
}

static void fetch_ahead(struct long_txn *l, const struct long_walk *w)
{
	struct view part = *w->view;
	struct view_walk ahead;

	part.range = w->part.range;
	view_first(l->x.s, &part, &ahead, w->walk.key);
	for (unsigned n = 0; ahead.inside && n < SCAN_AHEAD; n++) {
		if (ahead.at != UNDO_ABSENT)
			(void)misses(l, ahead.at);
		view_next(&ahead);
	}
	view_end(&ahead);
	await_fetch(l);
}

static void copy_item(struct txn *t, struct item *item)
{
	item->key = txn_copy(t, item->key);
	item->value = txn_copy(t, item->value);
	item->vector = txn_copy(t, item->vector);
}

/* False: it is damaged. */
static bool read_item(struct long_txn *l, struct slice key, location at,
		      struct item *item)
{
	struct store *s = l->x.s;
	struct stored_item stored;
	uint64_t seq;

	if (store_item_of(s, key, at, &stored, &seq) != 0) {
		damage_in_scan(s, key, at);
		return false;
	}
	txn_scanned_item(&l->x, &stored, item);
	if (location_offset(at) >= store_segment(s, at)->durable)
		copy_item(&l->x.txn, item);
	return !item->damaged;
}

/* False if the view lacks the key, or txn.failed. */
static bool find(struct long_txn *l, const struct view *v, struct slice key,
		 location *at)
{
	if (v->failed)
		l->x.txn.failed = txn_no_memory();
	return !v->failed && view_get(l->x.s, v, key, at);
}

static uint64_t expired_to(struct txn *t)
{
	return long_txn_of(t)->snapshot->taken_ms;
}

static bool get_system(struct txn *t, struct slice key, struct item *item)
{
	bool found = store_txn_ops.get(t, key, item);

	if (found)
		copy_item(t, item);
	return found;
}

static bool get(struct txn *t, struct slice key, struct item *item)
{
	struct long_txn *l = long_txn_of(t);
	char text[KEY_TEXT_MAX];
	struct item found;
	location at;

	if (t->own)
		return get_system(t, key, item);
	if (long_reserve(l, key) != 0)
		t->failed = KV_ENOMEM;
	if (!key_can_exist(key) || !find(l, &l->snapshot->view, key, &at))
		return false;
	if (t->existence_only && !location_has_ttl(at)) {
		*item = (struct item){.found = true};
		return true;
	}
	l->probe.scans = false;
	if (misses(l, at))
		fetch_named_keys(l);
	if (!read_item(l, key, at, &found)) {
		if (t->failed == 0)
			t->failed = err_set(KV_EDAMAGED,
					    "the value of '%s' is damaged",
					    key_text(key, text));
		return false;
	}
	if (found.expires_ms != 0 && found.expires_ms <= expired_to(t))
		return false;
	*item = found;
	return true;
}

static bool get_subkey(struct txn *t, struct slice key, struct slice *value)
{
	struct long_txn *l = long_txn_of(t);
	struct item item;
	location at;

	if (!find(l, &l->snapshot->subkeys, key, &at))
		return false;
	if (value == NULL)
		return true;
	l->probe.scans = true;
	if (misses(l, at))
		await_fetch(l);
	if (!read_item(l, key, at, &item)) {
		if (t->failed == 0)
			t->failed = txn_refuse_element();
		return false;
	}
	*value = item.value;
	return true;
}

/* ---- cursors ---- */

static void place(struct long_txn *l, struct long_walk *w, struct range range,
		  struct slice after)
{
	w->part = *w->view;
	w->part.range = range;
	w->steps = l->steps;
	view_first(l->x.s, &w->part, &w->walk, after);
}

static void advance(struct long_txn *l, struct long_walk *w)
{
	struct view_walk old;

	if (w->steps == l->steps) {
		view_next(&w->walk);
		return;
	}
	old = w->walk;
	place(l, w, w->part.range, old.key);
	view_end(&old);
}

static bool is_visible(const struct long_txn *l, const struct view_walk *w)
{
	return snapshot_shows(l->x.s, l->snapshot, w->key, w->at);
}

static void settle(struct long_txn *l, struct long_walk *w)
{
	struct txn *t = &l->x.txn;
	int r = 0;

	while (r == 0 && w->walk.inside && !is_visible(l, &w->walk)) {
		r = txn_pace(t, 1) ? t->failed : 0;
		advance(l, w);
	}
	t->cursor.failed = w->walk.failed ? txn_no_memory() : r;
	t->cursor.valid = w->walk.inside && t->cursor.failed == 0;
	t->cursor.key = w->walk.key;
}

static const struct txn_cursor_ops subkeys_cursor;

static struct long_walk *walk_of(struct txn *t)
{
	struct long_txn *l = long_txn_of(t);

	return t->cursor.ops == &subkeys_cursor ? &l->subkeys_walk
						: &l->keys_walk;
}

static void cursor_next(struct txn *t)
{
	advance(long_txn_of(t), walk_of(t));
	settle(long_txn_of(t), walk_of(t));
}

static void cursor_item(struct txn *t, struct item *item)
{
	struct long_txn *l = long_txn_of(t);
	const struct long_walk *w = walk_of(t);

	l->probe.scans = w == &l->subkeys_walk;
	if (misses(l, w->walk.at))
		fetch_ahead(l, w);
	if (!read_item(l, w->walk.key, w->walk.at, item))
		*item = (struct item){.key = txn_copy(t, w->walk.key),
				      .found = true,
				      .damaged = true};
}

static void cursor_close(struct txn *t)
{
	view_end(&walk_of(t)->walk);
}

static const struct txn_cursor_ops keys_cursor = {cursor_next, cursor_item,
						  cursor_close};
static const struct txn_cursor_ops subkeys_cursor = {cursor_next, cursor_item,
						     cursor_close};

static void seek_in(struct txn *t, const struct view *v,
		    const struct range *range, struct slice after)
{
	t->cursor.ops = v->system ? &subkeys_cursor : &keys_cursor;
	walk_of(t)->view = v;
	place(long_txn_of(t), walk_of(t), *range, after);
	settle(long_txn_of(t), walk_of(t));
}

static void seek(struct txn *t, const struct range *range, struct slice after)
{
	long_txn_of(t)->all_keys = true;
	seek_in(t, &long_txn_of(t)->snapshot->view, range, after);
}

static void seek_subkeys(struct txn *t, const struct range *range,
			 struct slice after)
{
	seek_in(t, &long_txn_of(t)->snapshot->subkeys, range, after);
}

/* ---- counts and ranks ---- */

/* Whether the store's own counts of the clients' keys hold for the snapshot. */
static bool is_current(struct long_txn *l)
{
	l->all_keys = true;
	return view_is_current(l->x.s, &l->snapshot->view) &&
	       (l->has_frozen || !store_has_expired(l->x.s));
}

static int start_over(struct long_txn *l)
{
	l->snapshot->view.has_changed = l->x.txn.must_be_current = true;
	return l->x.txn.failed = KV_EUNAVAILABLE;
}

/* The index has no snapshots. */
static int search(struct txn *t, const struct search_query *query,
		  struct search_result *result)
{
	struct long_txn *l = long_txn_of(t);

	store_forget_search(l->x.s);
	return is_current(l) ? txn_do_search(t, query, result) : start_over(l);
}

/* A scan would count the transaction's own changes twice. */
static uint64_t count(struct txn *t, const struct range *range)
{
	struct long_txn *l = long_txn_of(t);

	if (is_current(l))
		return txn_do_count(t, range);
	if (t->writes.n == 0)
		return txn_count_by_scan(t, range);
	(void)start_over(l);
	return 0;
}

static bool nth(struct txn *t, const struct range *range, uint64_t n,
		struct slice *key)
{
	return is_current(long_txn_of(t)) && txn_do_nth(t, range, n, key);
}

static bool pick(struct txn *t, struct slice *key)
{
	return is_current(long_txn_of(t)) && txn_do_pick(t, key);
}

static uint64_t count_subkeys(struct txn *t, const struct range *range)
{
	return txn_count_subkeys(txn_of(t), &long_txn_of(t)->snapshot->subkeys,
				 range);
}

static bool nth_subkey(struct txn *t, const struct range *range, uint64_t n,
		       struct slice *key)
{
	return txn_nth_subkey(txn_of(t), &long_txn_of(t)->snapshot->subkeys,
			      range, n, key);
}

static const struct subkey_ops subkey_ops = {
	.get = get_subkey,
	.seek = seek_subkeys,
	.count = count_subkeys,
	.nth = nth_subkey,
};

const struct txn_ops long_txn_ops = {
	.get = get,
	.mark = txn_do_mark,
	.seek = seek,
	.count = count,
	.commit = long_commit,
	.stats = txn_do_stats,
	.now_ms = txn_do_now,
	.expired_to = expired_to,
	.prefix_tombstone = txn_do_prefix_tombstone,
	.pick = pick,
	.nth = nth,
	.search = search,
	.subkeys = &subkey_ops,
	.has_chunks = txn_do_has_chunks,
	.pace = long_pace,
};
