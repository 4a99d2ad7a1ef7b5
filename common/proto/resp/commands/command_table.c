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
#include <stdlib.h>

static const struct command client_commands[] = {
	COMMAND("client|getname", cmd_client_getname, 2,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_CONNECTION |
			CMD_LOCAL,
		0, 0, 0, "", "connection", "2.6.9", "",
		"Return the connection's name", NULL),
	COMMAND("client|help", cmd_help, 2,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "connection", "5.0.0", "", "List the subcommands",
		"the wording differs from Redis"),
	COMMAND("client|id", cmd_client_id, 2,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_CONNECTION |
			CMD_LOCAL,
		0, 0, 0, "", "connection", "5.0.0", "",
		"Return the connection's ID", NULL),
	COMMAND("client|info", cmd_client_info, 2,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_CONNECTION |
			CMD_LOCAL,
		0, 0, 0, "", "connection", "6.2.0", "nondeterministic_output",
		"Describe this connection in the format of CLIENT LIST",
		"see CLIENT LIST"),
	COMMAND("client|kill", cmd_client_kill, -3,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "2.4.0", "", "Close connections",
		NULL),
	COMMAND("client|list", cmd_client_list, -2,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "2.4.0", "nondeterministic_output",
		"List the connections",
		"rbs and rbp are 0; argv-mem is reported only for the calling "
		"connection"),
	COMMAND("client|no-evict", cmd_client_no_evict, 3,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "7.0.0", "",
		"Set the connection's eviction mode",
		"has no effect: connections are never evicted"),
	COMMAND("client|reply", cmd_client_reply, 3,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_CONNECTION |
			CMD_LOCAL,
		0, 0, 0, "", "connection", "3.2.0", "",
		"Turn replies on or off", NULL),
	COMMAND("client|setinfo", cmd_client_setinfo, 4,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_CONNECTION |
			CMD_LOCAL,
		0, 0, 0, "", "connection", "7.2.0", "",
		"Set the client library's name or version", NULL),
	COMMAND("client|setname", cmd_client_setname, 3,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_CONNECTION |
			CMD_LOCAL,
		0, 0, 0, "", "connection", "2.6.9", "",
		"Set the connection's name", NULL),
	COMMAND("client|unblock", cmd_client_unblock, -3,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "5.0.0", "",
		"End the wait of a blocked client", NULL),
	COMMANDS_END,
};

static const struct command command_commands[] = {
	COMMAND("command|count", cmd_command_count, 2,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "server", "2.8.13", "", "Count the commands", NULL),
	COMMAND("command|docs", cmd_command_docs, -2,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "server", "7.0.0", "nondeterministic_output_order",
		"Return the documentation of commands",
		"summary, since and group; no arguments"),
	COMMAND("command|getkeys", cmd_command_getkeys, -4,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "server", "2.8.13", "", "Extract the keys from a command",
		NULL),
	COMMAND("command|help", cmd_help, 2,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "server", "5.0.0", "", "List the subcommands",
		"the wording differs from Redis"),
	COMMAND("command|info", cmd_command_info, -2,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "server", "2.8.13", "nondeterministic_output_order",
		"Return details of commands",
		"key specifications have no notes"),
	COMMAND("command|list", cmd_command_list, -2,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "server", "7.0.0", "nondeterministic_output_order",
		"List the command names", NULL),
	COMMANDS_END,
};

static const struct command config_commands[] = {
	COMMAND("config|get", cmd_config_get, -3,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE, 0, 0, 0, "",
		"server", "2.0.0", "",
		"Return the settings that match a pattern",
		"returns only the settings that apply to kv",
		.prepare = config_prepare_get),
	COMMAND("config|help", cmd_help, 2, CMD_LOADING | CMD_STALE | CMD_LOCAL,
		0, 0, 0, "", "server", "5.0.0", "", "List the subcommands",
		"the wording differs from Redis"),
	COMMAND("config|resetstat", cmd_config_resetstat, 2,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_LOCAL,
		0, 0, 0, "", "server", "2.0.0", "",
		"Reset the hit, miss, command and error counters", NULL),
	COMMAND("config|set", cmd_config_set, -4,
		CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_MAY_WRITE,
		0, 0, 0, "", "server", "2.0.0",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Change settings",
		"changes only notify-keyspace-events; other settings accept "
		"their current values",
		.prepare = config_prepare_set),
	COMMANDS_END,
};

