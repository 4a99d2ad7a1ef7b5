/*
 * cmd_sentinel.c - SENTINEL: every server answers as a Redis Sentinel that
 * monitors its own cluster. The leader is the master. A server without a leader
 * of its own kind (solo, masterless, Ceph) names itself.
 *
 * Without a reachable leader, each subcommand gives the answer that makes its
 * clients ask the next sentinel. redis-py skips a master that MASTERS flags as
 * down, but gives up on an error. node-redis skips an error from MASTER, but
 * keeps asking a sentinel that flags it as down. ioredis and Ruby's clients
 * skip a null from GET-MASTER-ADDR-BY-NAME.
 */
#include "proto/resp/families.h"
#include "proto/resp/resp_conn.h"

#include <stdcountof.h>
#include <stdio.h>

struct view {
	struct call *call;
	struct resp_cluster_facts cluster;
	const char *master; /* its address; NULL: none is reachable */
};

static const char *port_of(const char *address)
{
	const char *colon = strrchr(address, ':');

	return colon != NULL ? colon + 1 : "0";
}

static void find_own_address(struct view *v)
{
	const struct resp_conn *conn = v->call->conn;
	const struct resp_shared *shared = conn->shared;

	if (shared->host_ops != NULL)
		shared->host_ops->local_address(shared->host, conn->id,
						v->cluster.self,
						sizeof(v->cluster.self));
}

static void look(struct call *c, struct view *v)
{
	const struct resp_shared *shared = c->conn->shared;
	struct resp_cluster_facts *f = &v->cluster;

	v->call = c;
	c->conn->asks_sentinel = true;
	call_cluster(c, f);
	if (!f->clustered)
		find_own_address(v);
	else
		shared->host_ops->note_sentinel(shared->host);
	v->master = !f->clustered || f->leads ? f->self
		    : f->linked		      ? f->leader
					      : NULL;
}

static bool is_our_name(const struct call *c)
{
	return slice_eq(c->argv[2], slice_str(c->conn->shared->master_name));
}

/* False: the error has been written. */
static bool look_by_name(struct call *c, struct view *v)
{
	if (!is_our_name(c)) {
		resp_error(c->out, "ERR No such master with that name");
		return false;
	}
	look(c, v);
	return true;
}

static void field(struct call *c, const char *name, const char *value)
{
	resp_bulk_str(c->out, name);
	resp_bulk_str(c->out, value);
}

static void number_field(struct call *c, const char *name, uint64_t value)
{
	char text[24];

	snprintf(text, sizeof(text), "%llu", (unsigned long long)value);
	field(c, name, text);
}

/* The fields that every instance has; `more` others follow. */
static void write_instance(struct call *c, const char *name,
			   const char *address, const char *flags, size_t more)
{
	resp_map(c->out, 5 + more, c->resp3);
	field(c, "name", name);
	resp_bulk_str(c->out, "ip");
	resp_bulk(c->out, resp_address_host(address));
	field(c, "port", port_of(address));
	field(c, "runid", address);
	field(c, "flags", flags);
}

static void write_master(const struct view *v)
{
	const struct resp_cluster_facts *f = &v->cluster;
	struct call *c = v->call;

	write_instance(c, c->conn->shared->master_name,
		       v->master != NULL ? v->master : f->self,
		       v->master != NULL ? "master"
					 : "s_down,o_down,master,disconnected",
		       5);
	field(c, "role-reported", "master");
	number_field(c, "config-epoch", f->term);
	number_field(c, "num-slaves", f->nothers);
	number_field(c, "num-other-sentinels", f->nothers);
	number_field(c, "quorum", f->clustered ? f->majority : 1);
}

static void cmd_sentinel_masters(struct call *c)
{
	struct view v;

	look(c, &v);
	resp_array(c->out, 1);
	write_master(&v);
}

static void cmd_sentinel_master(struct call *c)
{
	struct view v;

	if (!look_by_name(c, &v))
		return;
	if (v.master != NULL)
		write_master(&v);
	else
		resp_error(c->out, "CLUSTERDOWN this node cannot reach a "
				   "leader; ask another node");
}

static void cmd_sentinel_address(struct call *c)
{
	struct view v;

	look(c, &v);
	if (v.master == NULL || !is_our_name(c)) {
		resp_null_array(c->out, c->resp3);
		return;
	}
	resp_array(c->out, 2);
	resp_bulk(c->out, resp_address_host(v.master));
	resp_bulk_str(c->out, port_of(v.master));
}

/* A Sentinel port lists only the other Sentinel ports. */
static void cmd_sentinel_sentinels(struct call *c)
{
	char other[MEMBER_ADDRESS_MAX + 8];
	unsigned n = 0;
	struct view v;

	if (!look_by_name(c, &v))
		return;
	for (unsigned i = 0; i < v.cluster.nothers; i++) {
		const char *address = v.cluster.others[i].address;
		unsigned port = v.cluster.others[i].sentinel_port;

		if (c->conn->is_sentinel && port == 0)
			continue;
		if (c->conn->is_sentinel) {
			snprintf(other, sizeof(other), "%.*s%u",
				 (int)(strlen(address) -
				       strlen(port_of(address))),
				 address, port);
			address = other;
		}
		write_instance(c, address, address,
			       v.cluster.others[i].online
				       ? "sentinel"
				       : "s_down,sentinel,disconnected",
			       0);
		n++;
	}
	call_insert_array(c, c->mark, n);
}

