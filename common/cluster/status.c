/*
 * status.c - see status.h: asking. status_print.c shows it.
 */
#include "cluster/status.h"

#include "base/cause.h"
#include "client/address.h"
#include "client/client.h"
#include "client/dial.h"
#include "client/identity.h"
#include "cluster/parallel.h"

#include <bsd/string.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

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
		{"repair_obstacle", offsetof(struct node_status, obstacle),
		 STATUS_OBSTACLE_MAX},
		{"reaches", offsetof(struct node_status, reaches),
		 STATUS_REACHES_MAX},
		{"program_version", offsetof(struct node_status, release),
		 STATUS_RELEASE_MAX},
		{"node_id", offsetof(struct node_status, id), STATUS_ID_MAX},
	};

	for (size_t i = 0; i < countof(texts); i++)
		if (strcmp(line->name, texts[i].name) == 0)
			take_text((char *)node + texts[i].offset, texts[i].size,
				  line->text);
}

static void take_line(struct node_status *node, const struct info_line *line)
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
		{"live_bytes", offsetof(struct node_status, live_bytes)},
		{"incoming_bytes",
		 offsetof(struct node_status, incoming_bytes)},
		{"sweep_writes", offsetof(struct node_status, swept)},
		{"keys", offsetof(struct node_status, keys)},
		{"keys_to_repair", offsetof(struct node_status, to_repair)},
		{"deleted_keys", offsetof(struct node_status, deleted)},
		{"certificate_ends", offsetof(struct node_status, expiry.own)},
		{"ca_certificate_ends",
		 offsetof(struct node_status, expiry.ca)},
	};

	for (size_t i = 0; i < countof(numbers); i++)
		if (strcmp(line->name, numbers[i].name) == 0)
			*(uint64_t *)(void *)((char *)node +
					      numbers[i].offset) =
				take_number(line->text);
	take_texts(node, line);
	if (strcmp(line->name, "clock_ahead_ms") == 0)
		take_clock(node, line->text);
	else if (strcmp(line->name, "quorum") == 0)
		node->quorum = take_number(line->text) != 0;
	else if (strcmp(line->name, "lock_leader") == 0)
		node->is_lock_leader =
			slice_eq(line->text, slice_str(node->name));
	else if (strcmp(line->name, "disk_stalled") == 0)
		node->disk_stalled = take_number(line->text) != 0;
}

static struct slice find_line(const struct reply *reply, const char *name)
{
	for (size_t i = 0; i < reply->ninfo; i++)
		if (strcmp(reply->info[i].name, name) == 0)
			return reply->info[i].text;
	return slice_str("");
}

static bool is_masterless(const struct reply *reply)
{
	return slice_eq(find_line(reply, "mode"), slice_str("masterless"));
}

static int ask_info(const char *address, unsigned timeout_ms, kv **db,
		    struct reply *reply)
{
	struct kv_options o = {.address = address, .timeout_ms = timeout_ms};
	struct request req = {.op = OP_INFO};
	int r = client_open_lazily(db, &o);

	if (r != 0)
		return r;
	client_be_patient(*db);
	return client_ask(*db, &req, reply);
}

bool status_is_refusal(int code)
{
	if (code == KV_EUNREACHABLE)
		return dial_take_tls_rejection();
	return code != KV_ETIMEOUT && code != KV_EUNAVAILABLE &&
	       code != KV_EUNKNOWN;
}

static bool is_tls(const char *address)
{
	return strncmp(address, ADDRESS_TLS, strlen(ADDRESS_TLS)) == 0;
}

bool status_switch_to_tls(int code, char *address, size_t size)
{
	size_t prefix = strlen(ADDRESS_TLS), len = strlen(address);

	if (code != KV_EPERM || err_cause() != CAUSE_NEEDS_TLS ||
	    is_tls(address) || len + prefix >= size)
		return false;
	memmove(address + prefix, address, len + 1);
	memcpy(address, ADDRESS_TLS, prefix);
	return true;
}

