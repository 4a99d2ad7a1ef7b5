/*
 * copies.c - see copies.h.
 */
#include "store/copies.h"

#include "segment/zstd/dictionary.h"
#include "store/directory.h"

#include <errno.h>
#include <stdlib.h>

#define READ_BYTES (64u << 10)
#define FILE_MAX ((uint64_t)2 * DICTIONARY_SLOTS * DICTIONARY_MAX)

const char *const copy_names[COPY_KINDS] = {
	[COPY_ZSTD] = "kv.zstd",
	[COPY_FLOOR] = "kv.floor",
};

int copy_read(struct fs *fs, const char *dir, enum copy_kind kind, int flags,
	      struct buf *out)
{
	struct file *f;
	char *block;
	ssize_t n;
	int r = directory_open(fs, dir, copy_names[kind], FS_READ | flags, &f);

	if (r != 0)
		return r == -ENOENT ? 0 : r;
	block = aligned_alloc(FS_DIRECT_ALIGN, READ_BYTES);
	n = block != NULL ? (ssize_t)READ_BYTES : -ENOMEM;
	for (uint64_t at = 0; n == READ_BYTES && at < FILE_MAX;
	     at += READ_BYTES) {
		n = file_pread(f, block, READ_BYTES, at);
		if (n > 0)
			buf_append(out, block, (size_t)n);
	}
	free(block);
	file_close(f);
	if (n < 0)
		return (int)n;
	return buf_failed(out) ? -ENOMEM : 0;
}

bool copy_next(struct slice *rest, struct stored_item *item)
{
	for (; rest->len >= ITEM_HEAD; *rest = slice_from(*rest, RECORD_ALIGN))
		if (item_decode(rest->data, rest->len, item) &&
		    item_sound(rest->data, item)) {
			*rest = slice_from(*rest, item->size);
			return true;
		}
	return false;
}
