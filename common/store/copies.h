/*
 * copies.h - files beside the log, with copies of the few items on which many
 * others depend: the compression dictionaries and setting, and the token floor.
 *
 * The log has each of those twice, but in one record, so that a few bad pages
 * or one lost segment take both. A copy file is a sequence of items as in a
 * segment. It is derived from the log and may lag, or be left over by a release
 * that ignores it. So a dictionary is taken from it by its ID, which is a hash,
 * and any other item only in place of a damaged one of the same version.
 *
 * compact/copy_job.h writes, verifies and restores the files.
 */
#ifndef STORE_COPIES_H
#define STORE_COPIES_H

#include "base/buf.h"
#include "fs/fs.h"
#include "segment/format.h"

enum copy_kind { COPY_ZSTD, COPY_FLOOR, COPY_KINDS };

extern const char *const copy_names[COPY_KINDS];

/* As of the last job for one file. */
struct copy_state {
	uint64_t signature; /* of what it was to hold */
	uint64_t events;    /* scrub passes and damaged items */
	uint64_t checked_ms;
	bool exists, failed;
};

/* Appends the file to `out`; a missing one is empty. `flags` is 0 or FS_DIRECT.
 * Any thread. 0 or -errno. */
[[nodiscard]] int copy_read(struct fs *fs, const char *dir, enum copy_kind kind,
			    int flags, struct buf *out);

/* Takes the next intact item from those bytes, skipping any damage. */
bool copy_next(struct slice *rest, struct stored_item *item);

#endif
