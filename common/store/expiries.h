/*
 * expiries.h - the expiry index: the items with a TTL, by expiry time.
 *
 * An entry names its item by location, which is smaller than a key. So whoever
 * moves such an item moves its entry. An entry may be stale: expiry_check() in
 * read/read.h says whether it is.
 */
#ifndef STORE_EXPIRIES_H
#define STORE_EXPIRIES_H

#include "store/keydir.h"

/* A key of keydir.expiries: the time, the slot and the offset, big-endian. */
#define EXPIRY_KEY_BYTES 14u

struct expiry_entry {
	uint64_t ms;
	location at;
	struct segment *seg; /* NULL: it is gone, and `at` means nothing */
	bool of_system;	     /* key */
};

/* `key` only says which kind it is. 0 or KV_ENOMEM. */
[[nodiscard]] int expiry_put(struct store *s, struct slice key, location at,
			     uint64_t ms);
void expiry_delete(struct store *s, location at, uint64_t ms);

/* The entry at a valid cursor; its key goes to `key`. False: out of memory. */
[[nodiscard]] bool expiry_read(const struct store *s,
			       const struct index_cursor *cur, struct buf *key,
			       struct expiry_entry *e);

#endif
