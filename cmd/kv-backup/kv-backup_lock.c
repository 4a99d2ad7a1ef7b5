/*
 * kv-backup_lock.c - the locks on an archive's directory. The writer's is a
 * flock(2) lock. Readers take fcntl(2) locks, which do not conflict with it.
 */
#include "kv-backup_parts.h"

#include "base/err.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

int lock_for_writing(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), e;

	if (fd < 0)
		return err_sys(errno, "cannot open the archive '%s'", dir);
	if (flock(fd, LOCK_EX | LOCK_NB) == 0)
		return fd;
	e = errno;
	close(fd);
	return e == EWOULDBLOCK
		       ? err_set(KV_ELOCKED,
				 "another kv-backup is writing to '%s'", dir)
		       : err_sys(e, "cannot lock the archive '%s'", dir);
}

int lock_for_reading(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd >= 0)
		(void)fcntl(fd, F_OFD_SETLK,
			    &(struct flock){.l_type = F_RDLCK});
	return fd;
}

bool has_readers(const struct archive *a)
{
	struct flock lock = {.l_type = F_WRLCK};
	int fd = open(a->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool found = fd >= 0 && fcntl(fd, F_OFD_GETLK, &lock) == 0 &&
		     lock.l_type != F_UNLCK;

	if (fd >= 0)
		close(fd);
	return found;
}
