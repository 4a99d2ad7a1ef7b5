/*
 * listener.h - where connections come in: a TCP port, a Unix socket.
 */
#ifndef SERVE_LISTENER_H
#define SERVE_LISTENER_H

#include <stdint.h>
#include <uv.h>

/* Called with the stream to accept from, or with status < 0 (a libuv code) if
 * the kernel had none to give. */
typedef void listener_fn(void *arg, uv_stream_t *stream, int status);

/* A TCP or Unix socket. */
union socket_handle {
	uv_handle_t handle;
	uv_stream_t stream;
	uv_tcp_t tcp;
	uv_pipe_t pipe;
};

struct listener {
	union socket_handle io;
	listener_fn *fn;
	void *arg;
	bool open;
	const char *path; /* of a Unix socket, and the file that it made */
	uint64_t inode;
};

/* Connections that the kernel keeps until we get to them; it lowers this to
 * its own limit. */
#define LISTENER_BACKLOG 4096

/* Takes over a socket that listens already, also on failure. 0 or KV_E... with
 * err_text(); on failure the loop may have to run once more before the struct
 * may go. */
int listener_open_tcp(struct listener *l, uv_loop_t *loop, int fd,
		      listener_fn *fn, void *arg);

/* A socket file that nobody listens on any more is replaced; one that is in
 * use, or a file of another kind, is left alone and an error. The path must
 * last as long as the listener. `given` is a socket that listens already, and
 * stays as it is when this ends; 0: there is none. On a full disk it tries
 * again while make_room() says that it has freed something. */
int listener_open_unix(struct listener *l, uv_loop_t *loop, int given,
		       const char *path, bool (*make_room)(void *arg),
		       listener_fn *fn, void *arg);

/* The path of a server's Unix socket into *out, for the caller to free. That is
 * `given`, or the usual one in `dir` if it is NULL; NULL if both are. Clients
 * that find the server through its store may stand elsewhere, so it is
 * absolute. */
int listener_path(char **out, const char *dir, const char *given);

/* "127.0.0.1:65432" or "[::1]:65432", of a TCP listener. */
void listener_address(const struct listener *l, char *text, size_t size);

/* Whether only this machine can reach such an address. */
bool address_is_loopback(const char *address);

/* The port of a TCP listener; 0: not known. */
uint16_t listener_port(const struct listener *l);

/* Stops listening and removes the socket file, unless another server's has
 * taken its place; does nothing if not open. The loop has to run once more
 * before the struct may go. */
void listener_close(struct listener *l);

/* Raises the limit of descriptors; returns how many connections that allows. */
size_t listener_connections_max(void);

#endif
