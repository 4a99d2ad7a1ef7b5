/*
 * socket.h - waiting, sending and receiving on a connection, encrypted or not,
 * until a deadline (monotonic ms). The descriptor may block or not.
 *
 * Results are 0 or an errno unless it says otherwise; ETIMEDOUT when the
 * deadline has passed, EPROTO when what comes is not what TLS allows.
 */
#ifndef CLIENT_SOCKET_H
#define CLIENT_SOCKET_H

#include "base/buf.h"

#include <poll.h>
#include <stdint.h>
#include <sys/types.h>

struct tls;

struct socket {
	int fd;		       /* -1: not connected */
	struct tls *tls;       /* NULL: not encrypted */
	size_t encrypted;      /* bytes of which the kernel has not taken all */
	unsigned handshake_ms; /* that TLS took */
};

#define SOCKET_NONE ((struct socket){.fd = -1})

/* ENAMETOOLONG: see base/unix_socket.h. */
int socket_connect_unix(const char *path, uint64_t deadline_ms, int *fd);

void socket_close(struct socket *s);

/* Until one of the events of poll(2) is there. */
int socket_await(int fd, short events, uint64_t deadline_ms);

/* As send(2), without waiting: how many of the bytes are gone, or -1 and errno.
 * After EAGAIN the same bytes have to come again, and may be followed by more.
 */
ssize_t socket_write(struct socket *s, struct slice bytes);

/* As recv(2), without waiting: appends to `in` and returns how many bytes, 0 at
 * the end, or -1 and errno. Nothing that has come stays behind unread. */
ssize_t socket_read(struct socket *s, struct buf *in);

/* All of the bytes; *sent says how many of them left, also with an error. */
int socket_send(struct socket *s, struct slice bytes, uint64_t deadline_ms,
		size_t *sent);

/* Appends what has come, a byte at least, and waits for it if need be.
 * ECONNRESET: the other side has closed the connection. */
int socket_receive(struct socket *s, struct buf *in, uint64_t deadline_ms);

/* Whether anything can be read, or the other side has gone. */
bool socket_is_stale(struct socket *s);

/* The kernel's estimate ends at a proxy, so the TLS handshake counts too. */
unsigned socket_rtt_ms(const struct socket *s);
/* Bytes in the send queue. */
size_t socket_undelivered(const struct socket *s);

/* Whether what is said can be read on the way to another machine. */
bool socket_is_exposed(const struct socket *s);

/* Begins the TLS handshake, in which the server has to prove that it is `host`
 * to the CAs in the file that KV_CA names. 0, or KV_E... with err_text(). */
int socket_encrypt(struct socket *s, const char *host, const char *certificate,
		   const char *key);

/* Continues the TLS handshake without waiting. *events is what to poll for
 * before the next call, or 0 when it is complete. Fails with KV_EPROTO if
 * either side rejects the other, and else with KV_EUNREACHABLE. */
int socket_handshake(struct socket *s, short *events);

#endif