static void take_reply(struct cluster_status *status, struct node_status *node,
		       struct cluster_identity *known,
		       const struct reply *reply)
{
	char text[TLS_EXPIRY_TEXT_MAX];

	identity_read(known, reply);
	/* A node that waits to be added lists no members. */
	if (status->solo && !status->is_local && known->node[0] != '\0') {
		strlcpy(node->name, known->node, sizeof(node->name));
		status->solo = false;
	}
	for (size_t i = 0; i < reply->ninfo; i++)
		take_line(node, &reply->info[i]);
	node->health = known->health;
	node->masterless = is_masterless(reply);
	if (tls_check_expiry(node->expiry, text) == TLS_EXPIRED)
		status->expired = node;
	node->state = strcmp(known->node, status->solo ? "" : node->name) == 0
			      ? NODE_UP
			      : NODE_OTHER;
}

/* The question to one node. */
struct inquiry {
	struct node_status *node;
	unsigned timeout_ms; /* 0: it is over */
	kv *db;
	struct reply reply;
	int code;
	struct err_saved error;
};

static void inquire(void *arg, size_t i)
{
	struct inquiry *q = (struct inquiry *)arg + i;
	struct node_status *node = q->node;

	if (q->timeout_ms == 0)
		return;
	strlcpy(node->via, node->address, sizeof(node->via));
	do {
		kv_close(q->db);
		q->db = NULL;
		q->code = ask_info(node->via, q->timeout_ms, &q->db, &q->reply);
	} while (status_switch_to_tls(q->code, node->via, sizeof(node->via)));
	node->refuses = q->code != 0 && status_is_refusal(q->code);
	err_save(&q->error);
	q->timeout_ms = 0;
}

/* Also which members it knows; none if it does not say. */
static void end_inquiry(struct cluster_status *status, struct inquiry *q,
			struct cluster_identity *known)
{
	struct node_status *node = q->node;

	*known = (struct cluster_identity){0};
	if (q->code == 0) {
		take_reply(status, node, known, &q->reply);
	} else {
		err_restore(q->code, &q->error);
		node->via[0] = '\0';
		if (q->error.cause == CAUSE_CERT_EXPIRED)
			status->expired = node;
		node->state = q->code == KV_EUNREACHABLE && !node->refuses
				      ? NODE_DOWN
				      : NODE_SILENT;
		if (node->refuses || status->refusal[0] == '\0')
			strlcpy(status->refusal, q->error.text,
				sizeof(status->refusal));
	}
	kv_close(q->db);
}

/* In "n1=ok|n2=unreachable"; empty if the name is missing. */
static struct slice find_state(struct slice rest, const char *name)
{
	size_t len = strlen(name);

	while (rest.len > len) {
		const char *end = memchr(rest.data, '|', rest.len);
		size_t n = end != NULL ? (size_t)(end - rest.data) : rest.len;

		if (slice_has_prefix(rest, slice_str(name)) &&
		    rest.data[len] == '=')
			return slice_of(rest.data + len + 1, n - len - 1);
		rest = slice_from(rest, n + (end != NULL));
	}
	return slice_str("");
}

bool status_take_report(struct node_status *node, const struct reply *witness)
{
	struct slice state =
		find_state(find_line(witness, "member_states"), node->name);
	enum health_state health = health_from_name(
		find_state(find_line(witness, "member_codes"), node->name));
	struct cluster_identity known;
	const struct member *member;

	identity_read(&known, witness);
	member = members_find_name(&known.members, node->name);
	if (member == NULL || state.len == 0 || health == HEALTH_UNREACHABLE)
		return false;
	node->state = NODE_UP;
	node->reported = true;
	take_text(node->condition, sizeof(node->condition), state);
	node->health = health;
	node->quorum = health == HEALTH_OK;
	node->masterless = is_masterless(witness);
	if (node->masterless)
		return true;
	strlcpy(node->leader, known.leader, sizeof(node->leader));
	strlcpy(node->role,
		strcmp(known.leader, node->name) == 0 ? "leader"
		: member->voter			      ? "follower"
						      : "learner",
		sizeof(node->role));
	node->term = take_number(find_line(witness, "term"));
	node->committed = take_number(find_line(witness, "commit_index"));
	node->applied = node->quorum ? node->committed : 0;
	return true;
}

/* A lost packet must not make a node seem down. So one that the others report
 * to be up is asked once more. */
