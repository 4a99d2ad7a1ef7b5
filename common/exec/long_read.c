/*
 * long_read.c - the back end of a long transaction, over its snapshot.
 *
 * The snapshot keeps the segments that it reads. An item that is not durable
 * yet lies in memory that may move or be freed, so it is copied. System keys
 * other than subkeys are read as they are now.
 */
#include "exec/long_txn_internal.h"

#include "ops/ops.h"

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
	    view_get(l->x.s, &l->x.pinned->view, key, &at) && misses(l, at))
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

void long_await_item(struct store_txn *x, location at,
		     const struct view_walk *w)
{
	struct long_txn *l = long_txn_of(&x->txn);
	struct view_walk ahead;

	l->probe.scans = w != &x->keys;
	if (!misses(l, at))
		return;
	if (w != NULL) {
		view_first(x->s, w->view, &ahead, w->range, w->key);
		for (unsigned n = 0; ahead.inside && n < SCAN_AHEAD; n++) {
			if (ahead.at != UNDO_ABSENT)
				(void)misses(l, ahead.at);
			view_next(&ahead);
		}
		view_end(&ahead);
	}
	await_fetch(l);
}

static uint64_t expired_to(struct txn *t)
{
	return txn_of(t)->pinned->taken_ms;
}

static bool get(struct txn *t, struct slice key, struct item *item)
{
	struct long_txn *l = long_txn_of(t);
	char text[KEY_TEXT_MAX];
	struct item found;
	location at;

	if (t->own)
		return store_txn_ops.get(t, key, item);
	if (long_reserve(l, key) != 0)
		t->failed = KV_ENOMEM;
	if (l->x.pinned->view.failed) {
		t->failed = txn_no_memory();
		return false;
	}
	if (!key_can_exist(key) ||
	    !view_get(l->x.s, &l->x.pinned->view, key, &at))
		return false;
	l->has_read_ttl |= location_has_ttl(at);
	if (t->existence_only && !location_has_ttl(at)) {
		*item = (struct item){.found = true};
		return true;
	}
	l->probe.scans = false;
	if (misses(l, at))
		fetch_named_keys(l);
	txn_read_item(&l->x, key, at, &found);
	if (found.damaged) {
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

static void seek(struct txn *t, const struct range *range, struct slice after)
{
	struct long_txn *l = long_txn_of(t);

	if (t->own) {
		txn_do_seek(t, range, after);
		return;
	}
	l->all_keys = true;
	txn_seek_in(&l->x, &l->x.keys, &l->x.pinned->view, range, after);
}

/* ---- counts and ranks ---- */

/* Whether the store's own counts of the clients' keys hold for the snapshot. */
static bool is_current(struct long_txn *l)
{
	l->all_keys = true;
	return view_is_current(l->x.s, &l->x.pinned->view) &&
	       (l->has_frozen || !store_has_expired(l->x.s));
}

static int start_over(struct long_txn *l)
{
	l->x.pinned->view.has_changed = l->x.txn.must_be_current = true;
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

/* A write that has counted an outdated snapshot could not commit. */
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
	.subkeys = &store_subkey_ops,
	.has_chunks = txn_do_has_chunks,
	.pace = long_pace,
};
