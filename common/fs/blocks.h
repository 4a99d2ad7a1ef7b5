/*
 * blocks.h - whether a file has its disk space.
 */
#ifndef FS_BLOCKS_H
#define FS_BLOCKS_H

#include "fs/fs.h"

/* True if the file has fewer blocks than its size needs, or cannot be examined.
 * Always false in a file system that is not the kernel's. */
bool file_is_sparse(struct file *f);

#endif
