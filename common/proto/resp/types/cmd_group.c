/*
 * cmd_group.c - consumer groups: the table, and XGROUP.
 */
#include "proto/resp/types/cmd_group.h"

#include "proto/resp/families.h"
#include "proto/resp/resp_conn.h"
#include "txn/database.h"

#include <xxhash.h>

#include <sys/param.h>

#define SHOWN(word) (int)MIN((word).len, GROUP_NAME_MAX), (word).data

bool group_open(struct group_call *g, struct call *c, struct slice key,
		struct slice name, bool *found)
{
	g->call = c;
	g->group = (struct group_record){.kind = KIND_GROUP, .group = name};
	*found = call_open(c, &g->stream, key, TYPE_STREAM) &&
		 group_get(&g->stream, &g->group);
	return c->txn->failed == 0;
}

static struct slice key_of(const struct group_call *g)
{
	struct slice key;

	(void)key_database(g->stream.key, &key);
	return key;
}

void group_refuse_key_or_name(const struct group_call *g, const char *suffix)
{
	resp_error(g->call->out,
		   "NOGROUP No such key '%.*s' or consumer group '%.*s'%s",
		   SHOWN(key_of(g)), SHOWN(g->group.group), suffix);
}

void group_refuse_name(const struct group_call *g)
{
	resp_error(g->call->out,
		   "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
		   SHOWN(g->group.group), SHOWN(key_of(g)));
}

bool group_open_existing(struct group_call *g, struct call *c)
{
	bool found;

	if (group_open(g, c, c->argv[1], c->argv[2], &found) && !found)
		group_refuse_key_or_name(g, "");
	return found;
}

/* A record has only the time when its consumer was last seen. For consumers
 * that got nothing then, a table in memory has their last delivery. Without an
 * entry, as after a restart, the two times count as equal. */
#define IDLE_CONSUMERS 16384u

struct idle_consumer {
	uint64_t hash, seen_ms;
	int64_t active_ms;
};

static uint64_t consumer_hash(const struct group_call *g,
			      const struct group_record *r)
{
	uint64_t hash = XXH64(g->stream.key.data, g->stream.key.len, 0);

	hash = XXH64(r->group.data, r->group.len, hash);
	return XXH64(r->consumer.data, r->consumer.len, hash);
}

int64_t group_active_ms(const struct group_call *g,
			const struct group_record *r)
{
	const struct idle_consumer *table = g->call->conn->shared->first->idle;
	uint64_t hash = consumer_hash(g, r), i = hash % IDLE_CONSUMERS;

	return table != NULL && table[i].hash == hash &&
			       table[i].seen_ms == r->time_ms
		       ? table[i].active_ms
		       : (int64_t)r->time_ms;
}

static void note_active(const struct group_call *g,
			const struct group_record *r, int64_t active_ms)
{
	struct resp_shared *server = g->call->conn->shared->first;
	uint64_t hash = consumer_hash(g, r);

	if (active_ms == group_active_ms(g, r))
		return;
	if (server->idle == NULL)
		server->idle = calloc(IDLE_CONSUMERS, sizeof(*server->idle));
	if (server->idle != NULL)
		server->idle[hash % IDLE_CONSUMERS] =
			(struct idle_consumer){hash, r->time_ms, active_ms};
}

void group_see(struct group_call *g, struct slice consumer, bool is_active)
{
	struct group_record r =
		group_item(g, KIND_CONSUMER, consumer, STREAM_ID_MIN);
	bool is_new = !group_get(&g->stream, &r);
	int64_t active_ms = is_new ? -1 : group_active_ms(g, &r);

	r.time_ms = txn_now(g->call->txn);
	note_active(g, &r, is_active ? (int64_t)r.time_ms : active_ms);
	group_put(&g->stream, &r);
	if (is_new && g->call->txn->failed == 0)
		call_event(g->call, EVENT_STREAM, "xgroup-createconsumer",
			   g->stream.key);
}

/* ---- XGROUP ---- */

struct options {
	bool makes_stream;
	int64_t entries_read;
};

static bool read_options(struct call *c, bool creates, struct options *o)
{
	*o = (struct options){.entries_read = ENTRIES_READ_UNKNOWN};
	for (size_t i = 5; i < c->argc; i++) {
		if (creates && word_is(c->argv[i], "mkstream")) {
			o->makes_stream = true;
		} else if (!word_is(c->argv[i], "entriesread") ||
			   ++i == c->argc) {
			resp_error(c->out,
				   "ERR unknown subcommand or wrong number of "
				   "arguments for '%.*s'. Try XGROUP HELP.",
				   SHOWN(c->argv[1]));
			return false;
		} else if (!call_int(c, i, &o->entries_read)) {
			return false;
		} else if (o->entries_read < ENTRIES_READ_UNKNOWN) {
			resp_error(c->out, "ERR value for ENTRIESREAD must be "
					   "positive or -1");
			return false;
		}
	}
	return true;
}

static bool open_stream(struct group_call *g, struct call *c, bool may_be_new,
			bool *found)
{
	if (!group_open(g, c, c->argv[2], c->argv[3], found))
		return false;
	if (!g->stream.exists && !may_be_new)
		resp_error(
			c->out,
			"ERR The XGROUP subcommand requires the key to exist. "
			"Note that for CREATE you may want to use the "
			"MKSTREAM option to create an empty stream "
			"automatically.");
	return g->stream.exists || may_be_new;
}

static bool open_group(struct group_call *g, struct call *c)
{
	bool found;

	if (open_stream(g, c, false, &found) && !found)
		group_refuse_name(g);
	return found;
}

