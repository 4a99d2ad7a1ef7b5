/*
 * target.c - see target.h.
 */
#include "bench/target.h"

#include "base/clock.h"
#include "base/err.h"
#include "bench/wire.h"
#include "client/dial.h"
#include "client/open.h"
#include "client/resp_client.h"

#include <bsd/stdlib.h>
#include <bsd/string.h>
#include <stdlib.h>

const char *target_address(const struct target *t)
{
	return t->servers.items[t->at].text;
}

int target_connect(const struct target *t, const struct wire *wire,
		   struct socket *s)
{
	struct dial_options o = {
		.servers = &t->servers.items[t->at],
		.count = 1,
		.protocol = wire == &wire_resp ? DIAL_RESP : DIAL_JSON,
		.deadline_ms = clock_monotonic_ms() + t->timeout_ms,
		.resolved = t->has_peer ? &t->peer : NULL,
	};
	size_t at;

	return dial(&o, s, &at);
}

static int connect_first(struct target *t, struct socket *s)
{
	struct dial_options o = {
		.servers = t->servers.items,
		.count = t->servers.count,
		.protocol = DIAL_RESP,
		.deadline_ms = clock_monotonic_ms() + t->timeout_ms,
	};
	socklen_t len = sizeof(t->peer);
	int r = dial(&o, s, &t->at);

	t->has_peer = r == 0 && getpeername(s->fd, &t->peer.any, &len) == 0 &&
		      t->peer.any.sa_family != AF_UNIX;
	return r;
}

static int ask(const struct target *t, struct resp_client *c,
	       const char *command, struct resp_reply *reply)
{
	return resp_client_ask(c, command, clock_monotonic_ms() + t->timeout_ms,
			       reply);
}

/* The value of a "name:value" line of INFO; "" if there is none. */
static void info_value(struct slice info, const char *name, char *to,
		       size_t size)
{
	const char *at = info.data, *end = info.data + info.len;
	size_t len = strlen(name);

	to[0] = '\0';
	while (at < end) {
		const char *stop = memchr(at, '\r', (size_t)(end - at));

		if (stop == NULL)
			stop = end;
		if ((size_t)(stop - at) > len && at[len] == ':' &&
		    memcmp(at, name, len) == 0)
			snprintf(to, size, "%.*s",
				 (int)(stop - at - 1) - (int)len, at + len + 1);
		at = stop + (end - stop >= 2 ? 2 : end - stop);
	}
}

static int ask_name(struct target *t, struct resp_client *c)
{
	char server[64], version[48], mode[16];
	struct resp_reply reply;
	int r = ask(t, c, "INFO server", &reply);

	if (r != 0)
		return r;
	info_value(reply.text, "server_name", server, sizeof(server));
	info_value(reply.text, "kv_mode", mode, sizeof(mode));
	t->in_ceph = strcmp(mode, "rados") == 0;
	t->is_kv = strcmp(server, "kv-serve") == 0;
	info_value(reply.text, t->is_kv ? "kv_version" : "redis_version",
		   version, sizeof(version));
	if (reply.type == '-' || version[0] == '\0')
		strlcpy(t->name, "an unknown server", sizeof(t->name));
	else
		snprintf(t->name, sizeof(t->name), "%s %s",
			 t->is_kv	     ? "kv-serve"
			 : server[0] != '\0' ? server
					     : "Redis",
			 version);
	return 0;
}

/* One setting; "" if the server has none of this name or does not tell. */
static int ask_setting(struct target *t, struct resp_client *c,
		       const char *name, char *to, size_t size)
{
	struct resp_reply reply, value;
	struct slice rest;
	char command[64];
	int r;

	to[0] = '\0';
	snprintf(command, sizeof(command), "CONFIG GET %s", name);
	r = ask(t, c, command, &reply);
	if (r != 0 || reply.type != '*' || reply.number != 2)
		return r;
	rest = reply.text;
	for (int i = 0; i < 2; i++) { /* the name, then the value */
		size_t len = (size_t)resp_reply_take(rest, &value);

		rest = slice_of(rest.data + len, rest.len - len);
	}
	snprintf(to, size, "%.*s", (int)value.text.len, value.text.data);
	return 0;
}

static int ask_durability(struct target *t, struct resp_client *c)
{
	char aof[16], sync[16], save[64];
	int r = ask_setting(t, c, "appendonly", aof, sizeof(aof));

	if (r == 0)
		r = ask_setting(t, c, "appendfsync", sync, sizeof(sync));
	if (r == 0)
		r = ask_setting(t, c, "save", save, sizeof(save));
	if (r != 0)
		return r;
	if (aof[0] == '\0')
		strlcpy(t->durability, "the server does not tell",
			sizeof(t->durability));
	else if (strcmp(aof, "yes") == 0)
		snprintf(t->durability, sizeof(t->durability),
			 "appendonly yes, appendfsync %s: %s", sync,
			 strcmp(sync, "always") == 0
				 ? "a write is synced before its reply"
				 : "a write can be lost after its reply");
	else
		snprintf(t->durability, sizeof(t->durability),
			 "appendonly no, save \"%s\": a write can be lost "
			 "after its reply",
			 save);
	return 0;
}

int target_count_keys(const struct target *t, uint64_t *keys)
{
	struct target again = *t;
	struct resp_client c = {.socket = SOCKET_NONE};
	struct resp_reply reply;
	int r = t->in_ceph ? 0 : connect_first(&again, &c.socket);

	*keys = 0;
	if (r != 0 || t->in_ceph)
		return r;
	c.name = target_address(&again);
	r = ask(t, &c, "DBSIZE", &reply);
	if (r == 0 && reply.type == ':' && reply.number > 0)
		*keys = (uint64_t)reply.number;
	resp_client_close(&c);
	return r;
}

/* Whether the server's files are on this machine, as far as one can tell. */
static bool is_local(const struct address *a)
{
	return a->path != NULL || strncmp(a->host, "127.", 4) == 0 ||
	       strcmp(a->host, "localhost") == 0 || strcmp(a->host, "::1") == 0;
}

static int describe(struct target *t)
{
	struct resp_client c = {.socket = SOCKET_NONE};
	int r = connect_first(t, &c.socket);

	if (r != 0)
		return r;
	c.name = target_address(t);
	r = ask_name(t, &c);
	if (r == 0)
		r = ask_durability(t, &c);
	if (r == 0)
		r = ask_setting(t, &c, "dir", t->dir, sizeof(t->dir));
	if (t->in_ceph)
		strlcpy(t->file_system, "a pool of Ceph",
			sizeof(t->file_system));
	else if (!is_local(&t->servers.items[t->at]))
		strlcpy(t->file_system, "that of another machine",
			sizeof(t->file_system));
	else
		machine_file_system(t->dir, t->file_system,
				    sizeof(t->file_system));
	resp_client_close(&c);
	return r;
}

int target_open(struct target *t, const struct kv_options *options)
{
	int r;

	*t = (struct target){.timeout_ms = open_timeout_ms(options)};
	r = open_list_servers(options, &t->servers);
	return r != 0 ? r : describe(t);
}

void target_release(struct target *t)
{
	address_list_release(&t->servers);
}
