/*
 * expire.c - keys whose end has come. An index has them in the order of their
 * ends, but for registers that were deleted.
 */
#include "store/write/expire.h"

#include "store/write/collect.h"
#include "store/write/derived.h"

#include <sys/param.h>

/* Stale entries that even the smallest batch removes. */
#define STALE_MIN 8u

/* Items that are prefetched together, and how much of each. */
#define PREFETCH_KEYS 64u
#define PREFETCH_BYTES ((uint64_t)64 << 10)

/* The first entry of the expiry index from `entry` on, if it is due. */
static bool expiry_due(struct store *s, uint64_t now, struct buf *entry,
		       uint64_t *expires_ms)
{
	struct index_cursor cur;
	uint64_t be;

	*expires_ms = 0;
	if (buf_failed(entry))
		return false;
	index_seek(s->keys.expiries, buf_slice(entry), &cur);
	*expires_ms = UINT64_MAX;
	if (!cur.valid)
		return false;
	index_cursor_key(&cur, entry);
	*expires_ms = 0;
	if (buf_failed(entry))
		return false;
	memcpy(&be, entry->data, sizeof(be));
	*expires_ms = be64toh(be);
	return *expires_ms <= now;
}

/* As store_expiry_next(), but also false after removing *stale entries whose
 * keys are gone. A deleted range can leave millions. */
static bool next_due(struct store *s, uint64_t now, struct buf *entry,
		     struct slice *key, location *l, uint64_t *expires_ms,
		     size_t *stale)
{
	struct stored_item item;
	uint64_t old;

	for (; expiry_due(s, now, entry, expires_ms) && *stale != 0; --*stale) {
		*key = slice_of(entry->data + 8, entry->len - 8);
		if (keydir_get(&s->keys, *key, l)) {
			/* A damaged item comes back to this when it has healed,
			 * but nobody could delete a damaged system key. */
			if (store_item_of(s, *key, *l, &item, &old) == 0) {
				if (item.expires_ms == *expires_ms)
					return true;
			} else if (key_is_system(*key) && !s->ident.registers) {
				return true;
			} else {
				(void)damage_note(s, *key, *l);
			}
		} else if (history_get(&s->history, *key, s->commit.revealed,
				       UINT64_MAX, l) != NULL) {
			return false; /* a rollback may bring the key back */
		}
		/* Without store_expiry_delete(), which takes memory: should
		 * that fail, the same entry would be found for ever. */
		(void)index_delete(s->keys.expiries, buf_slice(entry), &old);
	}
	return false;
}

bool store_expiry_next(struct store *s, uint64_t now, struct buf *entry,
		       struct slice *key, location *l, uint64_t *expires_ms)
{
	return next_due(s, now, entry, key, l, expires_ms, &(size_t){SIZE_MAX});
}

bool store_has_expired(const struct store *s)
{
	return s->keys.next_expiry_ms != UINT64_MAX &&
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
	uint64_t be;
	location l;

	index_seek(s->keys.expiries, from, &cur);
	for (unsigned i = 0; i < PREFETCH_KEYS && cur.valid;
	     i++, index_next(&cur)) {
		const struct segment *seg;

		index_cursor_key(&cur, &entry);
		if (buf_failed(&entry))
			break;
		memcpy(&be, entry.data, sizeof(be));
		if (be64toh(be) > now ||
		    !keydir_get(&s->keys,
				slice_of(entry.data + 8, entry.len - 8), &l))
			break;
		seg = store_segment(s, l);
		if (location_offset(l) >= seg->durable ||
		    (i == 0 && segment_is_resident(seg, location_offset(l), 1)))
			break;
		segment_prefetch(seg, location_offset(l),
				 MIN(location_size(l), PREFETCH_BYTES));
	}
	buf_release(&entry);
}

/* The leader's tombstones remove a follower's keys. Its scans need not read
 * expiry times while it knows that none has come. */
static void follow_expiry(struct store *s)
{
	struct buf entry = {0};

	if (store_has_expired(s))
		(void)expiry_due(s, 0, &entry, &s->keys.next_expiry_ms);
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
	if (s->keys.next_expiry_ms == UINT64_MAX || s->health.failed ||
	    s->options.read_only || s->commit.steps != NULL ||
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
	if (steps != NULL) {
		steps[0] = steps[1];
		steps[1] = more ? s->commit.appended : 0;
	}
	return more;
}
