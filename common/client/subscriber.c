/*
 * subscriber.c - what a subscriber or a backup needs from a writer, when it
 * reads a snapshot.
 *
 * A reader does not wait for writers. So it asks briefly, and goes on if that
 * fails: its next run asks again.
 */
#include "client/subscriber.h"

#include "base/arena.h"
#include "client/transport.h"
#include "fs/flags.h"
#include "fs/turn.h"
#include "store/follow.h"

#define ASK_MS 250u

/* Few enough for a server to log all their tombstones in one request. */
#define KEYS_AT_ONCE 256u

struct expired_keys {
	struct kv_options where;
	kv *writer;
	bool has_asked;
	struct arena memory;
	struct slice keys[KEYS_AT_ONCE];
	size_t n;
};

/* A writer logs the expiry of a key before it reports the key as missing. */
static int read_keys(struct expired_keys *x)
{
	const struct request req = {
		.op = OP_MGET, .keys = x->keys, .nkeys = x->n};
	struct reply reply;
	int r = x->writer == NULL ? kv_open(&x->writer, &x->where) : 0;

	if (r == 0) {
		x->has_asked = true;
		r = client_ask(x->writer, &req, &reply);
	}
	if (turn_is_awaited(x->where.dir)) {
		kv_close(x->writer);
		x->writer = NULL;
	}
	arena_empty(&x->memory);
	x->n = 0;
	return r;
}

static int add_key(void *arg, struct slice key)
{
	struct expired_keys *x = arg;
	char *copy = arena_alloc(&x->memory, key.len, 1);

	if (copy == NULL)
		return KV_ENOMEM;
	x->keys[x->n++] = slice_of(memcpy(copy, key.data, key.len), key.len);
	return x->n == KEYS_AT_ONCE ? read_keys(x) : 0;
}

int subscriber_log_expiries(kv *db, struct slice prefix)
{
	struct expired_keys x = {
		.where = {.dir = client_directory(db), .timeout_ms = ASK_MS}};
	struct transport *t = client_transport(db);
	int r;

	if (!t->is_snapshot)
		return 0;
	if (follow_each_unlogged(embedded_store(t), prefix, add_key, &x) == 0 &&
	    x.n != 0)
		(void)read_keys(&x);
	/* First, because the writer may compact when it closes. */
	r = x.has_asked ? client_reopen(db) : 0;
	kv_close(x.writer);
	arena_release(&x.memory);
	return r;
}

void subscriber_request_history(kv *db)
{
	const struct kv_options where = {.dir = client_directory(db),
					 .read_only = true,
					 .server_only = true,
					 .timeout_ms = ASK_MS};
	const struct request req = {.op = OP_FOLLOW,
				    .cursor = slice_str("now")};
	struct reply reply;
	kv *server;

	if (!client_transport(db)->is_snapshot ||
	    store_has_readers(embedded_store(client_transport(db))) ||
	    access(where.dir, W_OK) == 0 ||
	    !dir_has_flag(where.dir, DIR_ON_DEMAND) ||
	    kv_open(&server, &where) != 0)
		return;
	(void)!client_ask(server, &req, &reply);
	kv_close(server);
}
