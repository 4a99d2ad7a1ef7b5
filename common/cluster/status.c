/*
 * status.c - see status.h: asking. status_print.c shows it.
 */
#include "cluster/status.h"

#include "base/err.h"
#include "client/address.h"
#include "client/client.h"
#include "client/identity.h"

#include <bsd/string.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* For the other nodes, when the first that answers needs repair. */
#define SECOND_OPINION_MS 2000u

static void take_text(char *to, size_t size, struct slice text)
{
	size_t n = text.len < size ? text.len : size - 1;

	if (n != 0)
		memcpy(to, text.data, n);
	to[n] = '\0';
}

static uint64_t take_number(struct slice text)
{
	char digits[24];

	take_text(digits, sizeof(digits), text);
	return strtoull(digits, NULL, 10);
}

static void take_clock(struct node_status *node, struct slice text)
{
	char digits[24];

	take_text(digits, sizeof(digits), text);
	node->clock_ahead_ms = strtoll(digits, NULL, 10);
	node->has_clock = true;
}

static void take_texts(struct node_status *node, const struct info_line *line)
{
	static const struct {
		const char *name;
		size_t offset, size;
	} texts[] = {
		{"role", offsetof(struct node_status, role), STATUS_ROLE_MAX},
		{"leader", offsetof(struct node_status, leader),
		 MEMBER_NAME_MAX + 1},
		{"state", offsetof(struct node_status, condition),
		 STATUS_CONDITION_MAX},
		{"reaches", offsetof(struct node_status, reaches),
		 STATUS_REACHES_MAX},
		{"program_version", offsetof(struct node_status, release),
		 STATUS_RELEASE_MAX},
	};

	for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
		if (strcmp(line->name, texts[i].name) == 0)
			take_text((char *)node + texts[i].offset, texts[i].size,
				  line->text);
}

static void take_line(struct node_status *node, const struct info_line *line,
		      bool *is_node, bool *masterless)
{
	static const struct {
		const char *name;
		size_t offset;
	} numbers[] = {
		{"pid", offsetof(struct node_status, pid)},
		{"term", offsetof(struct node_status, term)},
		{"last_index", offsetof(struct node_status, last)},
		{"applied_index", offsetof(struct node_status, applied)},
		{"commit_index", offsetof(struct node_status, committed)},
		{"uptime_seconds",
		 offsetof(struct node_status, uptime_seconds)},
		{"disk_bytes", offsetof(struct node_status, disk_bytes)},
		{"keys", offsetof(struct node_status, keys)},
		{"keys_to_repair", offsetof(struct node_status, to_repair)},
		{"deleted_keys", offsetof(struct node_status, deleted)},
	};

	for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++)
		if (strcmp(line->name, numbers[i].name) == 0)
			*(uint64_t *)(void *)((char *)node +
					      numbers[i].offset) =
				take_number(line->text);
	take_texts(node, line);
	if (strcmp(line->name, "clock_ahead_ms") == 0)
		take_clock(node, line->text);
	else if (strcmp(line->name, "quorum") == 0)
		node->quorum = take_number(line->text) != 0;
	else if (strcmp(line->name, "disk_stalled") == 0)
		node->disk_stalled = take_number(line->text) != 0;
	else if (strcmp(line->name, "node") == 0)
		*is_node = slice_eq(line->text, slice_str(node->name));
	else if (strcmp(line->name, "mode") == 0 &&
		 slice_eq(line->text, slice_str("masterless")))
		*masterless = true;
}

static int ask_info(const char *address, unsigned timeout_ms, kv **db,
		    struct reply *reply)
{
	struct kv_options o = {.address = address, .timeout_ms = timeout_ms};
	struct request req = {.op = OP_INFO};
	int r = kv_open(db, &o);

	return r != 0 ? r : client_ask(*db, &req, reply);
}

/* Also which members it knows; none if it does not say. */
static void ask_node(struct node_status *node, unsigned timeout_ms, bool solo,
		     struct cluster_identity *known, bool *masterless)
{
	struct reply reply;
	bool is_node = solo; /* which has no name */
	kv *db = NULL;
	int r = ask_info(node->address, timeout_ms, &db, &reply);

