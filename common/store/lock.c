/*
 * lock.c - one owner at a time, and how to find it.
 *
 * The directory itself is locked (fs_lock()) as long as the store is open:
 * see fs/sharing.h. A writer's pid stands in DIR/lock, and on a second line the
 * address that it serves the store at, if it does. Without that file the lock
 * holds as well, and a server is still found by the socket that it usually has.
 */
#include "base/clock.h"
#include "fs/flags.h"
#include "store/store_internal.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

/* What the last writer has left in DIR/lock; "" if there is no such file. */
/* Below 0: -errno, and the text is empty. */
static int read_owner(struct fs *fs, const char *dir, char *text)
{
	int r;

	memset(text, 0, FS_OWNER_MAX);
	r = directory_read(fs, dir, "lock", text, FS_OWNER_MAX - 1);
	if (r < 0)
		text[0] = '\0';
	return r;
}

/* Whether a writer has the directory, and not readers or nobody. */
static bool has_writer(struct fs *fs, const char *dir)
{
	struct fs *locked;
	int r = fs_lock(fs, dir, NULL, FS_BESIDE, &locked);
	bool found = r == 0 ? fs_has_writer(locked) : r == -EWOULDBLOCK;

	if (r == 0)
		fs_unlock(locked);
	return found;
}

/* The second line of what the owner says. */
static char *served_at(char *owner)
{
	char *line = strchr(owner, '\n');

	if (line == NULL)
		return owner + strlen(owner);
	line++;
	line[strcspn(line, "\n")] = '\0';
	return line;
}

/* NULL: the last writer has exited, and one such as flock(1) has the lock. */
static const char *advise(const char *dir, char *owner)
{
	const char *path = strchr(served_at(owner), ':');
	pid_t pid = (pid_t)strtol(owner, NULL, 10);

	if (dir_has_flag(dir, DIR_EMBEDDED))
		return ", which is writing to it; try again, or let a client "
		       "wait longer "
		       "with -t. If it keeps a libkv handle open, close that, "
		       "or start kv-serve before it";
	if (path != NULL && access(path + 1, W_OK) != 0 && errno == EACCES)
		return ", and you have no permission to use its socket";
	if (path == NULL && (pid <= 0 || (kill(pid, 0) != 0 && errno == ESRCH)))
		return NULL;
	return "; connect to its server or stop it";
}

static int refuse(struct fs *fs, const char *dir)
{
	char text[FS_OWNER_MAX];
	const char *advice;

	if (!has_writer(fs, dir))
		return err_set(KV_ELOCKED,
			       "'%s' is in use by a reader; try again", dir);
	if (read_owner(fs, dir, text) == -EACCES)
		return err_set(
			KV_EPERM,
			"permission denied: '%s' is in use, and you may not "
			"read its files; share them too, as with chgrp -R "
			"and chmod -R g+rwX",
			dir);
	advice = text[0] != '\0' ? advise(dir, text) : NULL;
	if (advice == NULL)
		return err_set(
			KV_ELOCKED,
			"'%s' is in use by a process that is not recorded in "
			"its 'lock' file; find it with lslocks(8), then "
			"connect to its server or stop it",
			dir);
	return err_set(KV_ELOCKED, "'%s' is in use by process %.*s%s", dir,
		       (int)strcspn(text, "\n"), text, advice);
}

static int refuse_linked(const char *dir)
{
	return err_set(KV_EUNREACHABLE,
		       "cannot open '%s': its files are hard links to those of "
		       "a store that is in use; stop that store first",
		       dir);
}

/* With a time limit, which flock(2) itself does not have. */
int store_lock(struct fs **out, const char *dir,
	       const struct store_options *options)
{
	struct fs *fs = options->fs != NULL ? options->fs : fs_posix();
	uint64_t end = clock_monotonic_ms() + options->lock_timeout_ms;
	bool writes = role_duties(options->role)->writes;
	char owner[FS_OWNER_MAX];
	int r = directory_prepare(fs, dir, options);

	if (r != 0)
		return r;
	*out = fs;
	if (fs->ops->lock == NULL)
		return 0;
	snprintf(owner, sizeof(owner), "%ld\n%s\n", (long)getpid(),
		 options->address != NULL ? options->address : "");
	while ((r = fs_lock(fs, dir, writes ? owner : NULL, options->company,
			    out)) == -EWOULDBLOCK ||
	       r == -ETXTBSY) {
		struct timespec pause = {.tv_nsec = LOCK_RETRY_MS * 1000000L};

		if (clock_monotonic_ms() >= end)
			return r == -ETXTBSY ? refuse_linked(dir)
					     : refuse(fs, dir);
		nanosleep(&pause, NULL);
	}
	if (r != 0)
		return err_sys(-r, "cannot lock '%s' through its 'lock' file",
			       dir);
	if (writes && fs_is_beside(*out))
		(void)dir_flag_raise(fs_flags(*out), options->address != NULL
							     ? DIR_OPENING
							     : DIR_EMBEDDED);
	return 0;
}

int store_find_server(const char *dir, char **address)
{
	struct fs *fs = fs_posix();
	char owner[FS_OWNER_MAX];
	bool is_named, is_cut;
	int n;

	*address = NULL;
	read_owner(fs, dir, owner);
	is_named = owner[0] != '\0';
	/* The address of a server in a deep directory does not fit. */
	is_cut = strlen(owner) == FS_OWNER_MAX - 1 &&
		 owner[FS_OWNER_MAX - 2] != '\n';
	/* Most often the last writer was no server. Then nobody who waits for
	 * the lock is disturbed. */
	if ((is_named && served_at(owner)[0] == '\0') || !has_writer(fs, dir))
		return 0;
	n = is_named && !is_cut
		    ? asprintf(address, "%s", served_at(owner))
		    : asprintf(address, "unix:%s/" STORE_SOCKET, dir);
	if (n >= 0)
		return 0;
	*address = NULL;
	return err_set(KV_ENOMEM, "cannot inspect '%s': out of memory", dir);
}
