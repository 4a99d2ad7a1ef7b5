/*
 * cmd_publish.c - PUBLISH and PUBSUB; see channels.h. For rights, the name of a
 * channel counts as a key. Channels belong to no database.
 */
#include "proto/resp/families.h"
#include "proto/resp/glob.h"
#include "proto/resp/resp_conn.h"

struct channels *resp_channels(const struct resp_shared *shared)
{
	return shared->first->channels;
}

static void cmd_publish(struct call *c)
{
	struct resp_shared *shared = c->conn->shared;
	struct slice channel = c->argv[1], text = c->argv[2];
	struct buf *batch = call_messages(c);

	if (c->txn->rights != NULL &&
	    !rights_allow(c->txn->rights, RIGHT_WRITE, channel)) {
		resp_error(c->out, NO_CHANNEL_RIGHT);
	} else if (sentinel_owns_channel(channel)) {
		resp_error(
			c->out,
			"ERR only the server publishes on Sentinel's channels");
	} else if (channel.len > CHANNEL_NAME_MAX) {
		resp_error(c->out, CHANNEL_TOO_LONG, CHANNEL_NAME_MAX);
	} else if (batch->len + channel.len + text.len > CHANNELS_BATCH_MAX) {
		resp_error(c->out,
			   "ERR message too large: a command or transaction "
			   "may publish %zu bytes",
			   CHANNELS_BATCH_MAX);
	} else {
		batch_append(batch, call_channel_kind(c), channel, text);
		if (buf_failed(batch))
			call_fail(c, txn_no_memory());
		resp_integer(c->out, (int64_t)channels_receivers(
					     resp_channels(shared),
					     call_channel_kind(c), channel));
	}
}

static bool can_spublish(struct call *c)
{
	if (capability_has(c->conn->shared->can, CAN_TYPES))
		return true;
	resp_error(c->out, "ERR SPUBLISH requires a solo server or a Raft "
			   "cluster; use PUBLISH");
	return false;
}

/* A call from a script has not been prepared. */
static void cmd_spublish(struct call *c)
{
	if (!c->nested || can_spublish(c))
		cmd_publish(c);
}

static bool may_see(const struct call *c, struct slice channel)
{
	return c->conn->rights == NULL ||
	       rights_allow(c->conn->rights, RIGHT_READ, channel);
}

struct listing {
	const struct call *call;
	size_t n;
};

static void list_channel(void *arg, struct slice channel)
{
	struct listing *l = arg;
	const struct call *c = l->call;

	if (!may_see(c, channel) ||
	    (c->argc == 3 && !glob_match(c->argv[2], channel, false)))
		return;
	resp_bulk(c->out, channel);
	l->n++;
}

static void cmd_pubsub_channels(struct call *c)
{
	struct listing l = {.call = c};
	struct buf head = {0};

	if (c->argc > 3) {
		resp_error(c->out,
			   "ERR unknown subcommand or wrong number of "
			   "arguments for '%s'. Try PUBSUB HELP.",
			   command_sub_name(c->command));
		return;
	}
	channels_each(resp_channels(c->conn->shared), call_channel_kind(c),
		      list_channel, &l);
	resp_array(&head, l.n);
	call_prepend(c, &head);
}

static void cmd_pubsub_numsub(struct call *c)
{
	const struct channels *ch = resp_channels(c->conn->shared);

	resp_array(c->out, 2 * (c->argc - 2));
	for (size_t i = 2; i < c->argc; i++) {
		resp_bulk(c->out, c->argv[i]);
		resp_integer(c->out, may_see(c, c->argv[i])
					     ? (int64_t)channels_subscribers(
						       ch, call_channel_kind(c),
						       c->argv[i])
					     : 0);
	}
}

static void cmd_pubsub_numpat(struct call *c)
{
	resp_integer(c->out,
		     (int64_t)channels_count(resp_channels(c->conn->shared),
					     TOPIC_PATTERN));
}

#define INSPECTS (CMD_PUBSUB | CMD_LOADING | CMD_STALE | CMD_LOCAL)
#define PUBLISHES                                                          \
	(CMD_PUBSUB | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_MAY_WRITE | \
	 CMD_NO_DATA)
#define SUBSCRIBES (INSPECTS | CMD_NOSCRIPT | CMD_IN_MULTI)
#define THIS_NODE "in a cluster, only this node's subscribers count"

static const struct command pubsub_subcommands[] = {
	KEYLESS("pubsub|channels", cmd_pubsub_channels, -2, INSPECTS,
		GROUP_PUBSUB, "2.8.0", "",
		"List the channels that have subscribers", THIS_NODE),
	KEYLESS("pubsub|help", cmd_help, 2, CMD_LOADING | CMD_STALE | CMD_LOCAL,
		GROUP_PUBSUB, "6.2.0", "", "List the subcommands", NULL),
	KEYLESS("pubsub|numpat", cmd_pubsub_numpat, 2, INSPECTS, GROUP_PUBSUB,
		"2.8.0", "", "Count the patterns that have subscribers",
		THIS_NODE),
	KEYLESS("pubsub|numsub", cmd_pubsub_numsub, -2, INSPECTS, GROUP_PUBSUB,
		"2.8.0", "", "Count the subscribers of channels", THIS_NODE),
	KEYLESS("pubsub|shardchannels", cmd_pubsub_channels, -2,
		INSPECTS | CMD_SHARDED, GROUP_PUBSUB, "7.0.0", "",
		"List the shard channels that have subscribers", THIS_NODE),
	KEYLESS("pubsub|shardnumsub", cmd_pubsub_numsub, -2,
		INSPECTS | CMD_SHARDED, GROUP_PUBSUB, "7.0.0", "",
		"Count the subscribers of shard channels", THIS_NODE),
	COMMANDS_END,
};

const struct command pubsub_commands[] = {
	KEYLESS("publish", cmd_publish, 3, PUBLISHES, GROUP_PUBSUB, "2.0.0", "",
		"Send a message to a channel's subscribers",
		"it counts the subscribers of this server and of a Raft "
		"leader"),
	CONTAINER("pubsub", -2, GROUP_PUBSUB, "2.8.0", "Subscriptions",
		  pubsub_subcommands, ""),
	KEYLESS("spublish", cmd_spublish, 3, PUBLISHES | CMD_SHARDED,
		GROUP_PUBSUB, "7.0.0", "",
		"Send a message to a shard channel's subscribers",
		"solo and Raft only; it counts as PUBLISH does",
		.prepare = can_spublish),
	KEYLESS("ssubscribe", cmd_subscribe, -2, SUBSCRIBES | CMD_SHARDED,
		GROUP_PUBSUB, "7.0.0", "", "Subscribe to shard channels",
		"not inside MULTI"),
	KEYLESS("sunsubscribe", cmd_unsubscribe, -1, SUBSCRIBES | CMD_SHARDED,
		GROUP_PUBSUB, "7.0.0", "", "Unsubscribe from shard channels",
		NULL),
	COMMANDS_END,
};