	*known = (struct cluster_identity){0};
	if (r == 0) {
		for (size_t i = 0; i < reply.ninfo; i++)
			take_line(node, &reply.info[i], &is_node, masterless);
		identity_read(known, &reply);
		node->state = is_node ? NODE_UP : NODE_OTHER;
	} else {
		node->state = r == KV_EUNREACHABLE ? NODE_DOWN : NODE_SILENT;
	}
	kv_close(db);
}

/* One that was removed may not have heard of it. */
static void mark_strangers(struct cluster_status *status,
			   const struct members *members)
{
	for (unsigned i = 0; i < status->n; i++) {
		struct node_status *node = &status->nodes[i];

		if (node->state != NODE_UP ||
		    members_find_name(members, node->name) != NULL)
			continue;
		strlcpy(node->condition, "not a member of the cluster",
			sizeof(node->condition));
		status->strangers++;
	}
}

/* A node takes a while to notice that others are gone. One that is only
 * silent to us may well answer the others. */
static bool may_be_quorum(const struct cluster_status *status,
			  const struct members *members)
{
	unsigned voters = 0, there = 0;

	for (unsigned i = 0; i < members->n; i++) {
		const struct node_status *node =
			status_find(status, members->list[i].name);

		if (!members->list[i].voter)
			continue;
		voters++;
		there += node == NULL || node->state == NODE_UP ||
			 node->state == NODE_SILENT;
	}
	return there > voters / 2;
}

void status_gather(struct cluster_status *status, const struct members *members,
		   const struct local *local, unsigned timeout_ms)
{
	struct cluster_identity known[MEMBERS_MAX];
	struct members best = {0}; /* of whom to believe */
	const struct node_status *leader = NULL;

	*status = (struct cluster_status){
		.n = members->n,
		.masterless = local != NULL && local->mode == LOCAL_MASTERLESS,
		.solo = local != NULL ? local->mode == LOCAL_SOLO
				      : members->n == 1 &&
						strcmp(members->list->name,
						       STATUS_NO_NAME) == 0,
	};
	for (unsigned i = 0; i < members->n; i++) {
		struct node_status *node = &status->nodes[i];
		bool masterless = false;

		strlcpy(node->name, members->list[i].name, sizeof(node->name));
		strlcpy(node->address, members->list[i].address,
			sizeof(node->address));
		ask_node(node, timeout_ms, status->solo, &known[i],
			 &masterless);
		if (node->state == NODE_UP && local != NULL &&
		    local_pid(local, &members->list[i]) != (pid_t)node->pid)
			node->state = NODE_OTHER;
		if (node->state != NODE_UP)
			continue;
		status->up++;
		for (unsigned k = 0; k < i; k++)
			if (status->nodes[k].state == NODE_UP &&
			    identities_conflict(&known[k], &known[i])) {
				status->split[0] = &status->nodes[k];
				status->split[1] = node;
			}
		status->masterless = status->masterless || masterless;
		if (status->solo) {
			strlcpy(node->role, "solo", sizeof(node->role));
			strlcpy(node->condition, "ok", sizeof(node->condition));
			status->quorum = node->quorum = true;
		}
		if (node->disk_stalled && strcmp(node->condition, "ok") == 0)
			strlcpy(node->condition, "disk stalled",
				sizeof(node->condition));
		/* One that was deposed may not know it yet. */
		if (strcmp(node->role, "leader") == 0 &&
		    (leader == NULL || node->term > leader->term)) {
			leader = node;
			best = known[i].members;
			status->quorum = node->quorum;
		} else if (status->masterless && node->quorum) {
			best = known[i].members;
			status->quorum = true;
		}
	}
	status->leader = leader;
	if (best.n == 0)
		return;
	mark_strangers(status, &best);
	status->quorum = status->quorum && may_be_quorum(status, &best);
}

static int ask_identity(const char *addresses, unsigned timeout_ms,
			struct cluster_identity *identity)
{
	struct reply reply;
	kv *db = NULL;
	int r = ask_info(addresses, timeout_ms, &db, &reply);

