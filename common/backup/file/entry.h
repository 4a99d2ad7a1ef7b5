/*
 * entry.h - one version of one key in an archive, and its bytes in a block.
 * kv-backup(5) describes the format.
 */
#ifndef BACKUP_ENTRY_H
#define BACKUP_ENTRY_H

#include "base/buf.h"

enum entry_flags {
	ENTRY_DELETED = 1,
	ENTRY_EXPIRED = 2, /* with ENTRY_DELETED */
	ENTRY_PREFIX = 4,  /* with ENTRY_DELETED: older keys with this prefix */
	ENTRY_DAMAGED = 8, /* it was set, but the store had lost the value */
	ENTRY_TTL = 16,
	ENTRY_VECTOR = 32,
	ENTRY_LARGE = 64,  /* value and vector have a frame of their own */
	ENTRY_TYPED = 128, /* a collection: see backup/collections.h */
	ENTRY_PARTS = 256,
};

/* Compressed bytes in a file. */
struct frame_ref {
	uint64_t offset, size, sum;
};

struct entry {
	struct slice key, value, vector;
	uint64_t version, expires_ms;
	unsigned flags;
	/* With ENTRY_LARGE, value and vector have lengths but no data. */
	struct frame_ref large;
};

static inline size_t entry_payload(const struct entry *e)
{
	return e->value.len + e->vector.len;
}

struct item;

/* It borrows the item's bytes, and has no version. */
struct entry entry_from_item(const struct item *item);

/* By key; then prefixes first; then the newest first. */
int entry_compare(const struct entry *a, const struct entry *b);

/* The first `shared` bytes of the key are left out. */
void entry_append(struct buf *out, const struct entry *e, size_t shared);

/* Takes an entry off `in`; e->key is what follows the *shared bytes. False: it
 * is invalid. */
bool entry_take(struct slice *in, struct entry *e, size_t *shared);

/* The length of their common prefix. */
size_t keys_shared(struct slice a, struct slice b);

#endif
