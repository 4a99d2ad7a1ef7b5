/*
 * ballast.c - see ballast.h.
 */
#include "fs/ballast.h"

#include <assert.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <sys/param.h>

#define NAME "kv.ballast."
#define FILES 10u

/* For higher priorities. Compaction needs two, a segment and its index, and
 * another program may take two while they are lent. */
static const unsigned inodes_left[] = {
	[BALLAST_STATE] = 0,
	[BALLAST_COMPACTION] = 1,
	[BALLAST_LOG] = 5,
};

bool ballast_owns_file(const char *name)
{
	return fnmatch(NAME "[0-9]", name, 0) == 0;
}

/* A path that is too long becomes empty, which names no file. */
static const char *path_of(char path[PATH_MAX], const char *dir, unsigned i)
{
	return snprintf(path, PATH_MAX, "%s/" NAME "%u", dir, i) < PATH_MAX
		       ? path
		       : "";
}

static int resize(struct file *f, uint64_t size, uint64_t room)
{
	static const char zeros[FS_DIRECT_ALIGN];
	uint64_t have, end;
	int r = file_size(f, &have);

	if (r == 0 && have > size)
		r = file_truncate(f, have = size);
	if (r != 0)
		return r;
	end = have + MIN(size - have, room);
	/* From the start, because a sparse copy has holes. */
	r = end != 0 ? file_allocate(f, 0, end) : 0;
	/* Not all that counts as free can be allocated, and a file's size may
	 * be limited. */
	for (uint64_t n = end - have;
	     (r == -ENOSPC || r == -EFBIG) && n >= sizeof(zeros); n /= 2) {
		end = have + n;
		r = file_allocate(f, have, n);
	}
	/* XFS wants free space even for blocks that the file has. */
	if (r == -ENOSPC && have == size)
		return 0;
	if (r == -EOPNOTSUPP)
		for (r = 0; r == 0 && have < end; have += sizeof(zeros))
			r = file_pwrite(f, zeros, sizeof(zeros), have);
	return r == 0 && end < size ? -ENOSPC : r;
}

int ballast_fill(struct fs *fs, const char *dir, uint64_t size)
{
	char path[PATH_MAX];
	int failed = 0;

	for (unsigned i = 0; i < FILES; i++) {
		const char *name = path_of(path, dir, i);
		struct file *f = NULL;
		int r = fs_open(fs, name, FS_WRITE, &f);

		if (r == -ENOENT)
			r = fs_open(fs, name, FS_WRITE | FS_CREATE, &f);
		if (r == 0 && i == 0)
			r = resize(f, size, fs_room(fs, dir));
		file_close(f);
		if (r != 0)
			failed = r;
	}
	return failed;
}

uint64_t ballast_size(struct fs *fs, const char *dir)
{
	char path[PATH_MAX];
	struct file *f = NULL;
	uint64_t size;

	if (fs_open(fs, path_of(path, dir, 0), FS_READ, &f) != 0 ||
	    file_size(f, &size) != 0)
		size = 0;
	file_close(f);
	return size;
}

static bool is_missing(struct fs *fs, const char *dir, unsigned i)
{
	char path[PATH_MAX];
	struct file *f = NULL;
	int r = fs_open(fs, path_of(path, dir, i), FS_READ, &f);

	file_close(f);
	return r == -ENOENT;
}

bool ballast_is_low(struct fs *fs, const char *dir)
{
	return is_missing(fs, dir, inodes_left[BALLAST_LOG] + 2);
}

bool ballast_has_lent(struct fs *fs, const char *dir, uint64_t inodes)
{
	unsigned left = inodes_left[BALLAST_LOG];

	assert(inodes != 0);
	return inodes <= left && !is_missing(fs, dir, 0) &&
	       is_missing(fs, dir, left + 1 - (unsigned)inodes);
}

bool ballast_free(struct fs *fs, const char *dir, uint64_t bytes,
		  enum ballast_priority priority)
{
	uint64_t size = ballast_size(fs, dir);
	uint64_t available = size - MIN(size, priority * BALLAST_SHARE);
	uint64_t left = available - MIN(bytes, available);
	char path[PATH_MAX];
	struct file *f = NULL;
	bool freed = left < available &&
		     fs_open(fs, path_of(path, dir, 0), FS_WRITE, &f) == 0 &&
		     file_release(f, left + priority * BALLAST_SHARE);

	file_close(f);
	for (unsigned i = FILES - 1; i > inodes_left[priority]; i--)
		if (fs_unlink(fs, path_of(path, dir, i)) == 0)
			return true;
	return freed;
}