static const struct command function_commands[] = {
	COMMAND("function|flush", cmd_function_flush, -2,
		CMD_WRITE | CMD_NOSCRIPT | CMD_LOCAL, 0, 0, 0, "", "scripting",
		"7.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Delete all functions",
		"has no effect: functions are not supported"),
	COMMAND("function|help", cmd_help, 2,
		CMD_LOADING | CMD_STALE | CMD_LOCAL, 0, 0, 0, "", "scripting",
		"7.0.0", "", "List the subcommands",
		"the wording differs from Redis"),
	COMMANDS_END,
};

static const struct command memory_commands[] = {
	COMMAND("memory|help", cmd_help, 2, CMD_LOADING | CMD_STALE | CMD_LOCAL,
		0, 0, 0, "", "server", "4.0.0", "", "List the subcommands",
		"the wording differs from Redis"),
	COMMAND("memory|usage", cmd_memory_usage, -3, CMD_READ, 2, 2, 1, "RO",
		"server", "4.0.0", "",
		"Return the size of a key and its value in bytes",
		"an estimate of memory and disk use"),
	COMMANDS_END,
};

static const struct command object_commands[] = {
	COMMAND("object|encoding", cmd_object_encoding, 3,
		CMD_READ | CMD_KEYSPACE, 2, 2, 1, "RO", "generic", "2.2.3",
		"nondeterministic_output",
		"Return a value's encoding: int, embstr or raw",
		"returns the encoding that Redis would use after a SET of the "
		"value"),
	COMMAND("object|help", cmd_help, 2,
		CMD_LOADING | CMD_STALE | CMD_KEYSPACE | CMD_LOCAL, 0, 0, 0, "",
		"generic", "6.2.0", "", "List the subcommands",
		"the wording differs from Redis"),
	COMMANDS_END,
};

