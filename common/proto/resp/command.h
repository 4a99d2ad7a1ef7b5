/*
 * command.h - the commands: what each is called and takes, and the function
 * that does it. families.h has the rows; cmd_*.c have the functions.
 *
 * A command function appends exactly one reply to call->out. It checks before
 * it changes: after an error reply the transaction is as it was. So it is when
 * a key or a value was refused (KV_EUSAGE, KV_ETOOBIG), which becomes the reply
 * whatever was appended before. With any other failure, such as a lack of
 * memory, the whole transaction comes to nothing.
 */
#ifndef PROTO_COMMAND_H
#define PROTO_COMMAND_H

#include "proto/resp/resp_write.h"
#include "txn/strings.h"
#include "txn/txn.h"

#include <stdint.h>

struct call;
struct events;
struct resp_conn;

typedef void command_fn(struct call *c);

/* What a command is like; most of it for COMMAND, in Redis's terms. */
enum command_flags {
	CMD_READ = 1 << 0,
	CMD_WRITE = 1 << 1,
	CMD_GROWS = 1 << 2, /* "denyoom": may need more memory */
	CMD_ADMIN = 1 << 3,
	CMD_NOSCRIPT = 1 << 4,
	CMD_LOADING = 1 << 5, /* also while the server is loading */
	CMD_STALE = 1 << 6,   /* also from a replica that lags */
	CMD_SKIP_SLOWLOG = 1 << 7,
	CMD_FAST = 1 << 8,
	CMD_NO_AUTH = 1 << 9,
	CMD_BUSY = 1 << 10,	  /* also while a script runs */
	CMD_DANGEROUS = 1 << 11,  /* may be slow, or lose a lot */
	CMD_KEYSPACE = 1 << 12,	  /* category */
	CMD_CONNECTION = 1 << 13, /* category */
	CMD_LOCAL = 1 << 14,	  /* needs no store: is answered at once */
	CMD_IN_MULTI = 1 << 15,	  /* is done, not queued, inside MULTI */
	CMD_CAT_ADMIN = 1 << 16,  /* category, without the flag */
	CMD_SPREADS = 1 << 17,	  /* see struct request */
	CMD_PUBSUB = 1 << 18,
	CMD_BLOCKING = 1 << 19,	 /* may call call_block() */
	CMD_SCRIPTING = 1 << 20, /* needs the right "script" */
	CMD_MAY_WRITE = 1 << 21, /* runs as a write, without that flag */
	CMD_LOOKS_UP = 1 << 22,	 /* see command_looks_up() */
	CMD_SKIP_MONITOR = 1 << 23,
	CMD_OPTIONAL_KEYS = 1 << 24,
	CMD_EXISTENCE = 1 << 25, /* a read that is open to write-only users */
	CMD_EXEC = 1 << 26,	 /* runs the queued commands */
	CMD_ENDS_MULTI = 1 << 27,
	CMD_WATCH = 1 << 28,	  /* needs the marks of its keys */
	CMD_SELECTS = 1 << 29,	  /* word 1 is the connection's new database */
	CMD_SUBSCRIBED = 1 << 30, /* also allowed to a RESP2 subscriber */
	CMD_SETS_PROTOCOL = 1ULL << 31, /* word 1 is the new RESP version */
	CMD_SETS_REPLIES = 1ULL << 32,	/* turns replies on or off */
	CMD_NO_DATA = 1ULL << 33,	/* uses no stored data; may run again */
	CMD_OTHER_DB = 1ULL << 34, /* its target may be in another database */
	CMD_BULK = 1ULL << 35,	   /* only sets or deletes its keys */
	CMD_REPEATS = 1ULL << 36,  /* it obeys call.repeats */
	CMD_SHARDED = 1ULL << 38,  /* its channels are shard channels */
	CMD_OWN_USER = 1ULL << 39, /* without admin, shows only its user */
};

/* The flags of one of Redis's key specifications. */
enum key_flags {
	KEY_RO = 1 << 0,
	KEY_RW = 1 << 1,
	KEY_OW = 1 << 2,
	KEY_RM = 1 << 3,
	KEY_ACCESS = 1 << 4, /* reveals the value: needs the right to read */
	KEY_UPDATE = 1 << 5,
	KEY_INSERT = 1 << 6,
	KEY_DELETE = 1 << 7,
	KEY_VARIABLE = 1 << 8,
	KEY_CHANNEL_NAME = 1 << 9,
};

/* The flags of the first key, then those of the others: up to three in all. */
#define KEY_FLAG_BITS 10
#define KEY_SPECS(first, rest) ((first) | (rest) << KEY_FLAG_BITS)

