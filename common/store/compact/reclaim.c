/*
 * reclaim.c - see reclaim.h.
 *
 * The expiry index is ordered by time, and only an item knows its time. A range
 * with few TTLs reads its items to find their entries. One with many walks the
 * expiry index instead, for the items that segment.dropped marks.
 *
 * A subscriber learns which keys a prefix tombstone deleted from the range. So
 * a range stays while a subscriber is behind it, and, for one that reconnects,
 * while it fits in the history that the log keeps.
 */
#include "store/compact/reclaim.h"

#include "segment/prefix_tombstone.h"
#include "store/write/collect.h"

#define STEP_KEYS 8u	    /* times options.step */
#define READ_COST 128u	    /* of an item that may be on disk, in keys */
#define NOTIFY_COST 4u	    /* of looking for locks and waiters of a key */
#define STEP_NODES 2048u    /* to free */
#define STEPS_BESIDE 2u	    /* one settles a range, the next frees it */
#define KEPT_MIN (4u << 20) /* bytes that are kept in any case */
#define KEPT_MS 600000u	    /* for more, if there has been a subscriber */

static uint64_t step_keys(const struct store *s)
{
	return (uint64_t)STEP_KEYS * s->options.step;
}

/* The state's work goes on after the walk's current key, or is finished. */
static int end_step(struct store *s, struct deleted_range *range,
		    struct range_walk *w)
{
	buf_release(&range->done);
	if (w->inside) {
		range->done = w->key;
		return 0;
	}
	range->state = range->state == RANGE_ACCOUNTS && range->ttls != 0
			       ? RANGE_EXPIRIES
			       : RANGE_KEPT;
	range_end(w);
	if (range->state == RANGE_EXPIRIES)
		return 0;
	SEGMENTS_FOREACH (seg, &s->segs) {
		live_bits_release(seg->dropped);
		seg->dropped = NULL;
	}
	return 0;
}

/* Walks on from range->done. The key's buffer is reserved first, so that no key
 * is handled twice for lack of memory. */
static bool begin_step(const struct index *ix,
		       const struct deleted_range *range, struct range_walk *w)
{
	static const struct range all;

	range_first(ix, w, &all, buf_slice(&range->done));
	if (!w->failed && buf_reserve(&w->key, KV_KEY_MAX + 8) != NULL)
		return true;
	range_end(w);
	return false;
}

static uint64_t bit_of(location l)
{
	return live_bit(FORMAT_VERSION, location_offset(l));
}

static int settle_accounts(struct store *s, struct deleted_range *range)
{
	struct range_walk w = {0};
	uint64_t left = step_keys(s) / (range->subkeys ? 1 : NOTIFY_COST);

	if (range->keys != NULL && !begin_step(range->keys, range, &w))
		return err_no_memory("a deleted range");
	for (; w.inside; range_next(&w)) {
		location l = index_cursor_location(&w.cursor);

		store_account(s, l, false);
		range->ttls += location_has_ttl(l);
		if (location_has_ttl(l)) /* or else its entry goes when due */
			(void)live_bits_set(&store_segment(s, l)->dropped,
					    bit_of(l), true);
		if (location_is_typed(l))
			collect_request_sweep(s);
		if (!range->subkeys)
			keydir_notify(&s->keys, buf_slice(&w.key));
		if (--left == 0)
			break;
	}
	return end_step(s, range, &w);
}

static int expiries_by_items(struct store *s, struct deleted_range *range)
{
	struct range_walk w;
	uint64_t work = 0, seq;

	if (!begin_step(range->keys, range, &w))
		return err_no_memory("a deleted range");
	for (; w.inside; range_next(&w)) {
		location l = index_cursor_location(&w.cursor);
		struct slice key = buf_slice(&w.key);
		struct stored_item item;

		/* An entry that stays does no harm: see expiries.h. */
		if (location_has_ttl(l) &&
		    store_item_of(s, key, l, &item, &seq) == 0)
			expiry_delete(s, l, item.expires_ms);
		work += location_has_ttl(l) ? READ_COST : 1;
		if (work >= step_keys(s))
			break;
	}
	return end_step(s, range, &w);
}

