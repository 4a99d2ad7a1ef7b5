/*
 * fs_discard.c - see fs_discard.h. Whatever fails here, close() frees the rest.
 */
#include "fs/fs_discard.h"

#include "fs/fs_impl.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

/* Half of this leaves a descriptor for every file of a compaction. */
#define DESCRIPTORS_AMPLE 1024

void file_prepare_delete(struct file *f, uint64_t size)
{
	long limit = sysconf(_SC_OPEN_MAX);
	int lowest_free;

	if (size <= FS_DISCARD_BYTES || limit < DESCRIPTORS_AMPLE)
		return;
	lowest_free = open("/", O_PATH | O_CLOEXEC);
	if (lowest_free < 0)
		return;
	close(lowest_free);
	if (lowest_free < limit / 2 && file_pin(f) != 0)
		return; /* its blocks are then freed all at once */
}

/* A write lease is refused while another open file description exists, also one
 * that only a mapping keeps. A stacked or network file system may not know of
 * all. Breaking the lease raises a signal, and SIGURG is ignored. */
static bool is_only_user(int fd)
{
	struct statfs volume;

	return fstatfs(fd, &volume) == 0 &&
	       (volume.f_type == EXT4_SUPER_MAGIC ||
		volume.f_type == XFS_SUPER_MAGIC) &&
	       fcntl(fd, F_SETSIG, SIGURG) == 0 &&
	       fcntl(fd, F_SETLEASE, F_WRLCK) == 0 &&
	       fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

/* The file is reopened because `fd` may be read-only, or share its description
 * with a mapping or another process. */
void fs_close_gradually(int fd)
{
	struct stat st;
	char path[32];
	int own = -1;

	if (fstat(fd, &st) == 0 && st.st_nlink == 0 &&
	    st.st_size > FS_DISCARD_BYTES) {
		snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
		own = open(path, O_WRONLY | O_CLOEXEC);
	}
	close(fd);
	if (own < 0)
		return;
	for (off_t size = is_only_user(own) ? st.st_size - FS_DISCARD_BYTES : 0;
	     size > 0 && ftruncate(own, size) == 0;)
		size -= FS_DISCARD_BYTES;
	close(own);
}
