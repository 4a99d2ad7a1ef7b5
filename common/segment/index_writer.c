/*
 * index_writer.c - segment_index_write().
 */
#include "segment/segment_index.h"

#include "base/algo/prefetch.h"
#include "base/buf.h"
#include "base/err.h"
#include "segment/key_filter.h"
#include "segment/prefix_tombstone.h"
#include "segment/walk.h"

#include <errno.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define BLOCK_BYTES 4096u /* about one page */

/* So many items are on their way from memory while one is read: in the order of
 * their keys they lie anywhere. */
#define ITEMS_AHEAD 8u

struct writer {
	bool prefixes;
	const struct segment *seg;
	struct file *file;
	uint64_t written; /* to it; `out` follows */
	struct buf out, rows;
	char *filter;	  /* NULL until the number of keys is known */
	size_t nlines;	  /* of it */
	size_t block;	  /* where the current one begins in `out` */
	uint32_t entries; /* of that; 0: there is none */
	uint32_t before;  /* entries in front of it */
	struct index_coder coder;
};

static void block_end(struct writer *w)
{
	static const char zeros[8];
	char *at;

	if (w->entries == 0)
		return;
	buf_append(&w->out, zeros, -w->out.len & 7u);
	if (buf_failed(&w->out))
		return;
	at = w->out.data + w->block;
	put_le32(at + 8, (uint32_t)(w->out.len - w->block - INDEX_BLOCK_HEAD));
	put_le32(at + 12, w->entries);
	put_le64(at, XXH3_64bits_withSeed(at + 8, w->out.len - w->block - 8,
					  w->seg->seed));
	w->before += w->entries;
	w->entries = 0;
}

static void block_begin(struct writer *w)
{
	char row[INDEX_ROW], head[INDEX_BLOCK_HEAD] = {0};

	w->block = w->out.len;
	index_coder_begin(&w->coder, w->seg->format);
	put_le32(row, (uint32_t)((w->written + w->block) / 8));
	put_le32(row + 4, w->before);
	buf_append(&w->rows, row, sizeof(row));
	buf_append(&w->out, head, sizeof(head));
}

/* This and the next few return 0 or -errno. */
static int write_out(struct writer *w)
{
	int r = buf_failed(&w->out) ? -ENOMEM
				    : file_pwrite(w->file, w->out.data,
						  w->out.len, w->written);

	w->written += w->out.len;
	buf_clear(&w->out);
	return r == 0 ? file_sync(w->file) : r;
}

static int add_entry(struct writer *w, const struct ref *ref)
{
	struct stored_item item;
	struct index_entry e;
	char *at;

	(void)item_decode(ref->at, UINT32_MAX, &item);
	if (w->out.len - w->block + INDEX_ENTRY_HEAD_MAX + item.key.len >
	    BLOCK_BYTES)
		block_end(w);
	if (w->entries == 0) {
		int r = w->out.len + BLOCK_BYTES > FS_SYNC_BYTES ? write_out(w)
								 : 0;

		if (r != 0)
			return r;
		block_begin(w);
	}
	at = buf_reserve(&w->out, INDEX_ENTRY_HEAD_MAX + item.key.len);
	if (at == NULL)
		return -ENOMEM;
	e = (struct index_entry){
		.key = item.key,
		.version = item.version,
		.expires_ms = item.expires_ms,
		.tag = item.tag,
		.offset = (uint64_t)(ref->at - w->seg->base),
		.size = item.size,
		.flags = item.flags,
	};
	buf_advance(&w->out, (size_t)(index_entry_put(&w->coder, &e, at) - at));
	if (w->filter != NULL)
		key_filter_add(w->filter, w->nlines, item.key, w->seg->seed);
	w->prefixes = w->prefixes || is_prefix_tombstone(item.key);
	w->entries++;
	return 0;
}

static int add_entries(struct writer *w, const struct refs *refs)
{
	int r = 0;

	for (size_t i = 0; i < refs->count && r == 0; i++) {
		if (i + ITEMS_AHEAD < refs->count)
			cache_prefetch(refs->list[i + ITEMS_AHEAD].at);
		r = add_entry(w, &refs->list[i]);
	}
	return r;
}

static int begin_filter(struct writer *w, size_t keys)
{
	w->nlines = key_filter_lines(keys);
	w->filter = calloc(w->nlines + 1, KEY_FILTER_LINE); /* never 0 bytes */
	return w->filter != NULL ? 0 : -ENOMEM;
}