static const struct command core_commands[] = {
	COMMAND("append", cmd_append, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, "RW insert", "string", "2.0.0", "",
		"Append bytes to a value", NULL),
	COMMAND("auth", cmd_auth, -2,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST |
			CMD_NO_AUTH | CMD_BUSY | CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "1.0.0", "",
		"Authenticate the connection",
		"the password is a token from --users; without that option, "
		"only the user 'default' exists, and any password is accepted"),
	CONTAINER("client", -2, "connection", "2.4.0", "Connections",
		  client_commands,
		  "caching getredir no-touch pause tracking trackinginfo "
		  "unpause"),
	COMMAND("command", cmd_command, -1,
		CMD_LOADING | CMD_STALE | CMD_CONNECTION | CMD_LOCAL, 0, 0, 0,
		"", "server", "2.8.13", "nondeterministic_output_order",
		"Return details of all commands", "see COMMAND INFO",
		.subcommands = command_commands, .absent = "getkeysandflags"),
	CONTAINER("config", -2, "server", "2.0.0", "Settings", config_commands,
		  "rewrite"),
	COMMAND("copy", cmd_copy, -3, CMD_WRITE | CMD_GROWS | CMD_KEYSPACE, 1,
		2, 1, "RO access|OW update", "generic", "6.2.0", "",
		"Copy a key with its value and TTL", NULL),
	COMMAND("dbsize", cmd_dbsize, 1, CMD_READ | CMD_FAST | CMD_KEYSPACE, 0,
		0, 0, "", "server", "1.0.0",
		"request_policy:all_shards response_policy:agg_sum",
		"Count the keys", NULL),
	COMMAND("decr", cmd_decr, 2, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1, 1,
		"RW access update", "string", "1.0.0", "",
		"Decrement an integer by one", NULL),
	COMMAND("decrby", cmd_decrby, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, "RW access update", "string", "1.0.0", "",
		"Decrement an integer by a given amount", NULL),
	COMMAND("del", cmd_del, -2, CMD_WRITE | CMD_KEYSPACE, 1, -1, 1,
		"RM delete", "generic", "1.0.0",
		"request_policy:multi_shard response_policy:agg_sum",
		"Delete keys", NULL),
	COMMAND("discard", cmd_discard, 1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_BUSY |
			CMD_LOCAL | CMD_IN_MULTI,
		0, 0, 0, "", "transactions", "2.0.0", "",
		"Discard the commands queued since MULTI", NULL),
	COMMAND("echo", cmd_echo, 2,
		CMD_LOADING | CMD_STALE | CMD_FAST | CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "1.0.0", "", "Return the argument",
		NULL),
	COMMAND("exec", cmd_exec, 1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_SKIP_SLOWLOG |
			CMD_IN_MULTI,
		0, 0, 0, "", "transactions", "1.2.0", "",
		"Run the commands queued since MULTI as one atomic, durable "
		"batch",
		NULL),
	COMMAND("exists", cmd_exists, -2, CMD_READ | CMD_FAST | CMD_KEYSPACE, 1,
		-1, 1, "RO", "generic", "1.0.0",
		"request_policy:multi_shard response_policy:agg_sum",
		"Count how many of the keys exist", NULL),
	COMMAND("expire", cmd_expire, -3, CMD_WRITE | CMD_FAST | CMD_KEYSPACE,
		1, 1, 1, "RW update", "generic", "1.0.0", "",
		"Set a key's TTL in seconds", NULL),
	COMMAND("expireat", cmd_expireat, -3,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, "RW update",
		"generic", "1.2.0", "",
		"Set a key's expiry time as a Unix time in seconds", NULL),
	COMMAND("expiretime", cmd_expiretime, 2,
		CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, "RO access",
		"generic", "7.0.0", "",
		"Return a key's expiry time as a Unix time in seconds", NULL),
	COMMAND("flushall", cmd_flushall, -1,
		CMD_WRITE | CMD_KEYSPACE | CMD_DANGEROUS, 0, 0, 0, "", "server",
		"1.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Delete all keys atomically", "ASYNC has no effect"),
	COMMAND("flushdb", cmd_flushdb, -1,
		CMD_WRITE | CMD_KEYSPACE | CMD_DANGEROUS, 0, 0, 0, "", "server",
		"1.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Delete the keys of the selected database atomically",
		"ASYNC has no effect"),
	CONTAINER("function", -2, "scripting", "7.0.0",
		  "Manage server-side functions", function_commands,
		  "delete dump kill list load restore stats"),
	COMMAND("get", cmd_get, 2, CMD_READ | CMD_FAST, 1, 1, 1, "RO access",
		"string", "1.0.0", "", "Return a key's value", NULL),
	COMMAND("getdel", cmd_getdel, 2, CMD_WRITE | CMD_FAST, 1, 1, 1,
		"RW access delete", "string", "6.2.0", "",
		"Return a key's value and delete the key", NULL),
	COMMAND("getex", cmd_getex, -2, CMD_WRITE | CMD_FAST, 1, 1, 1,
		"RW access update", "string", "6.2.0", "",
		"Return a key's value and change its TTL", NULL),
	COMMAND("getrange", cmd_getrange, 4, CMD_READ, 1, 1, 1, "RO access",
		"string", "2.4.0", "", "Return part of a value", NULL),
	COMMAND("getset", cmd_getset, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, "RW access update", "string", "1.0.0", "",
		"Set a value and return the old one", NULL),
	COMMAND("hello", cmd_hello, -1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST |
			CMD_NO_AUTH | CMD_BUSY | CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "6.0.0", "",
		"Choose the protocol version", NULL),
	COMMAND("incr", cmd_incr, 2, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1, 1,
		"RW access update", "string", "1.0.0", "",
		"Increment an integer by one", NULL),
	COMMAND("incrby", cmd_incrby, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, "RW access update", "string", "1.0.0", "",
		"Increment an integer by a given amount", NULL),
	COMMAND("incrbyfloat", cmd_incrbyfloat, 3,
		CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1, 1, "RW access update",
		"string", "2.6.0", "",
		"Increment a floating-point number by a given amount", NULL),
	COMMAND("info", cmd_info, -1, CMD_LOADING | CMD_STALE | CMD_DANGEROUS,
		0, 0, 0, "", "server", "1.0.0",
		"nondeterministic_output request_policy:all_shards "
		"response_policy:special",
		"Return server information and statistics",
		"returns only the fields that apply to kv; commandstats and "
		"latencystats are empty"),
	COMMAND("keys", cmd_keys, 2, CMD_READ | CMD_KEYSPACE | CMD_DANGEROUS, 0,
		0, 0, "", "generic", "1.0.0",
		"request_policy:all_shards nondeterministic_output_order",
		"Return the keys that match a pattern, in order", NULL),
	COMMAND("kv.search", cmd_kv_search, -2, CMD_READ | CMD_SPREADS, 0, 0, 0,
		"", "module", "", "",
		"Return the keys whose values match a full-text query", NULL),
	COMMAND("kv.similar", cmd_kv_similar, -2, CMD_READ | CMD_SPREADS, 0, 0,
		0, "", "module", "", "",
		"Return the keys whose values are most similar to a text",
		NULL),
	COMMAND("lcs", cmd_lcs, -3, CMD_READ, 1, 2, 1, "RO access", "string",
		"7.0.0", "",
		"Return the longest common subsequence of two values", NULL),
	CONTAINER("memory", -2, "server", "4.0.0", "Report memory use",
		  memory_commands, "doctor malloc-stats purge stats"),
	COMMAND("mget", cmd_mget, -2, CMD_READ | CMD_FAST, 1, -1, 1,
		"RO access", "string", "1.0.0", "request_policy:multi_shard",
		"Return the values of several keys", NULL),
	COMMAND("move", cmd_move, 3, CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1, 1,
		1, "RW access update", "generic", "1.0.0", "",
		"Move a key to another database", NULL),
	COMMAND("mset", cmd_mset, -3, CMD_WRITE | CMD_GROWS, 1, -1, 2,
		"OW update", "string", "1.0.1",
		"request_policy:multi_shard response_policy:all_succeeded",
		"Set several values atomically", NULL),
	COMMAND("msetnx", cmd_msetnx, -3, CMD_WRITE | CMD_GROWS, 1, -1, 2,
		"OW insert", "string", "1.0.1",
		"request_policy:multi_shard response_policy:agg_min",
		"Set several values if none of the keys exists", NULL),
	COMMAND("multi", cmd_multi, 1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_BUSY |
			CMD_LOCAL | CMD_IN_MULTI,
		0, 0, 0, "", "transactions", "1.2.0", "",
		"Queue the commands that follow, until EXEC", NULL),
	CONTAINER("object", -2, "generic", "2.2.3",
		  "Inspect how a value is stored", object_commands,
		  "freq idletime refcount"),
	COMMAND("persist", cmd_persist, 2, CMD_WRITE | CMD_FAST | CMD_KEYSPACE,
		1, 1, 1, "RW update", "generic", "2.2.0", "",
		"Remove a key's TTL", NULL),
	COMMAND("pexpire", cmd_pexpire, -3, CMD_WRITE | CMD_FAST | CMD_KEYSPACE,
		1, 1, 1, "RW update", "generic", "2.6.0", "",
		"Set a key's TTL in milliseconds", NULL),
	COMMAND("pexpireat", cmd_pexpireat, -3,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, "RW update",
		"generic", "2.6.0", "",
		"Set a key's expiry time as a Unix time in milliseconds", NULL),
	COMMAND("pexpiretime", cmd_pexpiretime, 2,
		CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1, 1, "RO access",
		"generic", "7.0.0", "",
		"Return a key's expiry time as a Unix time in milliseconds",
		NULL),
	COMMAND("ping", cmd_ping, -1, CMD_FAST | CMD_CONNECTION | CMD_LOCAL, 0,
		0, 0, "", "connection", "1.0.0",
		"request_policy:all_shards response_policy:all_succeeded",
		"Return PONG or the argument", NULL),
	COMMAND("psetex", cmd_psetex, 4, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		"OW update", "string", "2.6.0", "",
		"Set a value with a TTL in milliseconds", NULL),
	COMMAND("psubscribe", cmd_psubscribe, -2,
		CMD_PUBSUB | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_LOCAL | CMD_IN_MULTI,
		0, 0, 0, "", "pubsub", "2.0.0", "",
		"Subscribe to channels that match patterns",
		"not inside MULTI"),
	COMMAND("pttl", cmd_pttl, 2, CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1,
		1, "RO access", "generic", "2.6.0", "nondeterministic_output",
		"Return a key's TTL in milliseconds", NULL),
	COMMAND("punsubscribe", cmd_punsubscribe, -1,
		CMD_PUBSUB | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_LOCAL | CMD_IN_MULTI,
		0, 0, 0, "", "pubsub", "2.0.0", "", "Unsubscribe from patterns",
		NULL),
	COMMAND("quit", cmd_quit, -1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST |
			CMD_NO_AUTH | CMD_BUSY | CMD_CONNECTION | CMD_LOCAL |
			CMD_IN_MULTI,
		0, 0, 0, "", "connection", "1.0.0", "", "Close the connection",
		NULL),
	COMMAND("randomkey", cmd_randomkey, 1, CMD_READ | CMD_KEYSPACE, 0, 0, 0,
		"", "generic", "1.0.0",
		"request_policy:all_shards nondeterministic_output",
		"Return a random key", NULL),
	COMMAND("readonly", cmd_readonly, 1,
		CMD_LOADING | CMD_STALE | CMD_FAST | CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "cluster", "3.0.0", "",
		"Allow stale reads from this node",
		"returns an error outside a cluster"),
	COMMAND("readwrite", cmd_readwrite, 1,
		CMD_LOADING | CMD_STALE | CMD_FAST | CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "cluster", "3.0.0", "", "Turn stale reads off",
		"returns an error outside a cluster"),
	COMMAND("rename", cmd_rename, 3, CMD_WRITE | CMD_KEYSPACE, 1, 2, 1,
		"RW access delete|OW update", "generic", "1.0.0", "",
		"Rename a key", NULL),
	COMMAND("renamenx", cmd_renamenx, 3,
		CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1, 2, 1,
		"RW access delete|OW insert", "generic", "1.0.0", "",
		"Rename a key if the new name does not exist", NULL),
	COMMAND("reset", cmd_reset, 1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST |
			CMD_NO_AUTH | CMD_BUSY | CMD_CONNECTION | CMD_LOCAL |
			CMD_IN_MULTI,
		0, 0, 0, "", "connection", "6.2.0", "", "Reset the connection",
		NULL),
	COMMAND("role", cmd_role, 1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST |
			CMD_DANGEROUS | CMD_CAT_ADMIN | CMD_LOCAL,
		0, 0, 0, "", "server", "2.8.12", "",
		"Return this node's role and its leader or followers",
		"a replica's state is either connected or connect"),
	COMMAND("scan", cmd_scan, -2, CMD_READ | CMD_KEYSPACE, 0, 0, 0, "",
		"generic", "2.8.0",
		"nondeterministic_output request_policy:special",
		"Iterate over the keys in order",
		"a cursor that the server did not return is an error"),
	COMMAND("select", cmd_select, 2,
		CMD_LOADING | CMD_STALE | CMD_FAST | CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "connection", "1.0.0", "", "Select a database",
		NULL),
	COMMAND("set", cmd_set, -3, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		"RW access update variable_flags", "string", "1.0.0", "",
		"Set a value", NULL),
	COMMAND("setex", cmd_setex, 4, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		"OW update", "string", "2.0.0", "",
		"Set a value with a TTL in seconds", NULL),
	COMMAND("setnx", cmd_setnx, 3, CMD_WRITE | CMD_GROWS | CMD_FAST, 1, 1,
		1, "OW insert", "string", "1.0.0", "",
		"Set a value if the key does not exist", NULL),
	COMMAND("setrange", cmd_setrange, 4, CMD_WRITE | CMD_GROWS, 1, 1, 1,
		"RW update", "string", "2.2.0", "", "Overwrite part of a value",
		NULL),
	COMMAND("strlen", cmd_strlen, 2, CMD_READ | CMD_FAST, 1, 1, 1, "RO",
		"string", "2.2.0", "", "Return the length of a value", NULL),
	COMMAND("subscribe", cmd_subscribe, -2,
		CMD_PUBSUB | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_LOCAL | CMD_IN_MULTI,
		0, 0, 0, "", "pubsub", "2.0.0", "", "Subscribe to channels",
		"not inside MULTI"),
	COMMAND("substr", cmd_getrange, 4, CMD_READ, 1, 1, 1, "RO access",
		"string", "1.0.0", "",
		"Return part of a value (the old name of GETRANGE)", NULL),
	COMMAND("time", cmd_time, 1,
		CMD_LOADING | CMD_STALE | CMD_FAST | CMD_LOCAL, 0, 0, 0, "",
		"server", "2.6.0", "nondeterministic_output",
		"Return the server's time", NULL),
	COMMAND("touch", cmd_exists, -2, CMD_READ | CMD_FAST | CMD_KEYSPACE, 1,
		-1, 1, "RO", "generic", "3.2.1",
		"request_policy:multi_shard response_policy:agg_sum",
		"Count how many of the keys exist", NULL),
	COMMAND("ttl", cmd_ttl, 2, CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1, 1,
		"RO access", "generic", "1.0.0", "nondeterministic_output",
		"Return a key's TTL in seconds", NULL),
	COMMAND("type", cmd_type, 2, CMD_READ | CMD_FAST | CMD_KEYSPACE, 1, 1,
		1, "RO", "generic", "1.0.0", "", "Return a value's type", NULL),
	COMMAND("unlink", cmd_del, -2, CMD_WRITE | CMD_FAST | CMD_KEYSPACE, 1,
		-1, 1, "RM delete", "generic", "4.0.0",
		"request_policy:multi_shard response_policy:agg_sum",
		"Delete keys", NULL),
	COMMAND("unsubscribe", cmd_unsubscribe, -1,
		CMD_PUBSUB | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE |
			CMD_LOCAL | CMD_IN_MULTI,
		0, 0, 0, "", "pubsub", "2.0.0", "", "Unsubscribe from channels",
		NULL),
	COMMAND("unwatch", cmd_unwatch, 1,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_BUSY |
			CMD_LOCAL,
		0, 0, 0, "", "transactions", "2.2.0", "",
		"Stop watching all keys", NULL),
	COMMAND("wait", cmd_wait, 3, CMD_NOSCRIPT | CMD_CONNECTION | CMD_LOCAL,
		0, 0, 0, "", "generic", "3.0.0",
		"request_policy:all_shards response_policy:agg_min",
		"Count the replicas that have the preceding writes",
		"returns at once, because acknowledged writes are already "
		"durable: 0, or in a cluster the number of other nodes that "
		"have the writes, at least a majority minus one"),
	COMMAND("watch", cmd_watch, -2,
		CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_BUSY |
			CMD_IN_MULTI,
		1, -1, 1, "RO", "transactions", "2.2.0", "",
		"Make EXEC depend on keys being unchanged", NULL),
	COMMANDS_END,
};

static const struct command *const families[] = {
	core_commands,	 hash_commands,	    list_commands, stream_commands,
	sort_commands,	 set_commands,	    zset_commands, script_commands,
	pubsub_commands, sentinel_commands, NULL,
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
			assert(n + 1 < sizeof(table) / sizeof(*table));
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
	{"bitmap", "bitcount bitfield bitfield_ro bitop bitpos getbit setbit"},
	{"stream", "xack xautoclaim xclaim xgroup xpending xreadgroup"},
	{"geo", "geoadd geodist geohash geopos georadius georadius_ro "
		"georadiusbymember georadiusbymember_ro geosearch "
		"geosearchstore"},
	{"hyperloglog", "pfadd pfcount pfdebug pfmerge pfselftest"},
	{"pubsub", "spublish ssubscribe sunsubscribe"},
	{"scripting", "fcall fcall_ro"},
	{"server",
	 "acl bgrewriteaof bgsave debug failover lastsave latency lolwut "
	 "module monitor psync replconf replicaof restore-asking save "
	 "shutdown slaveof slowlog swapdb sync"},
	{"cluster", "asking cluster"},
	{NULL, NULL},
};
