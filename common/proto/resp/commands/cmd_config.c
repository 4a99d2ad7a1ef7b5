/*
 * cmd_config.c - CONFIG: what is asked for most, answered as it is here.
 *
 * Only notify-keyspace-events can be changed, and it is stored (notify.h). The
 * server's options decide the rest. Setting a value that holds anyway is fine;
 * any other is refused by name, so that nobody believes in a setting that has
 * no effect.
 */
#include "proto/resp/families.h"
#include "proto/resp/glob.h"
#include "proto/resp/resp_conn.h"

#include "base/memory_budget.h"
#include "kv.h"
#include "proto/resp/notify.h"
#include "txn/database.h"

#include <stdcountof.h>
#include <stdlib.h>

#define NOTIFY "notify-keyspace-events"
#define IMMUTABLE "can't set immutable config"

struct setting {
	const char *name;
	const char *value; /* NULL: see value_of() */
};

/* In alphabetical order. */
static const struct setting settings[] = {
	{"activedefrag", "no"},
	{"active-expire-effort", "1"},
	{"aof-load-truncated", "yes"},
	{"appendfsync", "always"},
	{"appendonly", "yes"},
	{"bind", NULL},
	{"cluster-enabled", NULL},
	{"databases", NULL},
	{"dir", NULL},
	{"io-threads", NULL},
	{"lazyfree-lazy-user-del", "no"},
	{"lazyfree-lazy-user-flush", "no"},
	{"list-max-listpack-size", "-2"},
	{"maxclients", NULL},
	{"maxmemory", NULL},
	{"maxmemory-policy", "noeviction"},
	{NOTIFY, NULL},
	{"port", NULL},
	{"proto-max-bulk-len", "67108864"},
	{"replica-read-only", "yes"},
	{"requirepass", ""},
	{"save", ""},
	{"tcp-keepalive", "60"},
	{"timeout", "0"},
	{"unixsocket", NULL},
};

#define NSETTINGS countof(settings)

static_assert(KV_VALUE_MAX == 67108864, "proto-max-bulk-len says so");

struct values {
	struct resp_server_facts facts;
	unsigned classes;
	bool redis_cluster;
	char text[32];
};

static const char *value_of(const struct setting *s, struct values *v)
{
	const struct resp_server_facts *f = &v->facts;
	unsigned long long n;

	if (s->value != NULL)
		return s->value;
	if (strcmp(s->name, "cluster-enabled") == 0)
		return v->redis_cluster ? "yes" : "no";
	if (strcmp(s->name, "dir") == 0)
		return f->dir != NULL ? f->dir : "";
	if (strcmp(s->name, "bind") == 0)
		return f->host != NULL ? f->host : "";
	if (strcmp(s->name, "unixsocket") == 0)
		return f->socket != NULL ? f->socket : "";
	if (strcmp(s->name, NOTIFY) == 0)
		return classes_text(v->classes, v->text);
	if (strcmp(s->name, "databases") == 0)
		n = DATABASES;
	else if (strcmp(s->name, "port") == 0)
		n = f->port;
	else if (strcmp(s->name, "io-threads") == 0)
		n = f->threads;
	else if (strcmp(s->name, "maxmemory") == 0)
		n = f->memory != NULL ? f->memory->limit : 0;
	else
		n = f->clients_max;
	snprintf(v->text, sizeof(v->text), "%llu", n);
	return v->text;
}

static void learn(struct call *c, struct values *v)
{
	const struct resp_shared *shared = c->conn->shared;

	*v = (struct values){
		.facts.threads = 1,
		.classes = CLASSES_DEFAULT,
		.redis_cluster = shared->redis_cluster,
	};
	if (shared->host_ops != NULL)
		shared->host_ops->facts(shared->host, &v->facts);
}

static bool is_asked(const struct call *c, const char *name)
{
	for (size_t i = 2; i < c->argc; i++)
		if (glob_match(c->argv[i], slice_str(name), true))
			return true;
	return false;
}

static bool reads_store(const struct call *c)
{
	return capability_has(c->conn->shared->can, CAN_NOTIFY) &&
	       is_asked(c, NOTIFY);
}

