/*
 * kv-stat_poll.c - finds the nodes and asks them; see kv-stat_parts.h.
 */
#include "kv-stat_parts.h"

#include "base/clock.h"
#include "client/dial.h"
#include "client/identity.h"
#include "client/open.h"
#include "cluster/parallel.h"
#include "cluster/status.h"
#include "fs/ballast.h"
#include "fs/flags.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

/* For each of several nodes, unless the user has chosen one. TCP repeats a lost
 * SYN after a second. */
#define NODE_TIMEOUT_MS 1400u

struct slice line_text(const struct reply *reply, const char *name)
{
	for (size_t i = 0; i < reply->ninfo; i++)
		if (strcmp(reply->info[i].name, name) == 0)
			return reply->info[i].text;
	return slice_str("");
}

uint64_t line_number(const struct reply *reply, const char *name)
{
	struct slice text = line_text(reply, name);
	char digits[24];

	snprintf(digits, sizeof(digits), "%.*s", (int)text.len, text.data);
	return strtoull(digits, NULL, 10);
}

static void sample_release(struct sample *s)
{
	arena_release(&s->memory);
	*s = (struct sample){0};
}

static void node_release(struct node *node)
{
	kv_close(node->db);
	sample_release(&node->now);
	sample_release(&node->before);
}

static int ask(struct node *node, bool timings, struct reply *kept)
{
	const struct request req = {.op = OP_INFO, .wants_timings = timings};
	struct reply got, reply;
	int r = client_ask(node->db, &req, &got);

	if (r != 0)
		return r;
	if (!reply_clone(&reply, &got, &node->now.memory))
		return err_set(KV_ENOMEM, "out of memory");
	/* A server's own names are static, so they were not copied. */
	for (size_t i = 0; i < reply.ninfo; i++) {
		size_t size = strlen(got.info[i].name) + 1;
		char *name = arena_alloc(&node->now.memory, size, 1);

		if (name == NULL)
			return err_set(KV_ENOMEM, "out of memory");
		reply.info[i].name = memcpy(name, got.info[i].name, size);
	}
	*kept = reply;
	return 0;
}

/* A store that is opened for reading knows neither its search index nor its
 * spare files. */
static int measure_directory(struct sample *s, const char *path)
{
	const struct dirent *entry;
	struct stat st;
	DIR *dir;
	int error;

	dir = opendir(path);
	if (dir == NULL)
		return err_sys(errno, "cannot read '%s'", path);
	s->disk_bytes = 0;
	for (errno = 0; (entry = readdir(dir)) != NULL; errno = 0) {
		if (ballast_owns_file(entry->d_name))
			continue;
		/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions) */
		if (fstatat(dirfd(dir), entry->d_name, &st, 0) == 0)
			s->disk_bytes +=
				S_ISREG(st.st_mode)
					? (uint64_t)MIN(st.st_size,
							st.st_blocks *
								S_BLKSIZE)
					: 0;
		else if (errno != ENOENT)
			break;
	}
	error = errno;
	closedir(dir);
	return error != 0 ? err_sys(error, "cannot read '%s'", path) : 0;
}

static bool is_entry(const struct nodes *nodes, const struct node *node)
{
	return node->name[0] != '\0' &&
	       strcmp(node->name, nodes->entry_name) == 0;
}

static int connect_to(const struct nodes *nodes, struct node *node)
{
	struct kv_options where = nodes->where;
	int r;

	if (node->address[0] != '\0') {
		where.address =
			is_entry(nodes, node) ? nodes->entry : node->address;
		where.dir = NULL;
		if (where.timeout_ms == 0)
			where.timeout_ms = NODE_TIMEOUT_MS;
	}
	r = node->db != NULL ? 0 : client_open_lazily(&node->db, &where);
	if (r == 0 && nodes->where.timeout_ms == 0)
		client_be_patient(node->db);
	return r;
}

