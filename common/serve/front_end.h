/*
 * front_end.h - a server without a store: it gives coord/ceph/rados.h a loop,
 * and puts coord/mirror/mirror.h in front of it if the server searches.
 *
 * Threads: that of the hub's loop.
 */
#ifndef SERVE_FRONT_END_H
#define SERVE_FRONT_END_H

#include "coord/coord.h"
#include "serve/server.h"

struct front_end;

/* Connects to the pool. `copy` is from mirror_open_store(), or NULL without
 * search. The options must stay. Close *out also after a failure, if it was
 * set.
 */
int front_end_open(struct front_end **out, struct hub *hub,
		   const struct server_options *options, struct store *copy,
		   struct coord **coord);

/* Frees the coordinator. The loop has to run once more. */
void front_end_close(struct front_end *f);

#endif
