/*
 * kv.c - the public calls of kv.h: each builds one request, has it answered by
 * the transport, and hands the answer out.
 */
#include "kv.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/parse.h"
#include "client/autostart.h"
#include "client/client.h"
#include "client/failover.h"
#include "client/open.h"
#include "fs/flags.h"
#include "fs/holders.h"
#include "fs/turn.h"
#include "ops/ops.h"

#include <errno.h>
#include <poll.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A long job keeps other writers waiting for this long. */
#define TURN_MS 250u

struct kv {
	struct transport *transport; /* NULL if opening it again has failed */
	struct kv_options where;     /* without its address */
	char *dir;		     /* where.dir, also if it is from $KV_DIR */
	struct failover failover;
	uint64_t opened_ms;
	bool is_patient; /* see struct transport */
	bool has_asked;
	struct client_lag lag;
	struct slice lock; /* of every write: see client_fence() */
	uint64_t token;
};

/* It has no transport yet. NULL: out of memory. */
static kv *handle_new(const struct kv_options *options)
{
	const char *dir = open_named_dir(options);
	kv *db = calloc(1, sizeof(*db));

	if (db == NULL || (dir != NULL && (db->dir = strdup(dir)) == NULL)) {
		free(db);
		return NULL;
	}
	db->where = *options;
	db->where.address = NULL;
	db->where.dir = db->dir;
	db->where.timeout_ms = open_timeout_ms(options);
	db->is_patient = options->timeout_ms == 0;
	return db;
}

static int open_with(kv **out, const struct kv_options *options,
		     int (*open)(struct transport **,
				 const struct kv_options *))
{
	kv *db = handle_new(options);
	int r;

	if (db == NULL)
		return err_sys(ENOMEM, "cannot open a store");
	r = open(&db->transport, options);
	if (r != 0) {
		kv_close(db);
		return r;
	}
	db->opened_ms = clock_monotonic_ms();
	*out = db;
	return 0;
}

int kv_open(kv **out, const struct kv_options *options)
{
	static const struct kv_options none;

	return open_with(out, options != NULL ? options : &none,
			 open_transport);
}

int client_open_lazily(kv **out, const struct kv_options *options)
{
	return open_with(out, options, open_transport_lazily);
}

kv *client_snapshot(const kv *db)
{
	kv *snapshot = handle_new(&db->where);

	if (snapshot != NULL &&
	    open_snapshot(&snapshot->transport, db->dir) == 0)
		return snapshot;
	kv_close(snapshot);
	return NULL;
}

kv *client_bypass(kv *db)
{
	kv *snapshot = db->transport->on_demand ? client_snapshot(db) : NULL;

	if (snapshot != NULL)
		remote_hang_up(db->transport); /* ends the server's snapshot */
	return snapshot;
}

static void close_transport(kv *db)
{
	db->transport->ops->close(db->transport);
	db->transport = NULL;
}

const char *client_directory(const kv *db)
{
	return db->dir;
}

/* Opening a large store again for each turn would take far longer than the
 * writes. A server keeps it open for everybody. */
int client_take_turns(kv *db)
{
	int flags, r;

	if (!client_is_embedded(db) ||
	    clock_monotonic_ms() < db->opened_ms + TURN_MS ||
	    !turn_is_awaited(db->dir))
		return 0;
	flags = dir_flags_open(db->dir);
	(void)dir_flag_raise(flags, DIR_ON_DEMAND); /* writers wait for it */
	close_transport(db);
	(void)autostart_start(db->dir);
	if (flags >= 0)
		close(flags);
	r = open_transport(&db->transport, &db->where);
	db->opened_ms = clock_monotonic_ms();
	return r;
}

void client_await_input(kv **db, int fd, int idle_ms)
{
	struct pollfd input = {.fd = fd, .events = POLLIN};

	if (*db == NULL || !client_is_embedded(*db) ||
	    (poll(&input, 1, idle_ms) != 0 && client_take_turns(*db) == 0))
		return;
	kv_close(*db);
	*db = NULL;
}