static int poll_once(const struct nodes *nodes, struct node *node)
{
	struct sample *now = &node->now, *before = &node->before;
	const char *dir = open_named_dir(&nodes->where);
	int r = connect_to(nodes, node);

	sample_release(before);
	*before = *now;
	*now = (struct sample){.at_ms = clock_monotonic_ms()};
	if (r == 0)
		r = ask(node, false, &now->info);
	now->disk_bytes = line_number(&now->info, "disk_bytes") +
			  line_number(&now->info, "search_disk_bytes");
	/* Readers make search files that an on-demand server does not know. */
	if (r == 0 && dir != NULL &&
	    (client_is_embedded(node->db) || dir_has_flag(dir, DIR_ON_DEMAND)))
		r = measure_directory(now, dir);
	/* A member is polled again by name. */
	if (r == 0 && !client_is_embedded(node->db) &&
	    (node->name[0] != '\0' ||
	     line_text(&now->info, "members").len == 0))
		(void)ask(node, true, &now->timings);
	if (r != 0 || client_is_embedded(node->db)) {
		kv_close(node->db);
		node->db = NULL;
	}
	node->error = (struct err_saved){0};
	if (r != 0)
		err_save(&node->error);
	/* The address of a member was not the user's choice. */
	if (node->name[0] != '\0')
		dial_drop_advice(&node->error);
	if (line_number(&now->info, "pid") !=
		    line_number(&before->info, "pid") ||
	    line_number(&now->info, "uptime_seconds") <
		    line_number(&before->info, "uptime_seconds"))
		sample_release(before);
	return r;
}

/* The nodes from `first` on, which are polled at the same time. */
struct round {
	struct nodes *nodes;
	size_t first;
	char errors[NODES_MAX][ERR_TEXT_MAX];
};

static void poll_node(void *arg, size_t i)
{
	struct round *round = arg;
	struct node *node = &round->nodes->list[round->first + i];
	int r = poll_once(round->nodes, node);

	if (node->name[0] != '\0' &&
	    status_switch_to_tls(r, node->address, sizeof(node->address)))
		r = poll_once(round->nodes, node);
	node->code = r;
	node->refuses = r != 0 && status_is_refusal(r);
	snprintf(round->errors[i], ERR_TEXT_MAX, "%s", err_text());
}

/* The last error, where KV_EPERM goes before others; or 0. */
static int poll_nodes(struct nodes *nodes, size_t first)
{
	struct round round = {nodes, .first = first};
	size_t worst = 0;
	int r = 0;

	parallel_for(nodes->n - first, poll_node, &round);
	for (size_t i = 0; first + i < nodes->n; i++) {
		struct node *node = &nodes->list[first + i];
		struct slice name = line_text(&node->now.info, "node");

		if (node->name[0] == '\0' && nodes->entry != NULL)
			snprintf(nodes->entry_name, sizeof(nodes->entry_name),
				 "%.*s", (int)name.len, name.data);
		/* A proxy may lead to another node each time. */
		if (node->code == 0 && is_entry(nodes, node) &&
		    !slice_eq(name, slice_str(node->name))) {
			nodes->entry_name[0] = '\0';
			node_release(node);
			node->db = NULL;
			poll_node(&round, i);
		}
		if (node->code != 0 && r != KV_EPERM) {
			r = node->code;
			worst = i;
		}
	}
	return r != 0 ? err_set(r, "%s", round.errors[worst]) : 0;
}

static struct node *add_node(struct nodes *nodes, const char *address)
{
	struct node *node = &nodes->list[nodes->n++];

	*node = (struct node){0};
	snprintf(node->address, sizeof(node->address), "%s%s",
		 nodes->tls ? "tls:" : "", address);
	return node;
}

/* Each address of a list is a node; "tls:" stands before the first. */
static int add_addresses(struct nodes *nodes)
{
	char *list = NULL, *rest, *word;
	int r = open_find_server(&nodes->where, &list);

	if (r == KV_EUSAGE || r == KV_ENOMEM)
		return r;
	nodes->tls = list != NULL && strncmp(list, "tls:", 4) == 0;
	if (list == NULL || strncmp(list, "unix:", 5) == 0 ||
	    strchr(list, ',') == NULL) {
		nodes->list[nodes->n++] = (struct node){0};
		nodes->entry = list;
		return 0;
	}
	for (rest = list; (word = strsep(&rest, ",")) && nodes->n < NODES_MAX;)
		add_node(nodes, word + (strncmp(word, "tls:", 4) ? 0 : 4));
	free(list);
	return word != NULL
		       ? err_set(KV_EUSAGE, "at most %u addresses", NODES_MAX)
		       : 0;
}

