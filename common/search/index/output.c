/*
 * output.c - see output.h.
 *
 * Correctness does not depend on the syncs: a part that a power cut has damaged
 * fails its checksums and is built again. They keep dirty pages from piling up
 * in front of the log's own syncs.
 */
#include "search/index/output.h"

#include <stdlib.h>
#include <sys/param.h>

#define WRITE_BYTES (256u << 10)
#define SYNC_BYTES (2u << 20)

/* Several processes that read one store may all write parts. */
#define NAME_TRIES 16

static int cannot_write(const struct output *o, int r)
{
	return err_sys(-r, "cannot write the search index in '%s'",
		       o->home->dir);
}

int output_to_file(struct output *o, const struct secondary_home *home,
		   _Atomic uint64_t *ids, uint64_t size)
{
	int r = -EEXIST;

	o->home = home;
	if (!home->writable)
		return cannot_write(o, -EROFS);
	if (fs_room(home->fs, home->dir) < size + secondary_reserve(home))
		return cannot_write(o, -ENOSPC);
	for (int i = 0; i < NAME_TRIES && r == -EEXIST; i++) {
		o->id = atomic_fetch_add(ids, 1);
		free(o->path);
		o->path = part_path(home, o->id, ".tmp");
		r = o->path != NULL ? fs_open(home->fs, o->path,
					      FS_WRITE | FS_CREATE, &o->file)
				    : -ENOMEM;
	}
	if (r == 0)
		return 0;
	o->file = NULL;
	return cannot_write(o, r);
}

static void add_checksums(struct output *o, size_t size)
{
	for (size_t at = 0; at < size; at += PART_BLOCK) {
		char checksum[4];

		put_le32(checksum,
			 part_block_checksum(o->bytes.data + at,
					     MIN(PART_BLOCK, size - at), o->id,
					     (o->written + at) / PART_BLOCK));
		buf_append(&o->checksums, checksum, sizeof(checksum));
	}
}

static int write_out(struct output *o, size_t size, bool last)
{
	int r = file_pwrite(o->file, o->bytes.data, size, o->written);

	o->written += size;
	buf_consume(&o->bytes, size);
	if (r == 0 && (last || o->written - o->synced >= SYNC_BYTES)) {
		r = file_sync(o->file);
		o->synced = o->written;
	}
	return r == 0 ? 0 : cannot_write(o, r);
}

int output_drain(struct output *o)
{
	size_t size = o->bytes.len / PART_BLOCK * PART_BLOCK;

	if (buf_failed(&o->bytes))
		return no_memory();
	if (o->file == NULL || size < WRITE_BYTES)
		return 0;
	add_checksums(o, size);
	return write_out(o, size, false);
}

static void append_end(struct output *o, struct slice directory)
{
	static const char slack[PART_SLACK];
	char trailer[PART_TRAILER - 8];

	put_le32(trailer, (uint32_t)directory.len);
	put_le32(trailer + 4, PART_VERSION);
	put_le64(trailer + 8,
		 part_directory_checksum(directory.data, directory.len, o->id));
	buf_append_slice(&o->bytes, buf_slice(&o->checksums));
	buf_append(&o->bytes, slack, sizeof(slack));
	buf_append_slice(&o->bytes, directory);
	buf_append(&o->bytes, trailer, sizeof(trailer));
	buf_append_str(&o->bytes, PART_MAGIC);
}

static int finish_memory(struct output *o, struct memory_budget *budget,
			 struct part **out)
{
	size_t size = o->bytes.len;
	char *bytes = realloc(o->bytes.data, size);

	if (bytes == NULL)
		return no_memory();
	buf_init(&o->bytes);
	return part_of_memory(out, bytes, size, budget);
}

/* If the temporary file is gone, another reader of the store has taken it for a
 * leftover. It can still be mapped. */
static int finish_file(struct output *o, struct part **out)
{
	char *path = part_path(o->home, o->id, "");
	int r = path != NULL ? write_out(o, o->bytes.len, true) : no_memory();
	struct file *file = o->file;

	if (r == 0) {
		r = fs_rename(o->home->fs, o->path, path);
		r = r == 0 || r == -ENOENT ? 0 : cannot_write(o, r);
	}
	if (r == 0) {
		o->file = NULL;
		r = part_of_file(out, file, o->id);
		if (r == 0)
			file_unpin(file, path);
		else
			part_unlink(o->home, o->id);
	}
	free(path);
	return r;
}

int output_finish(struct output *o, struct slice directory,
		  struct memory_budget *budget, struct part **out)
{
	if (o->file != NULL && !buf_failed(&o->bytes))
		add_checksums(o, o->bytes.len);
	append_end(o, directory);
	if (buf_failed(&o->bytes) || buf_failed(&o->checksums))
		return no_memory();
	return o->file != NULL ? finish_file(o, out)
			       : finish_memory(o, budget, out);
}

void output_release(struct output *o)
{
	if (o->file != NULL)
		(void)fs_unlink(o->home->fs, o->path);
	file_close(o->file);
	free(o->path);
	buf_release(&o->bytes);
	buf_release(&o->checksums);
	*o = (struct output){0};
}