void cmd_config_get(struct call *c)
{
	struct values v;
	size_t n = 0;

	learn(c, &v);
	if (reads_store(c))
		(void)notify_setting_get(c->txn, &v.classes);
	for (size_t i = 0; i < NSETTINGS; i++)
		n += is_asked(c, settings[i].name);
	resp_map(c->out, n, c->resp3);
	for (size_t i = 0; i < NSETTINGS; i++) {
		if (!is_asked(c, settings[i].name))
			continue;
		resp_bulk_str(c->out, settings[i].name);
		resp_bulk_str(c->out, value_of(&settings[i], &v));
	}
}

static const struct setting *find_setting(struct slice name)
{
	for (size_t i = 0; i < NSETTINGS; i++)
		if (word_is(name, settings[i].name))
			return &settings[i];
	return NULL;
}

/* Why the value is refused, or NULL. */
static const char *refusal(const struct setting *s, struct values *v,
			   struct slice value)
{
	unsigned classes;

	if (strcmp(s->name, NOTIFY) != 0)
		return slice_eq(value, slice_str(value_of(s, v))) ? NULL
								  : IMMUTABLE;
	if (word_is(value, "default") || classes_parse(value, &classes))
		return NULL;
	if (memchr(value.data, 'm', value.len) != NULL)
		return IMMUTABLE ": there are no keymiss events";
	return "Invalid event class character. Use 'Ag$lshzxeKEtdn'.";
}

static bool check_settings(struct call *c, struct values *v)
{
	for (size_t i = 2; i < c->argc; i += 2) {
		const struct setting *s = find_setting(c->argv[i]);
		int len = (int)(c->argv[i].len & 0xffff);
		const char *why;

		if (s == NULL) {
			resp_error(c->out,
				   "ERR Unknown option or number of arguments "
				   "for CONFIG SET - '%.*s'",
				   len, c->argv[i].data);
			return false;
		}
		why = refusal(s, v, c->argv[i + 1]);
		if (why != NULL) {
			resp_error(c->out,
				   "ERR CONFIG SET failed (possibly related to "
				   "argument '%.*s') - %s",
				   len, c->argv[i].data, why);
			return false;
		}
	}
	return true;
}

/* The word that CONFIG SET has to store; 0: none. Where the setting is not
 * supported it is accepted without effect, as by earlier releases. */
static size_t value_to_store(const struct call *c)
{
	size_t at = 0;

	for (size_t i = 2; i + 1 < c->argc; i += 2)
		if (word_is(c->argv[i], NOTIFY))
			at = i + 1;
	return capability_has(c->conn->shared->can, CAN_NOTIFY) ? at : 0;
}

void cmd_config_set(struct call *c)
{
	size_t at = value_to_store(c);
	unsigned classes;
	struct values v;

	if (c->argc % 2 != 0) {
		call_syntax_error(c);
		return;
	}
	learn(c, &v);
	if (!check_settings(c, &v))
		return;
	if (at != 0) {
		/* The only value that is not made of classes is "default". */
		bool set = classes_parse(c->argv[at], &classes);

		c->conn->shared->first->notify = NOTIFY_IN_USE;
		if (!call_done(c, notify_setting_set(c->txn,
						     set ? &classes : NULL)))
			return;
	}
	call_ok(c);
}

/* ---- where they run ---- */

#define VARIANT(name, run, arity, flags)                                     \
	KEYLESS(name, run, arity, CMD_ADMIN | (flags), GROUP_SERVER, "", "", \
		"", NULL)

/* Most settings are this node's. Asked for by itself, the stored one is read
 * like a key, so that a follower cannot return an old value. */
bool config_prepare_get(struct call *c)
{
	static const struct command local =
		VARIANT("config|get", cmd_config_get, -3, CMD_LOCAL);
	static const struct command read =
		VARIANT("config|get", cmd_config_get, -3, CMD_READ);

	if (!reads_store(c))
		c->command = &local;
	else if (c->argc == 3 && word_is(c->argv[2], NOTIFY))
		c->command = &read;
	return true;
}

bool config_prepare_set(struct call *c)
{
	static const struct command local =
		VARIANT("config|set", cmd_config_set, -4, CMD_LOCAL);

	if (value_to_store(c) == 0)
		c->command = &local;
	return true;
}

void cmd_config_resetstat(struct call *c)
{
	for (struct resp_shared *s = c->conn->shared->first; s != NULL;
	     s = s->next) {
		s->counts = (struct resp_counts){0};
		s->error_stats.n = 0;
	}
	call_ok(c);
}
