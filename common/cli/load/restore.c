/*
 * restore.c - see restore.h.
 *
 * Two stores can give one key to different jobs. Such a conflict is refused and
 * not renamed, because the key may only look generated. The floor is raised
 * first, so no new job can take a key between check and write.
 *
 * Ceph does not deduplicate a write across hash tags, so the client library
 * never repeats one: that could undo what another client wrote in between. A
 * restore may, since it overwrites its keys at any time until it ends.
 */
#include "cli/load/restore.h"

#include "base/clock.h"
#include "base/err.h"
#include "cli/delete_chunks.h"
#include "client/address.h"
#include "client/client.h"
#include "client/lock.h"
#include "client/transport.h"
#include "ops/floor.h"
#include "types/part.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Keys in one mget: enough to amortise the round trip. */
#define KEYS_AT_ONCE 256u
#define DELETED_AT_ONCE 10000u
/* Bytes of a string that fit the smallest --max-line, however escaped. */
#define PIECE_MIN 64u

int restore_raise_floor(struct restore *r, uint64_t floor)
{
	struct request req = {.op = OP_RAISE_FLOOR, .floor = floor};
	struct reply reply;

	return client_ask(r->db, &req, &reply);
}

int restore_check_types(struct restore *r, struct slice key)
{
	/* No key has version 0. */
	struct change never = {.key = key,
			       .kind = CHANGE_SET,
			       .condition = KV_IF_VERSION,
			       .part = true};
	struct request req = {
		.op = OP_BULK_SET, .changes = &never, .nchanges = 1};
	struct buf empty = {0};
	struct reply reply;
	int code;

	part_begin(&empty, &(struct part){.type = TYPE_SET});
	never.value = buf_slice(&empty);
	code = buf_failed(&empty) ? err_sys(ENOMEM, "cannot load the dump")
				  : client_ask(r->db, &req, &reply);
	buf_release(&empty);
	if (code == KV_EDATA || code == KV_EUSAGE)
		return err_set(
			KV_EUSAGE,
			"the data has collections, and this store supports "
			"only string values: it is a masterless cluster, or "
			"in Ceph");
	return code == KV_ECONDITION || code == KV_EDAMAGED ? 0 : code;
}

/* The first serial number at the end of the key; 0 if there is none. */
static uint64_t serial_of(struct slice key)
{
	size_t len = name_trailing_digits(key) / SERIAL_DIGITS * SERIAL_DIGITS;
	uint64_t serial = 0;

	for (size_t i = 0; len != 0 && i < SERIAL_DIGITS; i++)
		serial = 10 * serial +
			 (uint64_t)(key.data[key.len - len + i] - '0');
	return serial;
}

bool restore_may_conflict(const struct change *c)
{
	return !c->part && serial_of(c->key) != 0;
}

/* Whether this store may have issued the number, unlike that of an account. A
 * serial number is the version of a write, or lies above a restored floor. */
static bool is_generated(const struct restore *r, const struct item *old,
			 struct slice key)
{
	uint64_t serial = serial_of(key);

	return serial <= old->version ||
	       (serial > FLOOR_DEFAULT && serial <= r->floor);
}

static int compare(struct restore *r, struct slice *keys,
		   const struct slice *values, size_t n)
{
	struct request req = {.op = OP_MGET, .keys = keys, .nkeys = n};
	struct reply reply;
	int code = client_ask_any_type(r->db, &req, &reply);
	char text[ERR_TEXT_MAX / 2];
	size_t half = n / 2;

	if (code == KV_ETOOBIG && half != 0) {
		code = compare(r, keys, values, half);
		if (code != 0)
			return code;
		return compare(r, keys + half, values + half, n - half);
	}
	if (code == KV_EPERM || code == KV_ETOOBIG) {
		snprintf(text, sizeof(text), "%s", err_text());
		return err_set(code,
			       "cannot check whether the dump overwrites jobs: "
			       "%s; --force skips the check",
			       text);
	}
	for (size_t i = 0; code == 0 && i < n && i < reply.nitems; i++) {
		const struct item *old = &reply.items[i];

		if (old->found && !old->damaged && !old->part &&
		    !slice_eq(old->value, values[i]) &&
		    is_generated(r, old, keys[i]))
			code = err_set(
				KV_EDATA,
				"the dump would overwrite '%s', which may be a "
				"job that was added since; nothing was stored: "
				"run the jobs first, or use --force",
				key_text(keys[i], (char[KEY_TEXT_MAX]){0}));
	}
	return code;
}

int restore_check_conflicts(struct restore *r, const struct batch *batch)
{
	struct slice keys[KEYS_AT_ONCE], values[KEYS_AT_ONCE];
	struct reply reply;
	size_t at = 0;
	int code = 0;

	if (r->floor == 0) {
		code = client_ask(r->db, &(struct request){.op = OP_FLOOR},
				  &reply);
		r->floor = code == 0 ? reply.count : 0;
	}
	while (code == 0 && at < batch->count) {
		size_t n = 0;

		for (; at < batch->count && n < KEYS_AT_ONCE; at++) {
			keys[n] = batch->changes[at].key;
			values[n] = batch->changes[at].value;
			n += restore_may_conflict(&batch->changes[at]);
		}
		if (n != 0)
			code = compare(r, keys, values, n);
	}
	return code;
}

