/*
 * fs.h - every file operation that the store does, behind two small tables, so
 * that tests can fail the Nth operation and cut the power between any two.
 * fs_posix() is the real one; it adds nothing to the system calls.
 *
 * Functions return 0 (or a size) on success and -errno on failure; they keep
 * no error text. Paths are as for open(2). A struct file may be used from
 * several threads for reading and writing disjoint places, and so may a struct
 * fs of the machine.
 *
 * Whoever owns a store's directory may have put anything there, and we may be
 * root. So files are not opened through a symbolic link (-ELOOP), nor is what
 * is no regular file (-ENXIO); and in a locked directory none is written to
 * that has another name as well and another owner than the directory (-EMLINK).
 */
#ifndef BASE_FS_H
#define BASE_FS_H

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct fs;
struct file;

enum fs_open_flags {
	FS_READ = 0,
	FS_WRITE = 1,  /* reading and writing */
	FS_CREATE = 2, /* with FS_WRITE: must not exist yet */
	/* For reading only: from the disk and not from the page cache, which
	 * stays as it is. What was written before is seen. Buffers, offsets and
	 * lengths of file_pread() must be multiples of FS_DIRECT_ALIGN; at the
	 * end of the file it returns less, as always. A file system that cannot
	 * do it (tmpfs, some that are on a network) reads from its cache.
	 *
	 * It also reads what is good beside a bad sector: the cache, and so a
	 * map, may give up as much as 2 MiB around one. */
	FS_DIRECT = 4,
	/* It is read in many places at once, where readahead would evict its
	 * own pages. Lasts until the file is unpinned. */
	FS_NO_READAHEAD = 8,
};

#define FS_DIRECT_ALIGN 4096u

/* Called once a directory entry, without "." and "..". */
typedef void fs_list_fn(void *arg, const char *name);

/* What tells a file or directory from every copy of it, whatever it is called,
 * for as long as it is there. The device is no part of it: its number may
 * change when the machine starts. */
struct fs_identity {
	uint64_t inode;
	uint64_t made_ns; /* since 1970; 0: the file system does not say */
};

/* What distinguishes files that have the same identity. Both survive a reboot;
 * 0: not available. */
struct fs_inode {
	uint64_t generation; /* changes when an inode number is reused */
	uint64_t subvolume;  /* differs in a btrfs snapshot */
};

/* Whether a lock excludes the readers of snapshots; see sharing.h. */
enum fs_company {
	FS_ALONE,
	FS_BESIDE, /* where the directory allows that; else as FS_ALONE */
	FS_AFTER,  /* a writer that admits none, but waits for none either */
};

struct fs_ops {
	int (*open)(struct fs *fs, const char *path, int flags,
		    struct file **out);
	int (*rename)(struct fs *fs, const char *from, const char *to);
	int (*unlink)(struct fs *fs, const char *path);
	int (*mkdir)(struct fs *fs, const char *path);
	/* Makes the entries of the directory durable. */
	int (*sync_dir)(struct fs *fs, const char *path);
	int (*list)(struct fs *fs, const char *path, fs_list_fn *fn, void *arg);
	/* Bytes that may still be written in the file system that the directory
	 * is in; UINT64_MAX: not known. Others take of it too. 0 if no inode
	 * is free. */
	uint64_t (*room)(struct fs *fs, const char *path);
	int (*identify)(struct fs *fs, const char *path,
			struct fs_identity *out);
	/* Of a file or directory. May be NULL. */
	struct fs_inode (*inode)(struct fs *fs, const char *path);
	/* See the functions of these names. Each may be NULL. */
	int (*sync_parent)(struct fs *fs, const char *dir);
	void (*disable_cow)(struct fs *fs, const char *dir);
	uint64_t (*free_inodes)(struct fs *fs, const char *dir);
	bool (*copies_on_write)(struct fs *fs, const char *dir);
	/* See fs_lock(). They are NULL where nobody else can be. */
	int (*lock)(struct fs *fs, const char *dir, const char *owner,
		    enum fs_company company, struct fs **out);
	const struct fs_locks *(*locks)(struct fs *fs);
	void (*unlock)(struct fs *fs);
};

