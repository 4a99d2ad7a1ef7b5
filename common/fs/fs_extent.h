/*
 * fs_extent.h - reads parts of mapped files into the page cache, on a thread
 * that does not own the files.
 *
 * An extent is only an address range that is given to madvise(2) and never
 * dereferenced. The file may therefore be unmapped or closed at any time: the
 * advice then fails, or loads pages of whatever is mapped there now.
 */
#ifndef FS_FS_EXTENT_H
#define FS_FS_EXTENT_H

#include "fs/fs.h"

struct extent {
	const void *at;
	size_t len;
};

/* For bytes inside a map of f. A file system that is not the kernel's
 * prefetches them now, and the extent is empty. */
struct extent file_extent(struct file *f, const void *at, size_t len);

/* Starts reading, and does not wait. */
void extent_prefetch(struct extent e);

/* Waits until the pages are mapped. Before Linux 5.14 it returns at once. */
void extent_wait(struct extent e);

#endif
