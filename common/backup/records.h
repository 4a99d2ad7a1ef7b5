/*
 * records.h - turns the bytes of a feed (store/feed.h) into entries, and
 * verifies their checksums. It holds at most one item.
 */
#ifndef BACKUP_RECORDS_H
#define BACKUP_RECORDS_H

#include "backup/file/entry.h"
#include "ops/floor.h"
#include "segment/compress.h"

#define RECORDS_ITEM_MAX (KV_VALUE_MAX + 2 * KV_KEY_MAX)

/* What a feed's compressed values need. Starts with zeros. */
struct records_decoder {
	struct dictionaries dictionaries;
	struct decompressor decompressor;
	unsigned oldest; /* slot */
};

/* Takes a FEED_DICTIONARY. If the set is full, the oldest goes. */
[[nodiscard]] int records_decoder_add(struct records_decoder *d,
				      struct slice bytes);
void records_decoder_release(struct records_decoder *d);

struct record_parser {
	/* Entries come before their record is verified. System keys other
	 * than subkeys and delays are left out. A result other than 0 is
	 * returned. */
	int (*on_entry)(void *arg, const struct entry *e);
	int (*on_record)(void *arg, const struct record *rec);
	void *arg;

	/* Start with zeros. */
	struct records_decoder decoder;
	struct buf held; /* the beginning of an item */
	char head[RECORD_HEADER];
	struct record record;
	uint64_t digest;
	uint32_t items, bytes; /* left of the record */
	bool in_record;
};

/* 0, KV_EDAMAGED or KV_ENOMEM, with err_text(). */
[[nodiscard]] int records_parse(struct record_parser *p, uint64_t seed,
				struct slice bytes);

/* The entry of the item that was decoded at `at`; it borrows those bytes, or
 * the decoder's. 1; 0: an archive leaves that key out; KV_E... */
[[nodiscard]] int records_entry(struct records_decoder *d, const char *at,
				struct stored_item *item, struct entry *out);

/* A job's delay is an entry for its lock's key, with the job's version and no
 * value, which expires when the job is due. `key` gets that key. */
struct delay;
struct entry records_delay_entry(const struct delay *delay, struct buf *key);

static inline bool records_is_delay(struct slice key)
{
	return slice_has_prefix(key, slice_str(LOCK_KEY_PREFIX));
}

/* Forgets an incomplete record, and frees its memory. */
void records_reset(struct record_parser *p);

#endif