void sentinel_write_info(struct call *c, struct buf *out)
{
	struct view v;

	look(c, &v);
	buf_printf(out,
		   "sentinel_masters:1\r\n"
		   "master0:name=%s,status=%s,address=%s,slaves=%u,sentinels=%"
		   "u\r\n",
		   c->conn->shared->master_name,
		   v.master != NULL ? "ok" : "odown",
		   v.master != NULL ? v.master : v.cluster.self,
		   v.cluster.nothers, v.cluster.nothers + 1);
}

bool sentinel_has_command(const struct command *command)
{
	static const char *const names[] = {"auth",  "client", "command",
					    "hello", "info",   "ping",
					    "quit",  "role",   "sentinel"};

	for (size_t i = 0; i < countof(names); i++)
		if (strcmp(command->name, names[i]) == 0)
			return true;
	return command_subscribes(command);
}

static void write_replica(const struct view *v, const char *address,
			  bool online)
{
	struct call *c = v->call;

	write_instance(c, address, address,
		       online ? "slave" : "s_down,slave,disconnected", 4);
	field(c, "role-reported", "slave");
	field(c, "master-link-status", online ? "ok" : "err");
	resp_bulk_str(c->out, "master-host");
	resp_bulk(c->out, resp_address_host(v->master));
	field(c, "master-port", port_of(v->master));
}

static void cmd_sentinel_replicas(struct call *c)
{
	struct view v;

	if (!look_by_name(c, &v))
		return;
	resp_array(c->out, v.master != NULL ? v.cluster.nothers : 0);
	for (unsigned i = 0; v.master != NULL && i < v.cluster.nothers; i++) {
		const char *address = v.cluster.others[i].address;

		/* A follower lists itself in the leader's place. */
		if (strcmp(address, v.master) == 0)
			write_replica(&v, v.cluster.self, true);
		else
			write_replica(&v, address, v.cluster.others[i].online);
	}
}

static void append_address(struct buf *text, const char *address)
{
	buf_append_char(text, ' ');
	buf_append_slice(text, resp_address_host(address));
	buf_printf(text, " %s", port_of(address));
}

/* Those from which clients take addresses, or which make them reconnect. */
bool sentinel_owns_channel(struct slice channel)
{
	static const char *const names[] = {"+switch-master",
					    "+reset-master",
					    "+redirect-to-master",
					    "+slave",
					    "+convert-to-slave",
					    "+slave-reconf-done",
					    "+replica-reconf-done",
					    "+sentinel",
					    "+reboot",
					    "+sdown",
					    "-sdown",
					    "+odown",
					    "-odown",
					    "+failover-end"};

	for (size_t i = 0; i < countof(names); i++)
		if (slice_eq(channel, slice_str(names[i])))
			return true;
	return false;
}

static void announce(const struct resp_shared *shared, const char *channel,
		     const struct buf *text)
{
	if (buf_failed(text))
		return;
	channels_announce(resp_channels(shared), channel, buf_slice(text));
	channels_announce(shared->first->sentinel_channels, channel,
			  buf_slice(text));
}

/* node-redis does not listen to +switch-master, but to the +slave after it. */
void resp_announce_master(struct resp_shared *shared, const char *from,
			  const char *to)
{
	struct buf text = {0};

	buf_append_str(&text, shared->master_name);
	append_address(&text, from);
	append_address(&text, to);
	announce(shared, "+switch-master", &text);
	buf_clear(&text);
	buf_printf(&text, "slave %s", from);
	append_address(&text, from);
	buf_printf(&text, " @ %s", shared->master_name);
	append_address(&text, to);
	announce(shared, "+slave", &text);
	buf_release(&text);
}

/* Redis has these only in Sentinel mode. They are about the node that the
 * client is connected to, also in a transaction. */
#define SENTINEL(name, run, arity, summary)                               \
	KEYLESS("sentinel|" name, run, arity,                             \
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_CONNECTION | \
			CMD_LOCAL,                                        \
		GROUP_SENTINEL, "", "", summary, NULL)

static const struct command sentinel_subcommands[] = {
	SENTINEL("get-master-addr-by-name", cmd_sentinel_address, 3,
		 "Return the leader's address"),
	SENTINEL("help", cmd_help, 2, "List the subcommands"),
	SENTINEL("master", cmd_sentinel_master, 3, "Describe the leader"),
	SENTINEL("masters", cmd_sentinel_masters, 2,
		 "Describe the leader, in a list"),
	SENTINEL("replicas", cmd_sentinel_replicas, 3, "List the followers"),
	SENTINEL("sentinels", cmd_sentinel_sentinels, 3,
		 "List the other nodes"),
	SENTINEL("slaves", cmd_sentinel_replicas, 3,
		 "List the followers (the old name of REPLICAS)"),
	COMMANDS_END,
};

const struct command sentinel_commands[] = {
	CONTAINER("sentinel", -2, GROUP_SENTINEL, "", "Leader discovery",
		  sentinel_subcommands, ""),
	COMMANDS_END,
};
