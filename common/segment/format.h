/*
 * format.h - the bytes of a segment file: header, seal, manifest, records,
 * items. kv-store(5) describes the same for readers outside.
 * All numbers are little-endian. A segment is
 *
 *	0	header (once, before the segment takes part)
 *	512	seal (once, when it is full: where it ends; a mark until then)
 *	1024	manifest: which other segments there are (manifest.h)
 *	4096	records, each starting at a multiple of 8
 *
 * There are two kinds of checksum. That of an item covers all of it, is made
 * when the item comes in and stays with it wherever it is copied to: through
 * compaction, to other nodes, into snapshots and back. That of a record says
 * that the record was written here and now: it is seeded with the store's id
 * and the segment's number, so that what a recycled file held before can never
 * pass for something new. It covers the items' heads, checksums and keys, but
 * not their values. So each byte is summed once, and with a value that has
 * rotted it is still known whose it was.
 */
#ifndef STORE_FORMAT_H
#define STORE_FORMAT_H

#include "base/bytes.h"
#include "base/slice.h"
#include "fs/fs.h"

/* Format 3 is format 2 plus prefix tombstones (prefix_tombstone.h), typed
 * items, items with vectors, and commit times. Format 4 adds consumer groups,
 * chunked strings and compression, format 5 job states that name a result, and
 * format 6 the seats of shared locks. A store gets a format with the first item
 * that needs it, and may have segments of each. */
#define FORMAT_2 2u
#define FORMAT_3 3u
#define FORMAT_4 4u
#define FORMAT_5 5u
#define FORMAT_6 6u
#define FORMAT_DEFAULT FORMAT_3
#define FORMAT_VERSION FORMAT_6

#define SEGMENT_HEADER_AT 0u
#define SEGMENT_SEAL_AT 512u
#define SEGMENT_BLOCK 512u /* header and seal each own one sector */
#define SEGMENT_MANIFEST_AT 1024u
#define SEGMENT_RECORDS_AT 4096u

/* The header says what the segment is and where the log before it ends. */
struct segment_header {
	uint64_t store_id;
	uint64_t number;
	uint64_t size;	       /* of the file when it was started */
	uint64_t base_version; /* highest version given out before it */
	uint64_t prev_number;  /* segment that the log left for this; 0: none */
	uint64_t prev_end;     /* and the offset where that one ends */
	uint64_t started_ms;   /* wall clock */
	/* These share a place, as no segment has both. */
	uint64_t base_term; /* in a replicated log: of entry base_version */
	uint64_t committed; /* compacted: the log was committed up to here */
	uint32_t format;    /* 0: FORMAT_DEFAULT */
	bool compacted;	    /* holds copies that compaction made */
};

struct segment_seal {
	bool open;    /* it is none, but a mark: see directory.c */
	uint64_t end; /* first byte after the last record */
	uint64_t records;
	uint64_t sealed_ms;
	/* The segment that the log went on in, and the number of its manifest;
	 * 0: compacted. */
	uint64_t next, next_manifest;
};

/* Fill a SEGMENT_BLOCK of bytes; and read one: false if it is not valid. */
void segment_header_encode(char *block, const struct segment_header *h);
[[nodiscard]] bool segment_header_decode(const char *block,
					 struct segment_header *h,
					 uint32_t *format_version);
void segment_seal_encode(char *block, const struct segment_seal *s,
			 uint64_t seed);
[[nodiscard]] bool segment_seal_decode(const char *block,
				       struct segment_seal *s, uint64_t seed);
/* The seed of every checksum in that segment, but for those of items. */
uint64_t segment_seed(uint64_t store_id, uint64_t number);

/* Whether the block is a valid header, but of another segment than that. */
static inline bool segment_header_is_other(const char *block,
					   const struct segment_header *h)
{
	struct segment_header other;
	uint32_t version;

	return (get_le64(block + 16) != h->store_id ||
		get_le64(block + 24) != h->number) &&
	       segment_header_decode(block, &other, &version);
}

/*
 * Record: checksum (8), magic (4, from the seed), length of the items (4),
 * version (8), stamp (8), synced (4), count (4), items.
 *
 * `synced` is an offset in units of 8: all before it in this segment was on
 * disk before this record was written. So a bad record is damage if a later
 * one vouches for it, and the torn end of a write that nobody was told of if
 * none does.
 */
#define RECORD_HEADER 40u
#define RECORD_ALIGN 8u
#define RECORD_LENGTH_MAX ((1u << 30) + (1u << 27)) /* 1 GiB and headroom */

/* What has a higher version is damaged: no store gets that far, and one that
 * went on from there would begin at 0 again. */
#define VERSION_MAX (UINT64_MAX / 2)

/* The term of a record without items that is the last of its segment for good,
 * in a log that is not replicated: nobody has to look what is behind. */
#define RECORD_FINAL 1u

struct record {
	uint32_t length;
	uint32_t count;
	uint64_t version;
	uint64_t term;
	uint64_t time;	 /* of the commit, in seconds since 1970; 0: unknown */
	uint64_t synced; /* in bytes */
};

/*
 * Term and time share 8 bytes, the stamp: the bits 01, the time (34 bits) and
 * the term (28 bits). A stamp that begins otherwise is a term without a time.
 */
#define STAMP_TERM_BITS 28u
#define STAMP_TERM_MAX (((uint64_t)1 << STAMP_TERM_BITS) - 1)
#define STAMP_TIME_MAX (((uint64_t)1 << 34) - 1)
#define STAMP_TIMED ((uint64_t)1 << 62)

