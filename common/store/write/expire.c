/*
 * expire.c - keys whose end has come. An index has them in the order of their
 * ends, but for registers that were deleted.
 */
#include "store/write/write.h"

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

bool store_expiry_next(struct store *s, uint64_t now, struct buf *entry,
		       struct slice *key, location *l, uint64_t *expires_ms)
{
	struct stored_item item;
	uint64_t old;

	while (expiry_due(s, now, entry, expires_ms)) {
		*key = slice_of(entry->data + 8, entry->len - 8);
		if (keydir_get(&s->keys, *key, l)) {
			/* It comes back to this when it has healed. */
			if (store_item_of(s, *key, *l, &item, &old) != 0)
				(void)damage_note(s, *key, *l);
			else if (item.expires_ms == *expires_ms)
				return true;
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

size_t store_expire(struct store *s, size_t max)
{
	struct change c = {.kind = CHANGE_EXPIRE};
	struct buf entry = {0};
	uint64_t now, to, expires_ms;
	size_t n = 0;
	location l;

	if (s->keys.next_expiry_ms == UINT64_MAX || s->health.failed ||
	    s->options.read_only || s->commit.steps != NULL ||
	    !commit_leads(s) || s->ident.registers)
		return 0;
	now = to = store_expiry_clock(s);
	if (now < s->keys.next_expiry_ms) {
		commit_expired(s, now);
		return 0;
	}
	while (store_expiry_next(s, now, &entry, &c.key, &l, &expires_ms)) {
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
	return n;
}
