/*
 * socket.c - see socket.h.
 */
#include "client/socket.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/unix_socket.h"
#include "tls/tls.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

/* Room for what comes, doubled as long as more does. */
#define ROOM_MIN 65536u

/* So much is encrypted before it is sent; and so much is read of what is. */
#define PIECE ((size_t)64 << 10)

/* A longer TLS handshake is not due to distance. */
#define HANDSHAKE_MAX_MS 300u

int socket_connect_unix(const char *path, uint64_t deadline_ms, int *fd)
{
	uint64_t now = clock_monotonic_ms();
	uint64_t left = deadline_ms > now ? deadline_ms - now : 1;
	struct timeval patience = {.tv_sec = (time_t)(left / 1000),
				   .tv_usec =
					   (suseconds_t)(left % 1000) * 1000};
	int s, e;

	s = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (s < 0)
		return errno;
	/* A full backlog refuses a non-blocking connect for good, and poll()
	 * would not wait for it; a blocking one waits its turn. */
	(void)setsockopt(s, SOL_SOCKET, SO_SNDTIMEO, &patience,
			 sizeof(patience));
	e = unix_socket_connect(s, path);
	if (e != 0) {
		close(s);
		return e == EAGAIN ? ETIMEDOUT : e;
	}
	*fd = s;
	return 0;
}

void socket_close(struct socket *s)
{
	if (s->fd >= 0)
		close(s->fd);
	tls_free(s->tls);
	*s = SOCKET_NONE;
}

int socket_await(int fd, short events, uint64_t deadline_ms)
{
	struct pollfd p = {.fd = fd, .events = events};
	uint64_t now;

	while ((now = clock_monotonic_ms()) < deadline_ms) {
		uint64_t left = deadline_ms - now;
		int n = poll(&p, 1, left > INT32_MAX ? INT32_MAX : (int)left);

		if (n > 0)
			return 0;
		if (n < 0 && errno != EINTR)
			return errno;
	}
	return ETIMEDOUT;
}

static ssize_t write_plain(int fd, struct slice bytes)
{
	ssize_t n;

	do
		n = send(fd, bytes.data, bytes.len,
			 MSG_NOSIGNAL | MSG_DONTWAIT);
	while (n < 0 && errno == EINTR);
	return n;
}

/* Gives the kernel what is encrypted: all of it, or -1. */
static int flush(struct socket *s)
{
	struct buf *out = tls_output(s->tls);
	ssize_t n = 0;

	while (out->len != 0 && n >= 0) {
		n = write_plain(s->fd, buf_slice(out));
		if (n > 0)
			buf_consume(out, (size_t)n);
	}
	return n < 0 ? -1 : 0;
}

/* Nobody can read a part of a record: so nothing is gone before all is. */
static ssize_t write_encrypted(struct socket *s, struct slice bytes)
{
	size_t n = s->encrypted;

	if (n == 0) {
		n = bytes.len < PIECE ? bytes.len : PIECE;
		if (tls_send(s->tls, slice_of(bytes.data, n)) != 0) {
			errno = EPROTO;
			return -1;
		}
		s->encrypted = n;
	}
	if (flush(s) != 0)
		return -1;
	s->encrypted = 0;
	return (ssize_t)n;
}

ssize_t socket_write(struct socket *s, struct slice bytes)
{
	return s->tls != NULL ? write_encrypted(s, bytes)
			      : write_plain(s->fd, bytes);
}

static ssize_t read_plain(int fd, char *to, size_t room)
{
	ssize_t n;

	do
		n = recv(fd, to, room, MSG_DONTWAIT);
	while (n < 0 && errno == EINTR);
	return n;
}

static ssize_t read_encrypted(struct socket *s, struct buf *in)
{
	char bytes[PIECE];
	size_t had = in->len;
	ssize_t n = read_plain(s->fd, bytes, sizeof(bytes));

	if (n <= 0)
		return n;
	if (tls_receive(s->tls, slice_of(bytes, (size_t)n), in) != 0) {
		(void)flush(s); /* it says why */
		errno = buf_failed(in) ? ENOMEM : EPROTO;
		return -1;
	}
	if (in->len == had && !tls_has_ended(s->tls)) {
		errno = EAGAIN;
		return -1;
	}
	return (ssize_t)(in->len - had);
}

ssize_t socket_read(struct socket *s, struct buf *in)
{
	char *to;
	ssize_t n;

	if (s->tls != NULL)
		return read_encrypted(s, in);
	to = buf_reserve(in, in->len < ROOM_MIN ? ROOM_MIN : in->len);
	if (to == NULL) {
		errno = ENOMEM;
		return -1;
	}
	n = read_plain(s->fd, to, in->cap - in->len);
	if (n > 0)
		buf_advance(in, (size_t)n);
	return n;
}

