/*
 * failover.h - requests that outlast the on-demand server of a directory.
 *
 * That server belongs to whichever program started it: it is killed with that
 * program's unit or container, and has its limits. A request that it drops, or
 * refuses for lack of resources, goes to the next server or to the directory
 * itself. Writes are numbered, so that none is applied twice (exec/dedup.c).
 */
#ifndef CLIENT_FAILOVER_H
#define CLIENT_FAILOVER_H

#include "base/arena.h"
#include "client/transport.h"
#include "kv.h"

/* Empty if zeroed. */
struct failover {
	char client[REQUEST_CLIENT];
	uint64_t writes;
	struct arena memory; /* of the last reply */
};

/* As t->ops->ask(), for a transport to the server of where->dir. */
int failover_ask(struct failover *f, struct transport *t,
		 const struct kv_options *where, const struct request *req,
		 struct reply *reply);

void failover_release(struct failover *f);

#endif
