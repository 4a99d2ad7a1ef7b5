/*
 * kv-cluster_order.c - sends admin commands to the nodes that can take them.
 */
#include "kv-cluster_order.h"

#include "base/cause.h"
#include "base/clock.h"
#include "client/address.h"
#include "cluster/order.h"

#include <bsd/string.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int cluster_encrypt(const struct cluster_job *job, struct member *node)
{
	char address[sizeof(node->address)];

	if (job->address == NULL ||
	    strncmp(job->address, ADDRESS_TLS, sizeof(ADDRESS_TLS) - 1) != 0)
		return 0;
	strlcpy(address, node->address, sizeof(address));
	if (snprintf(node->address, sizeof(address), "%s%s", ADDRESS_TLS,
		     address) >= (int)sizeof(address))
		return err_set(KV_ETOOBIG, "the address '%s' is too long",
			       address);
	return 0;
}

/* In a local cluster, another server may have taken the port of a node whose
 * process does not run. */
static bool may_run(const struct cluster_job *job, const struct member *node)
{
	return job->address != NULL || local_pid(&job->local, node) != 0;
}

static struct members running(const struct cluster_job *job)
{
	struct members some = {0};

	for (unsigned i = 0; i < job->members.n; i++)
		if (may_run(job, &job->members.list[i]))
			some.list[some.n++] = job->members.list[i];
	return some;
}

int cluster_partition(struct cluster_job *job, struct out *out)
{
	int r = running(job).n == job->members.n
			? order_partition(&job->members, job->operand,
					  job->timeout_ms)
			: err_set(KV_EUNAVAILABLE, "not all nodes are running: "
						   "start them first");

	if (r == 0)
		buf_printf(&out->buf, "partitioned %s\n", job->operand);
	return r;
}

int cluster_heal(struct cluster_job *job, struct out *out)
{
	struct members members = running(job);
	int r = members.n != 0
			? order_partition(&members, NULL, job->timeout_ms)
			: err_set(KV_EUNREACHABLE,
				  "no node of the cluster is running");

	if (r == 0)
		buf_append_str(&out->buf, "healed\n");
	return r;
}

/* The leader ranks first, since others would retry its refusals and hide their
 * reason. Then come the nodes that have a quorum. */
#define RANKS 3u

static unsigned rank(const struct cluster_status *status,
		     const struct node_status *node)
{
	if (node == status->leader || (node->is_lock_leader && node->quorum))
		return 0;
	return node->quorum ? 1 : 2;
}

int cluster_pick_addresses(const struct cluster_job *job,
			   const struct members *members,
			   const struct cluster_status *status,
			   char **addresses)
{
	struct members up = {0};

	for (unsigned k = 0; k < RANKS; k++)
		for (unsigned i = 0; i < status->n; i++) {
			const struct node_status *node = &status->nodes[i];

			if (node->state == NODE_UP && node->via[0] != '\0' &&
			    rank(status, node) == k)
				strlcpy(up.list[up.n++].address, node->via,
					sizeof(up.list->address));
		}
	if (up.n == 0 && status->witness[0] != '\0') {
		*addresses = strdup(job->address);
		return *addresses != NULL ? 0 : KV_ENOMEM;
	}
	for (unsigned i = 0; status->up == 0 && i < status->n; i++)
		if (status->nodes[i].state != NODE_OTHER &&
		    may_run(job, &members->list[i]))
			up.list[up.n++] = members->list[i];
	if (up.n == 0)
		return err_set(KV_EUNREACHABLE,
			       "no node is running: the servers at their "
			       "addresses do not belong to this cluster");
	*addresses = members_addresses(&up);
	return *addresses != NULL ? 0 : KV_ENOMEM;
}

bool cluster_majority_is_up(const struct cluster_status *status,
			    const struct node_status *except)
{
	unsigned n = 0, up = 0;

	for (unsigned i = 0; i < status->n; i++) {
		if (&status->nodes[i] == except)
			continue;
		n++;
		up += status->nodes[i].state == NODE_UP;
	}
	return 2 * up > n;
}

