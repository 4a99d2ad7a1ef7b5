/*
 * status.h - what the nodes of a cluster say of themselves and of each other.
 *
 * Each node is asked on its own, because a cluster without a leader, or one
 * that is cut in two, is just what one looks at. But a client that was given
 * one node, such as its socket, may lack the credentials or the route for the
 * others. That node then serves as a witness: it knows what they report to it.
 */
#ifndef CLUSTER_STATUS_H
#define CLUSTER_STATUS_H

#include "base/buf.h"
#include "base/err.h"
#include "cluster/local.h"
#include "peer/health_state.h"
#include "peer/members.h"
#include "tls/expiry.h"
#include "txn/request.h"

enum node_state {
	NODE_DOWN,   /* nobody listens */
	NODE_SILENT, /* somebody does, but does not answer */
	NODE_UP,
	NODE_OTHER, /* what answers is not a node of this cluster */
};

/* For a member that stands for a server outside any cluster. */
#define STATUS_NO_NAME "-"

#define STATUS_ROLE_MAX 16
#define STATUS_CONDITION_MAX 64
#define STATUS_REACHES_MAX 128
#define STATUS_OBSTACLE_MAX 160u
#define STATUS_RELEASE_MAX 16
#define STATUS_ID_MAX 17

struct node_status {
	char name[MEMBER_NAME_MAX + 1];
	char address[MEMBER_ADDRESS_MAX + 1];
	enum node_state state;
	bool refuses; /* it is NODE_SILENT for want of a token or CA */
	/* It is up according to the witness. Its term and indexes are then the
	 * witness's, and its other figures unknown. */
	bool reported;
	/* Where to send it commands: with TLS for all nodes, or for none. It
	 * may be empty. */
	char via[MEMBER_ADDRESS_MAX + 1];
	/* What follows is there if it is up. */
	char role[STATUS_ROLE_MAX];
	char leader[MEMBER_NAME_MAX + 1]; /* whom it follows; "" none */
	enum health_state health;
	char condition[STATUS_CONDITION_MAX]; /* that, in its own words */
	char obstacle[STATUS_OBSTACLE_MAX];   /* to a repair, if it leads */
	char release[STATUS_RELEASE_MAX];     /* "0.2.0" */
	char id[STATUS_ID_MAX];		      /* changes when it is erased */
	uint64_t live_bytes, incoming_bytes, swept;
	uint64_t pid, term, last, applied, committed;
	uint64_t uptime_seconds, disk_bytes, keys;
	/* A majority is there and answers it; where one leads: and it does. */
	bool quorum;
	bool disk_stalled, masterless, is_lock_leader;
	bool has_newer_writes; /* than the survivor that left it out */
	struct tls_expiry expiry;
	/* By how much its clock is ahead of the leader's, if it knows. */
	bool has_clock;
	int64_t clock_ahead_ms;
	/* Of a masterless one. */
	char reaches[STATUS_REACHES_MAX]; /* "n2,n3" */
	uint64_t to_repair; /* keys that it knows some node to lack */
	uint64_t deleted;   /* keys whose deletion is still remembered */
};

struct cluster_status {
	unsigned n;
	struct node_status nodes[MEMBERS_MAX];
	bool masterless;
	bool solo;			  /* one server, without replication */
	const struct node_status *leader; /* NULL: none is known */
	bool quorum;			  /* it takes writes */
	unsigned up;
	unsigned strangers; /* of those: no members */
	unsigned unknown;   /* nodes that refuse, and are not reported either */
	unsigned tolerated; /* healthy voters beyond a majority */
	bool is_local;
	const struct node_status *expired; /* its certificate has; or NULL */
	struct members
		members; /* as the leader or a quorum has them; or none */
	char witness[MEMBER_NAME_MAX + 1]; /* "": none was needed */
	char refusal[ERR_TEXT_MAX];	   /* why a node could not be asked */
	/* Two nodes that serve different clusters; or NULL. */
	const struct node_status *split[2];
	const struct node_status *newer; /* than a survivor; or NULL */
};

/* Asks them all, each at most timeout_ms. `local`: they are the processes of
 * that cluster, and whatever else has taken one's port is NODE_OTHER, also if
 * it is a node of that name; NULL: they may be anywhere. */
void status_gather(struct cluster_status *status, const struct members *members,
		   const struct local *local, unsigned timeout_ms);

/* The same, with the node at `entry` as the witness, unless that is NULL or a
 * list. */
void status_gather_via(struct cluster_status *status,
		       const struct members *members, const struct local *local,
		       const char *entry, unsigned timeout_ms);

static inline bool status_has_figures(const struct node_status *node)
{
	return node->state == NODE_UP && !node->reported;
}

/* Fills in the node called node->name from another's reply to info. False, and
 * nothing is changed: that one is not in contact with it. */
bool status_take_report(struct node_status *node, const struct reply *witness);

/* Whether the request that has just failed with this code says more about the
 * client's credentials than about the node. */
bool status_is_refusal(int code);

/* After a request to a plain address has failed with `code`: if the error asks
 * for TLS, puts "tls:" before the address and returns true. */
bool status_switch_to_tls(int code, char *address, size_t size);

/* Whether a node of either mode has run in the directory. */
bool status_is_node_dir(const char *dir);

/* The members as the node at one of the addresses has them; the first that
 * answers is believed, unless it needs repair. KV_E... as kv_open();
 * KV_ECONDITION: what answers is no node of a cluster. */
int status_members(const char *addresses, unsigned timeout_ms,
		   struct members *members);

/* KV_EUNAVAILABLE: the node at that address has writes that a survivor lacks.
 */
int status_newer_error(const char *address);

/* The same, or the servers at these addresses serve two clusters, or only some
 * of them are cluster nodes. */
int status_check_addresses(const struct cluster_status *status,
			   const char *addresses, unsigned timeout_ms);

/* NULL: there is none of that name. */
const struct node_status *status_find(const struct cluster_status *status,
				      const char *name);

/* Entries that the node has yet to apply, as far as the leader knows; of a
 * masterless one, keys to repair. */
uint64_t status_lag(const struct cluster_status *status,
		    const struct node_status *node);

/* About how many bytes the node has, and the most that another one has. False:
 * it is not being synchronised. */
bool status_copy(const struct cluster_status *status,
		 const struct node_status *node, uint64_t *done,
		 uint64_t *total);
/* "n2: 1.5M of 16M copied". False, and nothing is written: the same. */
bool status_print_copy(const struct cluster_status *status,
		       const struct node_status *node, struct buf *out);

/* Why nobody can lead, nor be repaired, although a majority is up, and what
 * people can do; NULL: that is not so. */
const char *status_advice(const struct cluster_status *status);

/* A line for each node whose address another process has: which, and what to do
 * about it. */
void status_others(const struct cluster_status *status, struct buf *out);

/* A table for people; one JSON object on a line for programs. */
void status_table(const struct cluster_status *status, struct buf *out);
void status_json(const struct cluster_status *status, struct buf *out);

#endif
