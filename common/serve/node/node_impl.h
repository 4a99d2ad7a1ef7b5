/*
 * node_impl.h - the state of a node, shared by node.c, node_links.c and
 * node_facts.c.
 */
#ifndef SERVE_NODE_IMPL_H
#define SERVE_NODE_IMPL_H

#include "base/err.h"
#include "peer/peer_secret.h"
#include "serve/loop/hub.h"
#include "serve/node/lanes.h"
#include "serve/node/node.h"
#include "serve/node/node_job.h"
#include "serve/node/notices.h"
#include "tls/tls.h"

#define NODE_COMPLAINTS 16u

struct complaint {
	uint64_t hash, at_ms;
};

struct node {
	struct node_host host;
	struct replica *replica;
	struct peer_secret secret;
	struct tls_secret link_secret; /* derived from it */
	const char *secret_file;       /* see node_options */
	char name[MEMBER_NAME_MAX + 1];
	char address[MEMBER_ADDRESS_MAX + 1];
	bool allow_faults, masterless;
	bool loopback_only; /* see node_options; cleared by the warning */
	uv_timer_t timer;
	uint64_t armed_for;	 /* what the timer is set to; 0: it is not */
	uint64_t woke_ms;	 /* when input came last */
	struct primary *primary; /* if it is masterless, that of the members */
	struct notices notices;
	struct histogram replication;
	/* An entry that is timed on its way to a majority; 0: none */
	uint64_t timed_index, timed_ns;
	struct lanes links[MEMBERS_MAX];
	unsigned link_epoch; /* see primary_link_epoch() */
	unsigned nlinks;
	struct buf dropped; /* ids: see report_dropped_links() */
	TAILQ_HEAD(, node_handshake) handshakes; /* the oldest first */
	LIST_HEAD(, node_inbound) inbound;
	unsigned election_ms;
	struct complaint complaints[NODE_COMPLAINTS];
	unsigned next_complaint;
	/* A store that waits to be put in the place of ours. */
	int (*swap)(void *swap_arg);
	void *swap_arg;
	struct store *swapped; /* the job's: the old store, then the new one */
	char close_error[ERR_TEXT_MAX], open_error[ERR_TEXT_MAX];
	struct node_job *job, *side_job; /* under way; or NULL */
	/* Names that are cut off, parted and ended by commas; "": none. */
	char cut[MEMBERS_MAX * (MEMBER_NAME_MAX + 1) + 2];
};

#define node_say(node, ...) \
	log_printf((node)->host.log, (node)->host.log_arg, __VA_ARGS__)

void node_log(void *node, const char *line);

/* ---- node_links.c ---- */

/* Sets the callbacks that concern links. Their argument is the node. */
void node_link_events(struct replica_events *events);
/* After a turn: redials if the coordinator wants that, and reports losses. */
void node_renew_links(struct node *node);
/* Returns when the next probe is due. */
uint64_t node_probe_links(struct node *node, uint64_t now);
/* A peer that reads what is sent to it counts as heard. */
void node_hear_links(struct node *node);
void node_flush_links(struct node *node);
void node_close_links(struct node *node);
/* To one member, or with 0 to all. */
void node_send_notice(void *arg, uint64_t to, const struct frame *frame);

struct lanes *node_find_lanes(struct node *node,
			      const char *name); /* or NULL */
/* The link that this node dials to that member, or NULL. */
struct peer_link *node_find_link(struct node *node, const char *name);

/* Whether a connection from that member has had input in the last `ms`. */
bool node_has_heard(const struct node *node, const char *name, uint64_t ms);

#endif
