/*
 * transport.c - see transport.h.
 *
 * Input is decrypted as a whole when it has been read, into a buffer of the
 * hub, and goes on from there like any other. Output is encrypted in pieces, as
 * the kernel takes them: so a long reply needs no second buffer of its length,
 * and a loop does not work for a client that does not read.
 */
#include "serve/session/transport.h"

#include "base/clock.h"
#include "tls/tls.h"

#include <assert.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Into a session's own buffer. What the budget refuses comes after the read
 * that took it, so one read is short beside the budget, however large the
 * buffer. */
#define READ_MIN ((size_t)64 << 10)
#define READ_MAX ((size_t)256 << 10)
/* libuv reads up to 32 times in a row while its buffer is filled. So reads are
 * short once an event-loop iteration has taken this long. */
#define LATE_MS 5u
#define READ_LATE ((size_t)8 << 10)
#define SEND_MAX ((size_t)1 << 30) /* uv_try_write() counts in an int */
#define PIECE ((size_t)256 << 10)  /* encrypted at a time */
#define DISCARD_READS 64
#define KEEPALIVE_S 60u /* finds peers that vanished */

int transport_init(struct transport *t, uv_loop_t *loop,
		   struct buffers *buffers, bool is_unix)
{
	t->buffers = buffers;
	t->origin = is_unix ? TRANSPORT_UNIX : TRANSPORT_LOCAL;
	t->fd = -1;
	t->began_ms = uv_now(loop);
	atomic_init(&t->heard_ms, t->began_ms);
	return is_unix ? uv_pipe_init(loop, &t->io.pipe, 0)
		       : uv_tcp_init(loop, &t->io.tcp);
}

void transport_release(struct transport *t)
{
	assert(t->sending.len == 0);
	buf_release(&t->in);
	buf_release(&t->out);
	buf_release(&t->plain);
	tls_free(t->tls);
	free(t->ends);
}

/* "127.0.0.1:4711", "[::1]:4711". */
static void print_address(const struct sockaddr_storage *a, char *text,
			  size_t size)
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)a;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)a;
	char host[64] = "?";

	if (a->ss_family == AF_INET6) {
		uv_ip6_name(v6, host, sizeof(host));
		snprintf(text, size, "[%s]:%u", host, ntohs(v6->sin6_port));
	} else {
		uv_ip4_name(v4, host, sizeof(host));
		snprintf(text, size, "%s:%u", host, ntohs(v4->sin_port));
	}
}

typedef int name_fn(const uv_tcp_t *tcp, struct sockaddr *name, int *len);

static void print_end(const struct transport *t, const char *socket,
		      name_fn *name_of, char *text, size_t size)
{
	struct sockaddr_storage name = {0};
	int len = sizeof(name);

	if (t->origin == TRANSPORT_UNIX)
		snprintf(text, size, "%s:0", socket != NULL ? socket : "");
	else if (name_of(&t->io.tcp, (struct sockaddr *)&name, &len) == 0)
		print_address(&name, text, size);
	else
		snprintf(text, size, "?:0");
}

static size_t host_length(const char *address)
{
	return (size_t)(strrchr(address, ':') - address);
}

/* Both ends, each with its NUL: whether the first is on another machine. This
 * one also reaches itself by the address that others use. */
static bool is_far(const char *ends)
{
	const char *here = ends + strlen(ends) + 1;
	size_t len = host_length(ends);

	return !address_is_loopback(ends) &&
	       (len != host_length(here) || strncmp(ends, here, len) != 0);
}

/* Whoever lists connections cannot ask for these then: the socket may be
 * closed on its own loop at any time. */
void transport_connected(struct transport *t, const char *socket)
{
	char text[512];
	size_t n;

	uv_fileno(&t->io.handle, &t->fd);
	print_end(t, socket, uv_tcp_getpeername, text, sizeof(text) / 2);
	n = strlen(text) + 1;
	print_end(t, socket, uv_tcp_getsockname, text + n, sizeof(text) - n);
	n += strlen(text + n) + 1;
	t->ends = malloc(n);
	if (t->ends != NULL)
		memcpy(t->ends, text, n);
	if (t->origin == TRANSPORT_UNIX)
		return;
	if (is_far(text))
		t->origin = TRANSPORT_REMOTE;
	uv_tcp_nodelay(&t->io.tcp, 1);
	uv_tcp_keepalive(&t->io.tcp, 1, KEEPALIVE_S);
}

const char *transport_name(const struct transport *t)
{
	return t->origin == TRANSPORT_UNIX || t->ends == NULL
		       ? "the Unix socket"
		       : t->ends;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct transport *t = (struct transport *)handle;
	bool reads_again = t->in.len + t->partial != 0 &&
			   t->heard_ms == uv_now(handle->loop);

	(void)suggested;
	if (t->in.len == 0 || t->tls != NULL) {
		buf->base = t->buffers->read;
		buf->len = BUFFERS_READ_SIZE;
	} else {
		buf->base = buf_reserve(&t->in, READ_MIN);
		buf->len = buf->base != NULL
				   ? MIN(t->in.cap - t->in.len, READ_MAX)
				   : 0;
	}
	if (reads_again && clock_monotonic_ms() > t->heard_ms + LATE_MS)
		buf->len = MIN(buf->len, READ_LATE);
}

