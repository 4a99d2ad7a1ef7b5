/*
 * autostart.h - starts "kv-serve --on-demand" for a directory without a server.
 *
 * It applies to connections with kv_options.server_only, and only after
 * autostart_enable(), so callers of libkv get no child process. The state is
 * per process, since a program uses one store. Any thread may call these.
 */
#ifndef CLIENT_AUTOSTART_H
#define CLIENT_AUTOSTART_H

#include "client/address.h"

#include <stdint.h>

/* Set for the commands of a process for which autostart_is_used(). */
#define AUTOSTART_VARIABLE "KV_ON_DEMAND"

void autostart_enable(void);
bool autostart_is_enabled(void);

/* Whether this process has been connected to an on-demand server. */
bool autostart_is_used(void);

/* For such a process: whether its next server has to wait for a writer or is
 * still opening; and whether a cluster, a node or a front end has the directory
 * now. False if `dir` is NULL. */
bool autostart_is_delayed(const char *dir);
bool autostart_met_cluster(const char *dir);

/* As dir_server_connect() for a bound address, but it may start the server, or
 * replace one that has inherited limits which this process does not have.
 * KV_EUNREACHABLE: try again. Any other error is why the server failed. */
int autostart_connect(const struct address *a, uint64_t deadline_ms, int *fd);

/* Call it with the first connection. True: the server may be an on-demand one.
 * Even a client that needs no server then starts the next. */
bool autostart_adopt(struct address *a, int fd);

/* Waits until an on-demand server has left the directory. No other starts until
 * the returned descriptor is closed. -1: the directory cannot be opened. */
int autostart_evict(const char *dir);

/* Starts a server now; the second in place of the one that runs. */
bool autostart_start(const char *dir);
bool autostart_replace(const char *dir);

#endif
