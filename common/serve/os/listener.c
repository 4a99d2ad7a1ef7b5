/*
 * listener.c - see listener.h.
 */
#include "serve/os/listener.h"

#include "base/err.h"
#include "base/unix_socket.h"
#include "store/store.h"

#include <errno.h>
#include <netdb.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

static void on_connection(uv_stream_t *stream, int status)
{
	struct listener *l = stream->data;

	l->fn(l->arg, stream, status);
}

static int start(struct listener *l, listener_fn *fn, void *arg)
{
	l->io.handle.data = l;
	l->fn = fn;
	l->arg = arg;
	return uv_listen(&l->io.stream, LISTENER_BACKLOG, on_connection);
}

int listener_open_tcp(struct listener *l, uv_loop_t *loop, int fd,
		      listener_fn *fn, void *arg)
{
	int r = uv_tcp_init(loop, &l->io.tcp);

	l->open = r == 0;
	if (r == 0)
		r = uv_tcp_open(&l->io.tcp, fd);
	if (r == 0)
		r = start(l, fn, arg);
	else
		close(fd);
	if (r != 0) {
		listener_close(l);
		return err_sys(-r, "cannot listen on a TCP socket");
	}
	return 0;
}

/* Whether a server answers at `path`. */
static bool is_in_use(const char *path)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int e;

	if (fd < 0)
		return false;
	e = unix_socket_connect(fd, path);
	close(fd);
	return e == 0 || e == EAGAIN; /* its queue is full: it lives */
}

static int remove_stale(const char *path)
{
	struct stat st;

	if (lstat(path, &st) != 0)
		return errno == ENOENT
			       ? 0
			       : err_sys(errno, "cannot stat '%s'", path);
	if (!S_ISSOCK(st.st_mode))
		return err_set(KV_EUSAGE,
			       "cannot listen on '%s': it exists and is not "
			       "a socket",
			       path);
	if (is_in_use(path))
		return err_set(
			KV_ELOCKED,
			"cannot listen on '%s': in use by another server",
			path);
	if (unlink(path) != 0 && errno != ENOENT)
		return err_sys(errno, "cannot remove the old socket '%s'",
			       path);
	return 0;
}

/* What uv_pipe_bind() does, which would remove whatever has the name when the
 * listener is closed. 0 or -errno. */
static int bind_unix(struct listener *l, const char *path)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct stat st;
	int r;

	if (fd < 0)
		return -errno;
	r = -unix_socket_bind(fd, path);
	if (r == 0 && lstat(path, &st) != 0)
		r = -errno;
	else if (r == 0)
		r = uv_pipe_open(&l->io.pipe, fd);
	if (r != 0) {
		close(fd);
		return r;
	}
	l->path = path;
	l->inode = st.st_ino;
	return 0;
}

int listener_open_unix(struct listener *l, uv_loop_t *loop, int given,
		       const char *path, bool (*make_room)(void *arg),
		       listener_fn *fn, void *arg)
{
	int r = given == 0 ? remove_stale(path) : 0;

	if (r != 0)
		return r;
	r = uv_pipe_init(loop, &l->io.pipe, 0);
	if (r != 0)
		return err_sys(-r, "cannot open a socket");
	l->open = true;
	r = given != 0 ? uv_pipe_open(&l->io.pipe, given) : bind_unix(l, path);
	while (r == -ENOSPC && make_room(arg))
		r = bind_unix(l, path);
	if (r == 0)
		r = start(l, fn, arg);
	if (r == 0)
		return 0;
	listener_close(l);
	if (r == -ENAMETOOLONG)
		return err_set(KV_EUSAGE,
			       "a socket path longer than 107 bytes requires "
			       "/proc and a file name of at most %u bytes: "
			       "use --socket to choose another than '%s'",
			       UNIX_SOCKET_NAME_MAX, path);
	return err_sys(-r, "cannot listen on '%s'%s", path,
		       r == -ENOSPC ? " (give --socket a path on another file "
				      "system)"
				    : "");
}

int listener_path(char **out, const char *dir, const char *given)
{
	const char *path = given != NULL ? given : dir;
	char *here = NULL;
	int n;

	*out = NULL;
	if (path == NULL)
		return 0;
	if (path[0] != '/') {
		here = getcwd(NULL, 0);
		if (here == NULL)
			return err_sys(errno,
				       "cannot get the current directory");
	}
	n = asprintf(out, "%s%s%s%s", here != NULL ? here : "",
		     here != NULL ? "/" : "", path,
		     given != NULL ? "" : "/" STORE_SOCKET);
	free(here);
	if (n >= 0)
		return 0;
	*out = NULL;
	return err_set(KV_ENOMEM, "out of memory");
}

void listener_address(const struct listener *l, char *text, size_t size)
{
	struct sockaddr_storage address;
	int len = sizeof(address);
	char host[NI_MAXHOST], port[NI_MAXSERV];
	bool v6;

	if (uv_tcp_getsockname(&l->io.tcp, (struct sockaddr *)&address, &len) !=
		    0 ||
	    getnameinfo((struct sockaddr *)&address, (socklen_t)len, host,
			sizeof(host), port, sizeof(port),
			NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
		snprintf(text, size, "unknown");
		return;
	}
	v6 = address.ss_family == AF_INET6;
	snprintf(text, size, "%s%s%s:%s", v6 ? "[" : "", host, v6 ? "]" : "",
		 port);
}

bool address_is_loopback(const char *address)
{
	static const char *const own[] = {"127.", "[::1]", "[::ffff:127."};

	for (size_t i = 0; i < countof(own); i++)
		if (strncmp(address, own[i], strlen(own[i])) == 0)
			return true;
	return false;
}

uint16_t listener_port(const struct listener *l)
{
	struct sockaddr_storage address = {0};
	int len = sizeof(address);

	if (uv_tcp_getsockname(&l->io.tcp, (struct sockaddr *)&address, &len) !=
	    0)
		return 0;
	return ntohs(address.ss_family == AF_INET6
			     ? ((struct sockaddr_in6 *)&address)->sin6_port
			     : ((struct sockaddr_in *)&address)->sin_port);
}

void listener_close(struct listener *l)
{
	struct stat st;

	if (!l->open)
		return;
	l->open = false;
	if (l->path != NULL && lstat(l->path, &st) == 0 &&
	    st.st_ino == l->inode)
		unlink(l->path);
	uv_close(&l->io.handle, NULL);
}

/* Descriptors that are not connections: files of the store, the loop's. */
#define OTHER_FILES 128u

/* As many descriptors as the system lets us have; returns how many. */
static size_t raise_descriptor_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
		return 1024;
	if (limit.rlim_cur != limit.rlim_max) {
		limit.rlim_cur = limit.rlim_max;
		if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
			getrlimit(RLIMIT_NOFILE, &limit);
	}
	return limit.rlim_cur == RLIM_INFINITY ? SIZE_MAX : limit.rlim_cur;
}

size_t listener_connections_max(void)
{
	size_t files = raise_descriptor_limit();

	return files > 2 * OTHER_FILES ? files - OTHER_FILES : files / 2;
}