struct file_ops {
	/* Reads up to len bytes; returns how many (less only at the end of the
	 * file) or -errno. */
	ssize_t (*pread)(struct file *f, void *buf, size_t len, uint64_t off);
	/* Writes all of it, or fails with an unknown part written. */
	int (*pwrite)(struct file *f, const void *buf, size_t len,
		      uint64_t off);
	/* fdatasync: the data and the size. After a failure what was written
	 * since the last success is in an unknown state, and asking again
	 * proves nothing. */
	int (*sync)(struct file *f);
	int (*size)(struct file *f, uint64_t *size);
	/* The file ends at `size` from now on; what was behind is free for
	 * others. Unless fs_is_shared(), it must not grow again. */
	int (*truncate)(struct file *f, uint64_t size);
	/* See file_punch(). May be NULL. */
	int (*punch)(struct file *f, uint64_t off, uint64_t len);
	/* See file_allocate(). May be NULL. */
	int (*allocate)(struct file *f, uint64_t off, uint64_t len);
	/* See file_map(), file_remap() and file_unmap(). */
	int (*map)(struct file *f, size_t len, const void **out);
	int (*remap)(struct file *f, const void *base, uint64_t off,
		     size_t len);
	void (*unmap)(struct file *f, const void *base, size_t len);
	/* See file_is_resident() and file_prefetch(). */
	bool (*is_resident)(struct file *f, const void *at, size_t len);
	void (*prefetch)(struct file *f, const void *at, size_t len);
	/* See file_unpin(). Both are NULL where files take no descriptors. */
	void (*unpin)(struct file *f, const char *path);
	int (*pin)(struct file *f);
	/* See file_open_again(). */
	int (*open_again)(struct file *f, struct file **out);
	void (*close)(struct file *f);
};

struct fs {
	const struct fs_ops *ops;
};

struct file {
	const struct file_ops *ops;
};

/* The file system of the machine; a static object, nothing to release. */
struct fs *fs_posix(void);

/* Whether -errno means that the process lacks descriptors or memory. That says
 * nothing about the file. */
static inline bool fs_is_exhausted(ssize_t r)
{
	return r == -EMFILE || r == -ENFILE || r == -ENOMEM;
}

[[nodiscard]] static inline int fs_open(struct fs *fs, const char *path,
					int flags, struct file **out)
{
	return fs->ops->open(fs, path, flags, out);
}

[[nodiscard]] static inline int fs_rename(struct fs *fs, const char *from,
					  const char *to)
{
	return fs->ops->rename(fs, from, to);
}

[[nodiscard]] static inline int fs_unlink(struct fs *fs, const char *path)
{
	return fs->ops->unlink(fs, path);
}

[[nodiscard]] static inline int fs_mkdir(struct fs *fs, const char *path)
{
	return fs->ops->mkdir(fs, path);
}

[[nodiscard]] static inline int fs_sync_dir(struct fs *fs, const char *path)
{
	return fs->ops->sync_dir(fs, path);
}

/* Makes the directory's own name durable. If its parent cannot be read or does
 * not support syncs, the directory's whole file system is synced instead. */
[[nodiscard]] int fs_sync_parent(struct fs *fs, const char *dir);

/* Whether a directory entry is one that file systems, volume managers and file
 * servers put into an empty volume, such as lost+found. */
bool fs_is_volume_entry(const char *name);

/* Asks that files created in the directory from now on be overwritten in place
 * (NOCOW on btrfs). Snapshots and reflink copies still force one copy. */
static inline void fs_disable_cow(struct fs *fs, const char *dir)
{
	if (fs->ops->disable_cow != NULL)
		fs->ops->disable_cow(fs, dir);
}

/* Whether overwriting a file there may need free space. */
static inline bool fs_copies_on_write(struct fs *fs, const char *dir)
{
	return fs->ops->copies_on_write != NULL &&
	       fs->ops->copies_on_write(fs, dir);
}

/* Whether this is a locked directory on a disk that other programs use. */
static inline bool fs_is_shared(const struct fs *fs)
{
	return fs->ops->unlock != NULL;
}

static inline uint64_t fs_room(struct fs *fs, const char *path)
{
	return fs->ops->room(fs, path);
}

/* UINT64_MAX if the file system has no limit. */
static inline uint64_t fs_free_inodes(struct fs *fs, const char *dir)
{
	return fs->ops->free_inodes != NULL ? fs->ops->free_inodes(fs, dir)
					    : UINT64_MAX;
}

[[nodiscard]] static inline int fs_list(struct fs *fs, const char *path,
					fs_list_fn *fn, void *arg)
{
	return fs->ops->list(fs, path, fn, arg);
}

[[nodiscard]] static inline int fs_identify(struct fs *fs, const char *path,
					    struct fs_identity *out)
{
	return fs->ops->identify(fs, path, out);
}

static inline struct fs_inode fs_inode(struct fs *fs, const char *path)
{
	return fs->ops->inode != NULL ? fs->ops->inode(fs, path)
				      : (struct fs_inode){0};
}

/* Inode numbers are given out again, moments are not: where both have a time,
 * it decides. */
static inline bool fs_same(const struct fs_identity *a,
			   const struct fs_identity *b)
{
	return a->made_ns != 0 && b->made_ns != 0 ? a->made_ns == b->made_ns
						  : a->inode == b->inode;
}

