/*
 * restore.c - see restore.h.
 *
 * A conflicting job is reported and not renamed, because a key that only looks
 * generated, such as an account number, must be overwritten like any other. The
 * floor is raised first, so no new job can take a key between check and write.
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
#include "client/transport.h"
#include "ops/floor.h"
#include "types/part.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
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
	int code = client_ask(r->db, &req, &reply);

	if (reply.code == KV_EDATA || reply.code == KV_EPROTO) {
		err_set(0, "warning: cannot raise the token floor: a server "
			   "runs an older release, so fencing tokens and "
			   "--unique keys may repeat; upgrade every node, then "
			   "see kv-upgrade(7)");
		r->warn();
		return 0;
	}
	return code;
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
			"the dump has collections, and this store supports "
			"only string values: it is a masterless cluster, in "
			"Ceph, or of an older release");
	return code == KV_ECONDITION || code == KV_EDAMAGED ? 0 : code;
}

static bool looks_generated(struct slice key)
{
	if (key.len <= SERIAL_DIGITS)
		return false;
	for (size_t i = key.len - SERIAL_DIGITS; i < key.len; i++)
		if (!isdigit((unsigned char)key.data[i]))
			return false;
	return true;
}

static void warn_unreadable(struct restore *r)
{
	if (r->warned_unreadable)
		return;
	r->warned_unreadable = true;
	err_set(0, "warning: cannot check whether the dump overwrites jobs: %s",
		err_text());
	r->warn();
}

static int compare(struct restore *r, struct slice *keys,
		   const struct slice *values, size_t n)
{
	struct request req = {.op = OP_MGET, .keys = keys, .nkeys = n};
	struct reply reply;
	int code = client_ask_any_type(r->db, &req, &reply);
	size_t half = n / 2;

	if (code == KV_ETOOBIG && half != 0) {
		code = compare(r, keys, values, half);
		if (code != 0)
			return code;
		return compare(r, keys + half, values + half, n - half);
	}
	if (code == KV_EPERM || code == KV_ETOOBIG) {
		warn_unreadable(r);
		return 0;
	}
	for (size_t i = 0; code == 0 && i < n && i < reply.nitems; i++) {
		const struct item *old = &reply.items[i];
		char key[KEY_TEXT_MAX], value[KEY_TEXT_MAX];
		size_t prefix = keys[i].len - SERIAL_DIGITS;

		if (!old->found || old->damaged || old->part ||
		    slice_eq(old->value, values[i]))
			continue;
		err_set(0,
			"warning: overwriting '%s%.*s', which has a different "
			"value: '%s'; if it is a job, queue it again",
			key_text(slice_of(keys[i].data, prefix), key),
			(int)SERIAL_DIGITS, keys[i].data + prefix,
			old->value.len != 0 ? key_text(old->value, value) : "");
		r->warn();
	}
	return code;
}

int restore_report_conflicts(struct restore *r, const struct batch *batch)
{
	struct slice keys[KEYS_AT_ONCE], values[KEYS_AT_ONCE];
	size_t at = 0;
	int code = 0;

	while (code == 0 && at < batch->count) {
		size_t n = 0;

		for (; at < batch->count && n < KEYS_AT_ONCE; at++) {
			keys[n] = batch->changes[at].key;
			values[n] = batch->changes[at].value;
			n += !batch->changes[at].part &&
			     looks_generated(keys[n]);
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

/* Older releases refuse per_tag: it is sent only to a server that needs it. */
int restore_write(struct restore *r, struct request *req, struct reply *reply)
{
	req->per_tag = false;
	if (!r->per_tag) {
		int code = client_ask(r->db, req, reply);

		if (code != KV_EUSAGE || client_is_embedded(r->db))
			return code;
	}
	req->per_tag = r->per_tag = true;
	return write_per_tag(r, req, reply);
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

int restore_store(struct restore *r, struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	struct request half = *req;
	int code = restore_write(r, req, reply);

	if (code != KV_ETOOBIG || req->has_range)
		return code;
	if (req->nchanges == 1)
		return c->part || c->vector.len != 0 || c->value.len < PIECE_MIN
			       ? code
			       : store_long_string(r, c);
	half.nchanges /= 2;
	code = restore_store(r, &half, reply);
	half.changes += half.nchanges;
	half.nchanges = req->nchanges - half.nchanges;
	return code != 0 ? code : restore_store(r, &half, reply);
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

	return restore_write(j->restore, req, reply);
}

int restore_delete_others(struct restore *r, struct slice prefix,
			  const struct batch *piece, bool last)
{
	struct join join = {
		.restore = r, .piece = piece, .done = buf_slice(&r->done)};
	struct delete_options o = {
		.prefix = prefix,
		.from = join.done,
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
