/*
 * stamp.c - see stamp.h. A stamp is one line:
 *
 *	kv-stamp 1 VERSION GENERATION SUBVOLUME SUM
 *
 * Each field has 16 hexadecimal digits; SUM is the XXH64 of all before it.
 */
#include "fs/stamp.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#define COMMITTED ".stamp"
#define PREPARED ".stamp.tmp"

#define MAGIC "kv-stamp 1"
#define FIELD " %016" PRIx64
#define FIELD_AT(n) (sizeof(MAGIC) - 1 + (size_t)17 * (n))
#define STAMP_LEN (FIELD_AT(4) + 1)

static bool make_name(char name[PATH_MAX], const char *path, const char *suffix)
{
	return snprintf(name, PATH_MAX, "%s%s", path, suffix) < PATH_MAX;
}

static void encode(char text[STAMP_LEN + 1], uint64_t version,
		   struct fs_inode inode)
{
	snprintf(text, STAMP_LEN + 1, MAGIC FIELD FIELD FIELD, version,
		 inode.generation, inode.subvolume);
	snprintf(text + FIELD_AT(3), STAMP_LEN + 1 - FIELD_AT(3), FIELD "\n",
		 (uint64_t)XXH64(text, FIELD_AT(3), 0));
}

int stamp_prepare(struct fs *fs, const char *path, uint64_t version,
		  bool durable)
{
	char name[PATH_MAX], text[STAMP_LEN + 1];
	struct file *f;
	int r;

	if (!make_name(name, path, PREPARED))
		return -ENAMETOOLONG;
	r = fs_unlink(fs, name);
	if (r == 0 || r == -ENOENT)
		r = fs_open(fs, name, FS_WRITE | FS_CREATE, &f);
	if (r != 0)
		return r;
	encode(text, version, fs_inode(fs, name));
	r = file_pwrite(f, text, STAMP_LEN, 0);
	if (r == 0 && durable)
		r = file_sync(f);
	file_close(f);
	return r;
}

void stamp_commit(struct fs *fs, const char *path)
{
	char from[PATH_MAX], to[PATH_MAX];

	if (make_name(from, path, PREPARED) && make_name(to, path, COMMITTED))
		(void)fs_rename(fs, from, to);
}

/* False unless the file is an intact stamp for this version. */
static bool read_stamp(struct fs *fs, const char *name, uint64_t version,
		       struct fs_inode *inode)
{
	char text[STAMP_LEN + 1] = "", expected[STAMP_LEN + 1];

	if (fs_read(fs, name, text, STAMP_LEN) != (ssize_t)STAMP_LEN)
		return false;
	inode->generation = strtoull(text + FIELD_AT(1), NULL, 16);
	inode->subvolume = strtoull(text + FIELD_AT(2), NULL, 16);
	encode(expected, version, *inode);
	return strcmp(text, expected) == 0;
}

void stamp_recover(struct fs *fs, const char *path, uint64_t version)
{
	struct fs_inode inode;
	char name[PATH_MAX];

	if (make_name(name, path, PREPARED) &&
	    read_stamp(fs, name, version, &inode))
		stamp_commit(fs, path);
}

/* An attribute counts only if it was available both then and now. */
static bool differs(uint64_t then, uint64_t now)
{
	return then != 0 && now != 0 && then != now;
}

static bool was_copied(struct fs *fs, const char *path, const char *suffix,
		       uint64_t version)
{
	struct fs_inode then, now;
	char name[PATH_MAX];

	if (!make_name(name, path, suffix))
		return false;
	now = fs_inode(fs, name);
	return (now.generation != 0 || now.subvolume != 0) &&
	       read_stamp(fs, name, version, &then) &&
	       (differs(then.generation, now.generation) ||
		differs(then.subvolume, now.subvolume));
}

bool stamp_is_copy(struct fs *fs, const char *path, uint64_t version)
{
	return was_copied(fs, path, COMMITTED, version) ||
	       was_copied(fs, path, PREPARED, version);
}
