/*
 * kv-cluster_members.c - add, update, remove and repair.
 */
#include "kv-cluster_order.h"

#include "base/clock.h"
#include "base/err.h"
#include "client/address.h"
#include "cluster/order.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The node as the others have it now; its address is "" if it is no member.
 * What it says itself does not count: it may not have heard. Nor may others:
 * the leader is asked first. */
static int ask_others(const struct cluster_job *job, const char *name,
		      struct member *node)
{
	struct members others = {0}, now;
	struct cluster_status status;
	const struct member *found;
	char *addresses;
	int r;

	*node = (struct member){0};
	for (unsigned i = 0; i < job->members.n; i++)
		if (strcmp(job->members.list[i].name, name) != 0)
			others.list[others.n++] = job->members.list[i];
	if (others.n == 0)
		return err_set(KV_ECONDITION, "'%s' is the only node", name);
	cluster_gather(job, &others, &status);
	r = cluster_pick_addresses(job, &others, &status, &addresses);
	if (r != 0)
		return r;
	r = status_members(addresses, job->timeout_ms, &now);
	free(addresses);
	found = r == 0 ? members_find_name(&now, name) : NULL;
	if (found != NULL)
		*node = *found;
	return r;
}

/* An order was refused because of a state that it does not find. 0: an earlier
 * try has brought the node there, to that address ("": it is no member), before
 * it was interrupted; else the refusal as it was. */
static int is_there_already(const struct cluster_job *job, const char *name,
			    const char *address, int refusal)
{
	char why[ERR_TEXT_MAX];
	struct member node;

	if (refusal != KV_ECONDITION)
		return refusal;
	snprintf(why, sizeof(why), "%s", err_text());
	if (ask_others(job, name, &node) == 0 &&
	    strcmp(node.address, address) == 0)
		return 0;
	return err_set(refusal, "%s", why);
}

static int order_node(struct cluster_job *job, enum cluster_order_kind kind)
{
	struct cluster_order order = {
		.kind = kind,
		.node = slice_str(job->operand),
		.address = slice_str(""),
	};
	bool fills = kind == CLUSTER_REPAIR;
	int r = cluster_need_node(job);

	if (r == 0 && kind != CLUSTER_REMOVE)
		r = cluster_need_process(job);
	if (r != 0)
		return r;
	return cluster_give_order(
		job, &order,
		fills ? members_find_name(&job->members, job->operand) : NULL);
}

/* NODE=HOST:PORT */
static int read_node(const char *text, struct members *one)
{
	int r = members_parse(one, text);

	if (r == 0 && one->n != 1)
		r = err_set(KV_EUSAGE, "'%s': specify one node at a time",
			    text);
	return r;
}

/* The node would refuse too, but only after it has been made a learner. */
static int check_survivor(const struct cluster_job *job,
			  const struct member *node)
{
	struct members all = job->members;
	const struct node_status *found;
	struct cluster_status status;

	if (members_find_name(&all, node->name) == NULL && all.n < MEMBERS_MAX)
		all.list[all.n++] = *node;
	cluster_gather(job, &all, &status);
	found = status_find(&status, node->name);
	return found != NULL && found->has_newer_writes
		       ? status_newer_error(node->address)
		       : 0;
}

/* The other members have to know the node by its plain address. The order is
 * repeated after a leader change, and refused then if it had taken effect. */
static int order_add(const struct cluster_job *job, const struct member *node)
{
	uint64_t deadline = clock_monotonic_ms() + job->timeout_ms;
	size_t prefix = sizeof(ADDRESS_TLS) - 1;
	const char *address = node->address;
	struct cluster_order order = {
		.kind = CLUSTER_ADD,
		.node = slice_str(node->name),
	};
	int r = check_survivor(job, node);

	if (r != 0)
		return r;
	if (strncmp(address, ADDRESS_TLS, prefix) == 0)
		address += prefix;
	order.address = slice_str(address);
	r = cluster_give_order(job, &order, node);
	if (!job->has_timeout) /* the copy may have taken long */
		deadline = clock_monotonic_ms() + job->timeout_ms;
	while ((r == KV_EUNKNOWN || r == KV_EUNREACHABLE) &&
	       clock_monotonic_ms() < deadline &&
	       cluster_look_for_majority(job, r) == 0) {
		poll(NULL, 0, CLUSTER_AGAIN_MS);
		r = cluster_give_order(job, &order, node);
	}
	return is_there_already(job, node->name, address, r);
}

int cluster_add(struct cluster_job *job, struct out *out)
{
	struct members one;
	struct member *node = &one.list[0];
	int r = read_node(job->operand, &one);

	if (r == 0 && job->address == NULL)
		r = cluster_add_local(job, node);
	if (r == 0)
		r = cluster_encrypt(job, node);
	if (r == 0)
		r = order_add(job, node);
	if (r != 0)
		return r;
	if (members_find_name(&job->members, node->name) == NULL)
		job->members.list[job->members.n++] = *node;
	r = cluster_await_node(job, node->name);
	if (r == 0)
		buf_printf(&out->buf, "%s added\n", node->name);
	return r;
}