void kv_close(kv *db)
{
	struct err_saved error;

	if (db == NULL)
		return;
	/* Its caller may still have to say why the last call failed. */
	err_save(&error);
	if (db->transport != NULL)
		db->transport->ops->close(db->transport);
	err_restore(0, &error);
	failover_release(&db->failover);
	free(db->dir);
	free(db);
}

void kv_free(void *p)
{
	free(p);
}

static void note_lag(struct client_lag *lag, const struct reply *reply)
{
	if (!reply->stale)
		return;
	lag->stale = true;
	if (reply->lag_ms == UINT64_MAX) {
		lag->unknown = true;
		return;
	}
	if (reply->lag > lag->entries)
		lag->entries = reply->lag;
	if (reply->lag_ms > lag->heard_ms)
		lag->heard_ms = reply->lag_ms;
}

struct client_lag client_lag(const kv *db)
{
	return db->lag;
}

struct transport *client_transport(kv *db)
{
	return db->transport;
}

unsigned client_timeout_ms(const kv *db)
{
	return db->where.timeout_ms;
}

void client_set_timeout(kv *db, unsigned timeout_ms)
{
	db->where.timeout_ms = timeout_ms;
}

void client_be_patient(kv *db)
{
	db->is_patient = true;
}

bool client_is_embedded(kv *db)
{
	return transport_is_embedded(db->transport);
}

bool client_blocks_writers(kv *db)
{
	return client_is_embedded(db) && !db->transport->is_snapshot;
}

/* A server ends such a lease by itself. */
bool client_holder_is_dead(kv *db, struct slice holder)
{
	return client_is_embedded(db) &&
	       !dir_has_flag(db->dir, DIR_ON_DEMAND) &&
	       holders_has_died(db->dir, holder);
}

bool client_server_is_delayed(const kv *db)
{
	return autostart_is_delayed(db->dir);
}

void client_watch(kv *db, client_watch_fn *fn, void *arg)
{
	db->transport->watch = fn;
	db->transport->watch_arg = arg;
}

void client_on_progress(kv *db, client_progress_fn *fn, void *arg)
{
	db->transport->progress = fn;
	db->transport->progress_arg = arg;
}

static int ask_transport(kv *db, const struct request *req, struct reply *reply)
{
	uint64_t deadline_ms = clock_monotonic_ms() + db->where.timeout_ms;
	struct request asked = *req;
	int r;

	/* Each node describes itself. */
	asked.stale_ok =
		asked.stale_ok || (db->where.stale_ok && asked.op != OP_INFO);
	if (db->lock.len != 0 && !request_traits(req)->reads_only) {
		asked.lock = db->lock;
		asked.token = db->token;
	}
	*reply = (struct reply){0};
	db->transport->is_patient = db->is_patient;
	r = db->transport->on_demand
		    ? failover_ask(&db->failover, db->transport, &db->where,
				   &asked, reply)
		    : db->transport->ops->ask(db->transport, &asked,
					      deadline_ms, reply);
	if (r == 0 && reply->code != 0) {
		r = reply->code;
		/* A store's own message is the text that is kept already. */
		if (reply->message != err_text())
			err_set(r, "%s",
				reply->message != NULL ? reply->message
						       : kv_strerror(r));
		err_because(reply->cause, r);
	}
	if (r == 0)
		note_lag(&db->lag, reply);
	return r;
}

/* An on-demand server may have the memory that a snapshot lacks. */
static bool switch_to_server(kv *db)
{
	struct transport *server;

	if (!db->transport->is_snapshot ||
	    !dir_has_flag(db->dir, DIR_ON_DEMAND))
		return false;
	open_prefer_servers();
	if (open_transport(&server, &db->where) != 0)
		return false;
	if (transport_is_embedded(server)) {
		server->ops->close(server);
		return false;
	}
	server->add_index = db->transport->add_index;
	close_transport(db);
	db->transport = server;
	return true;
}