static bool read_position(struct group_call *g, const struct options *o)
{
	struct slice word = g->call->argv[4];

	g->group.count = o->entries_read;
	g->group.id = stream_state(&g->stream).last;
	return word_is(word, "$") ||
	       call_stream_id(g->call, word, 0, &g->group.id);
}

static void cmd_xgroup_create(struct call *c)
{
	struct group_call g;
	struct options o;
	bool found;

	if (!read_options(c, true, &o) ||
	    !open_stream(&g, c, o.makes_stream, &found) ||
	    !read_position(&g, &o))
		return;
	if (found) {
		resp_error(c->out,
			   "BUSYGROUP Consumer Group name already exists");
		return;
	}
	group_put(&g.stream, &g.group);
	if (call_save(c, &g.stream, "xgroup-create"))
		call_ok(c);
}

static void cmd_xgroup_setid(struct call *c)
{
	struct group_call g;
	struct options o;

	if (!read_options(c, false, &o) || !open_group(&g, c))
		return;
	g.group.count = o.entries_read;
	if (!stream_id_of_end(c->argv[4], &g.group.id) &&
	    !read_position(&g, &o))
		return;
	group_put(&g.stream, &g.group);
	if (call_save(c, &g.stream, "xgroup-setid"))
		call_ok(c);
}

static void cmd_xgroup_destroy(struct call *c)
{
	struct group_call g;
	bool found;

	if (!open_stream(&g, c, false, &found))
		return;
	if (found)
		group_delete(&g.stream, &g.group);
	if (call_save(c, &g.stream, "xgroup-destroy"))
		resp_integer(c->out, found);
}

static void cmd_xgroup_createconsumer(struct call *c)
{
	struct group_record r;
	struct group_call g;
	bool is_new;

	if (!open_group(&g, c))
		return;
	r = group_item(&g, KIND_CONSUMER, c->argv[4], STREAM_ID_MIN);
	is_new = !group_get(&g.stream, &r);
	if (is_new)
		group_see(&g, r.consumer, false);
	if (group_save(&g))
		resp_integer(c->out, is_new);
}

static void cmd_xgroup_delconsumer(struct call *c)
{
	struct group_record r, owned;
	struct group_call g;
	uint64_t pending = 0;

	if (!open_group(&g, c))
		return;
	r = group_item(&g, KIND_CONSUMER, c->argv[4], STREAM_ID_MIN);
	owned = group_item(&g, KIND_OWNED, c->argv[4], STREAM_ID_MIN);
	if (group_get(&g.stream, &r)) {
		pending = group_count(&g.stream, &owned);
		group_delete(&g.stream, &r);
	}
	if (call_save(c, &g.stream, "xgroup-delconsumer"))
		resp_integer(c->out, (int64_t)pending);
}

#define XGROUP(name, run, arity, flags, key_flags, since, summary)        \
	COMMAND("xgroup|" name, run, arity, CMD_WRITE | (flags), 2, 2, 1, \
		key_flags, GROUP_STREAM, since, "", summary, NULL)

static const struct command xgroup_commands[] = {
	XGROUP("create", cmd_xgroup_create, -5, CMD_GROWS, RW_INSERT, "5.0.0",
	       "Create a consumer group"),
	XGROUP("createconsumer", cmd_xgroup_createconsumer, 5, CMD_GROWS,
	       RW_INSERT, "6.2.0", "Create a consumer"),
	XGROUP("delconsumer", cmd_xgroup_delconsumer, 5, 0, RW_DELETE, "5.0.0",
	       "Delete a consumer with its pending entries"),
	XGROUP("destroy", cmd_xgroup_destroy, 4, 0, RW_DELETE, "5.0.0",
	       "Delete a consumer group"),
	KEYLESS("xgroup|help", cmd_help, 2, CMD_LOADING | CMD_STALE | CMD_LOCAL,
		GROUP_STREAM, "5.0.0", "", "List the subcommands",
		"the wording differs from Redis"),
	XGROUP("setid", cmd_xgroup_setid, -5, 0, RW_UPDATE, "5.0.0",
	       "Set the last ID that a group has delivered"),
	COMMANDS_END,
};

#define UPDATES (CMD_WRITE | CMD_FAST)

const struct command group_commands[] = {
	COMMAND("xack", cmd_xack, -4, UPDATES, 1, 1, 1, RW_UPDATE, GROUP_STREAM,
		"5.0.0", "", "Acknowledge pending entries", NULL),
	COMMAND("xautoclaim", cmd_xautoclaim, -6, UPDATES, 1, 1, 1, RW_DELETE,
		GROUP_STREAM, "6.2.0", "nondeterministic_output",
		"Take over the entries that have been pending too long", NULL),
	COMMAND("xclaim", cmd_xclaim, -6, UPDATES, 1, 1, 1, RW_UPDATE,
		GROUP_STREAM, "5.0.0", "nondeterministic_output",
		"Take over given pending entries", NULL),
	CONTAINER("xgroup", -2, GROUP_STREAM, "5.0.0", "Manage consumer groups",
		  xgroup_commands, ""),
	COMMAND("xpending", cmd_xpending, -3, CMD_READ, 1, 1, 1, RO_ACCESS,
		GROUP_STREAM, "5.0.0", "nondeterministic_output",
		"List or count the pending entries", NULL),
	COMMAND("xreadgroup", cmd_xreadgroup, -7, CMD_WRITE | CMD_BLOCKING, 0,
		0, 0, RO_ACCESS, GROUP_STREAM, "5.0.0", "",
		"Deliver or wait for entries, as a consumer of a group", NULL,
		.keys_counted_at = KEYS_AFTER_GROUP),
	COMMANDS_END,
};
