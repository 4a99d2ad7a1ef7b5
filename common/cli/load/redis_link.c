/*
 * redis_link.c - see redis_link.h.
 */
#include "cli/load/redis_link.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/secret.h"
#include "client/dial.h"
#include "proto/resp/resp_write.h"

#include <errno.h>
#include <stdlib.h>

#define PASSWORD_MAX 16384u

static size_t count_words(const char *text)
{
	size_t n = *text != '\0';

	for (; *text != '\0'; text++)
		n += *text == ' ';
	return n;
}

static void write_words(struct buf *out, const char *text)
{
	while (*text != '\0') {
		size_t len = strcspn(text, " ");

		resp_bulk(out, slice_of(text, len));
		text += len + (text[len] == ' ');
	}
}

void redis_send(struct redis_link *l, const char *before, struct slice key,
		const char *after)
{
	struct buf *out = &l->client.out;

	resp_array(out, count_words(before) + (key.data != NULL) +
				count_words(after));
	write_words(out, before);
	if (key.data != NULL)
		resp_bulk(out, key);
	write_words(out, after);
}

static int lost(const struct redis_link *l, int e)
{
	if (e == ENOMEM)
		return err_sys(e, "cannot read from Redis");
	if (e == ETIMEDOUT)
		return err_set(KV_ETIMEOUT, "Redis at '%s' stopped responding",
			       l->client.name);
	return err_set(KV_EUNREACHABLE,
		       "lost the connection to Redis at '%s': %s",
		       l->client.name, strerror(e));
}

static uint64_t deadline(const struct redis_link *l)
{
	return clock_monotonic_ms() + l->timeout_ms;
}

static int flush(struct redis_link *l)
{
	struct resp_client *c = &l->client;
	size_t sent;
	int e = buf_failed(&c->out) ? ENOMEM : 0;

	if (e == 0 && c->out.len != 0)
		e = socket_send(&c->socket, buf_slice(&c->out), deadline(l),
				&sent);
	buf_clear(&c->out);
	return e;
}

int redis_receive(struct redis_link *l, struct resp_reply *reply)
{
	struct buf *in = &l->client.in;
	int e = flush(l);

	*reply = (struct resp_reply){0};
	while (e == 0) {
		ssize_t n =
			in->len == l->taken
				? 0
				: resp_reply_take(slice_of(in->data + l->taken,
							   in->len - l->taken),
						  reply);

		if (n < 0)
			return err_set(KV_EPROTO,
				       "'%s' does not answer as Redis does",
				       l->client.name);
		l->taken += (size_t)n;
		if (n != 0)
			return 0;
		if (l->taken != 0)
			buf_consume(in, l->taken);
		l->taken = 0;
		e = socket_receive(&l->client.socket, in, deadline(l));
	}
	return lost(l, e);
}

int redis_expect(struct redis_link *l, const char *command, char type,
		 struct resp_reply *reply)
{
	int r = redis_receive(l, reply);
	struct slice text;

	if (r != 0 || reply->type == type)
		return r;
	text = reply->text;
	if (reply->type != '-')
		return err_set(KV_EPROTO, "unexpected reply to %s from '%s'",
			       command, l->client.name);
	if (slice_has_prefix(text, slice_str("NOAUTH")))
		return err_set(KV_EPERM,
			       "Redis at '%s' requires a password: set "
			       "REDISCLI_AUTH or KV_REDIS_PASSWORD_FILE",
			       l->client.name);
	return err_set(
		strcmp(command, "AUTH") == 0 ||
				slice_has_prefix(text, slice_str("NOPERM"))
			? KV_EPERM
			: KV_EUNAVAILABLE,
		"Redis at '%s' refused %s: %.*s", l->client.name, command,
		(int)text.len, text.data);
}

bool redis_element(struct resp_reply *array, struct resp_reply *element)
{
	ssize_t n = array->type == '*' && !array->null && array->text.len != 0
			    ? resp_reply_take(array->text, element)
			    : 0;

	if (n <= 0)
		return false;
	array->text =
		slice_of(array->text.data + n, array->text.len - (size_t)n);
	return true;
}

static const char *setting(const char *name)
{
	const char *value = getenv(name);

	return value != NULL && value[0] != '\0' ? value : NULL;
}

static int authenticate(struct redis_link *l, struct slice password)
{
	const char *user = setting("KV_REDIS_USER");
	struct buf *out = &l->client.out;
	struct resp_reply reply;

	resp_array(out, user != NULL ? 3 : 2);
	resp_bulk_str(out, "AUTH");
	if (user != NULL)
		resp_bulk_str(out, user);
	resp_bulk(out, password);
	return redis_expect(l, "AUTH", '+', &reply);
}

static int connect_to(struct redis_link *l, const char *address)
{
	struct address_list list = {0};
	size_t at;
	int r;

	/* It is not shown, because it may hold a password. */
	if (strstr(address, "://") != NULL ||
	    (strchr(address, '@') != NULL &&
	     !slice_has_prefix(slice_str(address), slice_str(ADDRESS_UNIX))))
		return err_set(KV_EUSAGE,
			       "--from-redis takes HOST:PORT, tls:HOST:PORT or "
			       "unix:PATH, not a URL; put a password in "
			       "REDISCLI_AUTH");
	r = address_list_parse(&list, address);
	if (r == 0 && list.count != 1)
		r = err_set(KV_EUSAGE, "--from-redis takes one address");
	if (r == 0)
		r = dial(
			&(struct dial_options){
				.servers = list.items,
				.count = 1,
				.protocol = DIAL_RAW,
				.hint = "is Redis running there?",
				.deadline_ms = deadline(l)},
			&l->client.socket, &at);
	address_list_release(&list);
	return r;
}

int redis_open(struct redis_link *l, const char *address, unsigned timeout_ms)
{
	const char *file = setting("KV_REDIS_PASSWORD_FILE");
	const char *given = setting("REDISCLI_AUTH");
	struct buf password = {0};
	int r = 0;

	*l = (struct redis_link){
		.client = {.name = address, .socket = SOCKET_NONE},
		.timeout_ms = timeout_ms,
	};
	if (file != NULL)
		r = secret_read_text(&password, "the Redis password", file, 1,
				     PASSWORD_MAX);
	if (r == 0)
		r = connect_to(l, address);
	if (r == 0 && (file != NULL || given != NULL))
		r = authenticate(l, file != NULL ? buf_slice(&password)
						 : slice_str(given));
	secret_release(&password);
	return r;
}

void redis_close(struct redis_link *l)
{
	resp_client_close(&l->client);
}
