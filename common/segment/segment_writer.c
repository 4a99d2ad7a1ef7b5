/*
 * segment_writer.c - see segment_writer.h.
 */
#include "segment/segment_writer.h"

#include "segment/manifest.h"
#include "segment/segment_index.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* Zeros are synced in pieces, so that a group that is flushed meanwhile does
 * not wait for all of them. The page cache of Linux keeps what comes in one
 * write in one piece (on ext4 since 6.16): larger pieces make random reads
 * faster, and each small write that follows slower. */
int fill_zeros(struct file *f, uint64_t from, uint64_t to)
{
	/* Not const: that would be as many bytes in the program's file. */
	static char zeros[FS_SYNC_BYTES];
	int r = 0;

	for (; from < to && r == 0; from += sizeof(zeros)) {
		r = file_pwrite(f, zeros, MIN(to - from, sizeof(zeros)), from);
		if (r == 0)
			r = file_sync(f);
	}
	return r;
}

int segment_file_prepare(struct file *f, uint64_t from, uint64_t to,
			 bool allocates)
{
	int r = allocates && from < to ? file_allocate(f, from, to - from)
				       : -EOPNOTSUPP;

	if (r == -EOPNOTSUPP)
		return fill_zeros(f, from, to);
	return r != 0 ? r : file_sync(f);
}

void segment_writer_init(struct segment_writer *w, struct fs *fs,
			 const char *path, struct segment *seg)
{
	*w = (struct segment_writer){.fs = fs, .path = path, .seg = seg};
}

void segment_writer_release(struct segment_writer *w)
{
	buf_release(&w->record);
}

static int open_file(struct segment_writer *w)
{
	int r;

	if (w->seg->file != NULL)
		return 0;
	r = fs_open(w->fs, w->path, FS_WRITE | FS_CREATE, &w->seg->file);
	return r == 0 ? fill_zeros(w->seg->file, 0, SEGMENT_RECORDS_AT) : r;
}

int segment_writer_flush(struct segment_writer *w)
{
	struct record record = {
		.length = (uint32_t)(w->record.len - RECORD_HEADER),
		.count = w->count,
		.version = w->version,
	};
	struct segment *seg = w->seg;
	int r;

	if (w->count == 0)
		return 0;
	r = open_file(w);
	if (r != 0)
		return r;
	record_encode(w->record.data, &record, w->digest);
	record_seal(w->record.data, seg->seed, SEGMENT_RECORDS_AT);
	r = file_pwrite(seg->file, w->record.data, w->record.len, seg->tail);
	if (r != 0)
		return r;
	seg->tail += w->record.len;
	seg->records++;
	w->unsynced += w->record.len;
	w->count = 0;
	w->digest = 0;
	buf_clear(&w->record);
	if (w->unsynced < MAX(FS_SYNC_BYTES / 2, w->sync_bytes))
		return 0;
	w->unsynced = 0;
	return file_sync(seg->file);
}

int segment_writer_add(struct segment_writer *w, const char *item,
		       const struct stored_item *decoded, uint64_t *offset)
{
	int r = 0;

	if (w->record.len + decoded->size > FS_SYNC_BYTES)
		r = segment_writer_flush(w);
	if (r != 0)
		return r;
	if (w->record.len == 0) {
		if (buf_reserve(&w->record, RECORD_HEADER) == NULL)
			return -ENOMEM;
		buf_advance(&w->record, RECORD_HEADER);
	}
	*offset = w->seg->tail + w->record.len;
	buf_append(&w->record, item, decoded->size);
	if (buf_failed(&w->record))
		return -ENOMEM;
	w->digest = item_digest(item, w->digest);
	w->version = decoded->version;
	w->count++;
	return 0;
}

int segment_writer_seal(struct segment_writer *w, const char *manifest,
			uint64_t now_ms)
{
	char head[SEGMENT_RECORDS_AT];
	struct segment *seg = w->seg;
	struct segment_seal seal;
	int r = segment_writer_flush(w);

	if (r == 0)
		r = open_file(w);
	if (r != 0)
		return r;
	seg->header.size = seg->tail;
	seg->sealed_ms = now_ms;
	seal = (struct segment_seal){
		.end = seg->tail,
		.records = seg->records,
		.sealed_ms = now_ms,
	};
	segment_header_encode(head + SEGMENT_HEADER_AT, &seg->header);
	segment_seal_encode(head + SEGMENT_SEAL_AT, &seal, seg->seed);
	memcpy(head + SEGMENT_MANIFEST_AT, manifest, MANIFEST_SIZE);
	r = file_pwrite(seg->file, head, sizeof(head), 0);
	if (r == 0)
		r = file_sync(seg->file);
	return r == 0 ? segment_map(seg) : r;
}

static int write_copy(const struct segment *seg,
		      const struct segment_seal *seal, struct file *f)
{
	const struct segment copy = {.seed = seg->seed, .file = f};
	bool written;
	int r = 0;

	for (uint64_t at = 0; at < seg->tail && r == 0; at += FS_SYNC_BYTES) {
		r = file_pwrite(f, seg->base + at,
				MIN(seg->tail - at, FS_SYNC_BYTES), at);
		if (r == 0)
			r = file_sync(f);
	}
	if (r == 0)
		r = segment_file_prepare(f, seg->tail, seg->mapped, true);
	return r == 0 ? segment_write_seal(&copy, seal, &written) : r;
}

static int replace_by_copy(struct fs *fs, const char *dir, const char *path,
			   const struct segment *seg,
			   const struct segment_seal *seal)
{
	uint64_t lost = fs_lost_pages();
	struct file *f;
	int r = fs_replace_begin(fs, path, &f, NULL);

	if (r != 0)
		return r;
	r = write_copy(seg, seal, f);
	if (r == 0 && fs_lost_pages() != lost)
		r = -EIO;
	if (r == 0)
		return fs_replace_end(fs, dir, path, f, "", 0);
	fs_replace_abort(fs, path, f);
	return r;
}

int segment_seal_copy(struct fs *fs, const char *dir, const struct segment *seg,
		      const struct segment_seal *seal, struct file **out)
{
	char *path = segment_path(dir, seg->header.number, SEGMENT_LOG);
	int r = path != NULL ? replace_by_copy(fs, dir, path, seg, seal)
			     : -ENOMEM;

	if (r == 0)
		r = fs_open(fs, path, FS_WRITE, out);
	free(path);
	if (r != 0)
		return r;
	r = file_remap(*out, seg->base, 0, seg->mapped);
	if (r != 0) {
		file_close(*out);
		*out = NULL;
	}
	return r;
}

int segment_make_index_within(struct fs *fs, const char *dir,
			      const struct segment *seg, size_t memory,
			      uint64_t *records, struct segment_index **out)
{
	int r = segment_index_write(fs, dir, seg, memory, records);

	return r == 0 ? segment_index_open(fs, dir, seg, out) : r;
}

int segment_make_index(struct fs *fs, const char *dir,
		       const struct segment *seg, uint64_t *records,
		       struct segment_index **out)
{
	return segment_make_index_within(fs, dir, seg, SIZE_MAX, records, out);
}