/* The order is idempotent. It goes to the addresses that the user gave, because
 * all those in the member list may be outdated. */
int cluster_update(struct cluster_job *job, struct out *out)
{
	uint64_t deadline = clock_monotonic_ms() + job->timeout_ms;
	struct cluster_order order = {.kind = CLUSTER_UPDATE};
	struct members one;
	const struct member *node = &one.list[0];
	int r = read_node(job->operand, &one);

	if (r == 0 && job->address == NULL)
		r = cluster_move_local(job, node);
	if (r != 0)
		return r;
	order.node = slice_str(node->name);
	order.address = slice_str(node->address);
	for (;;) {
		r = job->address != NULL
			    ? order_send(job->address, job->timeout_ms, &order)
			    : cluster_give_order(job, &order, NULL);
		if ((r != KV_EUNKNOWN && r != KV_EUNAVAILABLE) ||
		    clock_monotonic_ms() > deadline)
			break;
		poll(NULL, 0, CLUSTER_AGAIN_MS);
	}
	if (r == 0 && job->address == NULL)
		r = cluster_await_node(job, node->name);
	if (r == 0)
		buf_printf(&out->buf, "%s updated\n", node->name);
	return r;
}

/* A removal is idempotent, so it is repeated after a leader change. */
static int order_removal(struct cluster_job *job)
{
	uint64_t deadline = clock_monotonic_ms() + job->timeout_ms;
	int r = order_node(job, CLUSTER_REMOVE);
	char why[ERR_TEXT_MAX];

	if (r != KV_EUNKNOWN)
		return job->address == NULL
			       ? is_there_already(job, job->operand, "", r)
			       : r;
	snprintf(why, sizeof(why), "%s", err_text());
	while (r == KV_EUNKNOWN && clock_monotonic_ms() < deadline) {
		poll(NULL, 0, CLUSTER_AGAIN_MS);
		r = order_node(job, CLUSTER_REMOVE);
	}
	/* Only a leader's refusal tells that the first try had no effect. */
	return r == 0 || r == KV_ECONDITION
		       ? is_there_already(job, job->operand, "", r)
		       : err_set(KV_EUNKNOWN, "%s", why);
}

int cluster_remove(struct cluster_job *job, struct out *out)
{
	int r = order_removal(job);

	if (r == 0 && job->address == NULL)
		r = cluster_remove_local(job, job->operand);
	if (r == 0)
		buf_printf(&out->buf, "%s removed\n", job->operand);
	return r;
}

/* What a repair starts from. */
struct patient {
	char id[STATUS_ID_MAX]; /* "": it did not answer */
	bool is_learner;
};

static struct patient examine(const struct cluster_job *job)
{
	struct patient p = {0};
	struct cluster_status status;
	const struct node_status *node;
	const struct member *member;

	cluster_gather(job, &job->members, &status);
	node = status_find(&status, job->operand);
	member = members_find_name(&status.members, job->operand);
	if (node != NULL)
		memcpy(p.id, node->id, sizeof(p.id));
	p.is_learner = member != NULL && !member->voter;
	return p;
}

/* The leader has gone or changed while it had the node repaired. If the node
 * was erased by then, it is a learner, and the next leader goes on filling it;
 * else the order is given again. */
static int go_on_repairing(struct cluster_job *job, struct copy_wait *w,
			   const struct patient *before)
{
	struct cluster_status status;
	const struct node_status *node;
	struct member member;
	int r;

	for (;; poll(NULL, 0, CLUSTER_AGAIN_MS)) {
		cluster_gather(job, &job->members, &status);
		node = status_find(&status, job->operand);
		r = copy_wait_step(w, &status);
		if (r != 0)
			return r;
		if (status.quorum && node != NULL && node->state == NODE_UP &&
		    ask_others(job, job->operand, &member) == 0 && member.voter)
			break;
	}
	if (!health_awaits_repair(node->health) &&
	    (before->is_learner ||
	     (before->id[0] != '\0' && strcmp(node->id, before->id) != 0)))
		return 0;
	return order_node(job, CLUSTER_REPAIR);
}

int cluster_repair(struct cluster_job *job, struct out *out)
{
	struct copy_wait w = {.job = job, .name = job->operand};
	struct patient before = examine(job);
	int r = order_node(job, CLUSTER_REPAIR);

	while (r == KV_EUNKNOWN || r == KV_EUNREACHABLE)
		r = copy_wait_end(&w, go_on_repairing(job, &w, &before));
	/* Interrupted after the first half: what is left is to add it. */
	if (r == KV_ECONDITION &&
	    is_there_already(job, job->operand, "", r) == 0)
		r = order_add(job,
			      members_find_name(&job->members, job->operand));
	if (r == 0)
		r = cluster_await_node(job, job->operand);
	if (r == 0)
		buf_printf(&out->buf, "%s repaired\n", job->operand);
	return r;
}
