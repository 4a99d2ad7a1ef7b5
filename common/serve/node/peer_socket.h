/*
 * peer_socket.h - the kernel's side of a connection between nodes, whichever of
 * them has dialled it.
 */
#ifndef SERVE_PEER_SOCKET_H
#define SERVE_PEER_SOCKET_H

#include <uv.h>

/* The connection fails if its data is not acknowledged within five seconds. */
void peer_socket_set_timeout(const uv_handle_t *socket);

/* See INET_STALLED. */
bool peer_socket_is_stalled(const uv_handle_t *socket);

#endif
