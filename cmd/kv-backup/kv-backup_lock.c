/*
 * kv-backup_lock.c - the locks on an archive.
 *
 * Each is taken twice. On NFS only the lock on a file reaches other hosts. The
 * lock on the directory needs no disk space, and is what release 0.3.0 takes.
 * NFS turns flock(2) into a lock on all bytes, so the file has fcntl(2) locks
 * only, on one byte each for the writer, for readers and for undo files.
 */
#include "kv-backup_parts.h"

#include "base/err.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOCK_FILE "lock"

enum { WRITER_BYTE, READER_BYTE, UNDO_BYTE };

static struct flock byte_lock(short type, off_t byte)
{
	return (struct flock){.l_type = type, .l_start = byte, .l_len = 1};
}

static int open_dir(const char *dir)
{
	return open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static int open_file(int dir, int flags)
{
	return openat(dir, LOCK_FILE,
		      flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
}

/* One run as root must not lock the directory's owner out. */
static int create_file(int dir)
{
	int fd = open_file(dir, O_RDWR | O_CREAT | O_EXCL);
	struct stat st;

	if (fd < 0)
		return errno == EEXIST ? open_file(dir, O_RDWR) : -1;
	if (fstat(dir, &st) == 0) {
		if (fchown(fd, st.st_uid, st.st_gid) != 0)
			(void)!fchown(fd, (uid_t)-1, st.st_gid);
		(void)fchmod(fd, 0600 | (st.st_mode & 0060));
	}
	return fd;
}

static int refuse(const char *dir, int e)
{
	return e == EWOULDBLOCK
		       ? err_set(KV_ELOCKED,
				 "another kv-backup is writing to '%s'", dir)
		       : err_sys(e, "cannot lock the archive '%s'", dir);
}

int lock_for_writing(struct archive_lock *lock, const char *dir)
{
	struct flock byte = byte_lock(F_WRLCK, WRITER_BYTE);
	struct stat st;

	*lock = (struct archive_lock){.dir = open_dir(dir), .file = -1};
	if (lock->dir < 0)
		return err_sys(errno, "cannot open the archive '%s'", dir);
	if (flock(lock->dir, LOCK_EX | LOCK_NB) != 0)
		return refuse(dir, errno);
	lock->file = create_file(lock->dir);
	/* If there is no file, no host has locked it; pruning must go on. */
	if (lock->file < 0)
		return errno == ENOSPC || errno == EDQUOT ? 0
							  : refuse(dir, errno);
	if (fcntl(lock->file, F_OFD_SETLK, &byte) != 0)
		return refuse(dir, errno == EACCES ? EWOULDBLOCK : errno);
	/* See remove_unused(). */
	return fstat(lock->file, &st) == 0 && st.st_nlink != 0
		       ? 0
		       : refuse(dir, EWOULDBLOCK);
}

int lock_for_undo(struct archive_lock *lock, const char *dir)
{
	struct flock byte = byte_lock(F_WRLCK, UNDO_BYTE);

	*lock = (struct archive_lock){.dir = open_dir(dir), .file = -1};
	if (lock->dir >= 0)
		lock->file = create_file(lock->dir);
	return lock->file >= 0 && fcntl(lock->file, F_OFD_SETLKW, &byte) == 0
		       ? 0
		       : err_sys(errno, "cannot lock the archive '%s'", dir);
}

/* For reading only, since an archive may be read-only. */
static struct archive_lock open_both(const char *dir)
{
	int fd = open_dir(dir);

	return (struct archive_lock){fd,
				     fd >= 0 ? open_file(fd, O_RDONLY) : -1};
}

struct archive_lock lock_for_reading(const char *dir)
{
	struct archive_lock lock = open_both(dir);
	struct flock byte = byte_lock(F_RDLCK, READER_BYTE);

	(void)fcntl(lock.dir, F_OFD_SETLK, &byte);
	(void)fcntl(lock.file, F_OFD_SETLK, &byte);
	return lock;
}

void unlock(struct archive_lock *lock)
{
	if (lock->file >= 0)
		close(lock->file);
	if (lock->dir >= 0)
		close(lock->dir);
}

static bool has_reader(int fd)
{
	struct flock byte = byte_lock(F_WRLCK, READER_BYTE);

	return fcntl(fd, F_OFD_GETLK, &byte) == 0 && byte.l_type != F_UNLCK;
}

bool has_readers(const struct archive *a)
{
	struct archive_lock lock = open_both(a->dir);
	bool found = has_reader(lock.dir) || has_reader(lock.file);

	unlock(&lock);
	return found;
}

void remove_unused(const struct archive_lock *lock, struct archive *a)
{
	if (archive_list(a) != 0 || a->count != 0)
		return;
	(void)unlinkat(lock->dir, LOCK_FILE, 0);
	(void)rmdir(a->dir);
}
