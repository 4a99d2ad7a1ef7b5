/*
 * fs.c - the real file system. One system call an operation; interrupted and
 * short ones are gone on with.
 *
 * A locked directory is a file system of its own. It finds its files through
 * the descriptor that has the lock, so that a program whose directory was
 * renamed, or replaced by a copy, never writes to or deletes from another one.
 */
#include "fs/fs.h"

#include "fs/ballast.h"
#include "fs/blocks.h"
#include "fs/fs_impl.h"
#include "fs/io_wait.h"
#include "fs/tmpfile.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

/* ---- open files ---- */

#define SECTOR 512u

struct posix_file {
	struct file file;
	struct descriptor descriptor;
	bool direct; /* see FS_DIRECT */
};

static struct descriptor *descriptor_of(struct file *f)
{
	return &((struct posix_file *)f)->descriptor;
}

/* The descriptor for one operation, or -errno; then done(). */
static int take(struct file *f)
{
	return descriptor_take(descriptor_of(f), NULL);
}

static int done(struct file *f, int result)
{
	descriptor_return(descriptor_of(f), false, 0);
	return result;
}

static ssize_t posix_pread(struct file *f, void *buf, size_t len, uint64_t off)
{
	int fd = take(f);
	size_t got = 0;

	if (fd < 0)
		return fd;
	while (got < len) {
		ssize_t n = pread(fd, (char *)buf + got, len - got,
				  (off_t)(off + got));
		if (n == 0)
			break;
		if (n < 0 && errno != EINTR)
			return done(f, -errno);
		if (n > 0)
			got += (size_t)n;
		/* The end of the file. The rest would not be aligned, which is
		 * an error and not nothing. */
		if (((struct posix_file *)f)->direct && got % SECTOR != 0)
			break;
	}
	done(f, 0);
	return (ssize_t)got;
}

static int posix_pwrite(struct file *f, const void *buf, size_t len,
			uint64_t off)
{
	int fd = take(f), r = 0;
	size_t put = 0;
	unsigned wait;

	if (fd < 0)
		return fd;
	wait = io_wait_begin();
	while (put < len && r == 0) {
		ssize_t n = pwrite(fd, (const char *)buf + put, len - put,
				   (off_t)(off + put));
		if (n < 0 && errno != EINTR)
			r = -errno;
		if (n > 0)
			put += (size_t)n;
	}
	io_wait_end(wait);
	descriptor_return(descriptor_of(f), true, 0);
	return r;
}

/* With fsync() or fdatasync(). 0 or -errno. */
static int timed_sync(int (*call)(int fd), int fd)
{
	unsigned wait = io_wait_begin();
	int r = call(fd) == 0 ? 0 : -errno;

	io_wait_end(wait);
	return r;
}

static int posix_sync(struct file *f)
{
	uint64_t writes;
	int fd = descriptor_take(descriptor_of(f), &writes), r;

	if (fd < 0)
		return fd;
	/* EINTR too is reported: whether the flush ended is not known. */
	r = timed_sync(fdatasync, fd);
	descriptor_return(descriptor_of(f), false, writes);
	return r;
}

static int posix_size(struct file *f, uint64_t *size)
{
	int fd = take(f);
	struct stat st;

	if (fd < 0)
		return fd;
	if (fstat(fd, &st) != 0)
		return done(f, -errno);
	*size = (uint64_t)st.st_size;
	return done(f, 0);
}

static int posix_truncate(struct file *f, uint64_t size)
{
	int fd = take(f), r;

	if (fd < 0)
		return fd;
	r = ftruncate(fd, (off_t)size) == 0 ? 0 : -errno;
	descriptor_return(descriptor_of(f), true, 0);
	return r;
}

static int posix_punch(struct file *f, uint64_t off, uint64_t len)
{
	int fd = take(f), r;

	if (fd < 0)
		return fd;
	r = fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
		      (off_t)off, (off_t)len);
	return done(f, r == 0 ? 0 : -errno);
}

bool file_is_sparse(struct file *f)
{
	struct stat st;
	int fd;

	if (f->ops->punch != posix_punch)
		return false;
	fd = take(f);
	if (fd < 0 || done(f, fstat(fd, &st) == 0 ? 0 : -errno) != 0)
		return true;
	return st.st_blocks * S_BLKSIZE < st.st_size;
}