/* A search that has waited for an index needs a snapshot that is as new. */
static bool renew_snapshot(kv *db)
{
	struct transport *t;

	if (open_snapshot(&t, db->dir) != 0)
		return false;
	if (db->transport->add_index(t) != 0) {
		t->ops->close(t);
		return false;
	}
	t->progress = db->transport->progress;
	t->progress_arg = db->transport->progress_arg;
	close_transport(db);
	db->transport = t;
	return true;
}

int client_ask(kv *db, const struct request *req, struct reply *reply)
{
	/* The first builder of an index may be killed. If the second fails too,
	 * more waits would make the searches run one after another. */
	int waits = db->transport->is_snapshot && !db->has_asked &&
				    op_searches(req->op)
			    ? 2
			    : 0;
	uint64_t until = db->is_patient || waits == 0
				 ? UINT64_MAX
				 : clock_monotonic_ms() + db->where.timeout_ms;
	int r;

	for (;; waits = renew_snapshot(db) ? waits - 1 : 0) {
		db->transport->wait_until_ms = waits != 0 ? until : 0;
		r = ask_transport(db, req, reply);
		if (r != KV_ELOCKED || waits == 0)
			break;
	}
	/* A later request may depend on the snapshot. */
	if (r == KV_ENOMEM && !db->has_asked && switch_to_server(db))
		r = ask_transport(db, req, reply);
	db->has_asked = true;
	return r;
}

static int has_mode(kv *db, const char *mode, bool *has)
{
	struct reply reply = {0};
	int r = client_is_embedded(db)
			? 0
			: client_ask(db, &(struct request){.op = OP_INFO},
				     &reply);

	*has = false;
	for (size_t i = 0; r == 0 && i < reply.ninfo; i++)
		if (strcmp(reply.info[i].name, "mode") == 0)
			*has = slice_eq(reply.info[i].text, slice_str(mode));
	return r == KV_EPERM ? 0 : r;
}

int client_has_queues(kv *db, bool *has)
{
	int r = has_mode(db, "masterless", has);

	*has = !*has;
	return r;
}

int client_is_in_ceph(kv *db, bool *is)
{
	return has_mode(db, "rados", is);
}

int client_is_in_raft(kv *db, bool *is)
{
	return has_mode(db, "primary", is);
}

int client_fence(kv *db)
{
	const char *name = getenv("KV_LOCK"), *token = getenv("KV_LOCK_TOKEN");

	if (name == NULL || name[0] == '\0' || token == NULL)
		return err_set(KV_EUSAGE, "no lock is held: --fenced works "
					  "only in a command run by kv-lock");
	/* The holder restarts a killed server only at its next renewal. */
	if (client_is_embedded(db) && getenv(AUTOSTART_VARIABLE) != NULL) {
		const struct kv_options o = {.dir = db->dir,
					     .timeout_ms = db->where.timeout_ms,
					     .server_only = true};
		int r;

		close_transport(db);
		r = open_transport(&db->transport, &o);
		if (r != 0)
			return r;
	}
	if (client_is_embedded(db))
		return err_set(KV_EUNREACHABLE,
			       "--fenced requires a server to check the lease: "
			       "start kv-serve");
	db->lock = slice_str(name);
	return parse_number("KV_LOCK_TOKEN", token, 1, INT64_MAX, &db->token);
}

uint64_t client_expiry(uint64_t ttl_ms)
{
	uint64_t when;

	if (ttl_ms == 0)
		return 0;
	if (ckd_add(&when, clock_wall_ms(), ttl_ms))
		return UINT64_MAX;
	return when;
}

int client_check_key(struct slice key)
{
	if (key.len == 0)
		return err_set(KV_EUSAGE, "a key must not be empty");
	if (key.len > KV_KEY_MAX)
		return err_set(KV_ETOOBIG,
			       "key too long: %zu bytes, the limit is %u",
			       key.len, KV_KEY_MAX);
	return 0;
}

