/*
 * fs_discard.h - frees the blocks of a large deleted file in pieces.
 *
 * A file system mounted with "discard" tells the disk of all freed blocks at
 * once, and the log's syncs queue behind that: 30 ms for a segment of 64 MiB.
 * file_close() therefore truncates a deleted file step by step, if it has a
 * descriptor, and nobody else has the file open or mapped.
 */
#ifndef FS_DISCARD_H
#define FS_DISCARD_H

#include "fs/fs.h"

#define FS_DISCARD_BYTES (4 << 20)

/* Call it before deleting an open file of that size, which cannot be reopened
 * afterwards. It pins a large file, unless descriptors are scarce. */
void file_prepare_delete(struct file *f, uint64_t size);

#endif
