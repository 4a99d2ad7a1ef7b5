/*
 * unix_socket.c - see unix_socket.h. It does not use chdir(2), which would
 * affect other threads.
 */
#include "base/unix_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

typedef int socket_call(int fd, const struct sockaddr_un *address);

static int call_bind(int fd, const struct sockaddr_un *address)
{
	return bind(fd, address, sizeof(*address)) == 0 ? 0 : errno;
}

static int call_connect(int fd, const struct sockaddr_un *address)
{
	return connect(fd, address, sizeof(*address)) == 0 ? 0 : errno;
}

/* Opens the first `len` bytes of a long path, and puts the descriptor's name in
 * their place. */
static int call_through_proc(socket_call *call, int fd, const char *path,
			     size_t len)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char *head = strndup(path, len);
	int opened = head != NULL ? open(head, O_PATH | O_CLOEXEC) : -1;
	int e = errno;

	free(head);
	if (opened < 0)
		return e;
	(void)snprintf(address.sun_path, sizeof(address.sun_path),
		       "/proc/self/fd/%d%s", opened, path + len);
	e = call(fd, &address);
	close(opened);
	return e == ENOENT ? ENAMETOOLONG : e;
}

int unix_socket_bind(int fd, const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	const char *slash = strrchr(path, '/');
	size_t len = strlen(path);

	if (len < sizeof(address.sun_path)) {
		memcpy(address.sun_path, path, len + 1);
		return call_bind(fd, &address);
	}
	if (slash == NULL || strlen(slash + 1) > UNIX_SOCKET_NAME_MAX)
		return ENAMETOOLONG;
	return call_through_proc(call_bind, fd, path, (size_t)(slash - path));
}

int unix_socket_connect(int fd, const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t len = strlen(path);

	if (len >= sizeof(address.sun_path))
		return call_through_proc(call_connect, fd, path, len);
	memcpy(address.sun_path, path, len + 1);
	return call_connect(fd, &address);
}