static void encode_header(const struct writer *w, const struct refs *refs,
			  char at[INDEX_HEADER_MAX])
{
	size_t summed = index_header_bytes(w->seg->format) - 8;
	uint64_t seed = w->seg->seed;

	memcpy(at, INDEX_MAGIC, 8);
	at[INDEX_FLAGS_AT] = w->prefixes ? 1 : 0;
	put_le64(at + 8, w->seg->header.number);
	put_le64(at + 16, w->seg->tail);
	put_le64(at + 24, w->before);
	put_le64(at + 32, w->written + w->out.len);
	put_le64(at + 40, w->rows.len / INDEX_ROW);
	put_le64(at + 48, refs->version);
	put_le64(at + 56, refs->last);
	put_le64(at + 64,
		 refs->last != 0 ? get_le64(w->seg->base + refs->last) : 0);
	put_le64(at + 72,
		 XXH3_64bits_withSeed(w->rows.data, w->rows.len, seed));
	put_le64(at + 80, w->nlines);
	put_le64(at + 88, refs->records);
	put_le64(at + 96,
		 refs->dictionaries); /* before format 4: overwritten */
	put_le64(at + 104, refs->saved);
	put_le64(at + summed, XXH3_64bits_withSeed(at, summed, seed));
}

/* Adds filter and directory. Then w->out holds what is still to be written at
 * the start of the file: the header, or all of a small index. */
static int finish(struct writer *w, const struct refs *refs)
{
	char header[INDEX_HEADER_MAX];
	int r = 0;

	block_end(w);
	if (buf_failed(&w->rows) || (w->written + w->out.len) / 8 > UINT32_MAX)
		return -ENOMEM;
	key_filter_seal(w->filter, w->nlines, w->seg->seed);
	buf_append(&w->out, w->filter, w->nlines * KEY_FILTER_LINE);
	buf_append_slice(&w->out, buf_slice(&w->rows));
	if (buf_failed(&w->out))
		return -ENOMEM;
	encode_header(w, refs, header);
	if (w->written != 0) {
		r = write_out(w);
		buf_append(&w->out, header, index_header_bytes(w->seg->format));
	} else {
		memcpy(w->out.data, header, index_header_bytes(w->seg->format));
	}
	return r == 0 && buf_failed(&w->out) ? -ENOMEM : r;
}

static int write_failed(int r, const char *path)
{
	if (r == -ENOMEM)
		return err_set(KV_ENOMEM,
			       "out of memory for the index of a segment");
	return r != 0 ? err_sys(-r, "cannot write '%s'", path) : 0;
}

static int filter_item(void *arg, const struct stored_item *item,
		       uint64_t offset)
{
	struct writer *w = arg;

	(void)offset;
	key_filter_add(w->filter, w->nlines, item->key, w->seg->seed);
	return 0;
}

/* The filter's size depends on the number of keys, so after several passes it
 * takes one more. */
static int fill_filter(struct writer *w, const char *path)
{
	struct walk walk;
	int r = write_failed(begin_filter(w, w->before + w->entries), path);

	walk_begin(&walk, w->seg, true);
	while (r == 0 && (r = walk_next(&walk)) == 1)
		r = walk_items(&walk, filter_item, w);
	return r;
}

/* `refs` has the first keys, and in the end the last. */
static int encode(struct writer *w, struct refs *refs, size_t memory,
		  const char *path)
{
	static const char header[INDEX_HEADER_MAX];
	int r = refs->more ? 0 : begin_filter(w, refs->count);

	buf_append(&w->out, header, index_header_bytes(w->seg->format));
	r = write_failed(r == 0 ? add_entries(w, refs) : r, path);
	while (r == 0 && refs->more) {
		struct slice last = ref_key(refs, &refs->list[refs->count - 1]);

		refs_release(refs);
		r = refs_collect_some(refs, w->seg, last, memory);
		if (r == 0)
			r = write_failed(add_entries(w, refs), path);
	}
	if (r == 0 && w->filter == NULL)
		r = fill_filter(w, path);
	return r == 0 ? write_failed(finish(w, refs), path) : r;
}

static int write_file(struct writer *w, struct fs *fs, const char *dir,
		      const char *path, struct refs *refs, size_t memory)
{
	int r = fs_replace_begin(fs, path, &w->file, NULL);

	if (r != 0)
		return write_failed(r, path);
	r = encode(w, refs, memory, path);
	if (r == 0)
		return write_failed(fs_replace_end(fs, dir, path, w->file,
						   w->out.data, w->out.len),
				    path);
	fs_replace_abort(fs, path, w->file);
	return r;
}

int segment_index_write(struct fs *fs, const char *dir,
			const struct segment *seg, size_t memory,
			uint64_t *records)
{
	struct writer w = {.seg = seg};
	struct refs refs;
	char *path;
	int r = refs_collect_some(&refs, seg, slice_of(NULL, 0), memory);

	if (r != 0)
		return r;
	*records = refs.records;
	path = segment_path(dir, seg->header.number, SEGMENT_INDEX);
	r = path != NULL ? write_file(&w, fs, dir, path, &refs, memory)
			 : write_failed(-ENOMEM, dir);
	refs_release(&refs);
	buf_release(&w.out);
	buf_release(&w.rows);
	free(w.filter);
	free(path);
	return r;
}
