/*
 * sharing.c - see sharing.h.
 */
#include "fs/sharing.h"

#include "fs/flags.h"
#include "fs/fs_impl.h"

#include <sys/file.h>

static const struct fs_locks *locks_of(struct fs *fs)
{
	static const struct fs_locks none = {.dir = -1, .file = -1};

	return fs->ops->locks != NULL ? fs->ops->locks(fs) : &none;
}

static bool set_position(int file, uint64_t position)
{
	struct flock bytes = {.l_type = F_WRLCK, .l_len = (off_t)position + 1};

	return position < FS_POSITION_MAX &&
	       fcntl(file, F_OFD_SETLK, &bytes) == 0;
}

/* -1: no writer admits readers. */
static off_t get_position(int file)
{
	struct flock bytes = {.l_type = F_RDLCK, .l_len = 1};

	return fcntl(file, F_OFD_GETLK, &bytes) == 0 && bytes.l_type != F_UNLCK
		       ? bytes.l_len - 1
		       : -1;
}

bool sharing_has_writer(const struct fs_locks *l)
{
	return get_position(l->file) >= 0;
}

bool sharing_begin_writer(const struct fs_locks *l)
{
	return set_position(l->file, 0);
}

/* Any other owner of the directory, such as flock(1), keeps readers out. */
bool sharing_begin_reader(const struct fs_locks *l)
{
	return dir_flag_raise(l->dir, DIR_READER) &&
	       (sharing_has_writer(l) ||
		(flock(l->dir, LOCK_SH | LOCK_NB) == 0 &&
		 flock(l->dir, LOCK_UN) == 0));
}

bool fs_is_beside(struct fs *fs)
{
	return locks_of(fs)->beside;
}

int fs_flags(struct fs *fs)
{
	return locks_of(fs)->dir;
}

bool fs_has_readers(struct fs *fs)
{
	return fs_flags(fs) >= 0 && dir_flag_is_up(fs_flags(fs), DIR_READER);
}

bool fs_has_writer(struct fs *fs)
{
	return fs_is_beside(fs) && sharing_has_writer(locks_of(fs));
}

/* If that fails, readers must not go by the old position. They wait instead. */
void fs_publish(struct fs *fs, uint64_t position)
{
	const struct fs_locks *l = locks_of(fs);

	if (l->beside && !set_position(l->file, position))
		(void)fcntl(l->file, F_OFD_SETLK,
			    &(struct flock){.l_type = F_UNLCK});
}

uint64_t fs_published(struct fs *fs)
{
	off_t position =
		fs_is_beside(fs) ? get_position(locks_of(fs)->file) : 0;

	return position > 0 ? (uint64_t)position : 0;
}