static int posix_allocate(struct file *f, uint64_t off, uint64_t len)
{
	int fd = take(f);

	return fd < 0 ? fd : done(f, fs_volume_allocate(fd, off, len));
}

static int posix_map(struct file *f, size_t len, const void **out)
{
	int fd = take(f);

	return fd < 0 ? fd : done(f, fs_map(fd, len, out));
}

static int posix_remap(struct file *f, const void *base, uint64_t off,
		       size_t len)
{
	int fd = take(f);

	return fd < 0 ? fd : done(f, fs_map_again(fd, base, off, len));
}

static void posix_unpin(struct file *f, const char *path)
{
	descriptor_unpin(descriptor_of(f), path);
}

static int posix_pin(struct file *f)
{
	return descriptor_pin(descriptor_of(f));
}

static void posix_unmap(struct file *f, const void *base, size_t len)
{
	(void)f;
	fs_unmap(base, len);
}

static void posix_close(struct file *f)
{
	descriptor_close(descriptor_of(f));
	free(f);
}

static int fs_file_new(struct fs_pool *pool, int fd, int flags,
		       struct file **out);

static int posix_open_again(struct file *f, struct file **out)
{
	int fd = take(f);

	if (fd >= 0)
		fd = done(f, fs_volume_open_again(fd));
	return fd < 0 ? fd
		      : fs_file_new(descriptor_of(f)->pool, fd, FS_WRITE, out);
}

static const struct file_ops posix_file_ops = {
	.pread = posix_pread,
	.pwrite = posix_pwrite,
	.sync = posix_sync,
	.size = posix_size,
	.truncate = posix_truncate,
	.punch = posix_punch,
	.allocate = posix_allocate,
	.map = posix_map,
	.remap = posix_remap,
	.unmap = posix_unmap,
	.is_resident = fs_map_is_resident,
	.prefetch = fs_map_prefetch,
	.unpin = posix_unpin,
	.pin = posix_pin,
	.open_again = posix_open_again,
	.close = posix_close,
};

/* Takes over the descriptor, also if it fails. */
static int fs_file_new(struct fs_pool *pool, int fd, int flags,
		       struct file **out)
{
	struct posix_file *f = malloc(sizeof(*f));

	if (f == NULL) {
		close(fd);
		return -ENOMEM;
	}
	f->file.ops = &posix_file_ops;
	f->descriptor = (struct descriptor){
		.pool = pool,
		.fd = fd,
		.flags = flags & FS_WRITE ? O_RDWR : O_RDONLY,
	};
	f->direct = (flags & FS_DIRECT) != 0;
	*out = &f->file;
	return 0;
}

/* ---- the file system ---- */

struct posix_fs {
	struct fs fs;
	const char *path; /* of the locked directory; NULL: none is */
	struct fs_locks locks;
	struct fs_pool pool;
};

static struct fs_pool *pool_of(struct fs *fs)
{
	return &((struct posix_fs *)fs)->pool;
}

/* Where an operation takes place. */
struct place {
	int dir;
	const char *name; /* in it */
	bool opened;	  /* `dir` is open for this operation only */
};

/*
 * Looks for `path` in the locked directory if it begins with the name that this
 * was locked under, else anywhere. 0 or -errno; then leave().
 *
 * A directory in the locked one is not found through a symbolic link: whoever
 * may write there could send us, who may be root, to any other.
 */
