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
 * If the other founding counts on this node too, one of the two is wrong.
 * Unless its own is known to be older, the node is contested: it refuses
 * requests and links while the other keeps connecting. If the other is known to
 * be older, that lasts until the same peer returns without a conflict, or until
 * a restart. Nothing is saved, because clocks can be wrong.
 *
 * A founder that is dialled by a node which it had added earlier needs no
 * clock. It is superseded: it keeps its store, but from then on is a member of
 * that cluster that has lost its data.
 */
#ifndef REPLICA_PRIMARY_FOUNDING_H
#define REPLICA_PRIMARY_FOUNDING_H

#include "coord/primary/primary.h"

struct rivalry {
	uint64_t contested_ms; /* until then */
	char elder[MEMBER_NAME_MAX +
		   1];	     /* a peer of an older founding, or "" */
	uint64_t created_ms; /* of this node's store; 0: unknown */
	unsigned link_epoch; /* see primary_link_epoch() */
};

/* For a cluster that begins now; zeros if a member's release has none. */
struct founding primary_draw_founding(const struct primary *p);
/* As much of this node's as it knows. */
struct founding primary_founding(const struct primary *p);
/* Saves a committed identity. A leader proposes one if there is none. */
void primary_record_founding(struct primary *p);
/* Whether a log of its founding lists this directory as a voter. */
bool primary_is_logged_voter(const struct primary *p);
/* KV_ECONDITION if the peer is of another founding, unless that has now
 * superseded this node. KV_EUNAVAILABLE if this node is contested. */
int primary_check_founding(struct primary *p, const struct peer_hello *hello);

#endif
