/*
 * primary_handshake.h - who was met since this node was started, and what each
 * of them has promised to it.
 */
#ifndef REPLICA_PRIMARY_HANDSHAKE_H
#define REPLICA_PRIMARY_HANDSHAKE_H

#include "coord/primary/primary.h"

/* A node at the other end of a link. */
struct handshake {
	struct member member; /* as of the last time; its id may be 0 */
	unsigned protocol;    /* the highest that it reads */
	bool fresh;	      /* it had said and stored nothing, once */
	struct promise told;  /* the highest that it told this node */
	struct founding founding;
};

struct handshakes {
	struct handshake list[MEMBERS_MAX];
	unsigned n;
	uint64_t first_ms;    /* 0: there was none */
	unsigned announced;   /* the highest protocol that a leader has */
	uint64_t announce_ms; /* when this node, if it leads, announces its own
			       */
};

/* See replica_hello() and replica_accept(). */
void primary_hello(const struct replica *r, const char *to,
		   struct peer_hello *hello);
int primary_accept(struct replica *r, const struct peer_hello *hello);
/* The last one with the node of that name, or that id; NULL: none yet. */
const struct handshake *primary_handshake(const struct primary *p,
					  const char *name);
struct handshake *primary_handshake_of(struct primary *p, uint64_t id);
/* Writes the highest protocol that all members are known to read: each was met
 * since this node was started, or a leader has announced it. It is never
 * lowered, since the log may already have entries of it. */
void primary_raise_protocol(struct primary *p);
/* For members that cannot meet all others. The announcement precedes the
 * entries that need the protocol, so the next leader knows it. */
void primary_announce_protocol(struct primary *p);
void primary_take_protocol(struct primary *p, const struct frame *f);
/* It waits to found a cluster, and has promised and stored nothing. */
bool primary_is_new(const struct primary *p);
/* Is the message for this node? It may become the one that it is for. */
bool primary_is_addressed(struct primary *p, const struct raft_message *m);
/* Keeps what the message promises, to remind its sender one day. */
void primary_remember(struct primary *p, const struct raft_message *m);
/* Whether it was started so lately that those who could remind it of something
 * may not have had the time: until then it votes for nobody. */
bool primary_hears_out(const struct primary *p);

/* ---- primary_founding.c ---- */

struct rivalry {
	uint64_t contested_ms; /* until then */
	char elder[MEMBER_NAME_MAX +
		   1];	     /* a peer of an older founding, or "" */
	uint64_t created_ms; /* of this node's store; 0: unknown */
	bool began_here;     /* this process took part in the founding */
	bool concedes;	     /* it does not claim to be older */
	unsigned link_epoch; /* see primary_link_epoch() */
};

/* For a cluster that begins now; zeros if a member's release has none. */
struct founding primary_draw_founding(const struct primary *p);
/* As much of this node's as it knows. */
struct founding primary_founding(const struct primary *p);
/* For peer_hello.created_ms. */
uint64_t primary_created_ms(const struct primary *p);
/* Saves a committed identity. A leader proposes one if there is none. */
void primary_record_founding(struct primary *p);
/* Whether a log of its founding lists this directory as a voter. */
bool primary_is_logged_voter(const struct primary *p);
/* KV_ECONDITION if the peer is of another founding, unless that has now
 * superseded this node. KV_EUNAVAILABLE if this node is contested. */
int primary_check_founding(struct primary *p, const struct peer_hello *hello);

#endif