/*
 * Locks a directory: exclusively if `owner` is given, else shared with others
 * that give none. -EWOULDBLOCK: somebody else holds it.
 *
 * *out is a file system for all that is in the directory. Paths that begin with
 * `dir` lead to the directory that was locked, also when it has got another
 * name or another one has taken its place. New files there take its owner, its
 * group and, for each of user, group and others, its right to read and write,
 * as far as the process may give them. The umask applies, unless the directory
 * was set up for sharing.
 *
 * DIR/lock is locked as well, because a network file system may know locks of
 * files only; deleting it unlocks nothing. The owner's text, shorter than
 * FS_OWNER_MAX, is what is in it. Every owner that does not ask for FS_BESIDE,
 * of any release, also zeroes the byte at FS_NOTE_AT.
 *
 * A file there that has other hard links is replaced by a private copy when it
 * is opened for writing. -ETXTBSY: the directory is free, but shares its files
 * with one that is locked.
 */
#define FS_OWNER_MAX 512u
#define FS_NOTE_AT (FS_OWNER_MAX - 1)
#define LOCK_RETRY_MS 10 /* between attempts at a lock of another process */

[[nodiscard]] static inline int fs_lock(struct fs *fs, const char *dir,
					const char *owner,
					enum fs_company company,
					struct fs **out)
{
	return fs->ops->lock(fs, dir, owner, company, out);
}

/* Ends the lock and *fs; close its files first. Does nothing to NULL and to a
 * file system that is not from fs_lock(). */
static inline void fs_unlock(struct fs *fs)
{
	if (fs != NULL && fs->ops->unlock != NULL)
		fs->ops->unlock(fs);
}

/* A descriptor to append to a text file in a store's directory, opened with the
 * care of fs_open() and made like a new file there; or -errno. */
[[nodiscard]] int fs_open_log(const char *path);

/* For a file that was not made through fs_open(), such as a socket: gives it,
 * if it is new and ours, what a new file in a locked directory takes. */
void fs_adopt(const char *path);

/* Changes the owner of a file that is new and ours, if the process may. */
void fs_give(const char *path, uid_t owner);

[[nodiscard]] static inline ssize_t file_pread(struct file *f, void *buf,
					       size_t len, uint64_t off)
{
	return f->ops->pread(f, buf, len, off);
}

[[nodiscard]] static inline int file_pwrite(struct file *f, const void *buf,
					    size_t len, uint64_t off)
{
	return f->ops->pwrite(f, buf, len, off);
}

[[nodiscard]] static inline int file_sync(struct file *f)
{
	return f->ops->sync(f);
}

[[nodiscard]] static inline int file_size(struct file *f, uint64_t *size)
{
	return f->ops->size(f, size);
}

[[nodiscard]] static inline int file_truncate(struct file *f, uint64_t size)
{
	return f->ops->truncate(f, size);
}

/* Truncates the file so that its blocks can be used at once. ext4 reuses them
 * only after a journal commit. */
[[nodiscard]] static inline bool file_release(struct file *f, uint64_t size)
{
	return file_truncate(f, size) == 0 && file_sync(f) == 0;
}

/* Gives these new bytes disk space without writing them; they read as zeros.
 * The first write to each then also changes the file system's metadata.
 * -EOPNOTSUPP: write zeros instead. */
[[nodiscard]] static inline int file_allocate(struct file *f, uint64_t off,
					      uint64_t len)
{
	return f->ops->allocate != NULL ? f->ops->allocate(f, off, len)
					: -EOPNOTSUPP;
}

/* Frees the disk space of these bytes, which read as zeros from now on. */
[[nodiscard]] static inline int file_punch(struct file *f, uint64_t off,
					   uint64_t len)
{
	return f->ops->punch != NULL ? f->ops->punch(f, off, len) : -EOPNOTSUPP;
}

/*
 * A read-only view of the first len bytes that shows later pwrites at once. It
 * outlives close; end it with file_unmap(). A page fault reads only its own
 * page: use file_prefetch() before reading more than a few.
 *
 * A page that the disk cannot deliver, or that the file has lost, reads as
 * zeros from the first touch on, also when it is written later. So every use
 * needs a checksum that zeros do not have. A system call that is given such a
 * page before anybody has touched it fails with -EFAULT.
 *
 * That is done by a handler of SIGBUS, which the first file_map() installs; it
 * passes on what is not for it. Threads that read maps must not block the
 * signal.
 */
[[nodiscard]] static inline int file_map(struct file *f, size_t len,
					 const void **out)
{
	return f->ops->map(f, len, out);
}