/* Once for each address. */
static int write_per_tag(struct restore *r, const struct request *req,
			 struct reply *reply)
{
	const struct transport *t = client_transport(r->db);
	char why[ERR_TEXT_MAX];
	int code = client_ask(r->db, req, reply);

	for (size_t n = 1;
	     code == KV_EUNKNOWN && n < remote_addresses(t)->count; n++) {
		/* The repetition fences only the keys that it names. */
		if (t->hung != NULL && req->has_range)
			r->hung = t->hung;
		snprintf(why, sizeof(why), "%s", err_text());
		code = client_ask(r->db, req, reply);
		/* These would claim that nothing was written. */
		if (code == KV_EUNREACHABLE || code == KV_EUNAVAILABLE ||
		    code == KV_ETIMEOUT)
			return err_set(KV_EUNKNOWN, "%s", why);
	}
	return code;
}

/* Only a store that refuses the atomic write needs the checks of per_tag. */
int restore_write(struct restore *r, struct request *req, struct reply *reply)
{
	req->per_tag = false;
	if (!r->per_tag) {
		int code = client_ask(r->db, req, reply);

		if (code != KV_EUSAGE || client_is_embedded(r->db) ||
		    req->keeps_checked)
			return code;
	}
	req->per_tag = r->per_tag = true;
	return write_per_tag(r, req, reply);
}

int restore_delete(struct restore *r, struct request *req, struct reply *reply)
{
	struct request half = *req;
	int code = restore_write(r, req, reply);

	if (code != KV_EFULL || req->nchanges == 1)
		return code;
	half.nchanges /= 2;
	code = restore_delete(r, &half, reply);
	half.changes += half.nchanges;
	half.nchanges = req->nchanges - half.nchanges;
	return code != 0 ? code : restore_delete(r, &half, reply);
}

/* Fails if the store cannot append. No key has version 0, so it writes nothing.
 */
static int check_append(struct restore *r, const struct change *whole)
{
	struct change never = {.key = whole->key,
			       .value = slice_str(""),
			       .kind = CHANGE_SET,
			       .condition = KV_IF_VERSION};
	struct request req = {
		.op = OP_APPEND, .changes = &never, .nchanges = 1};
	char key[KEY_TEXT_MAX];
	struct reply reply;
	int code = client_ask(r->db, &req, &reply);

	if (code == KV_EUSAGE)
		return err_set(
			KV_ETOOBIG,
			"cannot restore '%s' (%zu bytes): a masterless cluster "
			"needs it in one request; raise --max-line on the node",
			key_text(whole->key, key), whole->value.len);
	/* KV_EDATA: the key holds a collection. */
	return code == KV_ECONDITION || code == KV_EDAMAGED || code == KV_EDATA
		       ? 0
		       : code;
}

/* The first piece replaces the value. Each append is conditional on the piece
 * before it, so that no other write is mixed in. */
static int store_long_string(struct restore *r, const struct change *whole)
{
	struct change c = *whole;
	struct request req = {.op = OP_SET,
			      .changes = &c,
			      .nchanges = 1,
			      .exact_deadlines = true};
	size_t done = 0, piece = whole->value.len / 2;
	char why[ERR_TEXT_MAX], key[KEY_TEXT_MAX];
	struct reply reply;
	int code = check_append(r, whole);

	while (code == 0 && done < whole->value.len) {
		c.value = slice_of(whole->value.data + done,
				   MIN(piece, whole->value.len - done));
		code = client_ask(r->db, &req, &reply);
		if (code == 0) {
			done += c.value.len;
			req.op = OP_APPEND;
			c.condition = KV_IF_VERSION;
			c.if_version = reply.version;
		} else if ((code == KV_ETOOBIG || code == KV_ENOMEM) &&
			   piece > PIECE_MIN) {
			piece /= 2;
			code = 0;
		}
	}
	if (code == KV_ECONDITION && whole->expires_ms - 1 < clock_wall_ms())
		return 0; /* it has expired */
	if (code == 0 || done == 0)
		return code;
	snprintf(why, sizeof(why), "%s", err_text());
	/* A part must not pass for the value. */
	c = (struct change){.key = c.key,
			    .kind = CHANGE_DELETE,
			    .condition = KV_IF_VERSION,
			    .if_version = c.if_version};
	req.op = OP_BULK_SET;
	return err_set(code, "cannot restore '%s', which is now %s: %s",
		       key_text(c.key, key),
		       client_ask(r->db, &req, &reply) == 0 ? "missing"
							    : "incomplete",
		       why);
}

static int store_records(struct restore *r, struct request *req,
			 struct reply *reply)
{
	const struct change *c = req->changes;
	struct request half = *req;
	int code = restore_write(r, req, reply);