static int find(struct fs *fs, const char *path, struct place *at)
{
	const struct posix_fs *p = (struct posix_fs *)fs;
	size_t n = p->path != NULL ? strlen(p->path) : 0;
	const char *slash;
	char *parent;

	*at = (struct place){.dir = AT_FDCWD, .name = path};
	if (n == 0 || strncmp(path, p->path, n) != 0 ||
	    (path[n] != '/' && path[n] != '\0'))
		return 0;
	path += n + strspn(path + n, "/");
	*at = (struct place){.dir = p->locks.dir, .name = *path ? path : "."};
	slash = strchr(path, '/');
	if (slash == NULL)
		return 0;
	parent = strndup(path, (size_t)(slash - path));
	if (parent == NULL)
		return -ENOMEM;
	at->dir = openat(p->locks.dir, parent,
			 O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	free(parent);
	at->name = slash + 1;
	at->opened = at->dir >= 0;
	return at->opened ? 0 : -errno;
}

static void leave(const struct place *at)
{
	if (at->opened)
		close(at->dir);
}

/* The mode to create a file with: what the directory allows to everybody. The
 * umask then shows in the result. */
static mode_t first_mode(int dir)
{
	struct stat in;
	mode_t all = dir != AT_FDCWD && fstat(dir, &in) == 0
			     ? in.st_mode & in.st_mode >> 3 & S_IRWXO
			     : 0;

	return S_IRWXU | all << 3 | all;
}

/* What a new file gets in spite of the umask, because its directory was set up
 * for sharing: with its group, or with all who may also read the file. */
static mode_t shared_bits(mode_t dir, mode_t file)
{
	mode_t bits = 0;

	if (dir & S_ISGID || dir >> 3 & ~dir & S_IRWXO)
		bits |= S_IRWXG;
	if ((dir & (S_IWOTH | S_ISVTX)) == S_IWOTH && file & S_IROTH)
		bits |= S_IRWXG | S_IRWXO;
	return bits;
}

/*
 * Gives a new file what it takes from its directory: see fs_lock(). Only root
 * can give a file to somebody else, and others can only choose a group that
 * they are in. If the group cannot be that of the directory, it may do what the
 * directory allows to strangers. Where no directory is locked (AT_FDCWD), there
 * is nothing to take.
 */
static void inherit(int dir, int fd)
{
	struct stat in, st;
	mode_t mode;
	bool fits;

	if (dir == AT_FDCWD || fstat(dir, &in) != 0 || fstat(fd, &st) != 0)
		return;
	fits = st.st_uid != in.st_uid &&
	       fchownat(fd, "", in.st_uid, in.st_gid, AT_EMPTY_PATH) == 0;
	if (!fits)
		fits = st.st_gid == in.st_gid ||
		       fchownat(fd, "", (uid_t)-1, in.st_gid, AT_EMPTY_PATH) ==
			       0;
	mode = S_IRUSR | S_IWUSR |
	       (in.st_mode & 0777 &
		(st.st_mode | shared_bits(in.st_mode, st.st_mode)));
	if (!fits)
		mode = (mode & ~(mode_t)S_IRWXG) | (mode & S_IRWXO) << 3;
	if (!S_ISDIR(st.st_mode))
		mode &= 0666;
	if (mode != (st.st_mode & 0777)) {
		char link[64]; /* fchmod() refuses what O_PATH has opened */

		mode |= st.st_mode & S_ISGID; /* of a directory */
		snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
		if (fchmod(fd, mode) != 0)
			(void)!chmod(link, mode);
	}
}

/* Whether a file in a store's directory is what it seems to be. Its owner may
 * not be who we are, and have put there what makes us wait, or another name of
 * a file that only we may write to. */
static int check_file(int dir, int fd, bool writes)
{
	struct stat in, st;

	if (fstat(fd, &st) != 0)
		return -errno;
	if (!S_ISREG(st.st_mode))
		return -ENXIO;
	if (!writes || st.st_nlink < 2 || dir == AT_FDCWD)
		return 0;
	if (fstat(dir, &in) != 0)
		return -errno;
	return st.st_uid == in.st_uid ? 0 : -EMLINK;
}

/* A descriptor or -errno. */
static int open_file(int dir, const char *name, int flags)
{
	/* Without O_NONBLOCK a FIFO would wait for its other end. */
	int fd = openat(dir, name,
			flags | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
			flags & O_CREAT ? first_mode(dir) & 0666 : 0);
	int r;

	if (fd < 0)
		return -errno;
	r = check_file(dir, fd, (flags & O_ACCMODE) != O_RDONLY);
	if (r != 0) {
		close(fd);
		return r;
	}
	if (flags & O_CREAT)
		inherit(dir, fd);
	return fd;
}

/* The same for one that is made if there is none. */
static int open_or_make(int dir, const char *name, int flags)
{
	int fd = open_file(dir, name, flags);

	if (fd == -ENOENT)
		fd = open_file(dir, name, flags | O_CREAT | O_EXCL);
	if (fd == -EEXIST) /* somebody was faster */
		fd = open_file(dir, name, flags);
	return fd;
}

/* A descriptor for the directory that a path ends in, or -errno. */
static int open_parent(const char *path)
{
	char *copy = strdup(path);
	int fd = copy != NULL
			 ? open(dirname(copy), O_PATH | O_DIRECTORY | O_CLOEXEC)
			 : -1;
	int r = fd >= 0 ? fd : -errno;

	free(copy);
	return r;
}

static int open_log(const char *path)
{
	const char *slash = strrchr(path, '/');
	int dir = open_parent(path), fd;

	if (dir < 0)
		return dir;
	fd = open_or_make(dir, slash != NULL ? slash + 1 : path,
			  O_WRONLY | O_APPEND);
	close(dir);
	return fd;
}

int fs_open_log(const char *path)
{
	char *copy = strdup(path);
	const char *dir;
	int fd;

	if (copy == NULL)
		return -ENOMEM;
	dir = dirname(copy);
	do
		fd = open_log(path);
	while ((fd == -ENOSPC || fd == -EDQUOT) &&
	       ballast_free(fs_posix(), dir, 0, BALLAST_STATE));
	free(copy);
	return fd;
}

/* Another owner of the directory may have put a link to some file of ours
 * there: that one is not new. */
static bool is_our_new_file(int fd)
{
	struct stat st;

	return fd >= 0 && fstat(fd, &st) == 0 && st.st_uid == geteuid() &&
	       st.st_nlink == 1;
}

void fs_adopt(const char *path)
{
	int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	int dir = open_parent(path);

	if (dir >= 0 && is_our_new_file(fd))
		inherit(dir, fd);
	if (dir >= 0)
		close(dir);
	if (fd >= 0)
		close(fd);
}

void fs_give(const char *path, uid_t owner)
{
	int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);

	if (is_our_new_file(fd))
		(void)!fchownat(fd, "", owner, (gid_t)-1, AT_EMPTY_PATH);
	if (fd >= 0)
		close(fd);
}

