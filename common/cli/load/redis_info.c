/*
 * redis_info.c - see redis_info.h.
 */
#include "cli/load/redis_info.h"

#include "base/err.h"
#include "base/number.h"
#include "txn/database.h"

#include <ctype.h>
#include <stdcountof.h>
#include <xxhash.h>

/* ---- the text ---- */

/* The number that directly follows `name` in the text; 0 if there is none. */
static int64_t number_after(struct slice text, const char *name)
{
	const char *at = memmem(text.data, text.len, name, strlen(name));
	const char *end = text.data + text.len;
	size_t len = 0;
	int64_t n;

	if (at == NULL)
		return 0;
	at += strlen(name);
	while (at + len < end && isdigit((unsigned char)at[len]))
		len++;
	return int_from_text(slice_of(at, len), &n) ? n : 0;
}

/* The number on the line that begins with `name`; -1 if there is none. */
static int64_t number(struct slice text, const char *name)
{
	int64_t n;

	return int_from_text(redis_field(text, name), &n) ? n : -1;
}

static bool has(struct slice text, const char *start_of_line)
{
	return redis_field(text, start_of_line).data != NULL;
}

/* Finds the next line that begins with `name`, and returns the rest of it. */
static bool next_field(struct slice *text, const char *name, struct slice *rest)
{
	const char *end = text->data + text->len;

	*rest = redis_field(*text, name);
	if (rest->data == NULL)
		return false;
	text->data = rest->data + rest->len;
	text->len = (size_t)(end - text->data);
	return true;
}

/* What follows "db", such as "3:keys=5,expires=0,avg_ttl=0,subexpiry=1". */
static void note_database(struct redis_info *info, struct slice line)
{
	int64_t db = number_after(line, "");

	if (line.len == 0 || !isdigit((unsigned char)line.data[0]))
		return;
	/* Redis leaves such a line out. Kvrocks has it until DBSIZE SCAN. */
	if (number_after(line, ":keys=") == 0) {
		info->counts_keys = false;
		return;
	}
	info->keys += (uint64_t)number_after(line, ":keys=");
	if (db >= DATABASES) {
		if (info->beyond++ == 0)
			info->first_beyond = db;
		return;
	}
	info->databases |= 1u << db;
	/* The names of Redis and of Valkey. */
	if (number_after(line, ",subexpiry=") != 0 ||
	    number_after(line, ",keys_with_volatile_items=") != 0)
		info->with_field_ttls |= 1u << db;
}

static bool has_keys(const struct redis_info *info)
{
	return info->databases != 0 || info->beyond != 0;
}

static void parse(struct slice text, struct redis_info *info)
{
	struct slice id = redis_field(text, "master_replid:"), line;

	*info = (struct redis_info){
		.libraries = number_after(text, "\nnumber_of_libraries:"),
		.counts_keys = has(text, "# Keyspace"),
		.is_cluster = has(text, "cluster_enabled:1"),
		.is_kvrocks = has(text, "kvrocks_version:"),
		.is_replica =
			has(text, "role:slave") || has(text, "role:replica"),
		.is_stale = has(text, "master_link_status:down"),
		.hides_keys = has(text, "kv_user_restricted:1"),
		.changes = number(text, "rdb_changes_since_last_save:"),
		.saves = number(text, "rdb_saves:"),
		.saved_at = number(text, "rdb_last_save_time:"),
	};
	/* Kvrocks and kv count writes here. Redis also counts its pings. */
	if (has(text, "master_repl_offset:") &&
	    !has(text, "repl_backlog_active:") && info->saves < 0)
		info->changes = number(text, "master_repl_offset:");
	/* A full resynchronisation changes the data but not the count. */
	if (info->is_replica && id.len != 0)
		info->history = XXH3_64bits(id.data, id.len);
	while (next_field(&text, "db", &line))
		note_database(info, line);
}

/* ---- whether the server holds its data ---- */

/* If the link has never been up, Redis 7 reports -1 as its downtime, and older
 * releases the time since 1970. A failed resynchronisation leaves no keys. */
static bool has_synchronised(struct slice text, const struct redis_info *info)
{
	int64_t down = number(text, "master_link_down_since_seconds:");

	return !info->is_stale ||
	       (down >= 0 && down <= number(text, "uptime_in_seconds:") &&
		has_keys(info));
}

/* Sets *problem if the server may hold its data later, but does not now. */
static int read_state(struct redis_link *l, struct redis_info *info,
		      const char **problem)
{
	struct resp_reply reply;
	int r;

	*problem = NULL;
	redis_send(l, "INFO", REDIS_NO_KEY, "");
	r = redis_expect(l, "INFO", '$', &reply);
	if (r != 0)
		return r;
	if (has(reply.text, "redis_mode:sentinel") ||
	    has(reply.text, "server_mode:sentinel"))
		return err_set(
			KV_EUNAVAILABLE,
			"'%s' is a Sentinel, which holds no data; 'SENTINEL "
			"MASTERS' gives the address to copy",
			l->client.name);
	redis_pin(l, reply.text);
	parse(reply.text, info);
	if (has(reply.text, "loading:1")) {
		*problem = "is loading its data";
	} else if (!has_synchronised(reply.text, info)) {
		*problem = "is a replica that has not synchronised; copy its "
			   "master, or detach it with REPLICAOF NO ONE";
	} else if (info->is_cluster && !has_keys(info)) {
		/* A node with keys says so when they are read. */
		redis_send(l, "CLUSTER INFO", REDIS_NO_KEY, "");
		r = redis_receive(l, &reply);
		if (r == 0 && has(reply.text, "cluster_state:fail"))
			*problem = "is an empty node of a cluster that is down";
	}
	return r;
}