/* Whether the refusal may be due to nodes that have only just started. */
static bool may_pass(int refusal)
{
	return refusal == KV_EUNAVAILABLE ||
	       (refusal == KV_ECONDITION && err_cause() == CAUSE_NODES_DOWN);
}

int cluster_look_for_majority(const struct cluster_job *job, int refusal)
{
	struct cluster_status status;
	char why[ERR_TEXT_MAX];
	const char *advice;
	bool enough;

	snprintf(why, sizeof(why), "%s", err_text());
	cluster_gather(job, &job->members, &status);
	advice = status_advice(&status);
	if (refusal == KV_ECONDITION)
		enough = cluster_majority_is_up(
			&status, status_find(&status, job->operand));
	else
		enough = status.quorum || cluster_majority_is_up(&status, NULL);
	if (enough && advice == NULL)
		return 0;
	return err_set(refusal, "%s", advice != NULL ? advice : why);
}

/* A masterless node is filled with what the others can read. Where a majority
 * lacks a value, its key would pass for one that was never set. */
static int need_whole_majority(const struct cluster_status *status)
{
	unsigned damaged = 0;

	for (unsigned i = 0; status->masterless && i < status->n; i++)
		damaged += status->nodes[i].state == NODE_UP &&
			   status->nodes[i].health == HEALTH_DAMAGED_VALUES;
	if (2 * damaged < status->n)
		return 0;
	return err_set(KV_EDAMAGED,
		       "values are damaged on %u of %u nodes, whose logs list "
		       "the keys: overwrite or delete those keys first",
		       damaged, status->n);
}

int cluster_give_order(const struct cluster_job *job,
		       const struct cluster_order *order,
		       const struct member *filled)
{
	uint64_t deadline = clock_monotonic_ms() + job->timeout_ms;
	struct cluster_status status;
	int r;

	for (;;) {
		char *addresses = NULL;

		cluster_gather(job, &job->members, &status);
		r = need_whole_majority(&status);
		if (r == 0)
			r = cluster_pick_addresses(job, &job->members, &status,
						   &addresses);
		if (r != 0)
			return r;
		r = cluster_send_order(job, addresses, order, filled);
		/* A node's socket grants rights that its port may not. */
		if (r == KV_EPERM && job->address != NULL &&
		    strncmp(job->address, ADDRESS_UNIX, strlen(ADDRESS_UNIX)) ==
			    0)
			r = cluster_send_order(job, job->address, order,
					       filled);
		free(addresses);
		if (!may_pass(r) || order->kind == CLUSTER_TRANSFER ||
		    clock_monotonic_ms() > deadline)
			return r;
		r = cluster_look_for_majority(job, r);
		if (r != 0)
			return r;
		poll(NULL, 0, CLUSTER_AGAIN_MS);
	}
}

int cluster_need_node(const struct cluster_job *job)
{
	struct buf names;
	int r;

	if (members_find_name(&job->members, job->operand) != NULL)
		return 0;
	buf_init(&names);
	for (unsigned i = 0; i < job->members.n; i++)
		buf_printf(&names, "%s%s", i != 0 ? ", " : "",
			   job->members.list[i].name);
	buf_append_char(&names, '\0');
	r = err_set(KV_EUSAGE,
		    "no node '%s' in this cluster; its nodes are: %s; "
		    "'kv-cluster add' adds one",
		    job->operand, buf_failed(&names) ? "others" : names.data);
	buf_release(&names);
	return r;
}

int cluster_need_process(const struct cluster_job *job)
{
	struct members one = {.n = 1};
	struct cluster_status status;

	one.list[0] = *members_find_name(&job->members, job->operand);
	cluster_gather(job, &one, &status);
	if (status.nodes[0].state == NODE_UP ||
	    status.nodes[0].state == NODE_SILENT)
		return 0;
	return err_set(KV_EUNAVAILABLE, "node '%s' is down: start it first",
		       job->operand);
}