static void inquire_all(struct inquiry *all, unsigned n, unsigned timeout_ms)
{
	bool again = false;

	parallel_for(n, inquire, all);
	for (unsigned i = 0; i < n; i++) {
		struct node_status seen = *all[i].node;

		again |= all[i].code == KV_ETIMEOUT;
		for (unsigned k = 0; k < n && all[i].code != 0; k++)
			if (!seen.refuses && all[k].code == 0 &&
			    status_take_report(&seen, &all[k].reply)) {
				all[i].timeout_ms = timeout_ms;
				again = true;
			}
	}
	if (!again)
		return;
	parallel_for(n, inquire, all);
	/* By now the others may have noticed that it is gone. */
	for (unsigned i = 0; i < n; i++)
		all[i].timeout_ms = all[i].code == 0 ? timeout_ms : 0;
	parallel_for(n, inquire, all);
}

/* One that accepts a connection and then says nothing probably hangs, which the
 * witness may not know yet. */
static bool needs_witness(const struct node_status *node)
{
	return node->state == NODE_DOWN || node->refuses;
}

/* It is asked last, so that it knows of a node that has just died. */
static void ask_witness(struct cluster_status *status,
			struct cluster_identity *known, const char *entry,
			unsigned timeout_ms)
{
	struct reply reply;
	bool needed = false;
	kv *db = NULL;

	for (unsigned i = 0; i < status->n; i++)
		needed |= needs_witness(&status->nodes[i]);
	if (!needed || ask_info(entry, timeout_ms, &db, &reply) != 0) {
		kv_close(db);
		return;
	}
	take_text(status->witness, sizeof(status->witness),
		  find_line(&reply, "node"));
	for (unsigned i = 0; i < status->n; i++) {
		struct node_status *node = &status->nodes[i];

		if (!needs_witness(node))
			continue;
		if (strcmp(node->name, status->witness) == 0)
			take_reply(status, node, &known[i], &reply);
		else if (status_take_report(node, &reply))
			identity_read(&known[i], &reply);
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
		node->health = HEALTH_REMOVED;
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

static unsigned count_tolerated(const struct cluster_status *status)
{
	unsigned voters = 0, healthy = 0;

	for (unsigned i = 0; i < status->members.n; i++) {
		const struct member *m = &status->members.list[i];
		const struct node_status *node = status_find(status, m->name);

		voters += m->voter;
		healthy += m->voter && node != NULL && node->state == NODE_UP &&
			   node->quorum && node->health == HEALTH_OK;
	}
	return healthy > voters / 2 ? healthy - voters / 2 - 1 : 0;
}

/* The leader's word counts, unless there is none that this client can ask. */
static bool speaks_for_quorum(const struct cluster_status *status,
			      const struct node_status *node)
{
	const struct node_status *leader = status_find(status, node->leader);

	return node->quorum &&
	       (status->masterless || node->reported ||
		(leader != NULL && !status_has_figures(leader) &&
		 (leader->reported || leader->refuses)));
}

static void set_health(struct node_status *node, enum health_state health)
{
	node->health = health;
	strlcpy(node->condition, health_text(health), sizeof(node->condition));
}

/* A voter that was restored from before --survivor believes that it was left
 * out, because it has its old identity. */
static void mark_restored(struct cluster_status *status,
			  const struct cluster_identity *known, unsigned i)
{
	struct node_status *node = &status->nodes[i];

	for (unsigned k = 0; k < status->n && node->health == HEALTH_REMOVED;
	     k++) {
		const struct member *m =
			members_find_name(&known[k].members, node->name);

		if (status->nodes[k].state != NODE_UP ||
		    !status->nodes[k].quorum || m == NULL || !m->voter ||
		    (status->nodes[k].term <= node->term &&
		     !last_write_is_before(known[i].survivor,
					   known[k].survivor)))
			continue;
		node->has_newer_writes = last_write_is_lost(known[i].last_write,
							    known[i].survivor,
							    known[k].survivor);
		set_health(node, node->has_newer_writes ? HEALTH_NEWER
							: HEALTH_COPIED);
	}
}

static void summarise(struct cluster_status *status,
		      const struct cluster_identity *known)
{
	const struct node_status *leader = NULL;

	for (unsigned i = 0; i < status->n; i++) {
		struct node_status *node = &status->nodes[i];

		status->unknown += node->state != NODE_UP && node->refuses;
		if (node->state != NODE_UP)
			continue;
		status->up++;
		for (unsigned k = 0; k < i; k++)
			if (status->nodes[k].state == NODE_UP &&
			    identities_conflict(&known[k], &known[i])) {
				status->split[0] = &status->nodes[k];
				status->split[1] = node;
			}
		for (unsigned k = 0; k < status->n; k++)
			node->has_newer_writes |=
				identity_has_newer_writes(&known[i], &known[k]);
		mark_restored(status, known, i);
		if (node->has_newer_writes || node->health == HEALTH_NEWER)
			status->newer = node;
		status->masterless = status->masterless || node->masterless;
		if (status->solo) {
			strlcpy(node->role, "solo", sizeof(node->role));
			set_health(node, HEALTH_OK);
			status->quorum = node->quorum = true;
		}
		if (node->disk_stalled && node->health == HEALTH_OK)
			set_health(node, HEALTH_STALLED);
		/* One that was deposed may not know it yet. */
		if (strcmp(node->role, "leader") == 0 &&
		    (leader == NULL || node->term > leader->term)) {
			leader = node;
			status->members = known[i].members;
			status->quorum = node->quorum || node->reported;
		} else if (leader == NULL && speaks_for_quorum(status, node)) {
			status->members = known[i].members;
			status->quorum = true;
		}
	}
	status->leader = leader;
	if (status->members.n == 0)
		return;
	mark_strangers(status, &status->members);
	status->quorum =
		status->quorum && may_be_quorum(status, &status->members);
	status->tolerated = count_tolerated(status);
}

void status_gather_via(struct cluster_status *status,
		       const struct members *members, const struct local *local,
		       const char *entry, unsigned timeout_ms)
{
	struct cluster_identity known[MEMBERS_MAX];
	struct inquiry inquiries[MEMBERS_MAX];
	bool tls = false;

	*status = (struct cluster_status){
		.n = members->n,
		.is_local = local != NULL,
		.masterless = local != NULL && local->mode == LOCAL_MASTERLESS,
		.solo = local != NULL ? local->mode == LOCAL_SOLO
				      : members->n == 1 &&
						strcmp(members->list->name,
						       STATUS_NO_NAME) == 0,
	};
	for (unsigned i = 0; i < members->n; i++) {
		struct node_status *node = &status->nodes[i];

		strlcpy(node->name, members->list[i].name, sizeof(node->name));
		strlcpy(node->address, members->list[i].address,
			sizeof(node->address));
		inquiries[i] = (struct inquiry){node, .timeout_ms = timeout_ms};
	}
	inquire_all(inquiries, status->n, timeout_ms);
	for (unsigned i = 0; i < status->n; i++) {
		struct node_status *node = &status->nodes[i];

		end_inquiry(status, &inquiries[i], &known[i]);
		if (node->state == NODE_UP && local != NULL &&
		    local_pid(local, &members->list[i]) != (pid_t)node->pid)
			node->state = NODE_OTHER;
		tls |= is_tls(node->via);
	}
	for (unsigned i = 0; tls && i < status->n; i++)
		if (!is_tls(status->nodes[i].via))
			status->nodes[i].via[0] = '\0';
	if (entry != NULL &&
	    (strchr(entry, ',') == NULL ||
	     strncmp(entry, ADDRESS_UNIX, strlen(ADDRESS_UNIX)) == 0))
		ask_witness(status, known, entry, timeout_ms);
	summarise(status, known);
}

void status_gather(struct cluster_status *status, const struct members *members,
		   const struct local *local, unsigned timeout_ms)
{
	status_gather_via(status, members, local, NULL, timeout_ms);
}

bool status_is_node_dir(const char *dir)
{
	char raft[PATH_MAX], masterless[PATH_MAX];

	snprintf(raft, sizeof(raft), "%s/kv.raft", dir);
	snprintf(masterless, sizeof(masterless), "%s/members/kv.raft", dir);
	return access(raft, F_OK) == 0 || access(masterless, F_OK) == 0;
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
	if (r == 0 && found.members.n == 0 && found.node[0] != '\0')
		r = err_set(KV_ECONDITION,
			    "node '%s' is waiting to be added: name a member "
			    "of the cluster with -a",
			    found.node);
	if (r == 0 && found.members.n == 0)
		r = err_set(KV_ECONDITION,
			    "the server at '%s' is not a cluster node",
			    addresses);
	*members = found.members;
	return r;
}

static bool were_all_asked(const struct cluster_status *status,
			   const struct address_list *list)
{
	size_t asked = 0;

	for (size_t i = 0; i < list->count; i++)
		for (unsigned k = 0; k < status->n; k++)
			asked += status->nodes[k].state != NODE_OTHER &&
				 strcmp(status->nodes[k].address,
					list->items[i].text) == 0;
	return asked == list->count;
}

int status_newer_error(const char *address)
{
	return err_set(KV_EUNAVAILABLE,
		       "the node at '%s' may have writes that the survivor "
		       "lacks: keep its directory, and see \"A "
		       "majority is lost\" in kv-troubleshooting(7)",
		       address);
}

int status_check_addresses(const struct cluster_status *status,
			   const char *addresses, unsigned timeout_ms)
{
	struct cluster_identity first = {0}, other = {0};
	struct address_list list;
	const char *first_at = NULL, *solo_at = NULL;
	int r = address_list_parse(&list, addresses);
	bool asks;

	if (r != 0)
		return r;
	asks = list.count > 1 && !were_all_asked(status, &list);
	for (size_t i = 0; r == 0 && asks && i < list.count; i++) {
		if (ask_identity(list.items[i].text, timeout_ms, &other) != 0)
			continue;
		if (other.node[0] == '\0')
			solo_at = list.items[i].text;
		if (other.id == 0)
			continue;
		if (identities_conflict(&first, &other))
			r = identity_error(first_at, list.items[i].text);
		else if (identity_has_newer_writes(&other, &first))
			r = status_newer_error(list.items[i].text);
		else if (identity_has_newer_writes(&first, &other))
			r = status_newer_error(first_at);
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

bool status_copy(const struct cluster_status *status,
		 const struct node_status *node, uint64_t *done,
		 uint64_t *total)
{
	const struct member *m =
		members_find_name(&status->members, node->name);

	*done = node->live_bytes + node->incoming_bytes;
	*total = 0;
	for (unsigned i = 0; i < status->n; i++)
		if (&status->nodes[i] != node)
			*total = MAX(*total, status->nodes[i].live_bytes);
	return status_has_figures(node) && m != NULL && !m->voter;
}

const char *status_advice(const struct cluster_status *status)
{
	unsigned copied = 0, lost = 0, waiting = 0;
	bool has_entries = false;

	for (unsigned i = 0; i < status->n; i++) {
		const struct node_status *node = &status->nodes[i];
		bool is_empty = node->last == 0 && node->keys == 0;

		has_entries = has_entries || !is_empty;
		if (node->state != NODE_UP)
			continue;
		if (node->health == HEALTH_SUPERSEDED ||
		    node->health == HEALTH_CONTESTED)
			return "nodes have started without their data and "
			       "founded "
			       "a second cluster: stop them, mount the volumes "
			       "and "
			       "start them. See \"There are two clusters\" in "
			       "kv-troubleshooting(7)";
		copied += node->health == HEALTH_COPIED;
		lost += health_awaits_repair(node->health);
		/* Members of a new cluster wait too, but all are empty. */
		waiting += is_empty && node->health == HEALTH_WAITING;
	}
	if (status->leader != NULL || status->quorum)
		return NULL;
	if (copied > status->n / 2)
		return "a majority was copied or restored, so no node can "
		       "become leader or be repaired. If the copies were made "
		       "after the nodes last ran, stop all nodes and run "
		       "'kv-serve --moved -d DIR' for each. Otherwise "
		       "'kv-serve --survivor -d DIR' continues with one node's "
		       "data. Read kv-troubleshooting(7) first";
	if (has_entries && lost + waiting > status->n / 2)
		return "a majority has lost its data, so no node can become "
		       "leader or be repaired. If volumes are not mounted, "
		       "stop those nodes, mount the volumes and start them. "
		       "Otherwise 'kv-serve --survivor -d DIR' "
		       "continues with one node's data, and 'kv-serve "
		       "--last-write' shows whose is newest. Read "
		       "kv-troubleshooting(7) first";
	return NULL;
}
