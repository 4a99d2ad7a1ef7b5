/*
 * sharing.h - a directory with one writer, and readers of snapshots beside it.
 *
 * Who takes which flock(2) in fs_lock():
 *
 *				directory	DIR/lock
 *	FS_ALONE, writer	exclusive	exclusive
 *	FS_ALONE, reader	shared		shared
 *	FS_BESIDE, writer	exclusive	shared
 *	FS_BESIDE, reader	none		shared
 *
 * Releases up to 0.5.0 know only the first two rows, so they wait for the
 * others, and are waited for.
 *
 * A writer beside readers also has a write lock of fcntl(2) on DIR/lock. The
 * length of that lock publishes how much of the log is durable. Unlike a file,
 * it changes atomically, needs no disk space, and cannot outlive the writer.
 */
#ifndef FS_SHARING_H
#define FS_SHARING_H

#include "fs/fs.h"

#define FS_POSITION_MAX ((uint64_t)1 << 62)

/* Whether the directory was locked as FS_BESIDE, and allows that. */
bool fs_is_beside(struct fs *fs);

/* The locked directory's descriptor, for flags.h; or -1. */
int fs_flags(struct fs *fs);

/* For a writer. Positions must not decrease. Any thread. */
bool fs_has_readers(struct fs *fs);
void fs_publish(struct fs *fs, uint64_t position);

/* For a reader. */
bool fs_has_writer(struct fs *fs);
/* 0: there is no writer, or it has written nothing yet. */
uint64_t fs_published(struct fs *fs);

#endif
