/*
 * compression.h - what a store knows of its compression.
 *
 * The setting and the dictionaries are system keys (segment/zstd/dictionary.h),
 * so they are durable and replicated before any value that depends on them.
 * This is a cache of those keys. read/decompress.c fills it,
 * write/compression.c writes them, and compact/train.c makes dictionaries.
 * Another copy is kept outside the log: see copies.h.
 *
 * Compaction converts old values, at each node by itself. So a dictionary is
 * never deleted by a record: each node drops it when no segment there uses it.
 */
#ifndef STORE_COMPRESSION_H
#define STORE_COMPRESSION_H

#include "segment/compress.h"
#include "txn/typed.h"

/* Stored as: on (1), id (4), since (8), zeros. Those lie between the two copies
 * of a dictionary, so that no page has parts of both. */
#define COMPRESSION_SETTING_BYTES 4352u

struct compression_setting {
	bool on;
	uint32_t id; /* of the dictionary for new values */
	/* Segments with a lower base version are to be converted. */
	uint64_t since;
	uint64_t version; /* of the setting; 0: there is none */
};

struct compression {
	bool is_current; /* else call compression_refresh() */
	bool has_keys;	 /* intact or not */
	struct compression_setting setting;
	struct dictionaries dictionaries;
	struct compressor compressor;
	struct decompressor decompressor;
	/* Values that were offered to the compressor since the store was
	 * opened, and what was stored of them. */
	uint64_t offered_bytes, stored_bytes;
	/* A result of training, which waits to be written. */
	bool has_proposal;
	bool proposal_converts; /* older segments are to be converted to it */
	struct buf proposal;	/* empty: no dictionary */
};

/* The key was written, or rolled back. */
static inline void compression_note(struct compression *c, struct slice key)
{
	if (key_is_dictionary(key))
		c->is_current = false;
}

/* The store reads the values of system keys, and heads with a generation. */
static inline bool item_may_compress(const struct stored_item *item)
{
	if (item->flags & ITEM_TYPED)
		return head_generation(item->value) == 0;
	return !key_is_system(item->key) || key_is_subkey(item->key);
}

#endif