/* Redis's kinds of command. */
enum command_group {
	GROUP_STRING,
	GROUP_GENERIC,
	GROUP_SERVER,
	GROUP_CONNECTION,
	GROUP_TRANSACTIONS,
	GROUP_MODULE,
	GROUP_SCRIPTING,
	GROUP_HASH,
	GROUP_LIST,
	GROUP_SET,
	GROUP_SORTED_SET,
	GROUP_STREAM,
	GROUP_PUBSUB,
	GROUP_CLUSTER,
	GROUP_SENTINEL,
	GROUP_BITMAP,
	GROUP_HYPERLOGLOG,
};

/* For command.keys_counted_at: the first half of the words after STREAMS. */
#define KEYS_AFTER_STREAMS (-1)
/* The word after SORT's STORE. Its patterns may also read any other key. */
#define KEYS_OF_SORT (-2)
#define KEYS_AFTER_GROUP                                     \
	(-3) /* as KEYS_AFTER_STREAMS, after GROUP and names \
	      */

static inline bool keys_follow_streams(int counted_at)
{
	return counted_at == KEYS_AFTER_STREAMS ||
	       counted_at == KEYS_AFTER_GROUP;
}

struct command {
	const char *name; /* lower case; a subcommand's is "config|get" */
	command_fn *run;  /* NULL: it only has subcommands */
	/* Words, the name included; negative: at least so many. */
	int arity;
	uint64_t flags; /* CMD_... */
	/* Which words are keys: from, to (negative: from the end), step. */
	int first_key, last_key, key_step;
	unsigned key_flags; /* KEY_..., or KEY_SPECS() if keys differ */
	enum command_group group;
	const char *since; /* of Redis; "": it has none such */
	const char *tips;  /* for clients, parted by blanks; "" */
	const char *summary;
	const char *partial; /* what differs from Redis; NULL: nothing */
	const struct command *subcommands; /* up to one without a name */
	const char *absent;		   /* subcommands that Redis has */
	/* Not 0: this word is the number of further keys, which follow it. The
	 * last part of key_flags is about them. */
	int keys_counted_at;
	/* Runs on the node that the client is connected to, before the command
	 * is queued, run or forwarded. It may replace call.command, argv and
	 * argc by what lasts until the loop's next command. False: it has
	 * written the reply. May be NULL. */
	bool (*prepare)(struct call *c);
	unsigned char kind; /* see request_kind_name(); set in the table */
};

/* A read that does nothing but look up its keys, or elements by name. */
static inline bool command_looks_up(const struct command *command)
{
	return command->flags & CMD_LOOKS_UP;
}

/* It is about the connection, or about this node's script cache. */
static inline bool command_stays_here(const struct command *command)
{
	return command->flags & CMD_LOCAL &&
	       (command->flags & CMD_CONNECTION ||
		command->group == GROUP_SCRIPTING);
}

static inline bool command_is_eval(const struct command *command)
{
	return command->flags & CMD_SCRIPTING && !(command->flags & CMD_LOCAL);
}

/* It uses no state of the event loop, so a long transaction may yield in it. */
static inline bool command_is_paced(const struct command *command)
{
	return command->flags & CMD_NO_DATA ||
	       (command->flags & (CMD_READ | CMD_WRITE) &&
		!(command->flags & (CMD_SPREADS | CMD_SCRIPTING)));
}

static inline bool command_keys_differ(const struct command *command)
{
	return command->key_flags >> KEY_FLAG_BITS != 0;
}

static inline bool command_publishes(const struct command *command)
{
	return command->flags & CMD_PUBSUB && command->flags & CMD_MAY_WRITE;
}

/* What a blocking command has found empty. */
struct call_wait {
	const struct slice *keys;
	size_t nkeys;	     /* 0: it does not wait for keys */
	uint64_t timeout_ms; /* 0: none */
	/* As many words to run instead from now on, in the transaction's
	 * memory; NULL: the same. */
	const struct slice *argv;
	bool polls; /* it waits for something else */
};

/* One execution of one command. */
struct call {
	struct txn *txn; /* NULL: it is done as CMD_LOCAL */
	struct buf *out;
	const struct slice *argv; /* the words; argv[0] is the name */
	size_t argc;
	const struct command *command;
	struct resp_conn *conn;
	struct events *events; /* of the transaction; NULL: none are recorded */
	size_t mark;	       /* where its reply begins in `out` */
	unsigned db;
	/* It stands for so many joined commands of one element each, and writes
	 * a reply for each; or 0. It declines by changing nothing. */
	unsigned repeats;
	bool resp3;
	bool nested;  /* in a transaction or a script */
	bool counted; /* its error is that of a nested call */
	struct call_wait wait;
	int failed; /* KV_E...: the transaction ends with it */
};

/* ---- command_table.c ---- */

