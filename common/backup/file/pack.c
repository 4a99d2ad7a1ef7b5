/*
 * pack.c - see pack.h.
 */
#include "backup/file/pack.h"

#include "base/err.h"

#include <bsd/stdlib.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>
#include <zstd.h>

/* More is given back after a large value. */
#define FRAME_KEPT (1u << 20)

int backup_no_memory(void)
{
	return err_set(KV_ENOMEM, "out of memory for a backup");
}

int pack_damaged(const struct pack *p, uint64_t offset)
{
	return err_set(KV_EDAMAGED, "'%s' is damaged at offset %" PRIu64,
		       p->path, offset);
}

void packer_release(struct packer *z)
{
	ZSTD_freeCCtx(z->compressor);
	ZSTD_freeDCtx(z->decompressor);
	buf_release(&z->frame);
	*z = (struct packer){0};
}

void pack_drop(struct pack *p)
{
	if (p == NULL || --p->refs != 0)
		return;
	file_close(p->file);
	free(p->path);
	free(p);
}

static int open_file(struct pack **out, struct packer *z, struct fs *fs,
		     const char *path, int flags)
{
	struct pack *p = malloc(sizeof(*p));
	int r;

	if (p == NULL)
		return backup_no_memory();
	*p = (struct pack){.packer = z, .path = strdup(path), .refs = 1};
	r = p->path != NULL ? fs_open(fs, path, flags, &p->file) : -ENOMEM;
	if (r == 0)
		r = file_size(p->file, &p->size);
	if (r != 0) {
		pack_drop(p);
		return err_sys(-r, "cannot %s '%s'",
			       flags & FS_CREATE ? "create" : "open", path);
	}
	*out = p;
	return 0;
}

int pack_open(struct pack **out, struct packer *z, struct fs *fs,
	      const char *path)
{
	int r = open_file(out, z, fs, path, FS_READ);

	if (r == 0)
		file_unpin((*out)->file, path);
	return r;
}

int pack_create(struct pack **out, struct packer *z, struct fs *fs,
		const char *path, enum pack_level level)
{
	int r = open_file(out, z, fs, path,
			  FS_WRITE | FS_CREATE | FS_NO_READAHEAD);

	if (r == 0)
		(*out)->level = level;
	return r;
}

int pack_create_temporary(struct pack **out, struct packer *z, struct fs *fs,
			  const char *dir)
{
	uint64_t random;
	char *path;
	int r, e;

	arc4random_buf(&random, sizeof(random));
	if (asprintf(&path, "%s/%016" PRIx64 ".sort.tmp", dir, random) < 0)
		return backup_no_memory();
	r = pack_create(out, z, fs, path, PACK_FAST);
	e = r == 0 ? fs_unlink(fs, path) : 0;
	if (e != 0 && e != -ENOENT) { /* archive_clean() may be first */
		r = err_sys(-e, "cannot remove '%s'", path);
		pack_drop(*out);
		*out = NULL;
	}
	free(path);
	return r;
}

int pack_put_plain(struct pack *p, struct slice bytes)
{
	int r = file_pwrite(p->file, bytes.data, bytes.len, p->size);

	if (r != 0)
		return err_sys(-r, "cannot write '%s'", p->path);
	p->size += bytes.len;
	return 0;
}

static char *frame_room(struct packer *z, size_t size)
{
	buf_clear(&z->frame);
	return buf_reserve(&z->frame, size);
}

int pack_put(struct pack *p, struct slice bytes, struct frame_ref *ref)
{
	struct packer *z = p->packer;
	size_t size = ZSTD_compressBound(bytes.len);
	char *frame = frame_room(z, size);
	int r;

	if (z->compressor == NULL)
		z->compressor = ZSTD_createCCtx();
	if (frame == NULL || z->compressor == NULL)
		return backup_no_memory();
	size = ZSTD_compressCCtx(z->compressor, frame, size, bytes.data,
				 bytes.len, (int)p->level);
	if (ZSTD_isError(size))
		return backup_no_memory();
	*ref = (struct frame_ref){p->size, size, XXH3_64bits(frame, size)};
	r = pack_put_plain(p, slice_of(frame, size));
	buf_trim(&z->frame, FRAME_KEPT);
	return r;
}

int pack_get_plain(struct pack *p, uint64_t offset, char *to, size_t len)
{
	ssize_t n = file_pread(p->file, to, len, offset);

	if (n < 0)
		return err_sys((int)-n, "cannot read '%s'", p->path);
	return (size_t)n == len ? 0 : pack_damaged(p, offset);
}

int pack_get(struct pack *p, const struct frame_ref *ref, uint64_t max,
	     struct buf *out)
{
	struct packer *z = p->packer;
	unsigned long long len;
	char *frame;
	int r;

	if (ref->offset > p->size || ref->size > p->size - ref->offset ||
	    ref->size > ZSTD_compressBound(max))
		return pack_damaged(p, ref->offset);
	frame = frame_room(z, ref->size);
	if (z->decompressor == NULL)
		z->decompressor = ZSTD_createDCtx();
	if (frame == NULL || z->decompressor == NULL)
		return backup_no_memory();
	r = pack_get_plain(p, ref->offset, frame, ref->size);
	if (r != 0)
		return r;
	len = ZSTD_getFrameContentSize(frame, ref->size);
	if (XXH3_64bits(frame, ref->size) != ref->sum || len > max)
		return pack_damaged(p, ref->offset);
	buf_clear(out);
	if (buf_reserve(out, len) == NULL)
		return backup_no_memory();
	if (ZSTD_decompressDCtx(z->decompressor, out->data, len, frame,
				ref->size) != len)
		return pack_damaged(p, ref->offset);
	buf_advance(out, len);
	buf_trim(&z->frame, FRAME_KEPT);
	return 0;
}

int pack_copy(struct pack *p, struct pack *from)
{
	char bytes[64u << 10];
	int r = 0;

	for (uint64_t at = 0; r == 0 && at < from->size; at += sizeof(bytes)) {
		size_t len = MIN(from->size - at, sizeof(bytes));

		r = pack_get_plain(from, at, bytes, len);
		if (r == 0)
			r = pack_put_plain(p, slice_of(bytes, len));
	}
	return r;
}

int pack_sync(struct pack *p)
{
	int r = file_sync(p->file);

	return r == 0 ? 0 : err_sys(-r, "cannot sync '%s'", p->path);
}
