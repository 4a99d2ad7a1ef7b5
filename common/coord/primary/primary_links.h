/*
 * primary_links.h - adapts a Raft node to its links (peer/link_meter.h):
 * timeouts follow the round-trip time, and heartbeats and votes overtake data.
 */
#ifndef REPLICA_PRIMARY_LINKS_H
#define REPLICA_PRIMARY_LINKS_H

#include "coord/primary/primary.h"

struct link_meter *primary_meter(const struct primary *p, uint64_t id);
/* With each tick. */
void primary_mind_links(struct primary *p);

unsigned primary_election_ms(const struct primary *p);
/* How long a request waits for a leader. */
uint64_t primary_patience_ms(const struct primary *p);

/* Sends a copy on the control connection, if it is a heartbeat or a vote that
 * may be held up. */
void primary_expedite(struct primary *p, const struct member *to,
		      const struct raft_message *m);

#endif
