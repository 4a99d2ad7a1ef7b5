/*
 * node.h - what makes a server a node of a cluster: the coordinator of
 * coord/primary/primary.h or coord/quorum/quorum.h with the loop, the clock,
 * the links to the other members and the store that it needs around it.
 *
 * The server calls node_turn() once a turn of its loop, before what was written
 * is flushed, and node_flush() when it has done all that there is to do.
 *
 * Threads: that of the loop, which also owns the store.
 */
#ifndef SERVE_NODE_H
#define SERVE_NODE_H

#include "coord/primary/primary.h"
#include "coord/replica.h"
#include "peer/members.h"
#include "peer/peer.h"
#include "proto/resp/resp.h"

#include <sys/queue.h>
#include <uv.h>

struct committer;
struct histogram;
struct hub;
struct node;
struct store;
struct store_options;
struct tls_server;

struct node_options {
	const char *name;
	const char *address;	       /* where the others reach it */
	const struct members *members; /* the first ones; NULL: it joins */
	const char *secret_file;       /* NULL: "secret" in the directory */
	bool allow_faults;	       /* CLUSTER_CUT is obeyed */
	bool redis_cluster, redirect;  /* see resp_shared_set_redis_cluster() */
	bool masterless; /* coord/quorum/quorum.h, not primary.h, decides */
	/* It listens on the host of `address`, which is only loopback. */
	bool loopback_only;
	unsigned heartbeat_ms, election_ms; /* 0: as primary.h has it */
	/* Zeros, unless a simulation lowers the coordinator's limits. */
	struct primary_options limits;
};

/* What a node works with, all of it the server's. */
struct node_host {
	uv_loop_t *loop;
	struct hub *hub;
	const char *dir;
	struct store **store; /* replaced when a snapshot came */
	const struct store_options *store_options;
	struct tls_server **tls; /* made if there is none and it is needed */
	void (*log)(void *arg, const char *line);
	void *log_arg;
};

/* The hub's fields need not be filled yet. 0 or KV_E... with err_text(). The
 * loop must be run after node_close(). */
int node_open(struct node **out, const struct node_options *options,
	      const struct node_host *host);
void node_close(struct node *node);

/* Rereads the secret for new links, and logs the result. */
void node_reload_secret(struct node *node);
/* Only reads it. */
int node_check_secret(const struct node_options *options, const char *dir);

/* Its coordinator, which is freed with it. */
struct replica *node_replica(const struct node *node);

void node_turn(struct node *node);
void node_flush(struct node *node);

/* Input has come: the coordinator learns the time before requests do, and what
 * is due leaves at once, however much input is still to be handled in this
 * turn: a leader that is busy must not seem to be dead. */
void node_wake(struct node *node);

/* An admin command: true if it is for this node itself, or if
 * there is no node (NULL), and has been answered. */
bool node_takes_command(struct node *node, const struct request *req,
			coord_reply_fn *fn, void *arg);

/* Tells the leader that the wait with this ticket has ended. */
void node_send_ticket(struct node *node, uint64_t ticket);

/* Sends a batch of published messages to the other members. */
void node_publish(struct node *node, struct slice batch);

/* A client uses Sentinel. From then on, each member closes its RESP connections
 * while it has no leader, because nothing else makes such clients move. */
void node_note_sentinel(struct node *node);
bool node_has_sentinels(const struct node *node);

/* For what commands ask. */
void node_facts(struct node *node, struct resp_cluster_facts *facts);

/* It leads the Raft cluster, or grants the locks of a masterless one. */
bool node_is_leader(const struct node *node);

/* For those who follow changes: what the nodes of its cluster have in common;
 * whether it leads or knows who does; primary_is_lost() and
 * primary_check_copy(). Inside the gate. */
uint64_t node_cluster_id(const struct node *node);
bool node_is_led(const struct node *node);
bool node_is_lost(const struct node *node);
bool node_is_healing(const struct node *node);
int node_check_copy(const struct node *node);
/* See primary_knows_commit(). */
bool node_knows_commit(const struct node *node, uint64_t *index);

/* How long it took a majority to have what was written while this node led. */
const struct histogram *node_replication(const struct node *node);

/* Whether distance, a congested link or a long write on any node explains that
 * a request has waited so long. */
bool node_is_slow(struct node *node, uint64_t now, uint64_t waited_ms);

/* Whether frames that a live peer had sent by that time may still arrive. */
bool node_awaits_frames(struct node *node, uint64_t sent_ms);

/* ---- for peer_session.c ---- */

bool node_has_removed(const struct node *node, const char *name);

const struct peer_shake_ops *node_shake_ops(void); /* their arg is the node */

/* Of a connection that another node has dialled. It must end in time. */
struct node_handshake {
	TAILQ_ENTRY(node_handshake) next;
	uint64_t connection;
	uint64_t began_ms; /* 0: it is over */
};
void node_begin_handshake(struct node *node, struct node_handshake *h,
			  uint64_t connection);
void node_end_handshake(struct node *node, struct node_handshake *h);

/* Such a connection from its handshake until it is closed. */
struct node_inbound {
	LIST_ENTRY(node_inbound) next;
	const char *name; /* of the peer; NULL: it is not listed */
	const uv_handle_t *socket;
	uint64_t connection, heard_ms;
};
void node_add_inbound(struct node *node, struct node_inbound *in,
		      uint64_t connection, const char *name);
void node_remove_inbound(struct node_inbound *in);
void node_note_input(const struct node *node, struct node_inbound *in);

/* Why there can be no link with it (NULL: it has not said who it is). */
void node_refused(struct node *node, const struct peer_hello *who,
		  const char *why);

/* Links to and from the node of that name are cut. */
bool node_is_cut(const struct node *node, const char *name);

/* Counts a frame from that node. True: it was a probe, whose echo is appended
 * to `reply`, or an echo. */
bool node_measure(struct node *node, const char *name, struct slice bytes,
		  struct buf *reply);

/* `connection` is 0 for a link that this node has dialled. */
void node_receive(struct node *node, uint64_t connection, struct slice frame,
		  struct request_owner *owner);
/* A part of a frame has come from it. */
void node_hear(struct node *node, const struct peer_hello *from);

#endif
