/*
 * ballast.h - files that only occupy disk space and inodes, so that their owner
 * can free some when another program has filled the disk.
 *
 * DIR/kv.ballast.0 has the blocks; kv.ballast.1 to 9 are empty. They are never
 * read, and may be deleted at any time.
 */
#ifndef FS_BALLAST_H
#define FS_BALLAST_H

#include "fs/fs.h"

/* A caller of lower priority leaves this much, and inodes, for each higher
 * one. */
#define BALLAST_SHARE ((uint64_t)32 << 10)

enum ballast_priority {
	BALLAST_STATE,	    /* starting and voting */
	BALLAST_COMPACTION, /* gives back more than it takes */
	BALLAST_LOG,	    /* new segments and their indexes */
};

bool ballast_owns_file(const char *name);

/* Creates the missing files and resizes the ballast. 0, or -errno after it has
 * taken what was free. */
[[nodiscard]] int ballast_fill(struct fs *fs, const char *dir, uint64_t size);

uint64_t ballast_size(struct fs *fs, const char *dir);

/* Whether it has only one more inode for the log. */
bool ballast_is_low(struct fs *fs, const char *dir);

/* Whether priorities above BALLAST_LOG have taken at least so many inodes. */
bool ballast_has_lent(struct fs *fs, const char *dir, uint64_t inodes);

/* Frees up to `bytes` and one inode, since ENOSPC does not say which is
 * lacking. False: nothing is left at this priority. */
bool ballast_free(struct fs *fs, const char *dir, uint64_t bytes,
		  enum ballast_priority priority);

#endif
