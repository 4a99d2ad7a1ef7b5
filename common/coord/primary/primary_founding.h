/*
 * primary_founding.h - keeps two foundings of a cluster apart.
 *
 * Nodes that all start without their volumes cannot know that their cluster
 * exists, so they found it again. The two logs then have the same node IDs,
 * terms and indexes, and Raft would take them for one.
 *
 * So the first leader draws an identity, and writes it into the member list
 * with the time. A cluster that began before PROTOCOL_FOUNDING draws one when
 * it reaches that protocol. Each node copies the committed identity to kv.raft
 * and sends it in its hello, and nodes of different foundings get no link. If
 * either has no identity yet, their directory IDs separate them.
 *
 * If the other founding lists this node as a member, one of the two is wrong:
 *
 *	this one is older	it carries on
 *	the other is older	this node is superseded: it keeps its store, but
 *				is a member of the other that has lost its data
 *	otherwise		this node is contested: it refuses requests for
 *				as long as the other keeps connecting
 *
 * A node whose cluster has gained voters since its founding is contested rather
 * than superseded, and only by a node that it lists too.
 */
#ifndef REPLICA_PRIMARY_FOUNDING_H
#define REPLICA_PRIMARY_FOUNDING_H

#include "coord/primary/primary.h"

struct rivalry {
	uint64_t contested_ms; /* until then */
	unsigned link_epoch;   /* see primary_link_epoch() */
};

/* For a cluster that begins now; zeros if a member's release has none. */
struct founding primary_draw_founding(const struct primary *p);
/* As much of this node's as it knows. */
struct founding primary_founding(const struct primary *p);
/* Saves a committed identity. A leader proposes one if there is none. */
void primary_record_founding(struct primary *p);
/* Whether a log of its founding lists this directory as a voter. */
bool primary_is_logged_voter(const struct primary *p);
/* KV_EPERM if the peer is of another founding, unless that has now superseded
 * this node. */
int primary_check_founding(struct primary *p, const struct peer_hello *hello);

#endif