/* Up to one without a name, sorted by it. */
const struct command *command_table(void);

/* What Redis has besides: names parted by blanks, a group each. */
struct absent_group {
	const char *group;
	const char *names;
};
extern const struct absent_group absent_groups[];

/* ---- command.c ---- */

/* Finds commands by name, whatever its case. */
struct command_lookup;
/* NULL: out of memory. */
struct command_lookup *command_lookup_new(const struct command *table);
void command_lookup_free(struct command_lookup *lookup);
const struct command *command_find(const struct command_lookup *lookup,
				   struct slice name);

/* The subcommand, or NULL. */
const struct command *command_find_sub(const struct command *command,
				       struct slice name);

/* "get" of "config|get". */
const char *command_sub_name(const struct command *sub);

bool command_takes(const struct command *command, size_t argc);
size_t command_count(const struct command *table);

/* ---- keys.c ---- */

/* The place of the first key after word `after`; 0: there is none. */
size_t command_next_key(const struct command *command, const struct slice *argv,
			size_t argc, size_t after);

static inline size_t call_next_key(const struct call *c, size_t after)
{
	return command_next_key(c->command, c->argv, c->argc, after);
}

/* Replaces call.argv by a copy whose keys have the prefix of call.db. It takes
 * call_qualified_size() bytes; if that is 0, there is nothing to do. */
size_t call_qualified_size(const struct call *c);
void call_qualify(struct call *c, void *memory);

/* One of the call's keys in another database; empty if the call has failed. */
struct slice call_key_in(struct call *c, unsigned db, struct slice key);

/* Appends a key as the clients of its database know it. */
void resp_key(struct buf *out, struct slice key);

/* ---- arguments.c; false: the error has been written ---- */

struct scan_options {
	uint64_t count;
	struct slice pattern, type;
	bool has_pattern, has_type, no_values;
};

bool call_cursor(struct call *c, size_t i, uint64_t *cursor);

/* MATCH, COUNT, HSCAN's NOVALUES and perhaps TYPE, from word i on. */
bool call_scan_options(struct call *c, size_t i, bool takes_type,
		       struct scan_options *o);

/* The seconds that a blocking command may wait. */
bool call_timeout(struct call *c, size_t i, uint64_t *timeout_ms);

/* ---- call.c: what command functions share ---- */

/* The word equals `text` (lower case), whatever its case. */
bool word_is(struct slice word, const char *text);

static inline void call_null(struct call *c)
{
	resp_null(c->out, c->resp3);
}

void call_ok(struct call *c);
void call_syntax_error(struct call *c);
void call_arity_error(struct call *c);

/* The HELP subcommand of any container. */
command_fn cmd_help;

/* The transaction ends with this code; err_text() is set. */
void call_fail(struct call *c, int code);

/* Whether r, the result of an operation, is 0; if not, the call has failed. */
bool call_done(struct call *c, int r);

/* Runs the command. */
void resp_run(struct call *c);

/* Runs a command of a script in the script's transaction, with the keys of
 * call.db. The words must last until the transaction ends. */
void resp_run_nested(struct call *c);

/* txn_get() and the like for a reader; they count hits and misses. */
bool call_get_string(struct call *c, struct slice key, struct item *item);
bool call_get(struct call *c, struct slice key, struct item *item);
bool call_get_any(struct call *c, struct slice key, struct item *item);

/* A blocking command has found nothing, and has written the reply for a
 * timeout. Unless it is nested, it runs again when one of the keys changes. */
static inline void call_block(struct call *c, struct call_wait wait)
{
	if (!c->nested)
		c->wait = wait;
}

/* Puts `head`, such as an array's length, before the reply so far, and releases
 * it. */
void call_prepend(struct call *c, struct buf *head);

/* Makes an array of the n replies from byte `at` of the output on. */
void call_insert_array(struct call *c, size_t at, uint64_t n);

/* The reply to a command, and to a transaction as a whole, has at most about
 * this many bytes on top of the last part that was added. */
#define CALL_REPLY_MAX ((size_t)256 << 20)

/* That, or less under a small memory limit. */
size_t call_reply_max(const struct call *c);

/* Whether the reply that began at `mark` of the output may still grow. */
bool call_has_room(const struct call *c, size_t mark);

/* Whether such a pair can be stored; if not, the call has failed. */
bool call_check(struct call *c, struct slice key, struct slice value);

/* The cluster that the server is a node of. */
struct resp_cluster_facts;
void call_cluster(const struct call *c, struct resp_cluster_facts *cluster);

/* A change; false: it failed, and so has the call. */
bool call_set(struct call *c, struct slice key, struct slice value,
	      uint64_t expires_ms);
/* The same with the value and the vector of an item that was read. */
bool call_set_item(struct call *c, struct slice key, const struct item *item,
		   uint64_t expires_ms);
