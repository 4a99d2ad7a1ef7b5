/*
 * segment.h - one segment file: its place in the log, its mapping, its
 * accounts. See format.h for the bytes.
 *
 * Life: planned (number and size are known, no file yet; records already have
 * their places in it) -> active (file exists, takes appends) -> full -> sealed
 * (its end is in the file itself and it has an index) -> released. Segments
 * that compaction wrote begin their life sealed.
 */
#ifndef STORE_SEGMENT_H
#define STORE_SEGMENT_H

#include "fs/fs.h"
#include "segment/format.h"
#include "segment/live_bits.h"

struct segment_index;
struct log_part;

enum segment_state {
	SEGMENT_FORMING = -1, /* compaction copies to it: not the owner's yet */
	SEGMENT_OPEN,	      /* planned or active */
	SEGMENT_FULL,	      /* no more appends */
	SEGMENT_SEALED,	      /* and the seal is on disk */
};

struct segment {
	struct segment_header header;
	uint64_t seed;
	uint32_t format; /* version of the file; see codec.h */
	unsigned slot;	 /* in the store's table; see location.h */
	enum segment_state state;
	struct file *file;
	struct file *former_file; /* a copy has replaced it, but other threads
				     may still use it; or NULL */
	const char *base; /* mapping of the whole file; NULL while planned, and
			     before segment_need_map() */
	uint64_t mapped;  /* bytes */
	uint64_t tail;	  /* where the next record goes, or the end */
	uint64_t durable; /* all before it is on disk and in the mapping */
	uint64_t records;
	uint64_t least_end; /* its records go at least up to here; 0: not known
			     */
	bool unvouched;	 /* no record says yet that the last group is synced */
	bool failed;	 /* a sync failed: never write to this file again */
	bool needs_copy; /* a sync found no space: see segment_seal_copy() */
	bool sealing;	 /* a task is writing its index or seal */
	bool victim;	 /* compaction is at work on it */
	bool revived;	 /* a victim got items back: it is not to go */
	bool damaged;	 /* has live items that cannot be read: it stays */
	bool doubted; /* damage was seen: reads compare items with its index */
	bool mended;  /* something was put back, and is not synced yet */
	bool unsyncable;    /* that sync found no space: it is not repeated */
	bool needs_rewrite; /* see damage_rewrite_step() */
	uint64_t asked; /* parts that were read a second time; see damage.c */
	bool broken;   /* a record of it cannot be read: no index can be made */
	bool released; /* its files may be gone already */
	bool spoiled;  /* its file was deleted, or has lost what opening needs:
			  compaction replaces it */
	bool unlinked; /* its file is gone, so nothing in it can heal */
	bool cut;      /* its file is too short, and gets its length back */
	bool outdated; /* compaction is to rewrite it, whatever that frees */
	bool unwanted; /* is not kept as history: see store/write/tidy.h */
	bool resists;  /* has values that could not be decompressed */
	bool follows_unsealed; /* as of the last compact_choose() */
	bool bad_seal; /* it was opened without one, but not with zeros there */
	bool bad_index;	   /* it is damaged: to be made again */
	uint64_t log_at;   /* of the log: so many bytes of it come before */
	uint64_t manifest; /* the number of its own; see manifest.h */
	uint64_t next, next_manifest; /* as its seal has them */
	uint64_t sealed_ms;	      /* likewise */
	struct segment_index *index;  /* NULL until written */
	/* While it is not full: of what there was when its last owner left. */
	struct segment_index *front;
	atomic_uint holds;     /* see segment_hold() */
	struct log_part *part; /* replicated: where its entries lie, or NULL */
	struct substitutes *_Atomic substitutes; /* or NULL */
	size_t substitute_bytes;