/* The leader knows best, and a removed node may not know. */
static struct slice find_members(const struct nodes *nodes)
{
	struct slice members = {0};

	for (size_t i = 0; i < nodes->n; i++) {
		const struct reply *info = &nodes->list[i].now.info;

		if (members.len == 0 ||
		    slice_eq(line_text(info, "role"), slice_str("leader")))
			members = line_text(info, "members");
	}
	return members;
}

/* Moves the connection that a member's address already has out of the list. */
static kv *take_connection(struct nodes *nodes, const struct member *m)
{
	for (struct node *n = nodes->list; n < nodes->list + nodes->n; n++) {
		kv *db = n->db;

		if (n->name[0] == '\0' && n->address[0] != '\0' &&
		    strcmp(n->address + (nodes->tls ? 4 : 0), m->address) ==
			    0) {
			n->db = NULL;
			return db;
		}
	}
	return NULL;
}

/* KV_EPERM: a new member has refused the user, and no node can report on it. */
static int follow_members(struct nodes *nodes)
{
	struct slice text = find_members(nodes);
	struct members members;
	kv *connections[MEMBERS_MAX] = {0};
	size_t kept = 0;
	bool has_witness = false;

	if (text.len == 0 || members_parse_text(&members, text) != 0)
		return 0;
	/* A node that was removed, or is not added yet, is still of interest.
	 */
	if (nodes->entry_name[0] != '\0' && members.n < MEMBERS_MAX &&
	    members_find_name(&members, nodes->entry_name) == NULL) {
		struct member *m = &members.list[members.n++];

		memcpy(m->name, nodes->entry_name, sizeof(m->name));
		snprintf(m->address, sizeof(m->address), "%s", nodes->entry);
	}
	for (size_t i = 0; nodes->entry != NULL && i < nodes->n; i++)
		has_witness |=
			line_text(&nodes->list[i].now.info, "member_states")
				.len != 0;
	for (unsigned i = 0; i < members.n; i++)
		connections[i] = take_connection(nodes, &members.list[i]);
	for (size_t i = 0; i < nodes->n; i++)
		if (members_find_name(&members, nodes->list[i].name) != NULL)
			nodes->list[kept++] = nodes->list[i];
		else
			node_release(&nodes->list[i]);
	nodes->n = kept;
	for (unsigned i = 0; i < members.n; i++) {
		const struct member *m = &members.list[i];
		struct node *node;
		size_t at = 0;

		while (at < kept && strcmp(nodes->list[at].name, m->name) != 0)
			at++;
		if (at < kept)
			continue;
		node = add_node(nodes, m->address);
		node->db = connections[i];
		memcpy(node->name, m->name, sizeof(node->name));
	}
	return poll_nodes(nodes, kept) == KV_EPERM && !has_witness ? KV_EPERM
								   : 0;
}

static int check_one_cluster(const struct nodes *nodes)
{
	struct cluster_identity a, b;

	for (size_t i = 1; i < nodes->n; i++) {
		identity_read(&b, &nodes->list[i].now.info);
		for (size_t k = 0; k < i; k++) {
			identity_read(&a, &nodes->list[k].now.info);
			if (identities_conflict(&a, &b))
				return identity_error(nodes->list[k].address,
						      nodes->list[i].address);
		}
	}
	return 0;
}

int nodes_poll(struct nodes *nodes)
{
	int r = nodes->n == 0 ? add_addresses(nodes) : 0;
	bool any = false;

	if (r != 0)
		return r;
	r = poll_nodes(nodes, 0);
	for (size_t i = 0; i < nodes->n; i++)
		any |= nodes->list[i].code == 0;
	if (any)
		r = check_one_cluster(nodes);
	if (r == 0)
		r = follow_members(nodes);
	return r == 0 ? check_one_cluster(nodes) : r;
}

void nodes_release(struct nodes *nodes)
{
	while (nodes->n != 0)
		node_release(&nodes->list[--nodes->n]);
	free(nodes->entry);
}