bool transport_toggle_reading(struct transport *t, uv_read_cb on_read)
{
	assert(t->input != TRANSPORT_EOF);
	if (t->input == TRANSPORT_READING) {
		t->input = TRANSPORT_PAUSED;
		uv_read_stop(&t->io.stream);
		return true;
	}
	t->input = TRANSPORT_READING;
	return uv_read_start(&t->io.stream, on_alloc, on_read) == 0;
}

/* The kernel took only `sent` bytes: the rest goes when it has room. */
static bool send_later(struct transport *t, struct buf *bytes, size_t sent,
		       uv_write_cb done)
{
	uv_buf_t rest = {.base = bytes->data + sent, .len = bytes->len - sent};

	assert(t->sending.len == 0 && rest.len != 0);
	if (uv_write(&t->write, &t->io.stream, &rest, 1, done) != 0)
		return false;
	t->sending = *bytes;
	buf_init(bytes);
	return true;
}

/* Sends the bytes and clears them, or keeps them until they can be sent. */
static inline bool send_bytes(struct transport *t, struct buf *bytes,
			      uv_write_cb done)
{
	size_t len = bytes->len < SEND_MAX ? bytes->len : SEND_MAX;
	uv_buf_t all = {.base = bytes->data, .len = len};
	int n = uv_try_write(&t->io.stream, &all, 1);

	t->given += bytes->len;
	if (n == UV_EAGAIN)
		n = 0;
	if (n < 0)
		return false;
	if ((size_t)n != bytes->len)
		return send_later(t, bytes, (size_t)n, done);
	buf_clear(bytes);
	return true;
}

/* The output is taken away as it is, for more will be appended to it before all
 * of this is encrypted. */
static bool encrypt_piece(struct transport *t)
{
	size_t n;

	if (t->plain.len == 0) {
		t->plain = t->out;
		buf_init(&t->out);
	}
	n = t->plain.len - t->encrypted;
	if (n > PIECE)
		n = PIECE;
	if (tls_send(t->tls, slice_of(t->plain.data + t->encrypted, n)) != 0)
		return false;
	t->encrypted += n;
	if (t->encrypted < t->plain.len)
		return true;
	t->encrypted = 0;
	buf_clear(&t->plain);
	buffers_return(t->buffers, &t->plain);
	return true;
}

static bool send_encrypted(struct transport *t, uv_write_cb done)
{
	struct buf *bytes = tls_output(t->tls);

	while (t->sending.len == 0) {
		buffers_borrow(t->buffers, bytes);
		if ((t->out.len != 0 || t->plain.len != 0) && !encrypt_piece(t))
			return false;
		if (bytes->len == 0)
			break;
		if (!send_bytes(t, bytes, done))
			return false;
	}
	buffers_return(t->buffers, bytes);
	return true;
}

bool transport_send(struct transport *t, uv_write_cb done)
{
	if (buf_failed(&t->out)) /* out of memory: no way to go on */
		return false;
	if (t->tls != NULL)
		return send_encrypted(t, done);
	return t->sending.len != 0 || t->out.len == 0 ||
	       send_bytes(t, &t->out, done);
}

/* Says that nothing more will come, if the kernel has room for that. */
static void end_tls(struct transport *t)
{
	struct buf *bytes = tls_output(t->tls);
	uv_buf_t last;

	tls_finish(t->tls);
	last = uv_buf_init(bytes->data, (unsigned)bytes->len);
	if (bytes->len != 0)
		(void)uv_try_write(&t->io.stream, &last, 1);
}

/* Closing a socket with unread input makes the kernel drop what it has not yet
 * delivered, the last replies: so take it. A peer that goes on sending may
 * still lose them; that cannot be helped without waiting for it. */
static void discard_input(struct transport *t)
{
	uv_os_fd_t fd;

	if (uv_fileno(&t->io.handle, &fd) != 0)
		return;
	for (int i = 0; i < DISCARD_READS; i++)
		if (recv(fd, t->buffers->read, BUFFERS_READ_SIZE,
			 MSG_DONTWAIT) <= 0)
			break;
}

void transport_shutdown(struct transport *t)
{
	assert(transport_unsent(t) == 0);
	if (t->tls != NULL)
		end_tls(t);
	if (t->input != TRANSPORT_EOF)
		discard_input(t);
}

/* The loop may have been busy for longer than the client was silent: then there
 * is something to read, or room for what is to be sent. */
bool transport_is_ready(const struct transport *t)
{
	struct pollfd p = {.fd = t->fd};

	p.events = (short)((t->input == TRANSPORT_READING ? POLLIN : 0) |
			   (transport_unsent(t) != 0 ? POLLOUT : 0));
	return poll(&p, 1, 0) > 0;
}