	if (code != KV_ETOOBIG || r->never_divides)
		return code;
	if (req->nchanges == 1)
		return c->part || c->vector.len != 0 || c->value.len < PIECE_MIN
			       ? code
			       : store_long_string(r, c);
	half.nchanges /= 2;
	code = store_records(r, &half, reply);
	half.changes += half.nchanges;
	half.nchanges = req->nchanges - half.nchanges;
	return code != 0 ? code : store_records(r, &half, reply);
}

/* Ceph takes one hash tag at a time. Where no worker could run a job, it is an
 * ordinary key. So is one that a worker is running. */
static int store_jobs(struct restore *r, struct change *jobs, size_t n)
{
	struct request req = {.op = OP_PUSH,
			      .changes = jobs,
			      .nchanges = n,
			      .delay_ms = DELAY_UNTIL_DUE,
			      .exact_deadlines = true};
	struct reply reply;
	int code = n <= DUE_JOBS_MAX ? client_ask(r->db, &req, &reply)
				     : KV_ETOOBIG;
	bool is_refused = code == KV_EUSAGE || code == KV_ECONDITION;

	if (n > 1 && (is_refused || code == KV_ETOOBIG)) {
		size_t first = n > DUE_JOBS_MAX * 2
				       ? n / 2 / DUE_JOBS_MAX * DUE_JOBS_MAX
				       : n / 2;

		code = store_jobs(r, jobs, first);
		return code != 0 ? code
				 : store_jobs(r, jobs + first, n - first);
	}
	if (!is_refused)
		return code;
	req.op = OP_BULK_SET;
	req.delay_ms = 0;
	return store_records(r, &req, &reply);
}

static bool is_delayed(const struct change *c, uint64_t now_ms)
{
	return change_due_ms(c) > now_ms;
}

/* A delayed job is never visible without its delay. */
int restore_store(struct restore *r, struct request *req, struct reply *reply)
{
	const size_t n = req->nchanges;
	uint64_t now_ms = clock_wall_ms();
	struct request others = *req;
	size_t delayed = 0, next;
	bool has_queues = false;
	int code = 0;

	for (size_t i = 0; i < n; i++)
		delayed += is_delayed(&req->changes[i], now_ms);
	if (delayed != 0)
		code = client_has_queues(r->db, &has_queues);
	if (code != 0 || !has_queues)
		return code != 0 ? code : store_records(r, req, reply);
	others.changes = calloc(n, sizeof(*others.changes));
	if (others.changes == NULL)
		return err_no_memory("the delayed jobs");
	others.nchanges = 0;
	next = n - delayed;
	for (const struct change *c = req->changes; c < req->changes + n; c++)
		others.changes[is_delayed(c, now_ms) ? next++
						     : others.nchanges++] = *c;
	assert(next == n && others.nchanges == n - delayed);
	if (others.nchanges == 0)
		others.op = OP_DELETE;
	/* A replacement would delete the jobs, so it comes first. */
	if (others.has_range)
		code = store_records(r, &others, reply);
	if (code == 0)
		code = store_jobs(r, others.changes + others.nchanges, delayed);
	if (code == 0 && !others.has_range && others.nchanges != 0)
		code = store_records(r, &others, reply);
	free(others.changes);
	return code;
}

int restore_check_end(const struct restore *r)
{
	if (r->hung == NULL)
		return 0;
	return err_set(KV_EUNKNOWN,
		       "all records were stored, but '%s' stopped responding "
		       "and may still repeat a write: stop it before changing "
		       "these keys",
		       r->hung);
}

struct join {
	struct restore *restore;
	const struct batch *piece;
	size_t next;
	struct slice done;
};

static bool is_dumped(void *arg, struct slice key)
{
	struct join *j = arg;
	const struct change *changes = j->piece->changes;

	while (j->next < j->piece->count &&
	       slice_cmp(changes[j->next].key, key) < 0)
		j->next++;
	return slice_eq(key, j->done) || (j->next < j->piece->count &&
					  slice_eq(changes[j->next].key, key));
}

static int write_chunk(void *arg, struct request *req, struct reply *reply)
{
	const struct join *j = arg;

	return restore_delete(j->restore, req, reply);
}

int restore_delete_others(struct restore *r, const struct key_range *range,
			  const struct batch *piece, bool last)
{
	struct join join = {
		.restore = r, .piece = piece, .done = buf_slice(&r->done)};
	struct delete_options o = {
		.prefix = range->prefix,
		.from = join.done.len != 0 ? join.done : range->from,
		.to = range->to,
		.keeps = is_dumped,
		.write = write_chunk,
		.arg = &join,
		.chunk = DELETED_AT_ONCE,
		.progress_fd = -1,
	};
	uint64_t deleted;
	int code;

	if (!last)
		o.to = piece->changes[piece->count - 1].key;
	code = delete_chunks(r->db, &o, &deleted);
	buf_clear(&r->done);
	buf_append_slice(&r->done, o.to);
	return code == 0 && buf_failed(&r->done)
		       ? err_sys(ENOMEM, "cannot replace the keys")
		       : code;
}

void restore_release(struct restore *r)
{
	buf_release(&r->done);
}
