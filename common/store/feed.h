/*
 * feed.h - a store's records as they lie in its segments, for backups.
 *
 * A feed sends the log from a position on. Without a position, or if the log no
 * longer reaches back to it, a base comes first: all segments as they were at
 * one version, each read once and in order. The reader finds the current value
 * of a key as recovery does (kv-store(5)), and verifies the checksums, so the
 * store only walks the record headers and needs no key directory.
 *
 * Compaction releases no segment during a base, unless the disk is nearly full
 * or the reader stalls; the feed then fails. Afterwards it holds nothing.
 *
 * A cursor may also name one key. The feed then sends only its current item,
 * with which a backup replaces a value that it received damaged.
 *
 * Threads and errors: as in store.h.
 */
#ifndef STORE_FEED_H
#define STORE_FEED_H

#include "store/store.h"

/* Follows a record. `stamp` identifies that record (segment/format.h); it is 0
 * if the log does not have it. The place only saves a search. */
struct feed_position {
	uint64_t version, stamp;
	uint64_t segment, offset;
};

#define FEED_CURSOR_MAX 72u
void feed_cursor(const struct feed_position *p, char text[FEED_CURSOR_MAX]);

/* Appends the cursor of a key: this prefix, and the key in hexadecimal. */
#define FEED_KEY_CURSOR "key:"
void feed_key_cursor(struct slice key, struct buf *out);

enum feed_flags {
	FEED_BASE_BEGINS = 1, /* it reaches at.version; 0 if unknown */
	FEED_BASE_ENDS = 2,
	FEED_POSITION = 4, /* all records up to `at` are sent, and no others */
	FEED_CURRENT = 8,  /* and the store has committed no more */
	FEED_ITEM_ENDS = 16, /* all of the key's item is sent, if it has one */
	/* The chunk is a dictionary, which later records may need. */
	FEED_DICTIONARY = 32,
};

/* In front of each chunk. The bytes after it continue the records of one
 * segment; a long record spans several chunks. */
struct feed_header {
	uint64_t flags;
	uint64_t id;	 /* of the store, or its cluster */
	uint64_t seed;	 /* of the segment */
	uint64_t now_ms; /* of a snapshot: when it was taken */
	struct feed_position at;
};

#define FEED_HEADER 64u
#define FEED_BYTES (256u << 10) /* at most, after the header */

void feed_header_encode(char *to, const struct feed_header *h);
void feed_header_decode(const char *from, struct feed_header *h);

struct store_feed;

/* `after` is a cursor, or empty. `id` is the cluster's; 0: the store is alone.
 * KV_EUSAGE: the cursor is invalid, or the store records no commit times. */
[[nodiscard]] int feed_open(struct store_feed **out, struct store *s,
			    uint64_t id, struct slice after);
/* `s` is NULL if the store has been closed. A NULL feed is allowed. */
void feed_close(struct store_feed *f, struct store *s);

/* Appends one chunk. *more: the next one should follow at once. KV_EDAMAGED,
 * KV_EIO, KV_ENOMEM; KV_EUNAVAILABLE: another feed may succeed. */
[[nodiscard]] int feed_step(struct store_feed *f, struct store *s,
			    struct buf *out, bool *more);

/* An archive on disk has all up to that version. Programs without a server then
 * keep the log after it for the next backup, and give up what is before. */
void feed_note_backup(struct store *s, uint64_t version);

/* Whether about a chunk has been written since the feed was last current. */
bool feed_has_backlog(const struct store_feed *f, const struct store *s);

#endif
