/*
 * unchanged.c - see unchanged.h.
 *
 * An unchanged key becomes a condition on its version. If one fails, the write
 * is made as it was given.
 */
#include "cli/load/unchanged.h"

#include "base/buf.h"
#include "base/err.h"
#include "cli/batch.h"
#include "client/client.h"

#include <stdlib.h>
#include <sys/param.h>

#define KEYS_AT_ONCE 256U

struct reduction {
	kv *db;
	const struct request *whole;
	bool has_conditions;
	struct buf changes;
	size_t unchanged;
	struct batch deletions;
};

static bool is_unchanged(const struct change *c, const struct item *old)
{
	return old->found && !old->damaged && !old->part &&
	       old->vector.len == 0 && old->expires_ms == 0 &&
	       c->expires_ms == 0 && slice_eq(old->value, c->value);
}

static int compare_all(struct reduction *x)
{
	const struct change *c = x->whole->changes,
			    *end = c + x->whole->nchanges;
	struct slice keys[KEYS_AT_ONCE];
	struct request req = {.op = OP_MGET,
			      .keys = keys,
			      .nkeys = KEYS_AT_ONCE,
			      .keys_expected = x->whole->nchanges};
	struct reply reply;

	while (c != end) {
		int r;

		req.nkeys = MIN(req.nkeys, (size_t)(end - c));
		for (size_t i = 0; i < req.nkeys; i++)
			keys[i] = c[i].key;
		r = client_get_some(x->db, &req, &reply);
		if (r != 0)
			return r;
		for (size_t i = 0; i < req.nkeys; i++, c++) {
			const struct change check = {
				.key = c->key,
				.kind = CHANGE_NOTHING,
				.condition = KV_IF_VERSION,
				.if_version = reply.items[i].version};
			bool stays = is_unchanged(c, &reply.items[i]);

			x->unchanged += stays;
			if (!stays || x->has_conditions)
				buf_append(&x->changes, stays ? &check : c,
					   sizeof(*c));
		}
	}
	return 0;
}

static int delete_if_other(void *arg, const struct item *item)
{
	struct reduction *x = arg;
	const struct change c = {.key = item->key, .kind = CHANGE_DELETE};

	return bsearch(&c, x->whole->changes, x->whole->nchanges, sizeof(c),
		       change_by_key) != NULL
		       ? 0
		       : batch_add(&x->deletions, &c);
}

/* KV_ECONDITION: the whole write is needed. */
static int write_reduced(struct reduction *x)
{
	const struct range others = {.prefix = x->whole->range.prefix,
				     .whole = true};
	struct request req = *x->whole;
	struct reply reply;
	int r = compare_all(x);

	if (r == 0 && x->unchanged != 0 && req.has_range)
		r = client_scan_keys(x->db, &others, delete_if_other, x);
	/* The user may have no right to read, or an old value be too long. */
	if (r == KV_EPERM || r == KV_ETOOBIG || (r == 0 && x->unchanged == 0))
		return KV_ECONDITION;
	if (r != 0 || (x->unchanged == req.nchanges && x->deletions.count == 0))
		return r;
	buf_append(&x->changes, x->deletions.changes,
		   x->deletions.count * sizeof(*req.changes));
	if (buf_failed(&x->changes))
		return err_no_memory("the changed files");
	req.has_range = false;
	req.range = (struct range){0};
	req.changes = (struct change *)(void *)x->changes.data;
	req.nchanges = x->changes.len / sizeof(*req.changes);
	return client_ask(x->db, &req, &reply);
}

int unchanged_write(kv *db, const struct request *req, bool is_atomic)
{
	struct reduction x = {.db = db, .whole = req};
	struct reply reply;
	int r = is_atomic && !client_is_embedded(db)
			? client_has_queues(db, &x.has_conditions)
			: 0;

	qsort(req->changes, req->nchanges, sizeof(*req->changes),
	      change_by_key);
	if (r == 0)
		r = write_reduced(&x);
	buf_release(&x.changes);
	batch_release(&x.deletions);
	return r == KV_ECONDITION ? client_ask(db, req, &reply) : r;
}
