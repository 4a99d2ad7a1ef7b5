/*
 * redis_link.c - see redis_link.h.
 *
 * Within this file, KV_EUNREACHABLE is the failure that is worth a retry.
 */
#include "cli/load/redis_link.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/number.h"
#include "base/secret.h"
#include "client/dial.h"
#include "proto/resp/resp_write.h"

#include <assert.h>
#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#define PASSWORD_MAX 16384u

/* ---- commands ---- */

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

static void write_command(struct buf *out, const char *before, struct slice key,
			  const char *after)
{
	resp_array(out, count_words(before) + (key.data != NULL) +
				count_words(after));
	write_words(out, before);
	if (key.data != NULL)
		resp_bulk(out, key);
	write_words(out, after);
}

void redis_send(struct redis_link *l, const char *before, struct slice key,
		const char *after)
{
	write_command(&l->queue, before, key, after);
}

void redis_send_scan(struct redis_link *l, const char *command,
		     struct slice key, struct slice cursor, size_t count)
{
	char room[DIGITS_MAX];

	resp_array(&l->queue, 4 + (key.data != NULL));
	resp_bulk_str(&l->queue, command);
	if (key.data != NULL)
		resp_bulk(&l->queue, key);
	resp_bulk(&l->queue, cursor.len != 0 ? cursor : slice_str("0"));
	resp_bulk_str(&l->queue, "COUNT");
	resp_bulk(&l->queue, u64_digits(count, room));
}

/* ---- replies ---- */

bool redis_is_error(const struct resp_reply *reply, const char *prefix)
{
	return reply->type == '-' &&
	       slice_has_prefix(reply->text, slice_str(prefix));
}

static bool is_temporary(const struct resp_reply *reply)
{
	static const char *const prefixes[] = {
		"LOADING",  "BUSY",	  "CLUSTERDOWN",
		"TRYAGAIN", "MASTERDOWN", "ERR max number of clients"};

	for (size_t i = 0; i < countof(prefixes); i++)
		if (redis_is_error(reply, prefixes[i]))
			return true;
	return false;
}

int redis_fail(const struct redis_link *l, const char *command,
	       const struct resp_reply *reply)
{
	if (reply->type != '-')
		return err_set(KV_EPROTO, "unexpected reply to %s from '%s'",
			       command, l->client.name);
	if (redis_is_error(reply, "NOAUTH"))
		return err_set(KV_EPERM,
			       "Redis at '%s' requires a password: set "
			       "REDISCLI_AUTH or KV_REDIS_PASSWORD_FILE",
			       l->client.name);
	return err_set(strcmp(command, "AUTH") == 0 ||
				       redis_is_error(reply, "NOPERM")
			       ? KV_EPERM
			       : KV_EUNAVAILABLE,
		       "Redis at '%s' refused %s: %.*s", l->client.name,
		       command, (int)reply->text.len, reply->text.data);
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

bool redis_split_scan(struct resp_reply reply, struct slice *cursor,
		      struct resp_reply *elements)
{
	struct resp_reply next;

	if (!redis_element(&reply, &next) || next.null || next.text.len == 0 ||
	    !redis_element(&reply, elements))
		return false;
	*cursor = next.text;
	if (slice_eq(*cursor, slice_str("0")))
		cursor->len = 0;
	return elements->type == '*';
}

struct slice redis_field(struct slice text, const char *name)
{
	size_t skip = strlen(name);

	while (text.len != 0) {
		const char *end = memchr(text.data, '\n', text.len);
		size_t len = end != NULL ? (size_t)(end - text.data) : text.len;
		size_t next = len + (end != NULL);

		if (len != 0 && text.data[len - 1] == '\r')
			len--;
		if (slice_has_prefix(slice_of(text.data, len), slice_str(name)))
			return slice_of(text.data + skip, len - skip);
		text = slice_of(text.data + next, text.len - next);
	}
	return slice_of(NULL, 0);
}

/* ---- the socket ---- */

static int lost(const struct redis_link *l, int e)
{
	if (e == ENOMEM)
		return err_sys(e, "cannot read from Redis");
	if (e == ETIMEDOUT)
		return err_set(KV_ETIMEOUT, "Redis at '%s' stopped responding",
			       l->client.name);
	return err_set(
		KV_EUNREACHABLE, "lost the connection to Redis at '%s': %s%s",
		l->client.name, strerror(e),
		e == EPROTO || (l->client.socket.tls != NULL && !l->is_ready)
			? "; if it requires a client certificate, check "
			  "KV_REDIS_CERT and KV_REDIS_KEY"
			: "");
}

static uint64_t deadline(const struct redis_link *l)
{
	return clock_monotonic_ms() + l->timeout_ms;
}

static const char *setting(const char *name)
{
	const char *value = getenv(name);

	return value != NULL && value[0] != '\0' ? value : NULL;
}

static int connect_socket(struct redis_link *l)
{
	const char *address = l->client.name;
	const char *certificate = setting("KV_REDIS_CERT");
	const char *key = setting("KV_REDIS_KEY");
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
				.certificate = certificate,
				.key = key != NULL ? key : certificate,
				.deadline_ms = deadline(l)},
			&l->client.socket, &at);
	address_list_release(&list);
	return r;
}