/* The same for a directory. Only one in the locked directory must not be a
 * link: the name of the store itself is the caller's. */
static int open_dir(const struct place *at)
{
	int link = at->dir != AT_FDCWD ? O_NOFOLLOW : 0;
	int fd = openat(at->dir, at->name,
			O_RDONLY | O_DIRECTORY | O_CLOEXEC | link);

	return fd >= 0 ? fd : -errno;
}

static bool is_shared(int fd)
{
	struct stat st;

	return fstat(fd, &st) == 0 && st.st_nlink > 1;
}

static int copy_durably(int from, int to)
{
	ssize_t n;

	do
		n = sendfile(to, from, NULL, INT_MAX);
	while (n > 0 || (n < 0 && errno == EINTR));
	return n == 0 && fsync(to) == 0 ? 0 : -errno;
}

/* Atomically replaces the open file by a copy, so that writes do not reach the
 * stores that have hard links to it. Closes `shared`; returns the descriptor of
 * the copy or -errno. */
static int unshare_file(const struct place *at, int shared)
{
	int dir = open_dir(&(struct place){.dir = at->dir, .name = "."});
	char tmp[PATH_MAX];
	int fd, r;

	snprintf(tmp, sizeof(tmp), "%s.tmp", at->name);
	unlinkat(at->dir, tmp, 0); /* left by a crash */
	fd = dir < 0 ? dir : open_file(dir, tmp, O_RDWR | O_CREAT | O_EXCL);
	r = fd < 0 ? fd : copy_durably(shared, fd);
	if (r == 0 &&
	    (renameat(dir, tmp, dir, at->name) != 0 || fsync(dir) != 0))
		r = -errno;
	if (r != 0 && fd >= 0) {
		unlinkat(dir, tmp, 0);
		close(fd);
	}
	if (dir >= 0)
		close(dir);
	close(shared);
	return r == 0 ? fd : r;
}

static int open_once(struct fs *fs, const char *path, int flags,
		     struct file **out)
{
	int how = flags & FS_WRITE ? O_RDWR : O_RDONLY;
	struct place at;
	int r = find(fs, path, &at), fd = -EINVAL;

