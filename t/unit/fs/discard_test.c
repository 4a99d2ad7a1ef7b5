/*
 * discard_test.c - closing a deleted file truncates it, but never one that
 * somebody can still read.
 */
#include "fs/fs_discard.h"
#include "test.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define SIZE ((off_t)3 * FS_DISCARD_BYTES)

static char path[32];
static struct file *file;
static int observer; /* O_PATH, which does not count as open */

static void begin(void)
{
	int fd;

	snprintf(path, sizeof(path), "/tmp/discard_test.XXXXXX");
	fd = mkstemp(path);
	CHECK_INT(ftruncate(fd, SIZE), 0);
	close(fd);
	observer = open(path, O_PATH);
	CHECK_INT(fs_open(fs_posix(), path, FS_READ, &file), 0);
}

static off_t size_after_deletion(void)
{
	struct stat st;

	file_prepare_delete(file, SIZE);
	CHECK_INT(unlink(path), 0);
	file_close(file);
	CHECK_INT(fstat(observer, &st), 0);
	close(observer);
	return st.st_size;
}

static void an_unused_file_is_truncated_on_ext4_and_xfs(void)
{
	struct statfs volume;
	bool truncates;

	begin();
	CHECK_INT(statfs(path, &volume), 0);
	truncates = (volume.f_type == EXT4_SUPER_MAGIC ||
		     volume.f_type == XFS_SUPER_MAGIC) &&
		    access("/proc/self/fd", F_OK) == 0;
	CHECK_INT(size_after_deletion(), truncates ? FS_DISCARD_BYTES : SIZE);
}

static void an_open_file_stays_whole(void)
{
	int reader;

	begin();
	reader = open(path, O_RDONLY);
	CHECK_INT(size_after_deletion(), SIZE);
	close(reader);
}

static void a_mapped_file_stays_whole(void)
{
	const void *base;

	begin();
	CHECK_INT(file_map(file, SIZE, &base), 0);
	CHECK_INT(size_after_deletion(), SIZE);
}

static void a_file_with_another_name_stays_whole(void)
{
	char other[40];

	begin();
	snprintf(other, sizeof(other), "%s.link", path);
	CHECK_INT(link(path, other), 0);
	CHECK_INT(size_after_deletion(), SIZE);
	CHECK_INT(unlink(other), 0);
}

TEST_MAIN(T(an_unused_file_is_truncated_on_ext4_and_xfs),
	  T(an_open_file_stays_whole), T(a_mapped_file_stays_whole),
	  T(a_file_with_another_name_stays_whole))