	if (r == 0)
		identity_read(identity, &reply);
	kv_close(db);
	return r;
}

int status_members(const char *addresses, unsigned timeout_ms,
		   struct members *members)
{
	struct cluster_identity found = {0}, next = {0};
	int r = ask_identity(addresses, timeout_ms, &found);
	const char *rest = addresses;

	while (r == 0 && found.id == 0 && (rest = strchr(rest, ',')) != NULL &&
	       strncmp(addresses, ADDRESS_UNIX, strlen(ADDRESS_UNIX)) != 0 &&
	       ask_identity(++rest, MIN(timeout_ms, SECOND_OPINION_MS),
			    &next) == 0)
		if (next.id != 0)
			found = next;
	if (r == 0 && found.members.n == 0)
		r = err_set(KV_ECONDITION,
			    "the server at '%s' is not a cluster node",
			    addresses);
	*members = found.members;
	return r;
}

int status_check_addresses(const char *addresses, unsigned timeout_ms)
{
	struct cluster_identity first = {0}, other = {0};
	struct address_list list;
	const char *first_at = NULL, *solo_at = NULL;
	int r = address_list_parse(&list, addresses);

	if (r != 0)
		return r;
	for (size_t i = 0; r == 0 && list.count > 1 && i < list.count; i++) {
		if (ask_identity(list.items[i].text, timeout_ms, &other) != 0)
			continue;
		if (other.node[0] == '\0')
			solo_at = list.items[i].text;
		if (other.id == 0)
			continue;
		if (identities_conflict(&first, &other))
			r = identity_error(first_at, list.items[i].text);
		if (first.id == 0 || strcmp(other.leader, other.node) == 0) {
			first = other;
			first_at = list.items[i].text;
		}
	}
	if (r == 0 && first_at != NULL && solo_at != NULL)
		r = err_set(KV_EUNAVAILABLE,
			    "'%s' is not a node of the cluster at '%s': "
			    "correct the address list",
			    solo_at, first_at);
	address_list_release(&list);
	return r;
}

const struct node_status *status_find(const struct cluster_status *status,
				      const char *name)
{
	for (unsigned i = 0; i < status->n; i++)
		if (strcmp(status->nodes[i].name, name) == 0)
			return &status->nodes[i];
	return NULL;
}

uint64_t status_lag(const struct cluster_status *status,
		    const struct node_status *node)
{
	uint64_t end = status->leader != NULL ? status->leader->committed
					      : node->committed;

	if (status->masterless)
		return node->to_repair;
	return end > node->applied ? end - node->applied : 0;
}

static bool says(const struct node_status *node, const char *what)
{
	return node->state == NODE_UP && strstr(node->condition, what) != NULL;
}

const char *status_advice(const struct cluster_status *status)
{
	unsigned copied = 0, lost = 0, waiting = 0;
	bool has_entries = false;

	for (unsigned i = 0; i < status->n; i++) {
		const struct node_status *node = &status->nodes[i];

		copied += says(node, "was copied");
		lost += says(node, "to be repaired");
		/* Members of a new cluster wait too, but all are empty. */
		waiting += says(node, "waiting for the other members");
		has_entries = has_entries || node->last != 0 || node->keys != 0;
	}
	if (status->leader != NULL || status->quorum)
		return NULL;
	if (copied > status->n / 2)
		return "a majority was copied or restored, so no node can "
		       "become leader or be repaired. If the copies were made "
		       "after the nodes last ran, stop all nodes and run "
		       "'kv-serve --moved -d DIR' for each. Otherwise "
		       "'kv-serve --survivor -d DIR' continues with one node's "
		       "data. Read FAILURES in kv-admin(7) first";
	if (has_entries && lost + waiting > status->n / 2)
		return "a majority has lost its data, so no node can become "
		       "leader or be repaired. 'kv-serve --survivor -d DIR' "
		       "continues with one node's data. Read FAILURES in "
		       "kv-admin(7) first";
	return NULL;
}
