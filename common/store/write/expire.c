/*
 * expire.c - keys whose end has come. An index has them in the order of their
 * ends, but for registers that were deleted.
 */
#include "store/write/expire.h"

#include "store/write/collect.h"
#include "store/write/compression.h"
#include "store/write/derived.h"
#include "store/write/tidy.h"

#include <sys/param.h>

/* Stale entries that even the smallest batch removes. */
#define STALE_MIN 8u

/* Items that are prefetched together, and how much of each. */
#define PREFETCH_KEYS 64u
#define PREFETCH_BYTES ((uint64_t)64 << 10)

/* The first entry of the expiry index from `entry` on, if it is due. e->ms is
 * its time, UINT64_MAX if there is none, or 0 without memory. */
static bool expiry_due(struct store *s, uint64_t now, struct buf *entry,
		       struct expiry_entry *e)
{
	struct index_cursor cur;

	e->ms = 0;
	if (buf_failed(entry))
		return false;
	index_seek(s->keys.expiries, buf_slice(entry), &cur);
	if (!cur.valid)
		e->ms = UINT64_MAX;
	return cur.valid && expiry_read(s, &cur, entry, e) && e->ms <= now;
}

/* The key that is to expire; empty: none. A damaged item gets a new entry when
 * it has healed, but nobody could delete a damaged system key. */
static struct slice key_to_expire(struct store *s, const struct expiry_entry *e,
				  bool *may_return)
{
	struct stored_item item;
	int r = expiry_check(s, e, &item);
	location l;

	*may_return = r == KV_ENOTFOUND && item.key.len != 0 &&
		      history_get(&s->history, item.key, s->commit.revealed,
				  UINT64_MAX, &l) != NULL;
	if (r == KV_EDAMAGED)
		item.key = damage_key(s, e->seg, location_offset(e->at));
	return r == 0 || (r == KV_EDAMAGED && key_is_system(item.key) &&
			  !s->ident.registers)
		       ? item.key
		       : slice_of(NULL, 0);
}

/* As store_expiry_next(), but also false after removing *stale entries whose
 * keys are gone. A deleted range can leave millions. */
static bool next_due(struct store *s, uint64_t now, struct buf *entry,
		     struct slice *key, location *l, uint64_t *expires_ms,
		     size_t *stale)
{
	bool found = false, may_return = false;
	struct expiry_entry e;

	for (; expiry_due(s, now, entry, &e) && *stale != 0; --*stale) {
		*key = key_to_expire(s, &e, &may_return);
		found = key->len != 0;
		if (found || may_return)
			break;
		expiry_delete(s, e.at, e.ms);
	}
	*expires_ms = e.ms;
	if (!found)
		return false;
	*l = e.at;
	buf_append_slice(entry, *key);
	*key = slice_from(buf_slice(entry), EXPIRY_KEY_BYTES);
	return !buf_failed(entry);
}

bool store_expiry_next(struct store *s, uint64_t now, struct buf *entry,
		       struct slice *key, location *l, uint64_t *expires_ms)
{
	return next_due(s, now, entry, key, l, expires_ms, &(size_t){SIZE_MAX});
}

bool store_has_expired(const struct store *s)
{
	return store_has_ttls(s) &&
	       s->keys.next_expiry_ms <= store_expiry_clock(s);
}

uint64_t store_last_expired(const struct store *s)
{
	struct index_cursor cur;
	struct buf entry = {0};
	uint64_t now, be;

	if (!store_has_expired(s))
		return 0;
	now = store_expiry_clock(s);
	be = htobe64(now + 1);
	index_seek_before(s->keys.expiries, slice_of(&be, sizeof(be)), &cur);
	if (!cur.valid)
		return 0;
	index_cursor_key(&cur, &entry);
	be = htobe64(now);
	if (!buf_failed(&entry))
		memcpy(&be, entry.data, sizeof(be));
	buf_release(&entry);
	return be64toh(be);
}

bool store_count_alive(const struct store *s, const struct range *range,
		       uint64_t *n)
{
	const struct keydir *k = &s->keys;
	uint64_t be = htobe64(store_expired_to(s) + 1);
	const struct range due = {.to = slice_of(&be, sizeof(be))};
	struct range_walk w;

	if (index_count_range(k->expiries, due.from, due.to) > *n ||
	    (k->deleted != 0 && *n != index_count(k->index)))
		return false;
	*n -= k->deleted;
	range_first(k->expiries, &w, &due, due.from);
	for (; w.inside; range_next(&w)) {
		struct stored_item item;
		struct expiry_entry e;

		*n -= expiry_read(s, &w.cursor, &w.key, &e) &&
		      expiry_check(s, &e, &item) == 0 &&
		      !key_is_system(item.key) &&
		      range_contains(range, item.key);
	}
	range_end(&w);
	return !w.failed;
}

