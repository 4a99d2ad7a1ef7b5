/*
 * cmd_topology.c - CLUSTER: a Raft cluster as a Redis Cluster of one shard,
 * whose master is the leader. By default, followers still forward commands.
 *
 * The leader answers SLOTS and SHARDS, by which clients route. So they wait for
 * an election like any other command. Clients take an error or a map without a
 * master for a broken cluster, and many do not ask again.
 */
#include "proto/resp/families.h"
#include "proto/resp/resp_conn.h"

#include <bsd/stdlib.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <xxhash.h>

#define SLOTS 16384

struct shard_node {
	char id[41];
	struct slice host;
	long port;
	uint64_t offset;
	bool online;
};

struct shard {
	struct resp_cluster_facts facts;
	struct shard_node nodes[MEMBERS_MAX + 1]; /* this node first */
	unsigned n, online;
	const struct shard_node *master; /* NULL: none is known */
};

static void add_node(struct shard *s, const char *address, uint64_t offset,
		     bool online)
{
	XXH128_hash_t hash = XXH3_128bits(address, strlen(address));
	const char *colon = strrchr(address, ':');
	struct shard_node *node = &s->nodes[s->n++];

	*node = (struct shard_node){
		.host = resp_address_host(address),
		.port = colon != NULL ? strtol(colon + 1, NULL, 10) : 0,
		.offset = offset,
		.online = online,
	};
	snprintf(node->id, sizeof(node->id), "%016" PRIx64 "%024" PRIx64,
		 hash.high64, hash.low64);
	s->online += online;
	if (strcmp(address, s->facts.leads ? s->facts.self : s->facts.leader) ==
	    0)
		s->master = node;
}

static bool is_enabled(struct call *c)
{
	if (!c->conn->shared->redis_cluster)
		resp_error(c->out,
			   "ERR This instance has cluster support disabled");
	return c->conn->shared->redis_cluster;
}

/* A call from a script has not been prepared. False: the error is written. */
static bool read_shard(struct call *c, struct shard *s)
{
	const struct resp_cluster_facts *f = &s->facts;

	if (!is_enabled(c))
		return false;
	*s = (struct shard){0};
	call_cluster(c, &s->facts);
	add_node(s, f->self, f->offset, true);
	/* A new leader has heard nobody yet, and clients forget the nodes that
	 * are not listed. */
	for (unsigned i = 0; i < f->nothers; i++)
		add_node(s, f->others[i].address, f->others[i].offset,
			 f->others[i].linked);
	return true;
}

/* The master must come first, and is this node. */
static void cmd_cluster_slots(struct call *c)
{
	struct shard s;

	if (!read_shard(c, &s))
		return;
	resp_array(c->out, 1);
	resp_array(c->out, 2 + s.online);
	resp_integer(c->out, 0);
	resp_integer(c->out, SLOTS - 1);
	for (const struct shard_node *n = s.nodes; n < s.nodes + s.n; n++) {
		if (!n->online)
			continue;
		resp_array(c->out, 4);
		resp_bulk(c->out, n->host);
		resp_integer(c->out, n->port);
		resp_bulk_str(c->out, n->id);
		resp_map(c->out, 0, c->resp3);
	}
}

static void write_text(struct call *c, const char *name, struct slice value)
{
	resp_bulk_str(c->out, name);
	resp_bulk(c->out, value);
}

static void write_number(struct call *c, const char *name, int64_t value)
{
	resp_bulk_str(c->out, name);
	resp_integer(c->out, value);
}