int socket_send(struct socket *s, struct slice bytes, uint64_t deadline_ms,
		size_t *sent)
{
	int e = 0;

	*sent = 0;
	while (*sent < bytes.len && e == 0) {
		ssize_t n = socket_write(
			s, slice_of(bytes.data + *sent, bytes.len - *sent));

		if (n >= 0)
			*sent += (size_t)n;
		else
			e = errno == EAGAIN
				    ? socket_await(s->fd, POLLOUT, deadline_ms)
				    : errno;
	}
	return e;
}

int socket_receive(struct socket *s, struct buf *in, uint64_t deadline_ms)
{
	ssize_t n;

	do {
		/* A reply is never there at once: look only when it is. */
		int e = socket_await(s->fd, POLLIN, deadline_ms);

		if (e != 0)
			return e;
		n = socket_read(s, in);
	} while (n < 0 && errno == EAGAIN);
	return n > 0 ? 0 : n == 0 ? ECONNRESET : errno;
}

bool socket_is_stale(struct socket *s)
{
	struct buf said = {0};
	char c;
	ssize_t n;

	if (s->tls != NULL)
		n = socket_read(s, &said);
	else
		n = recv(s->fd, &c, 1, MSG_PEEK | MSG_DONTWAIT);
	buf_release(&said);
	return n >= 0 || (errno != EAGAIN && errno != EINTR);
}

unsigned socket_rtt_ms(const struct socket *s)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);

	if (getsockopt(s->fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
		return 0;
	return MAX(info.tcpi_rtt / 1000,
		   MIN(s->handshake_ms, HANDSHAKE_MAX_MS));
}

size_t socket_undelivered(const struct socket *s)
{
	int n;

	return ioctl(s->fd, SIOCOUTQ, &n) == 0 ? (size_t)n : 0;
}

/* The host's number, of either family; its length is 0 for a Unix socket. */
static struct slice host_of(const struct sockaddr_storage *a)
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)a;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)a;

	if (a->ss_family == AF_INET)
		return slice_of((const char *)&v4->sin_addr, 4);
	if (a->ss_family != AF_INET6)
		return slice_of(NULL, 0);
	return IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr)
		       ? slice_of((const char *)&v6->sin6_addr + 12, 4)
		       : slice_of((const char *)&v6->sin6_addr, 16);
}

bool socket_is_exposed(const struct socket *s)
{
	struct sockaddr_storage there = {0}, here = {0};
	socklen_t there_len = sizeof(there), here_len = sizeof(here);
	struct slice host;

	if (s->tls != NULL)
		return false;
	if (getpeername(s->fd, (struct sockaddr *)&there, &there_len) != 0 ||
	    getsockname(s->fd, (struct sockaddr *)&here, &here_len) != 0)
		return true;
	host = host_of(&there);
	if (host.len == 0 || (host.len == 4 && host.data[0] == 127))
		return false;
	/* Also ::1: a machine reaches itself from the same address. */
	return !slice_eq(host, host_of(&here));
}

/* ---- the handshake ---- */

static int explain(int e)
{
	if (e == ECONNRESET || e == EPIPE)
		return err_set(KV_EUNREACHABLE,
			       "connection closed during the TLS handshake: is "
			       "TLS enabled on the server?");
	return e == EPROTO ? KV_EPROTO /* err_text() says why */
			   : err_set(KV_EUNREACHABLE, "%s", strerror(e));
}

/* The client's last message leaves together with the first request. */
int socket_handshake(struct socket *s, short *events)
{
	struct buf none = {0}; /* a server does not speak first */
	ssize_t n = socket_read(s, &none);
	int e = n < 0 && errno != EAGAIN ? errno : n == 0 ? ECONNRESET : 0;

	buf_release(&none);
	if (e != 0)
		return explain(e);
	if (tls_is_ready(s->tls))
		*events = 0;
	else if (flush(s) == 0)
		*events = POLLIN;
	else if (errno == EAGAIN)
		*events = POLLOUT;
	else
		return explain(errno);
	return 0;
}

int socket_encrypt(struct socket *s, const char *host, const char *certificate,
		   const char *key)
{
	const char *authorities = getenv("KV_CA");

	if (authorities != NULL && authorities[0] == '\0')
		authorities = NULL;
	return tls_connect(&s->tls, host, authorities, certificate, key);
}
