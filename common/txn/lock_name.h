/*
 * lock_name.h - what the name of a lock says about it.
 *
 * Each holder of a shared lock has a seat. That is a lock of its own, with its
 * own token, lease and hold. Its name has three parts: the name of the shared
 * lock, how many holders this one tolerates, and a hash of the holder. So the
 * seats of a lock are adjacent, and the least tolerant is first.
 */
#ifndef TXN_LOCK_NAME_H
#define TXN_LOCK_NAME_H

#include "base/slice.h"

#include <stdint.h>

constexpr unsigned SLOTS_MAX = 10'000;
constexpr unsigned SLOTS_ANY = 99'999;

/* A NUL, five digits, a colon and sixteen hexadecimal digits. */
constexpr size_t SEAT_SUFFIX_BYTES = 23;

struct seat {
	struct slice lock;
	unsigned slots; /* 1: the name is that of an exclusive lock */
};

struct seat seat_read(struct slice name);

static inline bool name_is_seat(struct slice name)
{
	return seat_read(name).slots != 1;
}

/* `room` has SEAT_SUFFIX_BYTES more than the name of the lock. */
struct slice seat_name(struct seat seat, struct slice holder, char *room);

static inline bool name_ends_with(struct slice name, const char *suffix)
{
	const struct slice end = slice_str(suffix);

	return name.len > end.len &&
	       slice_eq(slice_from(name, name.len - end.len), end);
}

/* kv-cache fills a key under a lock with the key's name, cut to this length,
 * and this suffix. A user's own lock may have the key's name. Rights go by
 * prefix, so they cover the key with a suffix. */
#define FILL_SUFFIX " (filling the cache)"
constexpr size_t FILL_KEY_MAX = 32'768;

/* "kv-queue add --new" compares and adds under the queue's prefix and this. */
#define ADD_LOCK_SUFFIX " (adding new jobs)"

#endif
