/*
 * feed.c - see feed.h. A server sends each chunk after a JSON line with its
 * length, on a connection of its own.
 */
#include "client/feed.h"

#include "base/clock.h"
#include "base/err.h"
#include "client/client.h"
#include "client/dial.h"
#include "client/subscriber.h"
#include "client/transport.h"
#include "proto/json/json.h"

/* A server sends something each second. */
#define SILENCE_MS 5000u
#define LINE_MAX_BYTES 4096u

struct reader {
	client_chunk_fn *fn;
	void *arg;
	struct socket socket;
	const char *name; /* of the server */
	unsigned silence_ms;
	struct arena *arena;
	struct buf in;
};

static int deliver(const struct reader *r, struct slice chunk)
{
	struct feed_header h;

	feed_header_decode(chunk.data, &h);
	return r->fn(
		r->arg, &h,
		slice_of(chunk.data + FEED_HEADER, chunk.len - FEED_HEADER));
}

static int read_store(struct reader *r, struct store *s, struct slice cursor)
{
	struct store_feed *feed = NULL;
	int code = feed_open(&feed, s, 0, cursor);
	bool more = true;

	while (code == 0 && more) {
		buf_clear(&r->in);
		code = feed_step(feed, s, &r->in, &more);
		if (code == 0)
			code = deliver(r, buf_slice(&r->in));
	}
	feed_close(feed, s);
	return code;
}

static int lost(const struct reader *r, int e)
{
	if (e == ENOMEM)
		return err_sys(e, "cannot read from '%s'", r->name);
	if (e == ETIMEDOUT)
		return err_set(KV_ETIMEOUT, "'%s' stopped responding", r->name);
	return err_set(KV_EUNREACHABLE, "lost the connection to '%s': %s",
		       r->name, strerror(e));
}

static int receive(struct reader *r)
{
	int e = socket_receive(&r->socket, &r->in,
			       clock_monotonic_ms() + r->silence_ms);

	return e == 0 ? 0 : lost(r, e);
}

static int invalid(const struct reader *r)
{
	return err_set(KV_EPROTO, "invalid reply from '%s'", r->name);
}

/* *len is the length of the next line, with its newline. */
static int await_line(struct reader *r, size_t *len)
{
	for (;;) {
		const char *lf = r->in.len != 0
					 ? memchr(r->in.data, '\n', r->in.len)
					 : NULL;
		int code;

		if (lf != NULL) {
			*len = (size_t)(lf - r->in.data) + 1;
			return 0;
		}
		code = r->in.len > LINE_MAX_BYTES ? invalid(r) : receive(r);
		if (code != 0)
			return code;
	}
}

static int read_chunk(struct reader *r)
{
	struct reply reply;
	size_t line = 0;
	int code = await_line(r, &line);

	if (code != 0)
		return code;
	if (line == 1) {
		buf_consume(&r->in, line);
		return r->fn(r->arg, NULL, slice_of(NULL, 0));
	}
	code = json_reply_parse(r->arena, slice_of(r->in.data, line - 1),
				OP_COUNT, 0, &reply);
	if (code != 0)
		return code;
	if (reply.code != 0)
		return err_set(reply.code, "%s", reply.message);
	if (reply.count < FEED_HEADER || reply.count > FEED_HEADER + FEED_BYTES)
		return invalid(r);
	while (code == 0 && r->in.len < line + reply.count)
		code = receive(r);
	if (code != 0)
		return code;
	code = deliver(r, slice_of(r->in.data + line, reply.count));
	buf_consume(&r->in, line + reply.count);
	return code;
}

static int subscribe(struct reader *r, struct slice cursor,
		     uint64_t deadline_ms)
{
	struct request req = {.op = OP_FOLLOW, .cursor = cursor, .raw = true};
	struct buf out = {0};
	size_t sent;
	int e;

	json_request_write(&out, &req, 0);
	e = buf_failed(&out) || r->arena == NULL
		    ? ENOMEM
		    : socket_send(&r->socket, buf_slice(&out), deadline_ms,
				  &sent);
	buf_release(&out);
	return e == 0 ? 0 : lost(r, e);
}

static int read_server(struct reader *r, kv *db, size_t first,
		       struct slice cursor)
{
	const struct address_list *list =
		remote_addresses(client_transport(db));
	unsigned timeout_ms = client_timeout_ms(db);
	struct dial_options o = {
		.servers = list->items,
		.count = list->count,
		.first = first % list->count,
		.protocol = DIAL_JSON,
		.deadline_ms = clock_monotonic_ms() + timeout_ms,
		.cluster = remote_cluster(client_transport(db)),
	};
	size_t at = 0;
	int code = dial(&o, &r->socket, &at);

	if (code != 0)
		return code;
	r->name = list->items[at].text;
	r->silence_ms = timeout_ms > SILENCE_MS ? timeout_ms : SILENCE_MS;
	r->arena = arena_new();
	code = subscribe(r, cursor, o.deadline_ms);
	while (code == 0)
		code = read_chunk(r);
	arena_free(r->arena);
	socket_close(&r->socket);
	return code;
}

int client_feed(kv *db, struct slice cursor, size_t first, client_chunk_fn *fn,
		void *arg)
{
	struct reader r = {.fn = fn, .arg = arg};
	int code;

	subscriber_request_history(db);
	code = client_is_embedded(db)
		       ? read_store(&r, embedded_store(client_transport(db)),
				    cursor)
		       : read_server(&r, db, first, cursor);

	buf_release(&r.in);
	return code;
}

void client_feed_confirm(kv *db, uint64_t version)
{
	if (client_is_embedded(db))
		feed_note_backup(embedded_store(client_transport(db)), version);
}

size_t client_feed_sources(kv *db)
{
	return client_is_embedded(db)
		       ? 1
		       : remote_addresses(client_transport(db))->count;
}