static void disconnect(struct redis_link *l)
{
	socket_close(&l->client.socket);
	buf_clear(&l->client.in);
	l->taken = 0;
	l->is_ready = false;
}

static int send_bytes(struct redis_link *l, struct slice bytes)
{
	size_t sent;
	int e = socket_send(&l->client.socket, bytes, deadline(l), &sent);

	return e != 0 ? lost(l, e) : 0;
}

static int take_reply(struct redis_link *l, struct resp_reply *reply)
{
	struct buf *in = &l->client.in;
	int e = 0;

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

static int not_ready(const struct redis_link *l, const struct resp_reply *reply)
{
	return err_set(KV_EUNREACHABLE, "Redis at '%s' is not ready: %.*s",
		       l->client.name, (int)reply->text.len, reply->text.data);
}

/* ---- the handshake, which bypasses the queue ---- */

/* Sends client.out and takes the reply, which must have `type` unless that is
 * 0. */
static int call(struct redis_link *l, const char *command, char type,
		struct resp_reply *reply)
{
	struct buf *out = &l->client.out;
	int r = buf_failed(out) ? lost(l, ENOMEM)
				: send_bytes(l, buf_slice(out));

	secret_release(out);
	if (r == 0)
		r = take_reply(l, reply);
	if (r != 0)
		return r;
	if (is_temporary(reply))
		return not_ready(l, reply);
	return type == 0 || reply->type == type ? 0
						: redis_fail(l, command, reply);
}

static int authenticate(struct redis_link *l)
{
	const char *user = setting("KV_REDIS_USER");
	struct buf *out = &l->client.out;
	struct resp_reply reply = {0};

	resp_array(out, user != NULL ? 3 : 2);
	resp_bulk_str(out, "AUTH");
	if (user != NULL)
		resp_bulk_str(out, user);
	resp_bulk(out, buf_slice(&l->password));
	return call(l, "AUTH", '+', &reply);
}

/* 0 if INFO does not identify the process. Kvrocks has no run_id. */
static uint64_t process_of(struct slice info)
{
	struct slice id = redis_field(info, "run_id:");

	if (id.len == 0)
		id = redis_field(info, "process_id:");
	return id.len != 0 ? XXH3_64bits(id.data, id.len) : 0;
}

void redis_pin(struct redis_link *l, struct slice info)
{
	l->process = process_of(info);
	l->is_pinned = true;
}

static int check_process(struct redis_link *l)
{
	struct resp_reply reply = {0};
	int r;

	write_command(&l->client.out, "INFO", REDIS_NO_KEY, "");
	r = call(l, "INFO", '$', &reply);
	if (r != 0 || (l->process != 0 && process_of(reply.text) == l->process))
		return r;
	return err_set(KV_EUNAVAILABLE,
		       "Redis at '%s' %s restarted or replaced during the copy",
		       l->client.name,
		       l->process != 0 ? "was" : "may have been");
}

static int handshake(struct redis_link *l)
{
	char room[DIGITS_MAX];
	struct resp_reply reply = {0};
	int r = l->client.socket.fd < 0 ? connect_socket(l) : 0;

	if (r == 0 && l->password.len != 0)
		r = authenticate(l);
	if (r == 0 && l->is_pinned)
		r = check_process(l);
	if (r == 0 && l->readonly) {
		write_command(&l->client.out, "READONLY", REDIS_NO_KEY, "");
		r = call(l, "READONLY", 0, &reply);
	}
	if (r == 0 && l->db != 0) {
		write_command(&l->client.out, "SELECT", u64_digits(l->db, room),
			      "");
		r = call(l, "SELECT", '+', &reply);
	}
	l->is_ready = r == 0;
	return r;
}

/* ---- the queue ---- */

/* The offset after the command at `at`, which is an array like a reply. */
static size_t command_end(const struct redis_link *l, size_t at)
{
	struct resp_reply command;
	ssize_t n = resp_reply_take(
		slice_of(l->queue.data + at, l->queue.len - at), &command);

	assert(n > 0);
	return at + (size_t)n;
}

static int send_queue(struct redis_link *l)
{
	size_t from = l->sent;

	l->sent = l->one_by_one ? command_end(l, l->answered) : l->queue.len;
	assert(from <= l->sent);
	return from == l->sent ? 0
			       : send_bytes(l, slice_of(l->queue.data + from,
							l->sent - from));
}

/* Those to the commands that were sent after the first unanswered one. */
static int discard_replies(struct redis_link *l)
{
	struct resp_reply reply;
	int r = 0;

	for (size_t at = command_end(l, l->answered); r == 0 && at < l->sent;
	     at = command_end(l, at))
		r = take_reply(l, &reply);
	return r;
}

static int attempt(struct redis_link *l, struct resp_reply *reply)
{
	int r = l->is_ready ? 0 : handshake(l);

	if (r == 0)
		r = send_queue(l);
	if (r == 0)
		r = take_reply(l, reply);
	if (r == 0 && !is_temporary(reply))
		return 0;
	if (r == 0) {
		r = not_ready(l, reply);
		if (discard_replies(l) != 0)
			disconnect(l);
	} else {
		disconnect(l);
	}
	l->sent = l->answered;
	l->one_by_one = true;
	return r;
}

int redis_back_off(const struct redis_link *l, struct redis_retry *retry)
{
	uint64_t now_ms = clock_monotonic_ms(), pause_ms;

	if (retry->deadline_ms == 0)
		*retry = (struct redis_retry){now_ms + l->timeout_ms,
					      {.next_ms = 5, .max_ms = 500}};
	if (now_ms >= retry->deadline_ms)
		return err_set(KV_EUNAVAILABLE, "%s (retried until --timeout)",
			       err_text());
	pause_ms = backoff_next(&retry->pause);
	poll(NULL, 0, (int)MIN(pause_ms, retry->deadline_ms - now_ms));
	return 0;
}

int redis_receive(struct redis_link *l, struct resp_reply *reply)
{
	struct redis_retry retry = {0};
	int r;

	*reply = (struct resp_reply){0};
	if (buf_failed(&l->queue))
		return lost(l, ENOMEM);
	assert(l->answered < l->queue.len);
	while ((r = attempt(l, reply)) == KV_EUNREACHABLE)
		if ((r = redis_back_off(l, &retry)) != 0)
			break;
	if (r != 0)
		return r;
	l->answered = command_end(l, l->answered);
	if (l->answered == l->queue.len) {
		buf_clear(&l->queue);
		l->answered = l->sent = 0;
		l->one_by_one = false;
	}
	return 0;
}

int redis_expect(struct redis_link *l, const char *command, char type,
		 struct resp_reply *reply)
{
	int r = redis_receive(l, reply);

	return r != 0 || reply->type == type ? r
					     : redis_fail(l, command, reply);
}

int redis_select(struct redis_link *l, unsigned db, struct resp_reply *reply)
{
	char room[DIGITS_MAX];
	int r;

	assert(l->queue.len == 0);
	redis_send(l, "SELECT", u64_digits(db, room), "");
	r = redis_receive(l, reply);
	if (r != 0 || reply->type == '-')
		return r;
	if (reply->type != '+')
		return redis_fail(l, "SELECT", reply);
	l->db = db;
	return 0;
}

int redis_open(struct redis_link *l, const char *address, unsigned timeout_ms)
{
	const char *file = setting("KV_REDIS_PASSWORD_FILE");
	const char *given = setting("REDISCLI_AUTH");
	int r = 0;

	*l = (struct redis_link){
		.client = {.name = address, .socket = SOCKET_NONE},
		.timeout_ms = timeout_ms,
	};
	if (file != NULL)
		r = secret_read_text(&l->password, "the Redis password", file,
				     1, PASSWORD_MAX);
	else if (given != NULL)
		buf_append_str(&l->password, given);
	if (r == 0 && buf_failed(&l->password))
		r = lost(l, ENOMEM);
	return r != 0 ? r : connect_socket(l);
}

void redis_close(struct redis_link *l)
{
	resp_client_close(&l->client);
	buf_release(&l->queue);
	secret_release(&l->password);
}
