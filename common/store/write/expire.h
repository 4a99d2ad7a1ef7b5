/*
 * expire.h - keys that have expired before store_expire() has removed them.
 */
#ifndef STORE_EXPIRE_H
#define STORE_EXPIRE_H

#include "store/write/write.h"

/* Logs a tombstone if the key has expired. Only where store_expire() has just
 * removed keys. False: the tombstone cannot be written. */
bool store_expire_key(struct store *s, struct slice key);

static inline bool store_has_ttls(const struct store *s)
{
	return s->keys.next_expiry_ms != UINT64_MAX;
}

static inline bool store_may_have_expired(const struct store *s, uint64_t now)
{
	return now >= s->keys.next_expiry_ms;
}

static inline bool store_clock_is_frozen(const struct store *s)
{
	return s->commit.frozen_ms != 0;
}

/* Whether the index has no key that is expired, or a deleted register. */
static inline bool store_all_are_alive(const struct store *s)
{
	return !store_has_expired(s) && s->keys.deleted == 0;
}

/* Subtracts such keys from *n, the index's count of the range. False: scan the
 * range, which is less work. */
bool store_count_alive(const struct store *s, const struct range *range,
		       uint64_t *n);

#endif