	if (r != 0)
		return r;
	if (flags & FS_CREATE)
		how |= O_CREAT | O_EXCL;
	if (flags & FS_DIRECT)
		fd = open_file(at.dir, at.name, how | O_DIRECT);
	if (fd == -EINVAL)
		fd = open_file(at.dir, at.name, how);
	if (fd >= 0 && how == O_RDWR && at.dir != AT_FDCWD && is_shared(fd))
		fd = unshare_file(&at, fd);
	if (fd >= 0 && (flags & FS_NO_READAHEAD))
		(void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
	leave(&at);
	return fd < 0 ? fd : fs_file_new(pool_of(fs), fd, flags, out);
}

static int posix_open(struct fs *fs, const char *path, int flags,
		      struct file **out)
{
	unsigned wait = io_wait_begin();
	int r = open_once(fs, path, flags, out);

	io_wait_end(wait);
	if ((r == -EMFILE || r == -ENFILE) && fs_pool_drain(pool_of(fs)))
		r = open_once(fs, path, flags, out);
	return r;
}

static int posix_reopen(struct fs_pool *pool, const char *path, int flags)
{
	char *fs = (char *)pool - offsetof(struct posix_fs, pool);
	struct place at;
	int r = find((struct fs *)(void *)fs, path, &at);

	if (r == 0)
		r = open_file(at.dir, at.name, flags);
	leave(&at);
	return r;
}

static int posix_rename(struct fs *fs, const char *from, const char *to)
{
	struct place old, new;
	int r = find(fs, from, &old);
	unsigned wait;

	if (r != 0)
		return r;
	r = find(fs, to, &new);
	wait = io_wait_begin();
	if (r == 0 && renameat(old.dir, old.name, new.dir, new.name) != 0)
		r = -errno;
	io_wait_end(wait);
	leave(&new);
	leave(&old);
	return r;
}

static int posix_unlink(struct fs *fs, const char *path)
{
	struct place at;
	int r = find(fs, path, &at);
	unsigned wait = io_wait_begin();

	if (r == 0 && unlinkat(at.dir, at.name, 0) != 0)
		r = -errno;
	io_wait_end(wait);
	leave(&at);
	return r;
}

static int posix_mkdir(struct fs *fs, const char *path)
{
	struct place at;
	int r = find(fs, path, &at), fd;

	if (r == 0 && mkdirat(at.dir, at.name, first_mode(at.dir)) != 0)
		r = -errno;
	fd = r == 0 ? open_dir(&at) : -1;
	if (fd >= 0) {
		inherit(at.dir, fd);
		close(fd);
	}
	leave(&at);
	return r;
}

/* Syncs the file system of a descriptor and closes it. Passes -errno on. */
static int sync_volume(int fd)
{
	int r;

	if (fd < 0)
		return fd;
	r = syncfs(fd) == 0 ? 0 : -errno;
	close(fd);
	return r;
}

static int posix_sync_dir(struct fs *fs, const char *path)
{
	struct place at;
	int r = find(fs, path, &at), fd;

	if (r != 0)
		return r;
	/* The locked directory needs no further descriptor, for there may be
	 * none left. */
	if (at.dir != AT_FDCWD && strcmp(at.name, ".") == 0)
		return timed_sync(fsync, at.dir);
	fd = open_dir(&at);
	/* We may write to it but not read it. */
	r = fd == -EACCES ? sync_volume(tmpfile_open(at.dir, at.name, 0)) : fd;
	leave(&at);
	if (fd < 0)
		return r;
	r = timed_sync(fsync, fd);
	close(fd);
	return r;
}

/* A descriptor for the directory, or -errno. */
static int find_dir(struct fs *fs, const char *path)
{
	struct place at;
	int r = find(fs, path, &at);

	if (r == 0)
		r = open_dir(&at);
	leave(&at);
	return r;
}

/* Whether -errno says that a sync is impossible, not that one has failed. */
static bool cannot_sync(int r)
{
	return r == -EACCES || r == -EPERM || r == -EROFS || r == -EINVAL ||
	       r == -EOPNOTSUPP;
}

static int posix_sync_parent(struct fs *fs, const char *path)
{
	int dir = find_dir(fs, path), parent, r;

	if (dir < 0)
		return dir;
	r = parent = open_dir(&(struct place){.dir = dir, .name = ".."});
	if (parent >= 0) {
		r = fsync(parent) == 0 ? 0 : -errno;
		close(parent);
	}
	if (cannot_sync(r))
		return sync_volume(dir);
	close(dir);
	return r;
}

static void posix_disable_cow(struct fs *fs, const char *path)
{
	int dir = find_dir(fs, path);

	if (dir < 0)
		return;
	fs_volume_disable_cow(dir);
	close(dir);
}

static bool posix_copies_on_write(struct fs *fs, const char *path)
{
	int dir = find_dir(fs, path);
	bool needs;

	if (dir < 0)
		return false;
	needs = fs_volume_copies_on_write(dir);
	close(dir);
	return needs;
}

static int posix_list(struct fs *fs, const char *path, fs_list_fn *fn,
		      void *arg)
{
	struct dirent *entry;
	int fd = find_dir(fs, path), r;
	DIR *dir;

	if (fd < 0)
		return fd;
	dir = fdopendir(fd);
	if (dir == NULL) {
		r = -errno;
		close(fd);
		return r;
	}
	while (errno = 0, (entry = readdir(dir)) != NULL)
		if (strcmp(entry->d_name, ".") != 0 &&
		    strcmp(entry->d_name, "..") != 0)
			fn(arg, entry->d_name);
	r = -errno;
	closedir(dir);
	return r;
}

static bool stat_volume(struct fs *fs, const char *path, struct statfs *st)
{
	struct place at;
	int r = find(fs, path, &at);

	if (r == 0)
		r = at.dir != AT_FDCWD ? fstatfs(at.dir, st) : statfs(path, st);
	leave(&at);
	return r == 0;
}

static uint64_t posix_room(struct fs *fs, const char *path)
{
	struct statfs st;

	return stat_volume(fs, path, &st) ? fs_volume_room(&st) : UINT64_MAX;
}

static uint64_t posix_free_inodes(struct fs *fs, const char *dir)
{
	struct statfs st;

	return stat_volume(fs, dir, &st) ? fs_volume_inodes(&st) : UINT64_MAX;
}

static int posix_identify(struct fs *fs, const char *path,
			  struct fs_identity *out)
{
	struct place at;
	struct statx st;
	int r = find(fs, path, &at);