/* What follows "cmdstat_", such as "config|get:calls=2,usec=9". */
static bool may_write(struct slice line)
{
	/* Those of a copy, of monitoring, of replicas, and saves. */
	static const char *const harmless[] = {
		"auth",	  "bgsave", "client",	"cluster",  "command",
		"config", "dbsize", "get",	"hello",    "hpttl",
		"hscan",  "info",   "lastsave", "latency",  "lrange",
		"ping",	  "pttl",   "readonly", "replconf", "role",
		"save",	  "scan",   "select",	"slowlog",  "sscan",
		"type",	  "xinfo",  "xrange",	"zscan"};
	struct slice name = slice_of(line.data, 0);

	while (name.len < line.len && line.data[name.len] != ':' &&
	       line.data[name.len] != '|')
		name.len++;
	for (size_t i = 0; i < countof(harmless); i++)
		if (slice_eq(name, slice_str(harmless[i])))
			return false;
	return true;
}

/* Counts the calls that may have written; -1 if the server does not say. */
static int read_calls(struct redis_link *l, int64_t *calls)
{
	struct resp_reply reply;
	struct slice line;
	uint64_t sum = 0;
	int r;

	redis_send(l, "INFO commandstats", REDIS_NO_KEY, "");
	r = redis_receive(l, &reply);
	*calls = -1;
	if (r != 0 || !has(reply.text, "cmdstat_"))
		return r;
	while (next_field(&reply.text, "cmdstat_", &line))
		if (may_write(line))
			sum += (uint64_t)number_after(line, ":calls=");
	*calls = (int64_t)(sum & INT64_MAX);
	return 0;
}

int redis_info_read(struct redis_link *l, struct redis_info *info)
{
	struct redis_retry retry = {0};
	const char *problem;
	int r;

	while ((r = read_state(l, info, &problem)) == 0 && problem != NULL) {
		err_set(0, "Redis at '%s' %s", l->client.name, problem);
		r = redis_back_off(l, &retry);
		if (r != 0)
			break;
	}
	return r != 0 ? r : read_calls(l, &info->calls);
}

enum redis_writes redis_info_writes(const struct redis_info *before,
				    const struct redis_info *after)
{
	/* A save resets the count of changes. */
	bool is_counted = before->changes >= 0 &&
			  before->saves == after->saves &&
			  before->saved_at == after->saved_at &&
			  before->changes <= after->changes;

	if (after->changes > before->changes)
		return REDIS_WRITTEN;
	if (before->history == after->history &&
	    (is_counted ||
	     (before->calls >= 0 && before->calls == after->calls)))
		return REDIS_NOT_WRITTEN;
	return REDIS_MAYBE_WRITTEN;
}

/* ---- databases that INFO does not name ---- */

enum probe {
	PROBE_EMPTY,
	PROBE_KEYS,
	PROBE_NO_DATABASE, /* nor is there a higher one */
};

/* Kvrocks accepts any number and stays in its only database. */
static int check_select(struct redis_link *l, enum probe *found)
{
	struct resp_reply reply;
	int r = redis_select(l, INT32_MAX, &reply);

	if (r == 0 && reply.type == '+')
		*found = PROBE_NO_DATABASE;
	return r;
}

static int probe(struct redis_link *l, const struct redis_info *info,
		 unsigned db, enum probe *found)
{
	struct resp_reply reply, names;
	struct slice cursor;
	int r = redis_select(l, db, &reply);

	*found = PROBE_NO_DATABASE;
	if (r == 0 && !info->counts_keys && redis_is_error(&reply, "NOPERM"))
		return redis_fail(l, "SELECT", &reply);
	if (r != 0 || reply.type == '-')
		return r;
	redis_send_scan(l, "SCAN", REDIS_NO_KEY, slice_str(""), 1);
	r = redis_receive(l, &reply);
	if (r != 0)
		return r;
	if (!redis_split_scan(reply, &cursor, &names))
		return redis_fail(l, "SCAN", &reply);
	*found =
		cursor.len != 0 || names.number != 0 ? PROBE_KEYS : PROBE_EMPTY;
	return *found == PROBE_KEYS || db == DATABASES ? check_select(l, found)
						       : 0;
}

static void add_database(struct redis_info *info, unsigned db)
{
	if (db >= DATABASES) {
		if (info->beyond++ == 0)
			info->first_beyond = db;
	} else if ((info->databases >> db & 1) == 0) {
		info->databases |= 1U << db;
		info->with_field_ttls |= 1U << db;
	}
}

int redis_info_probe(struct redis_link *l, struct redis_info *info)
{
	unsigned end = has_keys(info) ? DATABASES : INT32_MAX;
	enum probe found = PROBE_EMPTY;
	int r = 0;

	add_database(info, 0);
	for (unsigned db = 1; r == 0 && found != PROBE_NO_DATABASE && db < end;
	     db++) {
		if (db < DATABASES && (info->databases >> db & 1) != 0)
			continue;
		r = probe(l, info, db, &found);
		if (r == 0 && found == PROBE_KEYS)
			add_database(info, db);
	}
	return r;
}
