/*
 * notices.h - what the nodes of a cluster tell each other for their clients,
 * outside the log: published messages and, in a Raft cluster, the turns of
 * blocked clients, that Sentinel is in use, and that a backup or subscriber
 * needs the history. It also tells the hub when the leader changes or stays
 * away.
 *
 * Threads: that of the node's loop.
 */
#ifndef SERVE_NOTICES_H
#define SERVE_NOTICES_H

#include "coord/replica.h"

struct hub;

/* A link with this many unsent bytes gets no broadcasts: Raft needs the rest of
 * its queue. */
#define NOTICES_QUEUE_MAX ((size_t)32 << 20)

/* Best effort, to a member or with 0 to all others. */
typedef void notices_send_fn(void *arg, uint64_t to, const struct frame *frame);

struct notices {
	struct hub *hub;
	notices_send_fn *send;
	void *arg;
	uint64_t leader, term;		     /* as the hub knows them */
	char master[MEMBER_ADDRESS_MAX + 1]; /* the last leader; "": none yet */
	uint64_t sweep_ms;   /* when the hub hears of the isolation; 0: led */
	uint64_t readers_ms; /* when FRAME_READERS is due again */
	uint64_t port_ms;    /* and FRAME_SENTINEL_PORT */
	struct sentinel_port {
		uint64_t member, heard_ms;
		unsigned port;
	} ports[MEMBERS_MAX];
	bool has_swept;
	bool has_sentinels;    /* clients that use Sentinel, at any node */
	uint64_t sender, sent; /* see channels_receive() */
};

void notices_init(struct notices *n, struct hub *hub, notices_send_fn *send,
		  void *arg);

/* The last that this member has announced; or 0. */
unsigned notices_sentinel_port(const struct notices *n, uint64_t member);

/* Once per iteration, in a Raft cluster. */
void notices_turn(struct notices *n, const struct replica *replica);
void notices_link_lost(struct notices *n, uint64_t member);

/* False: the frame is no notice. */
bool notices_receive(struct notices *n, uint64_t connection,
		     struct slice frame);

/* See node.h. */
void notices_send_ticket(struct notices *n, uint64_t ticket);
void notices_publish(struct notices *n, struct slice batch);
void notices_note_sentinel(struct notices *n);

#endif
