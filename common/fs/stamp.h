/*
 * stamp.h - detects copies of kv.raft and kv.pulse that have the
 * original's fs_identity: btrfs snapshots, and restores into a reused inode on
 * a file system without birth times.
 *
 * There, FILE.stamp records its own inode generation and subvolume. It is
 * recreated with each version of FILE, and applies only to that version, which
 * the caller identifies by a hash. A stamp that is missing, torn or for another
 * version proves nothing. So neither a crash nor a release that ignores stamps
 * can make a sound node look like a copy.
 *
 * To replace FILE: prepare the stamp, replace FILE, commit the stamp. At every
 * point in between, the version on disk has a stamp.
 */
#ifndef FS_STAMP_H
#define FS_STAMP_H

#include "fs/fs.h"

/* Writes PATH.stamp.tmp, and syncs it if `durable`. 0 or -errno. */
[[nodiscard]] int stamp_prepare(struct fs *fs, const char *path,
				uint64_t version, bool durable);

/* Makes it PATH.stamp. If that fails, the prepared stamp remains in effect. */
void stamp_commit(struct fs *fs, const char *path);

/* Completes a commit that a crash interrupted; `version` is the one on disk.
 * Without it, the next prepare would delete that version's only stamp. */
void stamp_recover(struct fs *fs, const char *path, uint64_t version);

/* Whether a stamp proves that this version of the file is a copy. */
bool stamp_is_copy(struct fs *fs, const char *path, uint64_t version);

#endif