	/* Accounts, in bytes as location_size() counts them. */
	uint64_t live;		   /* items that the index points to */
	uint64_t tombstones;	   /* deletions not yet proven superfluous */
	uint64_t tombstone_newest; /* highest version among them */
	uint64_t saved;		   /* by compression, in what has no index */
	uint64_t index_bound;	   /* on the bytes of an index that it lacks */
	bool tombstones_due;	   /* some may have become superfluous */

	/* For a secondary index (secondary.h): its live items, and how often
	 * bytes of it were replaced. */
	struct live_bits *live_bits;
	unsigned replaced;
	struct live_bits *dropped; /* see store/compact/reclaim.c */
	/* Compaction wrote it, and its victims are still there. Of an item that
	 * both have, the next owner takes this copy, even if it is dead now. */
	bool has_copies;
};

static inline bool segment_full(const struct segment *seg)
{
	return seg->state >= SEGMENT_FULL;
}

static inline bool segment_sealed(const struct segment *seg)
{
	return seg->state == SEGMENT_SEALED;
}

/* It takes no more appends. */
static inline void segment_set_full(struct segment *seg)
{
	if (seg->state == SEGMENT_OPEN)
		seg->state = SEGMENT_FULL;
}

/* Another segment was written over its file, which is mapped. */
static inline bool segment_is_foreign(const struct segment *seg)
{
	return segment_header_is_other(seg->base, &seg->header);
}

/* It has no index that can be read, and none can be made. */
static inline bool segment_is_opaque(const struct segment *seg)
{
	return seg->broken && (seg->index == NULL || seg->bad_index);
}

/* Accounts for a tombstone; a rollback passes the negated size. */
static inline void segment_add_tombstone(struct segment *seg, uint64_t size,
					 uint64_t version)
{
	seg->tombstones += size;
	seg->tombstones_due = true;
	if (version > seg->tombstone_newest)
		seg->tombstone_newest = version;
}

/* While the store keeps these bits. */
static inline bool segment_is_live(const struct segment *seg, uint64_t offset)
{
	return live_bits_test(seg->live_bits, live_bit(seg->format, offset));
}

/*
 * The files of a segment: its log, and what was made from it beside it, which
 * can be made again. They have one number, and go together.
 */
enum segment_file {
	SEGMENT_LOG,	 /* .log */
	SEGMENT_INDEX,	 /* .idx: segment_index.h */
	SEGMENT_COLUMNS, /* .col: a cache of the search engine */
	SEGMENT_FILES,
};

/* The name inside the store's directory: "0000000000000001.log". The buffer
 * needs SEGMENT_NAME_MAX bytes. */
#define SEGMENT_NAME_MAX 32
void segment_name(char *buf, uint64_t number, enum segment_file kind);
/* "DIR/0000000000000001.log"; NULL: out of memory. */
char *segment_path(const char *dir, uint64_t number, enum segment_file kind);
/* KV_EDAMAGED, with a text that names the log file, the offset and, unless it
 * is NULL, `what`. */
int segment_damaged(const struct segment *seg, uint64_t at, const char *what);
/* True if `name` is that of a file of a segment. */
bool segment_name_parse(const char *name, uint64_t *number,
			enum segment_file *kind);
/* Whether it names a SEGMENT_COLUMNS file, or a temporary one. Those may be
 * deleted at any time. */
bool segment_name_is_cache(const char *name);
/* Removes the files of a segment, its log first; missing ones are no error. Not
 * durable before the directory is synced. 0 or -errno. */
[[nodiscard]] int segment_unlink(struct fs *fs, const char *dir,
				 uint64_t number);

/* Name of a spare, "spare.0000000000000001". Numbers of spares and segments
 * come from one sequence, so that no file ever takes another's name. */
void spare_name(char *buf, uint64_t number);
bool spare_name_parse(const char *name, uint64_t *n);

/* A planned segment; NULL: out of memory. */
struct segment *segment_new(const struct segment_header *header);
void segment_free(struct segment *seg); /* unmaps and closes; NULL is allowed */

