/*
 * peer_socket.c - see peer_socket.h.
 */
#include "serve/node/peer_socket.h"

#include "base/inet.h"

void peer_socket_set_timeout(const uv_handle_t *socket)
{
	const unsigned ms = 5000;
	uv_os_fd_t fd;

	if (uv_fileno(socket, &fd) == 0)
		(void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms,
				 sizeof(ms));
}

bool peer_socket_is_stalled(const uv_handle_t *socket)
{
	uv_os_fd_t fd;

	return uv_fileno(socket, &fd) == 0 && inet_flow(fd) == INET_STALLED;
}
