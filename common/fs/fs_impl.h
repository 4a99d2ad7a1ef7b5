/*
 * fs_impl.h - the inside of fs_posix() (only for fs*.c).
 *
 * Functions return 0 or -errno.
 */
#ifndef BASE_FS_IMPL_H
#define BASE_FS_IMPL_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct file;
struct statfs;

/* The descriptors of a locked directory. */
struct fs_locks {
	int dir;
	int file; /* DIR/lock; -1: it has none */
	bool beside;
};

/* sharing.c, once DIR/lock is locked. False: it cannot be FS_BESIDE now. */
bool sharing_begin_reader(const struct fs_locks *l);
bool sharing_begin_writer(const struct fs_locks *l);
bool sharing_has_writer(const struct fs_locks *l);

/* fs_discard.c: close(2); see fs_discard.h. */
void fs_close_gradually(int fd);

/* fs_inode.c: see fs_inode(). */
struct fs_inode fs_inode_of(int fd);

/* fs_volume.c: see fs_room(), fs_disable_cow() and fs_copies_on_write(). */
uint64_t fs_volume_room(const struct statfs *st);
uint64_t fs_volume_inodes(const struct statfs *st);
void fs_volume_disable_cow(int dir);
bool fs_volume_copies_on_write(int dir);
/* Whether all its users share this kernel's locks and page cache. */
bool fs_volume_is_local(int dir);
int fs_volume_allocate(int fd, uint64_t off, uint64_t len); /* fallocate(2) */
/* See file_open_again(). A descriptor, or -errno. */
int fs_volume_open_again(int fd);

/* fs_map.c: see file_map(), file_remap() and file_unmap(). */
int fs_map(int fd, size_t len, const void **out);
int fs_map_again(int fd, const void *base, uint64_t off, size_t len);
void fs_unmap(const void *base, size_t len);

/* fs_map.c: see file_is_resident() and file_prefetch(). */
bool fs_map_is_resident(struct file *f, const void *at, size_t len);
void fs_map_prefetch(struct file *f, const void *at, size_t len);

/* ---- fs_pool.c ---- */

#define FS_IDLE_MAX 8u

/* One per file system. The mutex also protects its descriptors. */
struct fs_pool {
	pthread_mutex_t mutex;
	/* Returns a descriptor or -errno. */
	int (*reopen)(struct fs_pool *pool, const char *path, int flags);
	struct descriptor *idle[FS_IDLE_MAX]; /* least recently used first */
	unsigned nidle;
};

struct descriptor {
	struct fs_pool *pool;
	int fd;	    /* -1: closed by the pool */
	int flags;  /* of open(2), to reopen it */
	char *path; /* NULL: pinned */
	dev_t device;
	ino_t inode;
	unsigned users;
	uint64_t writes, synced; /* all writes; those that a sync has covered */
};

/* Returns the descriptor, or -errno. If given, *writes gets the number of
 * completed writes, which a sync passes back as `synced`; others pass 0. */
int descriptor_take(struct descriptor *d, uint64_t *writes);
void descriptor_return(struct descriptor *d, bool wrote, uint64_t synced);
void descriptor_unpin(struct descriptor *d, const char *path);
int descriptor_pin(struct descriptor *d);
void descriptor_close(struct descriptor *d);
/* Closes the idle descriptors; false if there were none. */
bool fs_pool_drain(struct fs_pool *pool);

#endif
