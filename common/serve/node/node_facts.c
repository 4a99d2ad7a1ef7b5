/*
 * node_facts.c - what a node reports to clients about its cluster; see node.h.
 */
#include "serve/node/node_impl.h"

#include "coord/health.h"
#include "store/store.h"

#include <stdio.h>

static unsigned majority(const struct members *members)
{
	unsigned voters = 0;

	for (unsigned i = 0; i < members->n; i++)
		voters += members->list[i].voter;
	return voters / 2 + 1;
}

static bool is_linked(struct node *node, const struct member *m)
{
	struct peer_link *link = node_find_link(node, m->name);

	return link != NULL && peer_link_is_up(link) &&
	       !node_is_cut(node, m->name);
}

static void list_others(struct node *node, const struct members *members,
			const struct raft_status *status,
			struct resp_cluster_facts *facts)
{
	for (unsigned i = 0; i < status->npeers; i++) {
		const struct raft_peer_status *peer = &status->peers[i];
		const struct member *m = members_find(members, peer->id);

		if (m == NULL || peer->id == status->id ||
		    facts->nothers == MEMBERS_MAX)
			continue;
		snprintf(facts->others[facts->nothers].address,
			 sizeof(facts->others[0].address), "%s", m->address);
		facts->others[facts->nothers].offset = peer->match;
		facts->others[facts->nothers].online =
			peer->active && is_linked(node, m);
		facts->connected += facts->others[facts->nothers].online;
		facts->others[facts->nothers].linked = is_linked(node, m);
		facts->others[facts->nothers].sentinel_port =
			notices_sentinel_port(&node->notices, m->id);
		facts->nothers++;
	}
}

/* A follower knows only whether it has a link to them. */
static void list_linked(struct node *node, const struct members *members,
			struct resp_cluster_facts *facts)
{
	for (unsigned i = 0; i < members->n; i++) {
		const struct member *m = &members->list[i];

		if (strcmp(m->name, node->name) == 0)
			continue;
		snprintf(facts->others[facts->nothers].address,
			 sizeof(facts->others[0].address), "%s", m->address);
		facts->others[facts->nothers].linked = is_linked(node, m);
		facts->others[facts->nothers].sentinel_port =
			notices_sentinel_port(&node->notices, m->id);
		facts->others[facts->nothers].silent =
			node_is_cut(node, m->name) ||
			!node_has_heard(node, m->name,
					(uint64_t)2 * HEALTH_INTERVAL_MS);
		facts->others[facts->nothers++].online = is_linked(node, m);
	}
}

void node_facts(struct node *node, struct resp_cluster_facts *facts)
{
	struct raft_status status;
	const struct members *members = replica_status(node->replica, &status);
	const struct member *self = members_find(members, status.id), *leader;

	*facts = (struct resp_cluster_facts){
		.clustered = true,
		.leads = status.role == RAFT_LEADER,
		.offset = status.commit,
		.majority = majority(members),
		.term = status.term,
	};
	snprintf(facts->self, sizeof(facts->self), "%s",
		 self != NULL ? self->address : node->address);
	if (node->masterless) {
		/* Who looks for a master may take any node. */
		facts->leads = true;
		facts->offset = store_appended(node->host.hub->store);
		for (unsigned i = 0; i < members->n; i++)
			facts->connected += is_linked(node, &members->list[i]);
		return;
	}
	if (facts->leads) {
		if (node->host.hub->store != NULL)
			facts->appended = store_appended(node->host.hub->store);
		list_others(node, members, &status, facts);
		return;
	}
	list_linked(node, members, facts);
	leader = members_find(members, status.leader);
	if (leader == NULL)
		return;
	snprintf(facts->leader, sizeof(facts->leader), "%s", leader->address);
	facts->linked = is_linked(node, leader);
	facts->connected = facts->linked ? facts->majority - 1 : 0;
	facts->synced = facts->linked && node_check_copy(node) == 0;
}

uint64_t node_cluster_id(const struct node *node)
{
	return primary_cluster_id(node->primary);
}

bool node_has_sentinels(const struct node *node)
{
	return node->notices.has_sentinels && !node->masterless;
}

bool node_is_leader(const struct node *node)
{
	struct raft_status status;

	(void)replica_status(primary_replica(node->primary), &status);
	return status.role == RAFT_LEADER;
}

bool node_is_led(const struct node *node)
{
	struct raft_status status;

	(void)replica_status(node->replica, &status);
	return status.role == RAFT_LEADER || status.leader != 0;
}

bool node_is_healing(const struct node *node)
{
	return primary_is_healing(node->primary);
}

bool node_is_lost(const struct node *node)
{
	return primary_is_lost(node->primary) ||
	       primary_is_contested(node->primary);
}

int node_check_copy(const struct node *node)
{
	return primary_check_copy(node->primary);
}

bool node_knows_commit(const struct node *node, uint64_t *index)
{
	return primary_knows_commit(node->primary, index);
}

bool node_has_removed(const struct node *node, const char *name)
{
	return primary_has_removed(node->primary, name);
}