int client_check_value(struct slice value)
{
	if (value.len > KV_VALUE_MAX)
		return err_set(KV_ETOOBIG,
			       "value too large: %zu bytes, the limit is %u",
			       value.len, KV_VALUE_MAX);
	return 0;
}

/* A copy for the caller, with a NUL behind it. */
static int copy_out(struct slice s, void **out, size_t *len)
{
	char *copy = malloc(s.len + 1);

	if (copy == NULL)
		return err_sys(ENOMEM, "cannot allocate a value of %zu bytes",
			       s.len);
	if (s.len != 0)
		memcpy(copy, s.data, s.len);
	copy[s.len] = '\0';
	*out = copy;
	*len = s.len;
	return 0;
}

int kv_get(kv *db, const void *key, size_t key_len, void **value,
	   size_t *value_len, uint64_t *version)
{
	struct slice k = slice_of(key, key_len);
	struct request req = {.op = OP_GET, .keys = &k, .nkeys = 1};
	struct reply reply;
	int r = client_check_key(k);

	if (r == 0)
		r = client_ask(db, &req, &reply);
	if (r != 0)
		return r;
	if (reply.nitems != 1 || !reply.items[0].found)
		return err_set(KV_ENOTFOUND, "key not found");
	if (version != NULL)
		*version = reply.items[0].version;
	return copy_out(reply.items[0].value, value, value_len);
}

/* Changes one key: a request of that kind, with `by` if it adds. `version` may
 * be NULL. */
static int write_key(kv *db, enum op op, int64_t by, struct slice key,
		     struct slice value, const struct kv_write *write,
		     struct reply *reply, uint64_t *version)
{
	struct kv_write w = write != NULL ? *write : (struct kv_write){0};
	struct change change = {
		.key = key,
		.value = value,
		.expires_ms = client_expiry(w.ttl_ms),
		.kind = op == OP_DELETE ? CHANGE_DELETE : CHANGE_SET,
		.condition = w.condition,
		.if_version = w.version,
	};
	struct request req = {
		.op = op,
		.changes = &change,
		.nchanges = 1,
		.by = by,
		.debug_unreliable = w.debug_unreliable,
	};
	int r = client_check_key(key);

	if (r == 0)
		r = client_check_value(value);
	if (r == 0)
		r = client_ask(db, &req, reply);
	if (r == 0 && (op == OP_DELETE || op == OP_TOUCH) && reply->count == 0)
		return err_set(KV_ENOTFOUND, "key not found");
	if (r == 0 && version != NULL)
		*version = reply->version;
	return r;
}

int kv_set(kv *db, const void *key, size_t key_len, const void *value,
	   size_t value_len, const struct kv_write *write, uint64_t *version)
{
	struct reply reply;

	return write_key(db, OP_SET, 0, slice_of(key, key_len),
			 slice_of(value, value_len), write, &reply, version);
}

int kv_append(kv *db, const void *key, size_t key_len, const void *value,
	      size_t value_len, const struct kv_write *write, uint64_t *version)
{
	struct reply reply;

	return write_key(db, OP_APPEND, 0, slice_of(key, key_len),
			 slice_of(value, value_len), write, &reply, version);
}

int kv_push(kv *db, const void *prefix, size_t prefix_len, const void *value,
	    size_t value_len, const struct kv_write *write, void **made,
	    size_t *made_len)
{
	struct reply reply;
	int r;

	if (write != NULL && write->condition != KV_ALWAYS)
		return err_set(KV_EUSAGE,
			       "kv_push does not accept a condition");
	r = write_key(db, OP_PUSH, 0, slice_of(prefix, prefix_len),
		      slice_of(value, value_len), write, &reply, NULL);
	return r != 0 ? r : copy_out(reply.made, made, made_len);
}