static void cmd_cluster_shards(struct call *c)
{
	struct shard s;

	if (!read_shard(c, &s))
		return;
	resp_array(c->out, 1);
	resp_map(c->out, 2, c->resp3);
	resp_bulk_str(c->out, "slots");
	resp_array(c->out, 2);
	resp_integer(c->out, 0);
	resp_integer(c->out, SLOTS - 1);
	resp_bulk_str(c->out, "nodes");
	resp_array(c->out, s.n);
	for (const struct shard_node *n = s.nodes; n < s.nodes + s.n; n++) {
		resp_map(c->out, 8, c->resp3);
		write_text(c, "id", slice_str(n->id));
		write_number(c, "port", n->port);
		write_number(c, "tls-port", n->port);
		write_text(c, "ip", n->host);
		write_text(c, "endpoint", n->host);
		write_text(c, "role",
			   slice_str(n == s.master ? "master" : "replica"));
		write_number(c, "replication-offset", (int64_t)n->offset);
		write_text(c, "health",
			   slice_str(n->online ? "online" : "fail"));
	}
}

/* Releases the text. */
static void reply_text(struct call *c, struct buf *text)
{
	if (buf_failed(text))
		resp_error(c->out, "OOM command not allowed: out of memory");
	else
		resp_text(c->out, buf_slice(text), c->resp3);
	buf_release(text);
}

static void cmd_cluster_nodes(struct call *c)
{
	struct buf text = {0};
	struct shard s;

	if (!read_shard(c, &s))
		return;
	for (const struct shard_node *n = s.nodes; n < s.nodes + s.n; n++) {
		bool leads = n == s.master;

		buf_printf(&text, "%s %.*s:%ld@%ld ", n->id, (int)n->host.len,
			   n->host.data, n->port, n->port);
		buf_printf(&text, "%s%s%s ", n == s.nodes ? "myself," : "",
			   leads ? "master" : "slave",
			   n->online ? "" : ",fail");
		buf_printf(&text, "%s 0 0 %" PRIu64 " %s",
			   leads || s.master == NULL ? "-" : s.master->id,
			   s.facts.term,
			   n->online ? "connected" : "disconnected");
		if (leads)
			buf_printf(&text, " 0-%d", SLOTS - 1);
		buf_append_char(&text, '\n');
	}
	reply_text(c, &text);
}

static void cmd_cluster_info(struct call *c)
{
	struct buf text = {0};
	struct shard s;
	int served;

	if (!read_shard(c, &s))
		return;
	served = s.master != NULL && s.master->online ? SLOTS : 0;
	buf_printf(&text,
		   "cluster_state:%s\r\n"
		   "cluster_slots_assigned:%d\r\n"
		   "cluster_slots_ok:%d\r\n"
		   "cluster_slots_pfail:0\r\n"
		   "cluster_slots_fail:%d\r\n"
		   "cluster_known_nodes:%u\r\n"
		   "cluster_size:1\r\n"
		   "cluster_current_epoch:%" PRIu64 "\r\n"
		   "cluster_my_epoch:%" PRIu64 "\r\n",
		   served != 0 ? "ok" : "fail", SLOTS, served, SLOTS - served,
		   s.n, s.facts.term, s.facts.term);
	reply_text(c, &text);
}

static void cmd_cluster_myid(struct call *c)
{
	struct shard s;

	if (!read_shard(c, &s))
		return;
	resp_bulk_str(c->out, s.nodes[0].id);
}

