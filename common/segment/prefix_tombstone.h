/*
 * prefix_tombstone.h - one tombstone for all keys with a prefix (format 3).
 *
 * It is an ordinary tombstone of the system key PREFIX_TOMBSTONE followed by
 * the prefix. It deletes each client key with that prefix whose item has a
 * lower version. It precedes the other items of its record, which outlive it.
 * If the prefix is that of a generation (txn/typed.h), it deletes subkeys
 * instead.
 */
#ifndef SEGMENT_PREFIX_TOMBSTONE_H
#define SEGMENT_PREFIX_TOMBSTONE_H

#include "base/buf.h"
#include "fs/fs.h"
#include "kv.h"

#define PREFIX_TOMBSTONE_SYSTEM "\xff\xffkv:"
#define PREFIX_TOMBSTONE PREFIX_TOMBSTONE_SYSTEM "prefix:"
#define PREFIX_TOMBSTONE_LEN (sizeof(PREFIX_TOMBSTONE) - 1)
#define PREFIX_TOMBSTONE_MAX (KV_KEY_MAX - PREFIX_TOMBSTONE_LEN)

static inline bool is_prefix_tombstone(struct slice key)
{
	return key.len >= PREFIX_TOMBSTONE_LEN &&
	       key.data[0] == PREFIX_TOMBSTONE[0] &&
	       memcmp(key.data, PREFIX_TOMBSTONE, PREFIX_TOMBSTONE_LEN) == 0;
}

static inline struct slice tombstone_prefix(struct slice key)
{
	return slice_of(key.data + PREFIX_TOMBSTONE_LEN,
			key.len - PREFIX_TOMBSTONE_LEN);
}

static inline bool prefix_is_of_subkeys(struct slice prefix)
{
	return slice_has_prefix(prefix, slice_str(PREFIX_TOMBSTONE_SYSTEM "#"));
}

/* Whether a tombstone for the prefix applies to older items of the key. */
bool prefix_covers(struct slice prefix, struct slice key);

/* The prefix tombstones of a store, for looking keys up. Empty if zeroed. It
 * borrows the keys. */
struct prefix_set {
	struct buf list;
};

/* Add all, then sort once. 0 or KV_ENOMEM. */
[[nodiscard]] int prefix_set_add(struct prefix_set *set, struct slice key,
				 uint64_t version);
void prefix_set_sort(struct prefix_set *set);
void prefix_set_release(struct prefix_set *set);

/* Items of the key below this version are deleted; 0: none are. O(log n) plus
 * the nesting depth of the prefixes. */
uint64_t prefix_set_version(const struct prefix_set *set, struct slice key);

#endif