bool call_delete(struct call *c, struct slice key);

/* The command changes when a key expires, whatever that holds. */
static inline void call_renews(struct call *c)
{
	c->txn->instead = "SET the value again, with or without EX";
}

/* Memory of the transaction; NULL: the call has failed. */
void *call_alloc(struct call *c, size_t size);

/* Word i as a number; false: the error has been written. */
bool call_int(struct call *c, size_t i, int64_t *value);

/* The error of a value over KV_VALUE_MAX; true if `len` is fine. */
bool call_check_length(struct call *c, uint64_t len);

/* ---- cmd_expire.c: moments and spans of time as arguments ---- */

enum time_unit {
	TIME_NONE,
	TIME_SECONDS, /* from now on */
	TIME_MS,
	TIME_SECONDS_AT, /* since 1970 */
	TIME_MS_AT,
};

/* Word i as the moment when something expires, which must be after 1970 (and
 * a span above 0); it may be over. False: the error has been written. */
bool call_expiry(struct call *c, size_t i, enum time_unit unit,
		 uint64_t *expires_ms);

/* The same, but anything that fits 64 bits, below 0 too. */
bool call_moment(struct call *c, size_t i, enum time_unit unit,
		 int64_t *moment_ms);

/* Rewrite an item that was read with a new expiry time, or with none. A time
 * that has passed deletes it. False: the call has failed. */
bool call_expire_item(struct call *c, struct slice key, const struct item *item,
		      int64_t moment_ms);
bool call_persist_item(struct call *c, struct slice key,
		       const struct item *item);

/* ---- the functions of the table, by file ---- */

/* cmd_string.c */
command_fn cmd_get, cmd_set, cmd_mget, cmd_mset, cmd_msetnx, cmd_setnx,
	cmd_setex, cmd_psetex, cmd_getset, cmd_getdel, cmd_getex;
command_fn cmd_incr, cmd_decr, cmd_incrby, cmd_decrby, cmd_incrbyfloat;
command_fn cmd_append, cmd_strlen, cmd_getrange, cmd_setrange;
/* cmd_lcs.c */
command_fn cmd_lcs;
/* cmd_key.c */
command_fn cmd_del, cmd_exists, cmd_type, cmd_rename, cmd_renamenx, cmd_copy,
	cmd_move, cmd_randomkey, cmd_dbsize, cmd_flushall, cmd_flushdb,
	cmd_object_encoding, cmd_memory_usage;
/* cmd_scan.c */
command_fn cmd_keys, cmd_scan;
/* cmd_search.c */
command_fn cmd_kv_search, cmd_kv_similar;
/* Whether one of those has the name of a filter among its arguments. */
bool search_may_filter(const struct call *c);
/* cmd_expire.c */
command_fn cmd_expire, cmd_pexpire, cmd_expireat, cmd_pexpireat, cmd_ttl,
	cmd_pttl, cmd_expiretime, cmd_pexpiretime, cmd_persist;
/* cmd_multi.c */
command_fn cmd_multi, cmd_exec, cmd_discard, cmd_watch, cmd_unwatch;
bool multi_prepare_exec(struct call *c);
/* cmd_connection.c */
command_fn cmd_ping, cmd_echo, cmd_quit, cmd_select, cmd_auth, cmd_hello,
	cmd_reset;
/* cmd_subscribe.c */
command_fn cmd_subscribe, cmd_psubscribe, cmd_unsubscribe, cmd_punsubscribe;
/* cmd_client.c */
command_fn cmd_client_id, cmd_client_getname, cmd_client_setname,
	cmd_client_setinfo, cmd_client_list, cmd_client_info,
	cmd_client_no_evict, cmd_client_no_touch, cmd_client_reply,
	cmd_client_kill;
/* cmd_server.c */
command_fn cmd_time, cmd_function_flush;
/* cmd_wait.c */
command_fn cmd_wait;
bool wait_prepare(struct call *c);
extern const struct command blocking_wait;
/* cmd_tracking.c */
command_fn cmd_client_tracking, cmd_client_trackinginfo, cmd_client_getredir;
bool tracking_prepare(struct call *c);
bool caching_prepare(struct call *c);
/* cmd_config.c */
command_fn cmd_config_get, cmd_config_set, cmd_config_resetstat;
bool config_prepare_get(struct call *c);
bool config_prepare_set(struct call *c);
/* cmd_info.c */
command_fn cmd_info;
/* cmd_cluster.c */
command_fn cmd_role, cmd_readonly, cmd_readwrite;
/* cmd_command.c */
command_fn cmd_command, cmd_command_count, cmd_command_list, cmd_command_info,
	cmd_command_docs, cmd_command_getkeys;

#endif
