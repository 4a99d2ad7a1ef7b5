/*
 * primary_cramped.h - a follower whose disk is too full for it to catch up.
 *
 * The deletions that would free its disk may lie behind entries for which it
 * has no room, and a snapshot may not fit beside its store. So it tells the
 * leader how much space it would have without that store. The leader then
 * repairs it, which erases the store, provided that the data fits and the
 * cluster can spare the copy. The store is erased only after the others have
 * committed the change, and so hold all of its committed entries.
 */
#ifndef REPLICA_PRIMARY_CRAMPED_H
#define REPLICA_PRIMARY_CRAMPED_H

#include "coord/primary/primary.h"

struct frame;

struct cramped {
	/* Of a follower: how far its log is durable, and since when. */
	uint64_t durable, since_ms;
	/* Of a leader: why it last refused a repair, and when. */
	char obstacle[160];
	uint64_t refused_ms;
	uint64_t granted_ms; /* when it last agreed to one */
};

void primary_ask_erasure(struct primary *p, uint64_t leader);
/* Asks for it if this node is full, and has been stuck for some time. */
void primary_mind_cramped(struct primary *p);

/* The leader's decision on a FRAME_CRAMPED from `m`. */
bool primary_may_erase(struct primary *p, const struct member *m,
		       const struct frame *f);
/* Adds repair_obstacle, while a node keeps asking in vain. */
void primary_add_obstacle(const struct primary *p, struct info_lines *l);

#endif