/*
 * Puts the file's own pages back into the map at `base`, where they hold the
 * bytes off..off+len: after they were repaired, or to see whether the trouble
 * has passed. f is that file. The pages are read anew, one by one, so that the
 * map gets what is good beside a bad sector. Others may read it meanwhile; one
 * that met the trouble just before may bring the zeros back. -EINVAL: the bytes
 * are not all in the map.
 *
 * To repair a page that cannot be read, write all of it at once, for a part
 * would have to read the rest: FS_DIRECT_ALIGN bytes at a multiple of it.
 */
[[nodiscard]] static inline int file_remap(struct file *f, const void *base,
					   uint64_t off, size_t len)
{
	return f->ops->remap(f, base, off, len);
}

/*
 * How many pages of maps were replaced by zeros since the program began. It
 * counts before the zeros can be seen: who checks bytes, copies them, and finds
 * the count as it was before, has copied what was checked.
 */
uint64_t fs_lost_pages(void);

/*
 * The next four take bytes inside a map of f, and may be called on any thread
 * while f and the map exist.
 *
 * Whether the bytes are in the page cache, so that reading them would not wait
 * for the disk. One system call per MiB. Only a hint: pages can be evicted at
 * any time, and Linux reports every page as resident to a process that neither
 * owns the file nor may write to it.
 */
static inline bool file_is_resident(struct file *f, const void *at, size_t len)
{
	return f->ops->is_resident(f, at, len);
}

/* Starts reading exactly the pages that hold the bytes, in large requests, and
 * does not wait for them. */
static inline void file_prefetch(struct file *f, const void *at, size_t len)
{
	f->ops->prefetch(f, at, len);
}

/* Reads those pages and waits for them. */
void file_fetch(struct file *f, const void *at, size_t len);

/* The same for many megabytes, with at most two of them in flight, so that
 * other reads do not queue behind them. It does not wait for the last. */
void file_load(struct file *f, const void *at, size_t len);

static inline void file_unmap(struct file *f, const void *base, size_t len)
{
	f->ops->unmap(f, base, len);
}

/*
 * Lets the file system close the file's descriptor while it is not in use, and
 * reopen it by `path` for the next operation. Only a few unpinned files keep
 * theirs, besides those with writes that no sync has covered. Without memory
 * the file stays pinned.
 *
 * Operations on an unpinned file can also fail as fs_open() does, or with
 * -ESTALE if the file was deleted or replaced. Its maps are not affected.
 */
static inline void file_unpin(struct file *f, const char *path)
{
	if (f->ops->unpin != NULL)
		f->ops->unpin(f, path);
}

/* The file keeps a descriptor again, as after fs_open(). */
[[nodiscard]] static inline int file_pin(struct file *f)
{
	return f->ops->pin != NULL ? f->ops->pin(f) : 0;
}

/* Opens the same file again, so that two syncs can run at once. Each of the two
 * then reports any failed writeback that happens while it is open. -EOPNOTSUPP
 * where one sync could hide a failure from the other. */
[[nodiscard]] static inline int file_open_again(struct file *f,
						struct file **out)
{
	return f->ops->open_again(f, out);
}

static inline void file_close(struct file *f)
{
	if (f != NULL)
		f->ops->close(f);
}

/* Background work syncs after this many bytes, because a commit may wait for
 * one such sync: with 1 MiB, the 99th percentile of pipelined SET is 9 ms
 * instead of 6. Smaller pieces gain nothing more. */
#define FS_SYNC_BYTES (256u << 10)

/* Reads at most `size` bytes from the start of the file, and adds no NUL.
 * Returns their number, or -errno. */
[[nodiscard]] ssize_t fs_read(struct fs *fs, const char *path, void *to,
			      size_t size);

/*
 * Makes `path` hold exactly these bytes, durably and all at once: writes
 * path.tmp, syncs it, renames it over path and syncs the directory `dir`. On
 * failure the old file, if any, is still there.
 */
[[nodiscard]] int fs_replace(struct fs *fs, const char *dir, const char *path,
			     const void *data, size_t len);

/* Its two halves, for a file that is to name itself in what it holds: the first
 * makes path.tmp, the second fills and closes it, whatever comes of that. */
[[nodiscard]] int fs_replace_begin(struct fs *fs, const char *path,
				   struct file **f, struct fs_identity *self);
[[nodiscard]] int fs_replace_end(struct fs *fs, const char *dir,
				 const char *path, struct file *f,
				 const void *data, size_t len);
/* In place of the second half, for a file that has checksums and can be made
 * again: closes it and gives it its name, without any sync. */
[[nodiscard]] int fs_replace_lazily(struct fs *fs, const char *path,
				    struct file *f);
/* In place of the second half: closes and removes path.tmp. */
void fs_replace_abort(struct fs *fs, const char *path, struct file *f);

#endif