static int expiries_by_index(struct store *s, struct deleted_range *range)
{
	struct range_walk w;
	uint64_t work = 0;

	if (!begin_step(s->keys.expiries, range, &w))
		return err_no_memory("a deleted range");
	while (w.inside) {
		struct expiry_entry e;
		bool stale = expiry_read(s, &w.cursor, &w.key, &e) &&
			     (e.seg == NULL ||
			      live_bits_test(e.seg->dropped, bit_of(e.at)));

		if (stale)
			expiry_delete(s, e.at, e.ms);
		work += stale ? 4 : 1;
		if (work >= step_keys(s))
			break;
		if (stale)
			range_resume(s->keys.expiries, &w);
		else
			range_next(&w);
	}
	return end_step(s, range, &w);
}

/* The first range with work to do; they are settled in order. A rollback needs
 * the accounts of its range, and the expiry entries of any. */
static struct deleted_range *next_range(const struct store *s)
{
	struct deleted_range *range, *last;

	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (range->state != RANGE_KEPT)
			break;
	if (range == NULL || range->state == RANGE_FREEING)
		return range;
	last = range->state == RANGE_EXPIRIES
		       ? TAILQ_LAST(&s->history.ranges, deleted_ranges)
		       : range;
	return last->seq <= s->commit.revealed ? range : NULL;
}

/* The bytes that a range and all newer ones may take. */
static uint64_t kept_max(const struct store *s,
			 const struct deleted_range *range, uint64_t now_ms)
{
	uint64_t bytes = commit_is_local(s) ? s->options.log_keep
					    : retention_keep_bytes(s);
	bool awaited =
		s->history.subscribed && now_ms < range->made_ms + KEPT_MS;

	return awaited || bytes < KEPT_MIN ? bytes : KEPT_MIN;
}

static void end_unneeded(struct store *s, uint64_t now_ms)
{
	struct deleted_range *range;
	uint64_t bytes = 0;

	TAILQ_FOREACH_REVERSE(range, &s->history.ranges, deleted_ranges, next)
	{
		if (range->state != RANGE_KEPT)
			continue;
		if (range->subkeys) { /* no subscriber reads it */
			if (!views_need(s, range))
				range->state = RANGE_FREEING;
			continue;
		}
		bytes += sizeof(*range) + range->prefix.len + range->bytes;
		if (bytes > kept_max(s, range, now_ms) &&
		    range->lease_ms <= now_ms && !views_need(s, range))
			range->state = RANGE_FREEING;
	}
}

bool reclaim_is_due(struct store *s, uint64_t now_ms)
{
	snapshots_expire(s);
	end_unneeded(s, now_ms);
	return next_range(s) != NULL || index_is_fragmented(s->keys.index) ||
	       index_is_fragmented(s->keys.system) ||
	       index_is_fragmented(s->keys.expiries);
}

int reclaim_step(struct store *s)
{
	struct deleted_range *range = next_range(s);

	if (range == NULL) {
		index_compact(s->keys.index, STEP_NODES);
		index_compact(s->keys.system, STEP_NODES);
		index_compact(s->keys.expiries, STEP_NODES);
		return 0;
	}
	if (range->state == RANGE_FREEING) {
		if (range->keys == NULL || index_drain(range->keys, STEP_NODES))
			history_remove(&s->history, range);
		return 0;
	}
	if (range->state == RANGE_ACCOUNTS)
		return settle_accounts(s, range);
	if (range->done.len == 0)
		range->walks_expiries =
			range->ttls * READ_COST > index_count(s->keys.expiries);
	return range->walks_expiries ? expiries_by_index(s, range)
				     : expiries_by_items(s, range);
}

bool store_reclaim_beside_task(struct store *s)
{
	if (s->work.task == NULL || s->commit.steps != NULL ||
	    s->health.failed != 0)
		return false;
	for (unsigned i = 0; i < STEPS_BESIDE; i++)
		if (!reclaim_is_due(s, store_now(s)) || reclaim_step(s) != 0)
			return false;
	return true;
}

int reclaim_all(struct store *s)
{
	int r = 0;

	while (r == 0 && next_range(s) != NULL)
		r = reclaim_step(s);
	if (r == 0)
		history_clear(&s->history);
	return r;
}
