/*
 * fs_impl.h - the inside of fs_posix() (only for fs*.c).
 *
 * Functions return 0 or -errno.
 */
#ifndef BASE_FS_IMPL_H
#define BASE_FS_IMPL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct file;

/* fs_inode.c: see fs_inode(). */
struct fs_inode fs_inode_of(int fd);

/* fs_map.c: see file_map(), file_remap() and file_unmap(). */
int fs_map(int fd, size_t len, const void **out);
int fs_map_again(int fd, const void *base, uint64_t off, size_t len);
void fs_unmap(const void *base, size_t len);

/* fs_map.c: see file_is_resident() and file_prefetch(). */
bool fs_map_is_resident(struct file *f, const void *at, size_t len);
void fs_map_prefetch(struct file *f, const void *at, size_t len);

#endif
