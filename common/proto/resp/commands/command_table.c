/*
 * command_table.c - the core commands, and the table of all; see command.h.
 *
 * The table of kv-redis(7) is checked against this one by t/redis/page.
 */
#include "proto/resp/families.h"
#include "proto/resp/resp_conn.h"

#include "proto/protocol.h"

#include <assert.h>
#include <pthread.h>
#include <stdcountof.h>
#include <stdlib.h>

#define ALWAYS_LOCAL (CMD_LOADING | CMD_STALE | CMD_LOCAL)
#define OF_CLIENT (ALWAYS_LOCAL | CMD_NOSCRIPT | CMD_CONNECTION)

#define HELP(name, flags, group, since)                                      \
	KEYLESS(name, cmd_help, 2, ALWAYS_LOCAL | (flags), group, since, "", \
		"List the subcommands", "the wording differs from Redis")

#define CACHING "see Client-side caching"
#define WAITS "see Waiting for replicas"

static const struct command client_commands[] = {
	KEYLESS("client|caching", call_ok, 3, OF_CLIENT, GROUP_CONNECTION,
		"6.0.0", "", "Choose whether the next command is tracked",
		CACHING, .prepare = caching_prepare),
	KEYLESS("client|getname", cmd_client_getname, 2, OF_CLIENT,
		GROUP_CONNECTION, "2.6.9", "", "Return the connection's name",
		NULL),
	KEYLESS("client|getredir", cmd_client_getredir, 2, OF_CLIENT,
		GROUP_CONNECTION, "6.0.0", "",
		"Return 0 if tracking is on, or -1", NULL),
	HELP("client|help", CMD_CONNECTION, GROUP_CONNECTION, "5.0.0"),
	KEYLESS("client|id", cmd_client_id, 2, OF_CLIENT, GROUP_CONNECTION,
		"5.0.0", "", "Return the connection's ID", NULL),
	KEYLESS("client|info", cmd_client_info, 2, OF_CLIENT, GROUP_CONNECTION,
		"6.2.0", "nondeterministic_output",
		"Describe this connection in the format of CLIENT LIST",
		"see CLIENT LIST"),
	KEYLESS("client|kill", cmd_client_kill, -3, OF_CLIENT | CMD_ADMIN,
		GROUP_CONNECTION, "2.4.0", "", "Close connections", NULL),
	KEYLESS("client|list", cmd_client_list, -2,
		OF_CLIENT | CMD_ADMIN | CMD_OWN_USER, GROUP_CONNECTION, "2.4.0",
		"nondeterministic_output", "List the connections",
		"rbs and rbp are 0; argv-mem is reported only for the calling "
		"connection; a user with the right 'script' but not 'admin' "
		"sees only that user's connections"),
	KEYLESS("client|no-evict", cmd_client_no_evict, 3,
		OF_CLIENT | CMD_ADMIN, GROUP_CONNECTION, "7.0.0", "",
		"Set the connection's eviction mode",
		"has no effect: connections are never evicted"),
	KEYLESS("client|no-touch", cmd_client_no_touch, 3, OF_CLIENT,
		GROUP_CONNECTION, "7.2.0", "",
		"Set whether reads update access times",
		"has no effect: keys have no access time"),
	KEYLESS("client|reply", cmd_client_reply, 3,
		OF_CLIENT | CMD_SETS_REPLIES, GROUP_CONNECTION, "3.2.0", "",
		"Turn replies on or off", NULL),
	KEYLESS("client|setinfo", cmd_client_setinfo, 4, OF_CLIENT,
		GROUP_CONNECTION, "7.2.0",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Set the client library's name or version", NULL),
	KEYLESS("client|setname", cmd_client_setname, 3, OF_CLIENT,
		GROUP_CONNECTION, "2.6.9",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Set the connection's name", NULL),
	KEYLESS("client|tracking", cmd_client_tracking, -3, OF_CLIENT,
		GROUP_CONNECTION, "6.0.0", "",
		"Turn client-side caching on or off", CACHING,
		.prepare = tracking_prepare),
	KEYLESS("client|trackinginfo", cmd_client_trackinginfo, 2, OF_CLIENT,
		GROUP_CONNECTION, "6.2.0", "",
		"Describe the connection's tracking", NULL),
	KEYLESS("client|unblock", cmd_client_unblock, -3, OF_CLIENT | CMD_ADMIN,
		GROUP_CONNECTION, "5.0.0", "",
		"End the wait of a blocked client", NULL),
	COMMANDS_END,
};

static const struct command command_commands[] = {
	KEYLESS("command|count", cmd_command_count, 2,
		ALWAYS_LOCAL | CMD_CONNECTION, GROUP_SERVER, "2.8.13", "",
		"Count the commands", NULL),
	KEYLESS("command|docs", cmd_command_docs, -2,
		ALWAYS_LOCAL | CMD_CONNECTION, GROUP_SERVER, "7.0.0",
		"nondeterministic_output_order",
		"Return the documentation of commands",
		"summary, since and group; no arguments"),
	KEYLESS("command|getkeys", cmd_command_getkeys, -3,
		ALWAYS_LOCAL | CMD_CONNECTION, GROUP_SERVER, "2.8.13", "",
		"Extract the keys from a command", NULL),
	HELP("command|help", CMD_CONNECTION, GROUP_SERVER, "5.0.0"),
	KEYLESS("command|info", cmd_command_info, -2,
		ALWAYS_LOCAL | CMD_CONNECTION, GROUP_SERVER, "2.8.13",
		"nondeterministic_output_order", "Return details of commands",
		"key specifications have no notes"),
	KEYLESS("command|list", cmd_command_list, -2,
		ALWAYS_LOCAL | CMD_CONNECTION, GROUP_SERVER, "7.0.0",
		"nondeterministic_output_order", "List the command names",
		NULL),
	COMMANDS_END,
};

static const struct command config_commands[] = {
	KEYLESS("config|get", cmd_config_get, -3,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE,
		GROUP_SERVER, "2.0.0", "",
		"Return the settings that match a pattern",
		"returns only the settings that apply to kv",
		.prepare = config_prepare_get),
	HELP("config|help", 0, GROUP_SERVER, "5.0.0"),
	KEYLESS("config|resetstat", cmd_config_resetstat, 2,
		ALWAYS_LOCAL | CMD_ADMIN | CMD_NOSCRIPT, GROUP_SERVER, "2.0.0",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Reset the hit, miss, command and error counters",
		"leaves commandstats as it is"),
	KEYLESS("config|set", cmd_config_set, -4,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_MAY_WRITE,
		GROUP_SERVER, "2.0.0",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Change settings",
		"changes only notify-keyspace-events; other settings accept "
		"their current values",
		.prepare = config_prepare_set),
	COMMANDS_END,
};

static const struct command function_commands[] = {
	KEYLESS("function|flush", cmd_function_flush, -2,
		CMD_WRITE | CMD_NOSCRIPT | CMD_LOCAL, GROUP_SCRIPTING, "7.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Delete all functions",
		"has no effect: functions are not supported"),
	HELP("function|help", 0, GROUP_SCRIPTING, "7.0.0"),
	COMMANDS_END,
};

static const struct command memory_commands[] = {
	HELP("memory|help", 0, GROUP_SERVER, "4.0.0"),
	KEYLESS("memory|purge", call_ok, 2, CMD_LOCAL, GROUP_SERVER, "4.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Release unused memory", "has no effect"),
	COMMAND("memory|usage", cmd_memory_usage, -3, CMD_READ, 2, 2, 1, KEY_RO,
		GROUP_SERVER, "4.0.0", "",
		"Return the size of a key and its value in bytes",
		"an estimate of memory and disk use"),
	COMMANDS_END,
};

static const struct command object_commands[] = {
	COMMAND("object|encoding", cmd_object_encoding, 3,
		CMD_READ | CMD_KEYSPACE, 2, 2, 1, KEY_RO, GROUP_GENERIC,
		"2.2.3", "nondeterministic_output",
		"Return a value's encoding: int, embstr or raw",
		"returns the encoding that Redis would use after a SET of the "
		"value"),
	HELP("object|help", CMD_KEYSPACE, GROUP_GENERIC, "6.2.0"),
	COMMANDS_END,
};

static const struct command core_commands[] = {
	COMMAND("append", cmd_append, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, RW_INSERT, GROUP_STRING, "2.0.0", "",
		"Append bytes to a value", NULL),
	KEYLESS("auth", cmd_auth, -2,
		OF_CLIENT | CMD_FAST | CMD_NO_AUTH | CMD_BUSY, GROUP_CONNECTION,
		"1.0.0", "", "Authenticate the connection",
		"the password is a token from --users; without that option, "
		"only the user 'default' exists, and any password is accepted"),
	CONTAINER("client", -2, GROUP_CONNECTION, "2.4.0", "Connections",
		  client_commands, "pause unpause"),
	KEYLESS("command", cmd_command, -1, ALWAYS_LOCAL | CMD_CONNECTION,
		GROUP_SERVER, "2.8.13", "nondeterministic_output_order",
		"Return details of all commands", "see COMMAND INFO",
		.subcommands = command_commands, .absent = "getkeysandflags"),
	CONTAINER("config", -2, GROUP_SERVER, "2.0.0", "Settings",
		  config_commands, "rewrite"),
	COMMAND("copy", cmd_copy, -3,
		CMD_WRITE | CMD_GROWS | CMD_KEYSPACE | CMD_OTHER_DB, 1, 2, 1,
		KEY_SPECS(RO_ACCESS, OW_UPDATE), GROUP_GENERIC, "6.2.0", "",
		"Copy a key with its value and TTL", NULL),
	KEYLESS("dbsize", cmd_dbsize, 1, CMD_READ | CMD_FAST | CMD_KEYSPACE,
		GROUP_SERVER, "1.0.0",
		"request_policy:all_shards response_policy:agg_sum",
		"Count the keys", NULL),
	COMMAND("decr", cmd_decr, 2, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1, 1,
		RW_ACCESS_UPDATE, GROUP_STRING, "1.0.0", "",
		"Decrement an integer by one", NULL),
	COMMAND("decrby", cmd_decrby, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, RW_ACCESS_UPDATE, GROUP_STRING, "1.0.0", "",
		"Decrement an integer by a given amount", NULL),
	COMMAND("del", cmd_del, -2, CMD_WRITE | CMD_KEYSPACE | CMD_BULK, 1, -1,
		1, RM_DELETE, GROUP_GENERIC, "1.0.0",
		"request_policy:multi_shard response_policy:agg_sum",
		"Delete keys", NULL),
	KEYLESS("discard", cmd_discard, 1,
		ALWAYS_LOCAL | CMD_NOSCRIPT | CMD_FAST | CMD_BUSY |
			CMD_IN_MULTI | CMD_ENDS_MULTI,
		GROUP_TRANSACTIONS, "2.0.0", "",
		"Discard the commands queued since MULTI", NULL),
	KEYLESS("echo", cmd_echo, 2,
		ALWAYS_LOCAL | CMD_FAST | CMD_CONNECTION | CMD_NO_DATA,
		GROUP_CONNECTION, "1.0.0", "", "Return the argument", NULL),
	KEYLESS("exec", cmd_exec, 1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_SKIP_SLOWLOG |
			CMD_IN_MULTI | CMD_EXEC | CMD_ENDS_MULTI,
		GROUP_TRANSACTIONS, "1.2.0", "",
		"Run the commands queued since MULTI as one atomic, durable "
		"batch",
		NULL, .prepare = multi_prepare_exec),
	COMMAND("exists", cmd_exists, -2,
		CMD_READ | CMD_FAST | CMD_KEYSPACE | CMD_EXISTENCE, 1, -1, 1,
		KEY_RO, GROUP_GENERIC, "1.0.0",
		"request_policy:multi_shard response_policy:agg_sum",
		"Count how many of the keys exist", NULL),
	COMMAND("expire", cmd_expire, -3, CMD_WRITE | CMD_FAST | CMD_KEYSPACE,
		1, 1, 1, RW_UPDATE, GROUP_GENERIC, "1.0.0", "",
		"Set a key's TTL in seconds", NULL),
	COMMAND("expireat", cmd_expireat, -3,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, RW_UPDATE,
		GROUP_GENERIC, "1.2.0", "",
		"Set a key's expiry time as a Unix time in seconds", NULL),
	COMMAND("expiretime", cmd_expiretime, 2,
		CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, RO_ACCESS,
		GROUP_GENERIC, "7.0.0", "",
		"Return a key's expiry time as a Unix time in seconds", NULL),
	KEYLESS("flushall", cmd_flushall, -1,
		CMD_WRITE | CMD_KEYSPACE | CMD_DANGEROUS, GROUP_SERVER, "1.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Delete all keys atomically", "ASYNC has no effect"),
	KEYLESS("flushdb", cmd_flushdb, -1,
		CMD_WRITE | CMD_KEYSPACE | CMD_DANGEROUS, GROUP_SERVER, "1.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Delete the keys of the selected database atomically",
		"ASYNC has no effect"),
	CONTAINER("function", -2, GROUP_SCRIPTING, "7.0.0",
		  "Manage server-side functions", function_commands,
		  "delete dump kill list load restore stats"),
	COMMAND("get", cmd_get, 2, CMD_READ | CMD_FAST, 1, 1, 1, RO_ACCESS,
		GROUP_STRING, "1.0.0", "", "Return a key's value", NULL),
	COMMAND("getdel", cmd_getdel, 2, CMD_WRITE | CMD_FAST, 1, 1, 1,
		RW_ACCESS_DELETE, GROUP_STRING, "6.2.0", "",
		"Return a key's value and delete the key", NULL),
	COMMAND("getex", cmd_getex, -2, CMD_WRITE | CMD_FAST, 1, 1, 1,
		RW_ACCESS_UPDATE, GROUP_STRING, "6.2.0", "",
		"Return a key's value and change its TTL", NULL),
	COMMAND("getrange", cmd_getrange, 4, CMD_READ, 1, 1, 1, RO_ACCESS,
		GROUP_STRING, "2.4.0", "", "Return part of a value", NULL),
	COMMAND("getset", cmd_getset, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, RW_ACCESS_UPDATE, GROUP_STRING, "1.0.0", "",
		"Set a value and return the old one", NULL),
	KEYLESS("hello", cmd_hello, -1,
		OF_CLIENT | CMD_FAST | CMD_NO_AUTH | CMD_BUSY |
			CMD_SETS_PROTOCOL,
		GROUP_CONNECTION, "6.0.0", "", "Choose the protocol version",
		NULL),
	COMMAND("incr", cmd_incr, 2, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1, 1,
		RW_ACCESS_UPDATE, GROUP_STRING, "1.0.0", "",
		"Increment an integer by one", NULL),
	COMMAND("incrby", cmd_incrby, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, RW_ACCESS_UPDATE, GROUP_STRING, "1.0.0", "",
		"Increment an integer by a given amount", NULL),
	COMMAND("incrbyfloat", cmd_incrbyfloat, 3,
		CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1, 1, RW_ACCESS_UPDATE,
		GROUP_STRING, "2.6.0", "",
		"Increment a floating-point number by a given amount", NULL),
	KEYLESS("info", cmd_info, -1, CMD_LOADING | CMD_STALE | CMD_DANGEROUS,
		GROUP_SERVER, "1.0.0",
		"nondeterministic_output request_policy:all_shards "
		"response_policy:special",
		"Return server information and statistics",
		"returns only the fields that apply to kv; latencystats is "
		"empty; commandstats includes the wait for the disk, and not "
		"the "
		"commands within transactions and scripts"),
	KEYLESS("keys", cmd_keys, 2, CMD_READ | CMD_KEYSPACE | CMD_DANGEROUS,
		GROUP_GENERIC, "1.0.0",
		"request_policy:all_shards nondeterministic_output_order",
		"Return the keys that match a pattern, in order", NULL),
	KEYLESS("kv.search", cmd_kv_search, -2, CMD_READ | CMD_SPREADS,
		GROUP_MODULE, "", "",
		"Return the keys whose values match a full-text query", NULL),
	KEYLESS("kv.similar", cmd_kv_similar, -2, CMD_READ | CMD_SPREADS,
		GROUP_MODULE, "", "",
		"Return the keys whose values are most similar to a text",
		NULL),
	COMMAND("lcs", cmd_lcs, -3, CMD_READ, 1, 2, 1, RO_ACCESS, GROUP_STRING,
		"7.0.0", "",
		"Return the longest common subsequence of two values", NULL),
	CONTAINER("memory", -2, GROUP_SERVER, "4.0.0", "Report memory use",
		  memory_commands, "doctor malloc-stats stats"),
	COMMAND("mget", cmd_mget, -2, CMD_READ | CMD_FAST, 1, -1, 1, RO_ACCESS,
		GROUP_STRING, "1.0.0", "request_policy:multi_shard",
		"Return the values of several keys", NULL),
	COMMAND("move", cmd_move, 3,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE | CMD_OTHER_DB, 1, 1, 1,
		RW_ACCESS_UPDATE, GROUP_GENERIC, "1.0.0", "",
		"Move a key to another database", NULL),
	COMMAND("mset", cmd_mset, -3, CMD_WRITE | CMD_GROWS | CMD_BULK, 1, -1,
		2, OW_UPDATE, GROUP_STRING, "1.0.1",
		"request_policy:multi_shard response_policy:all_succeeded",
		"Set several values atomically", NULL),
	COMMAND("msetnx", cmd_msetnx, -3, CMD_WRITE | CMD_GROWS, 1, -1, 2,
		OW_INSERT, GROUP_STRING, "1.0.1", "",
		"Set several values if none of the keys exists", NULL),
	KEYLESS("multi", cmd_multi, 1,
		ALWAYS_LOCAL | CMD_NOSCRIPT | CMD_FAST | CMD_BUSY |
			CMD_IN_MULTI,
		GROUP_TRANSACTIONS, "1.2.0", "",
		"Queue the commands that follow, until EXEC", NULL),
	CONTAINER("object", -2, GROUP_GENERIC, "2.2.3",
		  "Inspect how a value is stored", object_commands,
		  "freq idletime refcount"),
	COMMAND("persist", cmd_persist, 2, CMD_WRITE | CMD_FAST | CMD_KEYSPACE,
		1, 1, 1, RW_UPDATE, GROUP_GENERIC, "2.2.0", "",
		"Remove a key's TTL", NULL),
	COMMAND("pexpire", cmd_pexpire, -3, CMD_WRITE | CMD_FAST | CMD_KEYSPACE,
		1, 1, 1, RW_UPDATE, GROUP_GENERIC, "2.6.0", "",
		"Set a key's TTL in milliseconds", NULL),
	COMMAND("pexpireat", cmd_pexpireat, -3,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, RW_UPDATE,
		GROUP_GENERIC, "2.6.0", "",
		"Set a key's expiry time as a Unix time in milliseconds", NULL),
	COMMAND("pexpiretime", cmd_pexpiretime, 2,
		CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, RO_ACCESS,
		GROUP_GENERIC, "7.0.0", "",
		"Return a key's expiry time as a Unix time in milliseconds",
		NULL),
	KEYLESS("ping", cmd_ping, -1,
		CMD_FAST | CMD_CONNECTION | CMD_LOCAL | CMD_SUBSCRIBED |
			CMD_NO_DATA,
		GROUP_CONNECTION, "1.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Return PONG or the argument", NULL),
	COMMAND("psetex", cmd_psetex, 4, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		OW_UPDATE, GROUP_STRING, "2.6.0", "",
		"Set a value with a TTL in milliseconds", NULL),
	KEYLESS("psubscribe", cmd_psubscribe, -2,
		ALWAYS_LOCAL | CMD_PUBSUB | CMD_NOSCRIPT | CMD_IN_MULTI,
		GROUP_PUBSUB, "2.0.0", "",
		"Subscribe to channels that match patterns",
		"not inside MULTI"),
	COMMAND("pttl", cmd_pttl, 2, CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1,
		1, RO_ACCESS, GROUP_GENERIC, "2.6.0", "nondeterministic_output",
		"Return a key's TTL in milliseconds", NULL),
	KEYLESS("punsubscribe", cmd_punsubscribe, -1,
		ALWAYS_LOCAL | CMD_PUBSUB | CMD_NOSCRIPT | CMD_IN_MULTI,
		GROUP_PUBSUB, "2.0.0", "", "Unsubscribe from patterns", NULL),
	KEYLESS("quit", cmd_quit, -1,
		OF_CLIENT | CMD_FAST | CMD_NO_AUTH | CMD_BUSY | CMD_IN_MULTI |
			CMD_SUBSCRIBED,
		GROUP_CONNECTION, "1.0.0", "", "Close the connection", NULL),
	KEYLESS("randomkey", cmd_randomkey, 1, CMD_READ | CMD_KEYSPACE,
		GROUP_GENERIC, "1.0.0",
		"request_policy:all_shards response_policy:special "
		"nondeterministic_output",
		"Return a random key", NULL),
	KEYLESS("readonly", cmd_readonly, 1,
		ALWAYS_LOCAL | CMD_FAST | CMD_CONNECTION, GROUP_CLUSTER,
		"3.0.0", "", "Allow stale reads from this node",
		"returns an error outside a cluster"),
	KEYLESS("readwrite", cmd_readwrite, 1,
		ALWAYS_LOCAL | CMD_FAST | CMD_CONNECTION, GROUP_CLUSTER,
		"3.0.0", "", "Turn stale reads off",
		"returns an error outside a cluster"),
	COMMAND("rename", cmd_rename, 3, CMD_WRITE | CMD_KEYSPACE, 1, 2, 1,
		KEY_SPECS(RW_ACCESS_DELETE, OW_UPDATE), GROUP_GENERIC, "1.0.0",
		"", "Rename a key", NULL),
	COMMAND("renamenx", cmd_renamenx, 3,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1, 2, 1,
		KEY_SPECS(RW_ACCESS_DELETE, OW_INSERT), GROUP_GENERIC, "1.0.0",
		"", "Rename a key if the new name does not exist", NULL),
	KEYLESS("reset", cmd_reset, 1,
		OF_CLIENT | CMD_FAST | CMD_NO_AUTH | CMD_BUSY | CMD_IN_MULTI |
			CMD_SUBSCRIBED,
		GROUP_CONNECTION, "6.2.0", "", "Reset the connection", NULL),
	KEYLESS("role", cmd_role, 1,
		ALWAYS_LOCAL | CMD_NOSCRIPT | CMD_FAST | CMD_DANGEROUS |
			CMD_CAT_ADMIN,
		GROUP_SERVER, "2.8.12", "",
		"Return this node's role and its leader or followers",
		"a replica's state is connect, sync or connected"),
	KEYLESS("save", call_ok, 1, CMD_ADMIN | CMD_NOSCRIPT | CMD_LOCAL,
		GROUP_SERVER, "1.0.0", "", "Confirm that the data is on disk",
		"writes no RDB file: acknowledged writes are already durable"),
	KEYLESS("scan", cmd_scan, -2, CMD_READ | CMD_KEYSPACE, GROUP_GENERIC,
		"2.8.0",
		"nondeterministic_output request_policy:special "
		"response_policy:special",
		"Iterate over the keys in order",
		"a cursor that the server did not return is an error"),
	KEYLESS("select", cmd_select, 2,
		ALWAYS_LOCAL | CMD_FAST | CMD_CONNECTION | CMD_SELECTS |
			CMD_NO_DATA,
		GROUP_CONNECTION, "1.0.0", "", "Select a database", NULL),
	COMMAND("set", cmd_set, -3, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		RW_ACCESS_UPDATE | KEY_VARIABLE, GROUP_STRING, "1.0.0", "",
		"Set a value", NULL),
	COMMAND("setex", cmd_setex, 4, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		OW_UPDATE, GROUP_STRING, "2.0.0", "",
		"Set a value with a TTL in seconds", NULL),
	COMMAND("setnx", cmd_setnx, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, OW_INSERT, GROUP_STRING, "1.0.0", "",
		"Set a value if the key does not exist", NULL),
	COMMAND("setrange", cmd_setrange, 4, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		RW_UPDATE, GROUP_STRING, "2.2.0", "",
		"Overwrite part of a value", NULL),
	COMMAND("strlen", cmd_strlen, 2, CMD_READ | CMD_FAST, 1, 1, 1, KEY_RO,
		GROUP_STRING, "2.2.0", "", "Return the length of a value",
		NULL),
	KEYLESS("subscribe", cmd_subscribe, -2,
		ALWAYS_LOCAL | CMD_PUBSUB | CMD_NOSCRIPT | CMD_IN_MULTI,
		GROUP_PUBSUB, "2.0.0", "", "Subscribe to channels",
		"not inside MULTI"),
	COMMAND("substr", cmd_getrange, 4, CMD_READ, 1, 1, 1, RO_ACCESS,
		GROUP_STRING, "1.0.0", "",
		"Return part of a value (the old name of GETRANGE)", NULL),
	KEYLESS("time", cmd_time, 1, ALWAYS_LOCAL | CMD_FAST, GROUP_SERVER,
		"2.6.0", "nondeterministic_output", "Return the server's time",
		NULL),
	COMMAND("touch", cmd_exists, -2,
		CMD_READ | CMD_FAST | CMD_KEYSPACE | CMD_EXISTENCE, 1, -1, 1,
		KEY_RO, GROUP_GENERIC, "3.2.1",
		"request_policy:multi_shard response_policy:agg_sum",
		"Count how many of the keys exist", NULL),
	COMMAND("ttl", cmd_ttl, 2, CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1, 1,
		RO_ACCESS, GROUP_GENERIC, "1.0.0", "nondeterministic_output",
		"Return a key's TTL in seconds", NULL),
	COMMAND("type", cmd_type, 2,
		CMD_READ | CMD_FAST | CMD_KEYSPACE | CMD_EXISTENCE, 1, 1, 1,
		KEY_RO, GROUP_GENERIC, "1.0.0", "", "Return a value's type",
		NULL),
	COMMAND("unlink", cmd_del, -2,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE | CMD_BULK, 1, -1, 1,
		RM_DELETE, GROUP_GENERIC, "4.0.0",
		"request_policy:multi_shard response_policy:agg_sum",
		"Delete keys", NULL),
	KEYLESS("unsubscribe", cmd_unsubscribe, -1,
		ALWAYS_LOCAL | CMD_PUBSUB | CMD_NOSCRIPT | CMD_IN_MULTI,
		GROUP_PUBSUB, "2.0.0", "", "Unsubscribe from channels", NULL),
	KEYLESS("unwatch", cmd_unwatch, 1,
		ALWAYS_LOCAL | CMD_NOSCRIPT | CMD_FAST | CMD_BUSY,
		GROUP_TRANSACTIONS, "2.2.0", "", "Stop watching all keys",
		NULL),
	KEYLESS("wait", cmd_wait, 3, CMD_CONNECTION | CMD_LOCAL, GROUP_GENERIC,
		"3.0.0", "request_policy:all_shards response_policy:agg_min",
		"Count the replicas that have the preceding writes", WAITS,
		.prepare = wait_prepare),
	KEYLESS("waitaof", cmd_wait, 4,
		CMD_NOSCRIPT | CMD_CONNECTION | CMD_LOCAL, GROUP_GENERIC,
		"7.2.0", "request_policy:all_shards response_policy:agg_min",
		"Count the disks that have the preceding writes", WAITS,
		.prepare = wait_prepare),
	COMMAND("watch", cmd_watch, -2,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_BUSY |
			CMD_IN_MULTI | CMD_WATCH,
		1, -1, 1, KEY_RO, GROUP_TRANSACTIONS, "2.2.0", "",
		"Make EXEC depend on keys being unchanged", NULL),
	COMMANDS_END,
};

static const struct command *const families[] = {
	core_commands,	  hash_commands,     list_commands,    stream_commands,
	sort_commands,	  set_commands,	     zset_commands,    script_commands,
	pubsub_commands,  sentinel_commands, bit_commands,     hll_commands,
	slowlog_commands, group_commands,    cluster_commands, NULL,
};

/* Each command needs a kind, and with it a histogram. */
static struct command table[REQUEST_KINDS - OP_CLUSTER];

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct command *)a)->name,
		      ((const struct command *)b)->name);
}

static void merge_families(void)
{
	size_t n = 0;

	for (size_t i = 0; families[i] != NULL; i++) {
		for (const struct command *c = families[i]; c->name != NULL;
		     c++) {
			assert(n + 1 < countof(table));
			table[n] = *c;
			if (i == 0 && c->flags & CMD_READ && c->first_key != 0)
				table[n].flags |= CMD_LOOKS_UP;
			n++;
		}
	}
	qsort(table, n, sizeof(*table), by_name);
	for (size_t i = 0; i < n; i++)
		table[i].kind = (unsigned char)(OP_CLUSTER + 1 + i);
}

const struct command *command_table(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, merge_families);
	return table;
}

const struct absent_group absent_groups[] = {
	{"generic", "dump migrate restore"},
	{"geo", "geoadd geodist geohash geopos georadius georadius_ro "
		"georadiusbymember georadiusbymember_ro geosearch "
		"geosearchstore"},
	{"hyperloglog", "pfdebug pfselftest"},
	{"scripting", "fcall fcall_ro"},
	{"server",
	 "acl bgrewriteaof bgsave debug failover lastsave latency lolwut "
	 "module monitor psync replconf replicaof restore-asking "
	 "shutdown slaveof swapdb sync"},
	{NULL, NULL},
};