static inline uint64_t record_stamp(const struct record *r)
{
	if (r->time == 0 || r->time > STAMP_TIME_MAX ||
	    r->term > STAMP_TERM_MAX)
		return r->term;
	return STAMP_TIMED | r->time << STAMP_TERM_BITS | r->term;
}

static inline uint64_t stamp_time(uint64_t stamp)
{
	return stamp >> 62 == 1 ? stamp >> STAMP_TERM_BITS & STAMP_TIME_MAX : 0;
}

static inline uint64_t stamp_term(uint64_t stamp)
{
	return stamp_time(stamp) != 0 ? stamp & STAMP_TERM_MAX : stamp;
}

/* In a segment of the log, versions rise: else the disk wrote a block to the
 * wrong place. *last is that of the records before, or 0. */
static inline bool record_follows(const struct record *r, uint64_t *last)
{
	if (r->count == 0)
		return true;
	if (r->version <= *last)
		return false;
	*last = r->version;
	return true;
}

static inline uint32_t record_magic(uint64_t seed)
{
	return (uint32_t)(seed >> 32) | 1u; /* never 0: zeroed space is none */
}

/*
 * Writes all but magic, synced and checksum, which record_seal() adds when it
 * is known where and when the record goes to disk. `digest` is that of its
 * items (item_digest()); it waits in the place of the checksum.
 */
void record_encode(char *at, const struct record *r, uint64_t digest);
void record_seal(char *at, uint64_t seed, uint64_t synced);
void record_set_term(char *at, uint64_t term); /* of one that is not sealed */
/* Makes a sealed record one that waits to be sealed, elsewhere. */
void record_unseal(char *at);

/*
 * Reads the record at `at`, of which `room` bytes are left in the segment.
 * False if there is none: wrong magic, impossible length, or (with `verify`) a
 * checksum that does not match or items that do not fill it. The items' values
 * may still be damaged: record_values_sound().
 */
[[nodiscard]] bool record_decode(const char *at, uint64_t room, uint64_t seed,
				 bool verify, struct record *r);
[[nodiscard]] bool record_values_sound(const char *at);
/* The same in parts: a record's first RECORD_HEADER bytes, and the digest of
 * all its items. */
[[nodiscard]] bool record_head_sound(const char *head, uint64_t seed,
				     uint64_t digest);

/*
 * Item: checksum of all that follows in it (8), value length (4), key length
 * (3), flags (1), version (8), expiry in ms (8, with ITEM_TTL), tag (8, with
 * ITEM_TAG), vector length in bytes (4, with ITEM_VECTOR), key, value, vector,
 * zeros up to a multiple of 8.
 */
enum item_flags {
	ITEM_TTL = 1,	      /* has an expiry */
	ITEM_TOMBSTONE = 2,   /* the key was deleted; no value */
	ITEM_EXPIRED = 4,     /* a tombstone: because its time had come */
	ITEM_TAG = 8,	      /* has a tag: see register.h */
	ITEM_VECTOR = 16,     /* has a vector: see txn/vector.h */
	ITEM_TYPED = 32,      /* the value is a head: see txn/typed.h */
	ITEM_COMPRESSED = 64, /* see compress.h */
	ITEM_FLAGS = 127,
};

/* A register (register.h) that was deleted has a tag, no value, and this for
 * its end: so nobody sees it who hides what has expired. */
#define ITEM_DELETED_MS 1u

static inline bool item_is_deletion(unsigned flags, uint64_t expires_ms)
{
	return (flags & ITEM_TAG) && expires_ms == ITEM_DELETED_MS;
}

struct stored_item {
	struct slice key;
	struct slice value;
	struct slice vector; /* not empty if and only if ITEM_VECTOR */
	uint64_t version;
	uint64_t expires_ms;
	uint64_t tag;
	uint32_t size; /* bytes in the log, padding included */
	unsigned flags;
};

#define ITEM_HEAD 24u

static inline size_t item_header_size(unsigned flags)
{
	return ITEM_HEAD + (flags & ITEM_TTL ? 8u : 0) +
	       (flags & ITEM_TAG ? 8u : 0) + (flags & ITEM_VECTOR ? 4u : 0);
}

/* The bytes after the key, without the padding. */
static inline size_t item_payload(const struct stored_item *item)
{
	return item->value.len + item->vector.len;
}

/* The key of an item that was decoded before. */
static inline struct slice item_key(const char *at)
{
	uint32_t klen = get_le32(at + 12);

	return slice_of(at + item_header_size(klen >> 24), klen & 0xffffff);
}

/* Bytes that an item takes; 0 if that is over what a record may hold. */
size_t item_size(const struct stored_item *item);
/* Writes an item that has a size, and returns that. */
size_t item_encode(char *at, const struct stored_item *item);

/* Reads the item at `at`; false if it is none, or does not fit in `room` bytes.
 * Its checksum is another matter. */
bool item_decode(const char *at, uint64_t room, struct stored_item *item);
/* Whether the item that was decoded there is what once came in. */
[[nodiscard]] bool item_sound(const char *at, const struct stored_item *item);
/* Both, in less time. */
[[nodiscard]] bool item_decode_sound(const char *at, uint64_t room,
				     struct stored_item *item);
/* The digest of a record's items up to this one; `before`: that of the items
 * in front of it, or 0. */
uint64_t item_digest(const char *at, uint64_t before);

#endif
