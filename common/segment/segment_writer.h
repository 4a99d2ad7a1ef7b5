/*
 * segment_writer.h - makes segments that begin their life sealed: what
 * compaction writes, and what a snapshot from another node is stored as.
 *
 * Items are copied as they are, with their checksums, into records of up to
 * about 1 MiB. The file gets its records while it has a name that recovery
 * ignores; header, seal and manifest come last.
 *
 * Threads: any, one at a time. Functions return 0 or -errno, unless they say
 * otherwise.
 */
#ifndef STORE_SEGMENT_WRITER_H
#define STORE_SEGMENT_WRITER_H

#include "base/buf.h"
#include "segment/segment.h"

struct segment_writer {
	struct fs *fs;
	const char *path;    /* of the file; the caller's */
	struct segment *seg; /* the caller's; its file is made when needed */
	struct buf record;   /* being filled, with its header */
	uint32_t count;	     /* of the items in it */
	uint64_t version;    /* of the last of them */
	uint64_t digest;
	uint64_t unsynced;
	uint64_t sync_bytes; /* the caller may set more than FS_SYNC_BYTES */
};

/* Writes zeros to that part of the file, and syncs them. */
[[nodiscard]] int fill_zeros(struct file *f, uint64_t from, uint64_t to);
/* The same; but with `allocates` the zeros are not written, if the file system
 * can reserve their space without that. */
[[nodiscard]] int segment_file_prepare(struct file *f, uint64_t from,
				       uint64_t to, bool allocates);

void segment_writer_init(struct segment_writer *w, struct fs *fs,
			 const char *path, struct segment *seg);
void segment_writer_release(struct segment_writer *w);

/* Adds an item of so many bytes; its offset in the segment goes to *offset. */
[[nodiscard]] int segment_writer_add(struct segment_writer *w, const char *item,
				     const struct stored_item *decoded,
				     uint64_t *offset);
/* Writes the record that is being filled, if there is one. */
[[nodiscard]] int segment_writer_flush(struct segment_writer *w);
/* Writes all that is left, header, seal and `manifest` (MANIFEST_SIZE bytes),
 * syncs and maps the file. */
[[nodiscard]] int segment_writer_seal(struct segment_writer *w,
				      const char *manifest, uint64_t now_ms);

/* Seals a segment whose file must not be synced again: a sealed copy takes its
 * name, and the mapping shows that. *out is to replace seg->file. After a
 * failure the name has the old file or the copy, and the call may be repeated.
 */
[[nodiscard]] int segment_seal_copy(struct fs *fs, const char *dir,
				    const struct segment *seg,
				    const struct segment_seal *seal,
				    struct file **out);

/* Makes the index of a segment that is sealed, or about to be, and opens it.
 * 0 or KV_E... */
[[nodiscard]] int segment_make_index(struct fs *fs, const char *dir,
				     const struct segment *seg,
				     uint64_t *records,
				     struct segment_index **out);
/* The same with a limit for the sort: see segment_index_write(). */
[[nodiscard]] int segment_make_index_within(struct fs *fs, const char *dir,
					    const struct segment *seg,
					    size_t memory, uint64_t *records,
					    struct segment_index **out);

#endif
