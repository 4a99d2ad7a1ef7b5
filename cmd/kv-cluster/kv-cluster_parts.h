/*
 * kv-cluster_parts.h - the parts of kv-cluster: what the command line asked
 * for, and the commands.
 */
#ifndef CMD_KV_CLUSTER_PARTS_H
#define CMD_KV_CLUSTER_PARTS_H

#include "cli/out.h"
#include "cluster/status.h"
#include "txn/request.h"

/* How long one node may take to answer before it counts as silent. */
#define CLUSTER_ASK_MS 500u

struct cluster_job {
	const char *address; /* NULL: the cluster in dir */
	const char *dir;
	unsigned timeout_ms;
	uint64_t nodes; /* 0: not given */
	uint64_t port;	/* 0: any free ports */
	enum local_mode mode;
	bool has_timeout, has_port, has_mode;
	struct buf server_options; /* see local_add_option() */
	bool json, watch, pause, isolate;
	const char *operand; /* NULL: none */
	char **command;	     /* of run */

	/* Filled in before the command runs. */
	struct local local;	/* without an address */
	struct members members; /* those that there are */
	char *addresses;	/* of all of them, or as given */
	char *socket;		/* owns `address`, if dir is a node's */
};

/* Where its processes are to be looked for; NULL: not on this machine. */
static inline const struct local *cluster_local(const struct cluster_job *job)
{
	return job->address == NULL ? &job->local : NULL;
}

#define CLUSTER_DEFAULT_NODES 3u

/* The number of nodes of a new cluster. */
static inline unsigned cluster_size(const struct cluster_job *job)
{
	if (job->nodes != 0)
		return (unsigned)job->nodes;
	return job->mode == LOCAL_SOLO ? 1 : CLUSTER_DEFAULT_NODES;
}

/* Members know each other by plain addresses. This makes such a one (0 or
 * KV_ETOOBIG) what this program connects to: in TLS if -a says so. */
int cluster_encrypt(const struct cluster_job *job, struct member *node);

typedef int cluster_command(struct cluster_job *job, struct out *out);

/* kv-cluster_order.c */
cluster_command cluster_partition, cluster_heal;

/* kv-cluster_members.c */
cluster_command cluster_add, cluster_remove, cluster_update, cluster_repair;

/* kv-cluster_transfer.c */
cluster_command cluster_transfer;

/* kv-cluster_process.c */
cluster_command cluster_start, cluster_stop, cluster_restart, cluster_down,
	cluster_up;

/* A local node is started first, and waits to be added. */
int cluster_add_local(struct cluster_job *job, const struct member *node);
/* Restarts a local node at its new address; if that fails, at the old one. */
int cluster_move_local(struct cluster_job *job, const struct member *to);
/* Stops a local node, and drops it from the list of local nodes. */
int cluster_remove_local(struct cluster_job *job, const char *name);

/* Creates a cluster in job->dir and returns when all its nodes are ready. It
 * prints the status table unless `out` is NULL. A failure leaves nothing. It
 * releases the ports once the nodes listen. */
int cluster_create(struct cluster_job *job, struct ports *ports,
		   struct out *out);

/* kv-cluster_wait.c */

/* Waits until the cluster answers a read, and so would take a write. */
int cluster_await_leader(const struct cluster_job *job);
/* A new cluster tolerates the loss of a node only once all have joined. */
int cluster_await_all(const struct cluster_job *job);

/* A wait for the node of that name. Without -t, the timeout counts only while
 * its copy does not advance. */
struct copy_wait {
	const struct cluster_job *job;
	const char *name;
	/* The rest starts as zeros. */
	uint64_t deadline_ms;
	struct node_status last; /* when it advanced */
	uint64_t done;		 /* bytes then */
	int64_t left;
	bool is_shown;
};
/* Takes a new status, and shows the progress on a terminal. KV_ETIMEOUT. */
int copy_wait_step(struct copy_wait *w, const struct cluster_status *status);
/* Erases the progress line, and returns `code`. */
int copy_wait_end(struct copy_wait *w, int code);

/* Waits until the node has caught up, with a progress line on a terminal. */
int cluster_await_node(const struct cluster_job *job, const char *name);
/* As order_send(); in a copy_wait if `filled` is a node to be synchronised. */
int cluster_send_order(const struct cluster_job *job, const char *addresses,
		       const struct cluster_order *order,
		       const struct member *filled);

/* kv-cluster_run.c. Returns an exit status, or dies of the command's signal. */
int cluster_run(struct cluster_job *job);

/* kv-cluster_status.c */
cluster_command cluster_show;
/* If job->dir belongs to a node, sets job->address to its socket. KV_ENOTFOUND:
 * the node is stopped, or `local_command`, unless NULL, cannot use it. */
int cluster_find_node(struct cluster_job *job, const char *local_command);
void cluster_gather(const struct cluster_job *job,
		    const struct members *members,
		    struct cluster_status *status);
/* Prints the table. */
int cluster_print_table(const struct cluster_job *job, struct out *out);

#endif