bool store_expire_key(struct store *s, struct slice key)
{
	struct change c = {.key = key, .kind = CHANGE_EXPIRE};
	struct stored_item item;
	uint64_t seq;
	location l;

	if (!key_can_exist(key) || !keydir_get(&s->keys, key, &l) ||
	    !location_has_ttl(l) ||
	    store_item_of(s, key, l, &item, &seq) != 0 ||
	    item.expires_ms > store_expiry_clock(s))
		return true;
	if (store_append(s, &c, 1) != 0)
		return false;
	s->stats.expired_keys++;
	return true;
}

/* Removing a key reads its item. If the first of the next keys is on disk,
 * their reads are started together. */
static void prefetch_due(struct store *s, uint64_t now, struct slice from)
{
	struct index_cursor cur;
	struct buf entry = {0};
	struct expiry_entry e;

	index_seek(s->keys.expiries, from, &cur);
	for (unsigned i = 0; i < PREFETCH_KEYS && cur.valid;
	     i++, index_next(&cur)) {
		if (!expiry_read(s, &cur, &entry, &e) || e.ms > now ||
		    e.seg == NULL || location_offset(e.at) >= e.seg->durable ||
		    (i == 0 &&
		     segment_is_resident(e.seg, location_offset(e.at), 1)))
			break;
		segment_prefetch(e.seg, location_offset(e.at),
				 MIN(location_size(e.at), PREFETCH_BYTES));
	}
	buf_release(&entry);
}

/* The leader's tombstones remove a follower's keys. Its scans need not read
 * expiry times while it knows that none has come. */
static void follow_expiry(struct store *s)
{
	struct buf entry = {0};
	struct expiry_entry e;

	if (!store_has_expired(s))
		return;
	(void)expiry_due(s, 0, &entry, &e);
	s->keys.next_expiry_ms = e.ms;
	buf_release(&entry);
}

size_t store_expire(struct store *s, size_t max)
{
	struct change c = {.kind = CHANGE_EXPIRE};
	struct buf entry = {0};
	uint64_t now, to, expires_ms;
	size_t n = 0, stale = MAX(max, STALE_MIN);
	location l;

	if (!commit_leads(s))
		follow_expiry(s);
	if (!store_has_ttls(s) || s->health.failed ||
	    s->duties.logs_expiry == UPKEEP_NONE || s->commit.steps != NULL ||
	    !commit_leads(s) || commit_is_held(s) || s->ident.registers)
		return 0;
	now = to = store_expiry_clock(s);
	if (now < s->keys.next_expiry_ms) {
		commit_expired(s, now);
		return 0;
	}
	while (next_due(s, now, &entry, &c.key, &l, &expires_ms, &stale)) {
		if (n % PREFETCH_KEYS == PREFETCH_KEYS / 8 && n < max)
			prefetch_due(s, now, buf_slice(&entry));
		if (n == max || store_append(s, &c, 1) != 0) {
			to = expires_ms - 1;
			break;
		}
		s->stats.expired_keys++;
		n++;
	}
	buf_release(&entry);
	if (expires_ms != 0 && expires_ms <= to)
		to = expires_ms - 1;
	s->keys.next_expiry_ms = expires_ms;
	commit_expired(s, to);
	return stale == 0 && store_has_expired(s) ? max : n;
}

bool store_expire_step(struct store *s, size_t max)
{
	uint64_t *steps = s->log != NULL ? s->log->expiry_steps : NULL;
	bool more;

	if (steps != NULL && commit_leads(s) &&
	    MIN(steps[0], s->commit.appended) > s->commit.revealed)
		return true;
	more = store_expire(s, max) == max;
	if (collect_step(s))
		more = true;
	if (derived_step(s))
		more = true;
	compression_step(s);
	damage_rewrite_step(s);
	if (!store_is_partial(s))
		tidy_step(s);
	if (steps != NULL) {
		steps[0] = steps[1];
		steps[1] = more ? s->commit.appended : 0;
	}
	return damage_search_step(s) || more;
}

bool store_may_rest(const struct store *s, unsigned ms)
{
	return s->keys.next_expiry_ms > store_expiry_clock(s) + ms &&
	       s->options.scrub_rate == 0 && !s->scrub.hurries &&
	       !space_is_sweeping(s);
}
