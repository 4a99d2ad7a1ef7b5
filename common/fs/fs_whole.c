/*
 * fs_whole.c - reads and atomically replaces whole files, on any file system.
 */
#include "fs/fs.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int fs_sync_parent(struct fs *fs, const char *dir)
{
	char *copy;
	int r;

	if (fs->ops->sync_parent != NULL)
		return fs->ops->sync_parent(fs, dir);
	copy = strdup(dir);
	r = copy != NULL ? fs_sync_dir(fs, dirname(copy)) : -ENOMEM;
	free(copy);
	return r;
}

int fs_replace_begin(struct fs *fs, const char *path, struct file **f,
		     struct fs_identity *self)
{
	char *tmp;
	int r;

	if (asprintf(&tmp, "%s.tmp", path) < 0)
		return -ENOMEM;
	r = fs_unlink(fs, tmp); /* what a crash may have left behind */
	if (r == 0 || r == -ENOENT)
		r = fs_open(fs, tmp, FS_WRITE | FS_CREATE, f);
	if (r == 0 && self != NULL) {
		r = fs_identify(fs, tmp, self);
		if (r != 0)
			file_close(*f);
	}
	free(tmp);
	return r;
}

static int write_whole(struct file *f, const void *data, size_t len)
{
	size_t at = 0;
	int r;

	do {
		size_t n = len - at < FS_SYNC_BYTES ? len - at : FS_SYNC_BYTES;

		r = file_pwrite(f, (const char *)data + at, n, at);
		if (r == 0)
			r = file_sync(f);
		at += n;
	} while (r == 0 && at < len);
	return r;
}

int fs_replace_lazily(struct fs *fs, const char *path, struct file *f)
{
	char *tmp;
	int r;

	file_close(f);
	if (asprintf(&tmp, "%s.tmp", path) < 0)
		return -ENOMEM;
	r = fs_rename(fs, tmp, path);
	if (r != 0)
		(void)fs_unlink(fs, tmp);
	free(tmp);
	return r;
}

int fs_replace_end(struct fs *fs, const char *dir, const char *path,
		   struct file *f, const void *data, size_t len)
{
	int r = write_whole(f, data, len);

	if (r != 0)
		fs_replace_abort(fs, path, f);
	else
		r = fs_replace_lazily(fs, path, f);
	return r != 0 ? r : fs_sync_dir(fs, dir);
}

void fs_replace_abort(struct fs *fs, const char *path, struct file *f)
{
	char *tmp;

	file_close(f);
	if (asprintf(&tmp, "%s.tmp", path) < 0)
		return;
	(void)fs_unlink(fs, tmp);
	free(tmp);
}

ssize_t fs_read(struct fs *fs, const char *path, void *to, size_t size)
{
	struct file *f;
	ssize_t n = fs_open(fs, path, FS_READ, &f);

	if (n == 0) {
		n = file_pread(f, to, size, 0);
		file_close(f);
	}
	return n;
}

int fs_replace(struct fs *fs, const char *dir, const char *path,
	       const void *data, size_t len)
{
	struct file *f;
	int r = fs_replace_begin(fs, path, &f, NULL);

	return r == 0 ? fs_replace_end(fs, dir, path, f, data, len) : r;
}