/* The segment stays mapped until one more call of segment_free(). */
static inline struct segment *segment_hold(struct segment *seg)
{
	atomic_fetch_add(&seg->holds, 1);
	return seg;
}

/* A substitute is an intact item in memory that stands for the damaged one at
 * an offset, where it does not fit. It lasts as long as the segment. The owner
 * adds them (false: out of memory), and any thread may look for one: that
 * returns its bytes, or NULL and leaves *item alone. */
[[nodiscard]] bool segment_add_substitute(struct segment *seg, uint64_t offset,
					  const struct stored_item *item);
const char *segment_substitute(const struct segment *seg, uint64_t offset,
			       struct stored_item *item);

/* Opens an existing file, reads header and seal, and maps it. The file is
 * unpinned. Errors name it. */
[[nodiscard]] int segment_open(struct fs *fs, const char *dir, uint64_t number,
			       uint64_t store_id, bool writable,
			       struct segment **out);
/* The same in two steps, for a segment that may never be looked into. */
[[nodiscard]] int segment_open_head(struct fs *fs, const char *dir,
				    uint64_t number, uint64_t store_id,
				    bool writable, struct segment **out);
[[nodiscard]] int segment_need_map(struct segment *seg);

/* Maps the file of a segment that has just got one. 0 or -errno. */
[[nodiscard]] int segment_map(struct segment *seg);

/*
 * The page cache, for bytes of the segment's file: see file_is_resident(),
 * file_prefetch() and file_fetch(). Bytes that are not mapped count as
 * resident. Any thread may call these while the mapped segment is kept.
 */
bool segment_is_resident(const struct segment *seg, uint64_t offset,
			 uint64_t size);
void segment_prefetch(const struct segment *seg, uint64_t offset,
		      uint64_t size);
void segment_fetch(const struct segment *seg, uint64_t offset, uint64_t size);

/*
 * Readahead for a reader that goes through the segment in order: call it for
 * each record or item before reading it. It keeps no state. Whenever the bytes
 * cross a multiple of SEGMENT_STRIDE, they and at most 2 MiB after them are
 * prefetched.
 */
#define SEGMENT_STRIDE ((uint64_t)128 << 10)

void segment_prefetch_window(const struct segment *seg, uint64_t offset,
			     uint64_t size);

static inline void segment_read_ahead(const struct segment *seg,
				      uint64_t offset, uint64_t size)
{
	/* A reader of items skips the header in front of each record. */
	uint64_t from = offset - RECORD_HEADER;

	if (from <= SEGMENT_RECORDS_AT ||
	    from / SEGMENT_STRIDE != (offset + size) / SEGMENT_STRIDE)
		segment_prefetch_window(seg, offset, size);
}

/* The same for the record at that offset, which need not be valid. */
void segment_read_ahead_record(const struct segment *seg, uint64_t offset);

/* file_load() of that part, for a reader that then jumps about in it. */
void segment_load(const struct segment *seg, uint64_t from, uint64_t to);

/* Its file, which has its final name in `dir`, takes no more appends and need
 * not keep a descriptor: see file_unpin(). */
void segment_unpin(const struct segment *seg, const char *dir);

/* Writes the seal and syncs it; changes nothing in *seg. 0 or -errno; *written
 * says whether it got as far as the sync. */
[[nodiscard]] int segment_write_seal(const struct segment *seg,
				     const struct segment_seal *seal,
				     bool *written);
/* Writes the seal that was read once more, and syncs it. 0 or -errno. */
[[nodiscard]] int segment_repeat_seal(const struct segment *seg);

/* The key of the item at that offset, unverified. Empty if its length is so
 * damaged that it would end after the segment. */
static inline struct slice segment_item_key(const struct segment *seg,
					    uint64_t at)
{
	struct slice key = item_key(seg->base + at);

	return (uint64_t)(key.data - seg->base) + key.len <= seg->tail
		       ? key
		       : slice_of(seg->base + at, 0);
}

#endif
