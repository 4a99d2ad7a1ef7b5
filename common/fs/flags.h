/*
 * flags.h - how the programs on one directory notice each other.
 *
 * A flag is a shared fcntl(2) lock on one byte of the store's directory. It
 * ends with its process, needs no disk space or write permission, and is
 * visible across users and PID namespaces, but not across machines.
 */
#ifndef FS_FLAGS_H
#define FS_FLAGS_H

#include <fcntl.h>
#include <unistd.h>

enum dir_flag {
	DIR_ON_DEMAND = 64, /* an on-demand server is starting or running */
	DIR_WANTED,	    /* it is to exit, and no other is to start */
	DIR_READER,	    /* a snapshot is open; see sharing.h */
	DIR_EMBEDDED,	    /* the writer is not a server */
	DIR_OPENING,	    /* the writer is a server that does not serve yet */
	DIR_LIMITED,	    /* process_is_limited(), of an on-demand server */
};

/* Ranges of flags. Each ends at twice its start. */
#define DIR_INDEXERS ((off_t)1 << 46) /* see search/build_flag.c */
#define DIR_HOLDERS ((off_t)1 << 48)  /* see holders.h */
#define DIR_TICKETS ((off_t)1 << 56)  /* see turn.c */

/* A descriptor for the calls below, or -1. Closing it lowers its flags. */
static inline int dir_flags_open(const char *dir)
{
	return open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static inline bool dir_flag_raise(int fd, off_t flag)
{
	struct flock byte = {.l_type = F_RDLCK, .l_start = flag, .l_len = 1};

	return fcntl(fd, F_OFD_SETLK, &byte) == 0;
}

static inline void dir_flags_lower(int fd, off_t first, off_t n)
{
	struct flock bytes = {.l_type = F_UNLCK, .l_start = first, .l_len = n};

	(void)fcntl(fd, F_OFD_SETLK, &bytes);
}

/* Any of these n flags that was raised through another descriptor; 0 if there
 * is none, and -1 if that cannot be tested. */
static inline off_t dir_flags_find(int fd, off_t first, off_t n)
{
	struct flock bytes = {.l_type = F_WRLCK, .l_start = first, .l_len = n};

	if (fcntl(fd, F_OFD_GETLK, &bytes) != 0)
		return -1;
	return bytes.l_type != F_UNLCK ? bytes.l_start : 0;
}

static inline bool dir_flag_is_up(int fd, off_t flag)
{
	return dir_flags_find(fd, flag, 1) > 0;
}

static inline bool dir_has_flag(const char *dir, off_t flag)
{
	int fd = dir_flags_open(dir);
	bool is_up = fd >= 0 && dir_flag_is_up(fd, flag);

	if (fd >= 0)
		close(fd);
	return is_up;
}

/* Whether no server can be counting leases, since the store has another owner.
 * The next server begins them again. */
static inline bool dir_pauses_leases(int fd)
{
	return dir_flag_is_up(fd, DIR_EMBEDDED) ||
	       dir_flag_is_up(fd, DIR_OPENING);
}

#endif
