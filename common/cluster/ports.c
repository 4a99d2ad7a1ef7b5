/*
 * ports.c - see ports.h.
 *
 * A reservation is a bound socket with SO_REUSEADDR that does not listen. Linux
 * skips its port when it assigns one in bind(2) or connect(2), but lets another
 * socket with SO_REUSEADDR bind it explicitly and listen.
 *
 * A lock is an abstract Unix socket. Like a port, it belongs to the network
 * namespace and disappears with its process.
 */
#include "cluster/ports.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/inet.h"
#include "fs/fs.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

/* Returns a socket bound to *port, which is set if it is 0, or -errno. */
static int bind_port(uint16_t *port)
{
	union inet_address at = {.v4 = {
					 .sin_family = AF_INET,
					 .sin_port = htons(*port),
					 .sin_addr = {htonl(INADDR_LOOPBACK)},
				 }};
	socklen_t len = sizeof(at.v4);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1, e;

	if (fd < 0)
		return -errno;
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
	    bind(fd, &at.any, len) == 0 &&
	    getsockname(fd, &at.any, &len) == 0) {
		*port = inet_port(&at);
		return fd;
	}
	e = errno;
	close(fd);
	return -e;
}

int ports_choose(struct ports *p, unsigned n, unsigned first)
{
	if (first + n - 1 > UINT16_MAX)
		return err_set(KV_EUSAGE,
			       "%u nodes starting at port %u would need ports "
			       "above 65535",
			       n, first);
	p->n = n;
	for (unsigned i = 0; i < n; i++)
		p->numbers[i] = (uint16_t)(first != 0 ? first + i : 0);
	for (unsigned i = 0; first == 0 && i < n; i++) {
		int fd = bind_port(&p->numbers[i]);

		if (fd < 0)
			return err_sys(-fd, "cannot find a free port");
		p->fds[p->nfds++] = fd;
	}
	return 0;
}

static void lock_port(struct ports *p, uint16_t port, uint64_t deadline_ms)
{
	struct sockaddr_un name = {.sun_family = AF_UNIX};
	int len = snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1,
			   "kv-cluster/port/%u", port);
	socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) +
				     1 + (size_t)len);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return;
	while (bind(fd, (struct sockaddr *)&name, size) != 0 &&
	       errno == EADDRINUSE && clock_monotonic_ms() < deadline_ms)
		poll(NULL, 0, LOCK_RETRY_MS);
	p->fds[p->nfds++] = fd;
}

void ports_lock(struct ports *p, unsigned timeout_ms)
{
	uint64_t deadline_ms = clock_monotonic_ms() + timeout_ms;

	if (p->nfds != 0)
		return;
	for (unsigned i = 0; i < p->n; i++)
		if (i == 0 || p->numbers[i] != p->numbers[i - 1])
			lock_port(p, p->numbers[i], deadline_ms);
}

static int compare_ports(const void *a, const void *b)
{
	return *(const uint16_t *)a - *(const uint16_t *)b;
}

void ports_lock_members(struct ports *p, const struct members *members,
			unsigned timeout_ms)
{
	p->n = members->n;
	for (unsigned i = 0; i < p->n; i++)
		p->numbers[i] = (uint16_t)strtoul(
			strrchr(members->list[i].address, ':') + 1, NULL, 10);
	/* Ascending order prevents deadlock. */
	qsort(p->numbers, p->n, sizeof(*p->numbers), compare_ports);
	ports_lock(p, timeout_ms);
}

int ports_check(const struct ports *p)
{
	for (unsigned i = 0; i < p->n; i++) {
		uint16_t port = p->numbers[i];
		int fd = bind_port(&port);

		if (fd < 0)
			return err_set(KV_EUSAGE,
				       "port %u is not available: %s; choose "
				       "another with --port, or any with "
				       "--port 0",
				       port, strerror(-fd));
		close(fd);
	}
	return 0;
}

void ports_release(struct ports *p)
{
	while (p->nfds != 0)
		close(p->fds[--p->nfds]);
}
