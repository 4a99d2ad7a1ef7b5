/*
 * unix_socket.h - bind and connect Unix sockets, in a directory of any depth.
 *
 * A socket address holds 107 bytes. A longer path is resolved through
 * /proc/self/fd, and fails with ENAMETOOLONG if /proc is not mounted. Both
 * functions return 0 or an errno.
 */
#ifndef BASE_UNIX_SOCKET_H
#define BASE_UNIX_SOCKET_H

/* In a long path, the last component may have this many bytes. */
#define UNIX_SOCKET_NAME_MAX 80u

int unix_socket_bind(int fd, const char *path);
int unix_socket_connect(int fd, const char *path);

#endif
