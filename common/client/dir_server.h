/*
 * dir_server.h - connects to the server that holds a directory, and no other.
 *
 * Addresses and process ids in a directory's files prove nothing: a copy has
 * them too, and another server may have taken over a port or a socket path.
 */
#ifndef CLIENT_DIR_SERVER_H
#define CLIENT_DIR_SERVER_H

#include <stdint.h>
#include <sys/types.h>

/* Connects by the deadline (monotonic ms). 0 and *fd, or KV_EUNREACHABLE or
 * KV_ENOMEM with err_text(). */
int dir_server_connect(const char *dir, uint64_t deadline_ms, int *fd);

/* Whether the process is known not to hold the directory. False if /proc does
 * not show its descriptors. */
bool dir_server_rules_out(const char *dir, pid_t pid);

#endif
