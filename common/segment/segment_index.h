/*
 * segment_index.h - the keys of one sealed segment in their order, with the
 * places of their newest items. Opening reads these instead of the values, and
 * compaction asks them whether a segment knows a key. An index can always be
 * made again from its segment.
 *
 * It names the segment's last record: without that, the segment is older than
 * its index, as when a store was copied while in use, and the index tells of
 * items that are not there.
 *
 * It is made of blocks of about 4 KiB, each with a checksum of its own, so that
 * looking one key up reads, and trusts, no more than it needs. Of most keys
 * that the segment does not have, a filter (key_filter.h) says so.
 *
 * kv-store(5) has the layout.
 *
 * Threads: an index does not change; any thread may read it.
 */
#ifndef STORE_SEGMENT_INDEX_H
#define STORE_SEGMENT_INDEX_H

#include "segment/index_entry.h"
#include "segment/refs.h"

struct segment_index;

/* Writes it durably. If sorting all keys at once would take more than `memory`
 * bytes, it reads the segment several times. Besides that it needs 1 MiB and
 * the filter. *records: those of the segment. */
[[nodiscard]] int segment_index_write(struct fs *fs, const char *dir,
				      const struct segment *seg, size_t memory,
				      uint64_t *records);

/* Reads the header and, if the segment is mapped, maps the index as well.
 * KV_ENOTFOUND if there is none; KV_EDAMAGED if it is not whole or not that
 * segment's: make it again, then. It tells of the records up to
 * segment_index_end(), which of a sealed segment are all. */
[[nodiscard]] int segment_index_open(struct fs *fs, const char *dir,
				     const struct segment *seg,
				     struct segment_index **out);
/* Maps one that was opened before its segment was mapped, and reads its
 * directory: 0, KV_EDAMAGED or KV_ENOMEM. What gives entries needs that. */
[[nodiscard]] int segment_index_map(struct segment_index *ix,
				    const struct segment *seg);
/* It then takes one more call to close it. */
struct segment_index *segment_index_hold(struct segment_index *ix);
/* file_pin() for the segment and its index. 0 or -errno. */
[[nodiscard]] int segment_pin(const struct segment *seg);
/* file_prepare_delete() for the segment and its index. */
void segment_prepare_delete(const struct segment *seg);
void segment_index_close(struct segment_index *ix); /* NULL is allowed */

size_t segment_index_count(const struct segment_index *ix);
size_t segment_index_blocks(const struct segment_index *ix);
uint64_t segment_index_bytes(const struct segment_index *ix);
uint64_t segment_index_end(const struct segment_index *ix); /* an offset */
/* The offset of the last record before that; 0: there is none. */
uint64_t segment_index_last(const struct segment_index *ix);
/* The highest version of all items in the segment; 0: there are none. */
uint64_t segment_index_version(const struct segment_index *ix);
uint64_t segment_index_records(const struct segment_index *ix);

/* What the entries of seg->front may take among later ones. */
static inline uint64_t segment_front_bound(const struct segment *seg)
{
	return seg->front != NULL ? segment_index_bytes(seg->front) / 4 * 5 : 0;
}

/* The dictionary_bit() of each dictionary that any item uses; and the bytes
 * that compression saves of the items that it lists. */
uint64_t segment_index_dictionaries(const struct segment_index *ix);
uint64_t segment_index_saved(const struct segment_index *ix);

/* Whether it has a prefix tombstone: flag 1. */
bool segment_index_has_prefixes(const struct segment_index *ix);

/* False: the segment has no item of that key, also if the index is damaged. */
bool segment_index_may_have(const struct segment_index *ix, struct slice key);
bool segment_index_filter_is_sound(const struct segment_index *ix);

/* Reading all entries in order. Readahead grows with what has been read. */
struct index_reader {
	const struct segment_index *ix;
	size_t block; /* the next one */
	struct slice entries;
	uint32_t left;	     /* entries in the current block */
	size_t begun, ahead; /* blocks: the first; the first not prefetched */
	size_t window;	     /* blocks to prefetch at most; may be lowered */
	bool has_entry;	     /* the coder's is the next */
	struct index_coder coder;
};
void segment_index_read(struct index_reader *r, const struct segment_index *ix);
/* Continues where a reader with that `block` had no entries `left`. */
void segment_index_resume(struct index_reader *r,
			  const struct segment_index *ix, size_t block);
/* Resumes with the block before the one that it began with. False: there is
 * none. */
bool segment_index_back(struct index_reader *r);
/* Begins with the first entry that is not before the key. KV_EDAMAGED: a block
 * that would tell is. */
[[nodiscard]] int segment_index_seek(struct index_reader *r,
				     const struct segment_index *ix,
				     struct slice key);
/* 1: an entry, whose key lasts until the reader moves; 0: the end; KV_EDAMAGED:
 * the next block is. */
[[nodiscard]] int segment_index_next(struct index_reader *r,
				     struct index_entry *e);

/* About how many entries the blocks have that lie wholly between two keys. An
 * empty `to` is no bound. The index must be mapped; nothing is verified. */
uint64_t segment_index_estimate(const struct segment_index *ix,
				struct slice from, struct slice to);

/* The segment's newest item of that key: 1, or 0 if it has none, or KV_EDAMAGED
 * if a block that would tell is. */
[[nodiscard]] int segment_index_find(const struct segment_index *ix,
				     struct slice key, struct index_entry *e);
/* The same for a series of ascending keys, which verifies each block once.
 * Set finger->ix to NULL before the first. */
[[nodiscard]] int segment_index_find_next(struct index_reader *finger,
					  const struct segment_index *ix,
					  struct slice key,
					  struct index_entry *e);
/* segment_index_find() of an index that need not be mapped; the entry's key is
 * the one that was given. KV_EDAMAGED, without a text: only the others can
 * tell. */
[[nodiscard]] int segment_index_look_up(const struct segment_index *ix,
					const struct segment *seg,
					struct slice key,
					struct index_entry *e);

#endif