int kv_touch(kv *db, const void *key, size_t key_len,
	     const struct kv_write *write, uint64_t *version)
{
	struct reply reply;

	return write_key(db, OP_TOUCH, 0, slice_of(key, key_len),
			 slice_of(NULL, 0), write, &reply, version);
}

int kv_add(kv *db, const void *key, size_t key_len, int64_t by,
	   const struct kv_write *write, int64_t *sum)
{
	struct reply reply;
	int r = write_key(db, OP_ADD, by, slice_of(key, key_len),
			  slice_of(NULL, 0), write, &reply, NULL);

	if (r == 0 && sum != NULL)
		*sum = reply.sum;
	return r;
}

int kv_delete(kv *db, const void *key, size_t key_len,
	      const struct kv_write *write)
{
	struct kv_write w = write != NULL ? *write : (struct kv_write){0};
	struct reply reply;

	/* Deleting what is absent does nothing, and what is present is what is
	 * deleted anyway: only the version is a condition. */
	if (w.condition == KV_IF_ABSENT)
		return err_set(KV_EUSAGE,
			       "kv_delete does not accept KV_IF_ABSENT");
	if (w.condition == KV_IF_PRESENT)
		w.condition = KV_ALWAYS;
	return write_key(db, OP_DELETE, 0, slice_of(key, key_len),
			 slice_of(NULL, 0), &w, &reply, NULL);
}

static int pair_to_change(const struct kv_pair *p, struct change *change)
{
	int r;

	*change = (struct change){
		.key = slice_of(p->key, p->key_len),
		.value = slice_of(p->value, p->value_len),
		.expires_ms = client_expiry(p->ttl_ms),
		.kind = CHANGE_SET,
	};
	r = client_check_key(change->key);
	return r != 0 ? r : client_check_value(change->value);
}

int kv_bulk_set(kv *db, const struct kv_pair *pairs, size_t count,
		const struct kv_write *write)
{
	struct request req = {.op = OP_BULK_SET, .nchanges = count};
	struct reply reply;
	int r = 0;

	if (write != NULL && write->condition != KV_ALWAYS)
		return err_set(KV_EUSAGE,
			       "kv_bulk_set does not accept a condition");
	if (write != NULL)
		req.debug_unreliable = write->debug_unreliable;
	req.changes = calloc(count != 0 ? count : 1, sizeof(*req.changes));
	if (req.changes == NULL)
		return err_sys(ENOMEM, "cannot send %zu pairs", count);
	for (size_t i = 0; i < count && r == 0; i++)
		r = pair_to_change(&pairs[i], &req.changes[i]);
	if (r == 0)
		r = client_ask(db, &req, &reply);
	free(req.changes);
	return r;
}

int kv_delete_prefix(kv *db, const void *prefix, size_t prefix_len,
		     uint64_t *deleted)
{
	struct request req = {
		.op = OP_DELETE,
		.range.prefix = slice_of(prefix, prefix_len),
		.has_range = true,
	};
	struct reply reply;
	int r = client_ask(db, &req, &reply);

	if (r == 0 && deleted != NULL)
		*deleted = reply.count;
	return r;
}

int kv_info(kv *db, char **text)
{
	struct request req = {.op = OP_INFO};
	struct reply reply;
	struct buf b;
	int r = client_ask(db, &req, &reply);

	if (r != 0)
		return r;
	buf_init(&b);
	for (size_t i = 0; i < reply.ninfo; i++) {
		buf_append_str(&b, reply.info[i].name);
		buf_append_str(&b, ": ");
		buf_append_slice(&b, reply.info[i].text);
		buf_append_char(&b, '\n');
	}
	buf_append_char(&b, '\0');
	if (buf_failed(&b)) {
		buf_release(&b);
		return err_sys(ENOMEM,
			       "cannot allocate the server's description");
	}
	*text = b.data;
	return 0;
}

int kv_ping(kv *db)
{
	struct request req = {.op = OP_PING};
	struct reply reply;

	return client_ask(db, &req, &reply);
}