/* CRC-16/XMODEM of the hash tag. */
static unsigned key_slot(struct slice key)
{
	struct slice tag = key_tag(key);
	unsigned crc = 0;

	for (size_t i = 0; i < tag.len; i++) {
		crc ^= (unsigned)(unsigned char)tag.data[i] << 8;
		for (unsigned bit = 0; bit < 8; bit++)
			crc = (crc << 1 ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
	}
	return crc % SLOTS;
}

static void cmd_cluster_keyslot(struct call *c)
{
	if (c->argv[2].len > KV_KEY_MAX)
		resp_error(c->out, "ERR the key is too long");
	else
		resp_integer(c->out, key_slot(c->argv[2]));
}

/* A node without a leader cannot know the new one. But MOVED is the only reply
 * after which every cluster client asks for a new map, so it names one of the
 * silent members, if they are enough to have elected one. The choice is random,
 * because some may be dead. */
static const struct shard_node *guess_master(const struct shard *s)
{
	const struct shard_node *silent[MEMBERS_MAX];
	unsigned n = 0;

	for (unsigned i = 0; i < s->facts.nothers; i++)
		if (s->facts.others[i].silent)
			silent[n++] = &s->nodes[i + 1];
	return n >= s->facts.majority ? silent[arc4random_uniform(n)] : NULL;
}

/* Once its master is gone, Valkey GLIDE sends each command to a random node
 * until one replies MOVED. If they forwarded instead, WATCH and EXEC would use
 * different connections. Other clients ask for the new map, and may be
 * standalone ones, which cannot follow a redirection. Without --redirect, they
 * get one only if the command would fail here. */
bool call_is_redirected(struct call *c)
{
	const char *library = c->conn->lib_name;
	bool follows =
		c->conn->shared->redirects_all ||
		(library != NULL && strncasecmp(library, "glide", 5) == 0);
	bool stranded = c->conn->stranded || c->conn->shared->stranded;
	const struct shard_node *to = NULL;
	struct shard s;
	size_t key;

	if (!(follows || stranded) ||
	    (c->conn->readonly && c->command->flags & CMD_READ))
		return false;
	key = call_next_key(c, 0);
	if (key == 0 || c->argv[key].len > KV_KEY_MAX || !read_shard(c, &s) ||
	    s.facts.leads)
		return false;
	if (s.master == NULL && stranded)
		to = guess_master(&s);
	else if (follows && s.master != NULL && s.master->online)
		to = s.master;
	if (to != NULL)
		resp_error(c->out, "MOVED %u %.*s:%ld", key_slot(c->argv[key]),
			   (int)to->host.len, to->host.data, to->port);
	else if (follows && c->command->flags & CMD_WATCH)
		resp_error(c->out, "CLUSTERDOWN this node cannot reach a "
				   "leader; try again");
	else
		return false;
	return true;
}

#define AT_LEADER (CMD_LOADING | CMD_MAY_WRITE | CMD_NO_DATA)
#define VARIES "nondeterministic_output"
#define OPTION "needs --redis-cluster"
#define CLUSTER(name, run, arity, flags, since, tips, summary)    \
	KEYLESS("cluster|" name, run, arity, CMD_STALE | (flags), \
		GROUP_CLUSTER, since, tips, summary, OPTION,      \
		.prepare = is_enabled)

static const struct command cluster_subcommands[] = {
	CLUSTER("help", cmd_help, 2, CMD_LOCAL | CMD_LOADING, "5.0.0", "",
		"List the subcommands"),
	CLUSTER("info", cmd_cluster_info, 2, CMD_LOCAL, "3.0.0", VARIES,
		"Report whether this node has a leader"),
	CLUSTER("keyslot", cmd_cluster_keyslot, 3, CMD_LOCAL, "3.0.0", "",
		"Return the hash slot of a key"),
	CLUSTER("myid", cmd_cluster_myid, 2, CMD_LOCAL, "3.0.0", "",
		"Return this node's ID"),
	CLUSTER("nodes", cmd_cluster_nodes, 2, CMD_LOCAL, "3.0.0", VARIES,
		"List the nodes as this one sees them"),
	CLUSTER("shards", cmd_cluster_shards, 2, AT_LEADER, "7.0.0", VARIES,
		"Describe the one shard"),
	CLUSTER("slots", cmd_cluster_slots, 2, AT_LEADER, "3.0.0", VARIES,
		"List the leader and the followers that it reaches"),
	COMMANDS_END,
};

const struct command cluster_commands[] = {
	KEYLESS("asking", call_ok, 1, CMD_LOCAL | CMD_FAST | CMD_CONNECTION,
		GROUP_CLUSTER, "3.0.0", "",
		"Do nothing, since no slot migrates", OPTION,
		.prepare = is_enabled),
	CONTAINER("cluster", -2, GROUP_CLUSTER, "3.0.0", "Cluster topology",
		  cluster_subcommands,
		  "countkeysinslot failover getkeysinslot replicas"),
	COMMANDS_END,
};
