/*
 * dir_server.c - see dir_server.h.
 *
 * A socket whose only link is in the directory was bound there, for a copy of a
 * socket has no listener. That is the usual case, and costs one lstat(2).
 *
 * Any other socket (a hard or symbolic link, or the address in DIR/lock) is
 * used only while a server has the directory locked. That server may not be
 * listening yet, or not have updated DIR/lock, so the peer is checked as well.
 * None of this needs the server's cooperation: it works with every release.
 */
#include "client/dir_server.h"

#include "base/err.h"
#include "base/process.h"
#include "client/address.h"
#include "client/socket.h"
#include "store/store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define PROC_PATH_MAX 48

bool dir_server_rules_out(const char *dir, pid_t pid)
{
	char path[PROC_PATH_MAX];
	const struct dirent *entry;
	struct stat wanted, st;
	bool may_hold = false;
	DIR *fds;

	if (stat(dir, &wanted) != 0)
		return true;
	snprintf(path, sizeof(path), "/proc/%d/fd", (int)pid);
	fds = opendir(path);
	if (fds == NULL)
		return false;
	while (!may_hold && (entry = readdir(fds)) != NULL) {
		/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions) */
		if (fstatat(dirfd(fds), entry->d_name, &st, 0) != 0)
			may_hold = errno != ENOENT;
		else
			may_hold = st.st_dev == wanted.st_dev &&
				   st.st_ino == wanted.st_ino;
	}
	closedir(fds);
	return !may_hold;
}

/* With socket activation the peer is the supervisor, which holds no store. */
static bool is_other_server(const char *dir, int fd)
{
	struct ucred peer;
	socklen_t len = sizeof(peer);

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 &&
	       process_is_named(peer.pid, "kv-serve") &&
	       dir_server_rules_out(dir, peer.pid);
}

static int connect_checked(const char *dir, const char *path,
			   uint64_t deadline_ms, int *fd)
{
	int e = socket_connect_unix(path, deadline_ms, fd);

	if (e != 0)
		return err_set(KV_EUNREACHABLE,
			       "cannot connect to the server of '%s' at '%s': "
			       "%s%s",
			       dir, path, strerror(e),
			       e != EACCES ? "; try again, or see its log"
					   : "");
	if (!is_other_server(dir, *fd))
		return 0;
	close(*fd);
	*fd = -1;
	return err_set(KV_EUNREACHABLE,
		       "cannot connect to the server of '%s': another store is "
		       "served at '%s'; give each server its own --socket",
		       dir, path);
}

int dir_server_connect(const char *dir, uint64_t deadline_ms, int *fd)
{
	size_t prefix = strlen(ADDRESS_UNIX);
	char path[PATH_MAX], *address;
	struct stat st;
	int r;

	if (snprintf(path, sizeof(path), "%s/" STORE_SOCKET, dir) >= PATH_MAX)
		return err_set(KV_EUNREACHABLE, "the path '%s' is too long",
			       dir);
	if (lstat(path, &st) == 0 && S_ISSOCK(st.st_mode) && st.st_nlink == 1 &&
	    socket_connect_unix(path, deadline_ms, fd) == 0)
		return 0;
	r = store_find_server(dir, &address);
	if (r != 0)
		return r;
	if (address == NULL)
		return err_set(KV_EUNREACHABLE,
			       "no server is running for '%s': start one with "
			       "'kv-serve -d DIR'",
			       dir);
	r = connect_checked(dir, path, deadline_ms, fd);
	if (r != 0 && strncmp(address, ADDRESS_UNIX, prefix) == 0)
		r = connect_checked(dir, address + prefix, deadline_ms, fd);
	free(address);
	return r;
}