	if (r == 0 &&
	    statx(at.dir, at.name, 0, STATX_INO | STATX_BTIME, &st) != 0)
		r = -errno;
	leave(&at);
	if (r != 0)
		return r;
	*out = (struct fs_identity){.inode = st.stx_ino};
	if (st.stx_mask & STATX_BTIME)
		out->made_ns = (uint64_t)st.stx_btime.tv_sec * 1000000000u +
			       st.stx_btime.tv_nsec;
	return 0;
}

static struct fs_inode posix_inode(struct fs *fs, const char *path)
{
	struct fs_inode inode = {0};
	struct place at;
	int fd = -1;

	if (find(fs, path, &at) == 0)
		fd = openat(at.dir, at.name,
			    O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	leave(&at);
	if (fd >= 0) {
		inode = fs_inode_of(fd);
		close(fd);
	}
	return inode;
}

/* ---- the locked directory ---- */

static void posix_unlock(struct fs *fs)
{
	struct posix_fs *p = (struct posix_fs *)fs;

	/* In this order: the next writer needs the file once it has the
	 * directory. */
	if (p->locks.file >= 0)
		close(p->locks.file);
	if (p->locks.dir >= 0)
		close(p->locks.dir);
	free(p);
}

/* Locks p->locks.file, which its previous owner may have replaced meanwhile. */
static int take_lock(const struct posix_fs *p, int how)
{
	struct stat held, named;

	if (flock(p->locks.file, how | LOCK_NB) != 0)
		return errno == EWOULDBLOCK && is_shared(p->locks.file)
			       ? -ETXTBSY
			       : -errno;
	return fstat(p->locks.file, &held) == 0 &&
			       fstatat(p->locks.dir, "lock", &named, 0) == 0 &&
			       held.st_ino != named.st_ino
		       ? -EWOULDBLOCK
		       : 0;
}

static const struct fs_locks *posix_locks(struct fs *fs)
{
	return &((struct posix_fs *)fs)->locks;
}

/* Any other failure: this file system locks files only. */
static bool is_busy(int dir, int how)
{
	return flock(dir, how | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

static bool allows_company(const struct fs_locks *l)
{
	return l->file >= 0 && !is_shared(l->file) &&
	       fs_volume_is_local(l->dir);
}

/* 0 or -errno; p has what was opened. A reader creates no lock file. */
static int lock_to_read(struct posix_fs *p, enum fs_company company)
{
	struct fs_locks *l = &p->locks;

	l->file = open_file(l->dir, "lock", O_RDONLY);
	l->beside = company == FS_BESIDE && allows_company(l);
	if (l->beside)
		return take_lock(p, LOCK_SH) == 0 && sharing_begin_reader(l)
			       ? 0
			       : -EWOULDBLOCK;
	if (is_busy(l->dir, LOCK_SH))
		return -EWOULDBLOCK;
	if (l->file < 0)
		return l->file == -ENOENT ? 0 : l->file;
	return is_shared(l->file) && sharing_has_writer(l)
		       ? -ETXTBSY
		       : take_lock(p, LOCK_SH);
}

static int lock_to_write(struct posix_fs *p, const char *owner,
			 enum fs_company company)
{
	struct fs_locks *l = &p->locks;
	char text[FS_OWNER_MAX] = {0};
	int r;

	if (is_busy(l->dir, LOCK_EX))
		return -EWOULDBLOCK;
	l->file = open_or_make(l->dir, "lock", O_RDWR);
	if (l->file >= 0 && is_shared(l->file)) {
		r = take_lock(p, LOCK_EX);
		if (r != 0)
			return r;
		l->file = unshare_file(
			&(struct place){.dir = l->dir, .name = "lock"},
			l->file);
	}
	if (l->file < 0)
		return l->file;
	l->beside = company == FS_BESIDE && allows_company(l) &&
		    sharing_begin_writer(l);
	r = take_lock(p, l->beside ? LOCK_SH : LOCK_EX);
	if (r == -EWOULDBLOCK && company == FS_AFTER && allows_company(l))
		r = take_lock(p, LOCK_SH);
	if (r != 0)
		return r;
	/* Without it, on a full disk, the lock holds as well. Nor is it synced:
	 * it matters only while this process lives. */
	snprintf(text, sizeof(text), "%s", owner);
	if (company == FS_BESIDE)
		(void)!pwrite(l->file, text, FS_NOTE_AT, 0);
	else if (pwrite(l->file, text, sizeof(text), 0) != sizeof(text))
		(void)!ftruncate(l->file, FS_NOTE_AT);
	return 0;
}

#define POSIX_OPS                                                             \
	.open = posix_open, .rename = posix_rename, .unlink = posix_unlink,   \
	.mkdir = posix_mkdir, .sync_dir = posix_sync_dir, .list = posix_list, \
	.room = posix_room, .free_inodes = posix_free_inodes,                 \
	.identify = posix_identify, .inode = posix_inode,                     \
	.sync_parent = posix_sync_parent, .disable_cow = posix_disable_cow,   \
	.copies_on_write = posix_copies_on_write

static int posix_lock(struct fs *fs, const char *path, const char *owner,
		      enum fs_company company, struct fs **out)
{
	static const struct fs_ops ops = {
		POSIX_OPS,
		.locks = posix_locks,
		.unlock = posix_unlock,
	};
	struct posix_fs *p = malloc(sizeof(*p) + strlen(path) + 1);
	int r;

	(void)fs;
	if (p == NULL)
		return -ENOMEM;
	memcpy(p + 1, path, strlen(path) + 1);
	*p = (struct posix_fs){
		.fs = {&ops},
		.path = (const char *)(p + 1),
		.locks = {.dir = -1, .file = -1},
		.pool = {.mutex = PTHREAD_MUTEX_INITIALIZER,
			 .reopen = posix_reopen},
	};
	p->locks.dir = open_dir(&(struct place){.dir = AT_FDCWD, .name = path});
	if (p->locks.dir < 0)
		r = p->locks.dir;
	else
		r = owner != NULL ? lock_to_write(p, owner, company)
				  : lock_to_read(p, company);
	if (r != 0) {
		posix_unlock(&p->fs);
		return r;
	}
	*out = &p->fs;
	return 0;
}

struct fs *fs_posix(void)
{
	static const struct fs_ops ops = {
		POSIX_OPS,
		.lock = posix_lock,
	};
	static struct posix_fs fs = {
		.fs = {&ops},
		.pool = {.mutex = PTHREAD_MUTEX_INITIALIZER,
			 .reopen = posix_reopen},
	};

	return &fs.fs;
}
