/*
 * supervisor.c - see supervisor.h. Both protocols are a few lines; a library
 * for them would cost each start more than the rest of it.
 */
#include "serve/os/supervisor.h"

#include "base/err.h"
#include "base/thread.h"
#include "serve/os/worker.h"

#include <bsd/stdlib.h>
#include <bsd/string.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define FIRST_SOCKET 3 /* SD_LISTEN_FDS_START */
#define SOCKETS_MAX 1024

/* How much patience is asked for, and how often. */
#define PATIENCE "EXTEND_TIMEOUT_USEC=60000000"
#define ASK_S 15

bool supervisor_is_there(void)
{
	return getenv("NOTIFY_SOCKET") != NULL;
}

void supervisor_tell(const char *what)
{
	const char *path = getenv("NOTIFY_SOCKET");
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	size_t len = path != NULL ? strlen(path) : 0;
	int fd;

	if (len < 2 || len >= sizeof(to.sun_path))
		return;
	memcpy(to.sun_path, path, len);
	if (path[0] == '@') /* an abstract one */
		to.sun_path[0] = '\0';
	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return;
	(void)sendto(fd, what, strlen(what), MSG_NOSIGNAL,
		     (struct sockaddr *)&to,
		     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
	close(fd);
}

static void *ask_for_patience(void *arg)
{
	struct supervisor_wait *w = arg;
	struct timespec next;

	clock_gettime(CLOCK_MONOTONIC, &next);
	next.tv_sec += ASK_S;
	pthread_mutex_lock(&w->lock);
	while (!w->is_over) {
		if (pthread_cond_clockwait(&w->over, &w->lock, CLOCK_MONOTONIC,
					   &next) != ETIMEDOUT)
			continue;
		supervisor_tell(PATIENCE);
		next.tv_sec += ASK_S;
	}
	pthread_mutex_unlock(&w->lock);
	return NULL;
}

void supervisor_wait_begin(struct supervisor_wait *w)
{
	*w = (struct supervisor_wait){.has_thread = false};
	if (!supervisor_is_there())
		return;
	supervisor_tell(PATIENCE);
	pthread_mutex_init(&w->lock, NULL);
	pthread_cond_init(&w->over, NULL);
	w->has_thread = thread_start(&w->thread, ask_for_patience, w) == 0;
}

void supervisor_wait_end(struct supervisor_wait *w)
{
	if (!w->has_thread)
		return;
	pthread_mutex_lock(&w->lock);
	w->is_over = true;
	pthread_cond_signal(&w->over);
	pthread_mutex_unlock(&w->lock);
	pthread_join(w->thread, NULL);
	pthread_cond_destroy(&w->over);
	pthread_mutex_destroy(&w->lock);
	w->has_thread = false;
}

static int take_socket(struct supervisor_sockets *sockets, int fd)
{
	struct sockaddr_un address = {0};
	socklen_t len = sizeof(address), size = sizeof(int);
	int type = 0, *place;

	if (getsockname(fd, (struct sockaddr *)&address, &len) != 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) != 0 ||
	    type != SOCK_STREAM || fcntl(fd, F_SETFD, FD_CLOEXEC) != 0)
		return err_set(
			KV_EUSAGE,
			"descriptor %d of LISTEN_FDS is not a stream socket",
			fd);
	if (address.sun_family == AF_UNIX && address.sun_path[0] != '/')
		return err_set(KV_EUSAGE,
			       "descriptor %d of LISTEN_FDS is a Unix socket "
			       "without an absolute path",
			       fd);
	place = address.sun_family == AF_UNIX ? &sockets->local : &sockets->tcp;
	if (*place != 0)
		return err_set(
			KV_EUSAGE,
			"LISTEN_FDS has two sockets of the same kind: pass at "
			"most one TCP socket and one Unix socket");
	*place = fd;
	if (place == &sockets->local)
		strlcpy(sockets->path, address.sun_path, sizeof(sockets->path));
	else
		memcpy(&sockets->address, &address, sizeof(sockets->address));
	return 0;
}

int supervisor_take_sockets(struct supervisor_sockets *sockets)
{
	const char *whose = getenv("LISTEN_PID"), *many = getenv("LISTEN_FDS");
	int n = 0, r = 0;

	*sockets = (struct supervisor_sockets){0};
	if (whose != NULL && many != NULL &&
	    strtonum(whose, 1, INT_MAX, NULL) == getpid())
		n = (int)strtonum(many, 0, SOCKETS_MAX, NULL);
	for (int fd = FIRST_SOCKET; r == 0 && fd < FIRST_SOCKET + n; fd++)
		r = take_socket(sockets, fd);
	return r;
}
