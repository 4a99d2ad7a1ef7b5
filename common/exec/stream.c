/*
 * stream.c - scans, counts and prefix deletes in a store without a key
 * directory: a transaction back end whose cursor is the merge of the segments'
 * indexes.
 *
 * Entries are taken from the merge in batches, and the reads of a batch's
 * values are started together. The next page of a scan continues in the same
 * merge. Scans need no snapshot, because they are streamed only from a store
 * that is open for reading, which nobody can change.
 */
#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "store/access/demand.h"
#include "txn/typed.h"

#include <stdlib.h>

#define BATCH 256u
#define BATCH_BYTES (4u << 20)
#define SAMPLES 8u /* per batch */
#define COLD_BATCHES 64u

struct stream_item {
	struct slice key; /* see index_key_keep() */
	location at;
	uint64_t expires_ms;
	uint32_t size;
};

struct stream {
	struct stream_item batch[BATCH];
	char keys[BATCH][INDEX_SHARED_MAX], passed_key[INDEX_SHARED_MAX];
	size_t next, count;
	struct slice passed; /* the key before batch[next]; empty: unknown */
	bool ended;	     /* no batch follows */
	unsigned cold;	     /* batches to prefetch without sampling */
	uint64_t clock_ms;   /* for expiry: when the scan began */
};

struct stream_txn {
	struct store_txn base;
	struct stream *stream;
	const struct range *range;
	bool reads_values;
	uint64_t bytes;		    /* of the items in the range so far */
	struct stream_item expired; /* the last to expire of those skipped */
};

static struct stream_txn *stream_of(struct txn *t)
{
	return (struct stream_txn *)t;
}

static bool is_resident(const struct store *s, const struct stream_item *item)
{
	return segment_is_resident(store_segment(s, item->at),
				   location_offset(item->at), item->size);
}

/* A system call per item would slow down a store that is in memory, so a sample
 * decides. Few misses escape it, because one counts for many batches. */
static void prefetch_batch(const struct store *s, struct stream *st)
{
	for (size_t i = 0; i < st->count && st->cold == 0; i += BATCH / SAMPLES)
		if (!is_resident(s, &st->batch[st->count - 1 - i]))
			st->cold = COLD_BATCHES;
	if (st->cold == 0)
		return;
	st->cold--;
	for (size_t i = 0; i < st->count; i++)
		segment_prefetch(store_segment(s, st->batch[i].at),
				 location_offset(st->batch[i].at),
				 st->batch[i].size);
}

/* Moves the merge back to where the last batch ended. */
static int resume(struct stream_txn *x)
{
	struct merge *m = &x->base.s->demand->merge;
	struct stream *st = x->stream;
	struct segment *seg;
	struct index_entry e;
	int r;

	if (!x->base.s->demand->interrupted)
		return 0;
	x->base.s->demand->interrupted = false;
	r = merge_seek(m, st->batch[st->count - 1].key);
	if (r == 0)
		r = merge_next(m, &seg, &e);
	return r < 0 ? r : 0;
}

static int fill(struct stream_txn *x)
{
	struct stream *st = x->stream;
	uint64_t limit = x->range->limit, bytes = 0;
	size_t max = limit != 0 && limit < BATCH ? limit + 1 : BATCH;
	struct segment *seg;
	struct index_entry e;
	int r = resume(x);

	if (r != 0)
		return r;
	r = 1;
	st->next = st->count = 0;
	while (st->count < max && bytes < BATCH_BYTES &&
	       (r = merge_next(&x->base.s->demand->merge, &seg, &e)) == 1) {
		location at = item_location(seg, e.offset, e.flags,
					    e.expires_ms, e.size);

		if (demand_range_ends(x->range, e.key)) {
			r = 0;
			break;
		}
		/* Else every page near the end would pass all subkeys. */
		if (key_is_subkey(e.key)) {
			r = merge_seek(&x->base.s->demand->merge,
				       slice_str(SUBKEYS_END));
			if (r != 0)
				break;
			continue;
		}
		if ((e.flags & ITEM_TOMBSTONE) || location_is_deleted(at) ||
		    key_is_system(e.key))
			continue;
		e.key = index_key_keep(e.key, st->keys[st->count]);
		st->batch[st->count++] =
			(struct stream_item){e.key, at, e.expires_ms, e.size};
		bytes += e.size;
	}
	st->ended = r != 1;
	x->bytes += bytes;
	if (x->reads_values)
		prefetch_batch(x->base.s, st);
	return r < 0 ? r : 0;
}

/* Moves to the first key that is after `after` and has not expired. */
static void settle(struct stream_txn *x, struct slice after)
{
	struct txn_cursor *c = &x->base.txn.cursor;
	struct stream *st = x->stream;

	for (c->valid = false; c->failed == 0; st->next++) {
		const struct stream_item *item;

		if (st->next == st->count && !st->ended)
			c->failed = fill(x);
		if (st->next == st->count || c->failed != 0)
			break;
		item = &st->batch[st->next];
		if (after.len != 0 && slice_eq(item->key, after))
			continue;
		c->key = item->key;
		c->valid = item->expires_ms == 0 ||
			   item->expires_ms > st->clock_ms;
		if (c->valid)
			return;
		if (item->expires_ms > x->expired.expires_ms)
			x->expired = *item;
	}
	st->passed = slice_of(NULL, 0);
}

static void do_next(struct txn *t)
{
	struct stream *st = stream_of(t)->stream;

	st->passed = index_key_keep(st->batch[st->next++].key, st->passed_key);
	settle(stream_of(t), slice_of(NULL, 0));
}

static void do_item(struct txn *t, struct item *item)
{
	const struct stream_txn *x = stream_of(t);
	const struct stream_item *here = &x->stream->batch[x->stream->next];
	struct stored_item stored;
	uint64_t seq;

	if (store_item_of(x->base.s, here->key, here->at, &stored, &seq) == 0)
		txn_scanned_item(txn_of(t), &stored, item);
	else
		*item = (struct item){.key = txn_copy(t, here->key),
				      .found = true,
				      .damaged = true};
}

/* Whether the last request stopped just where this one begins, and the rest of
 * its batch is in this one's range. */
static bool continues(const struct stream *st, const struct range *range,
		      struct slice after)
{
	return after.len != 0 && slice_eq(after, st->passed) && !st->ended &&
	       slice_cmp(after, demand_range_start(range)) >= 0 &&
	       !demand_range_ends(range, st->batch[st->count - 1].key);
}

static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	static const struct txn_cursor_ops ops = {do_next, do_item, NULL};
	struct stream_txn *x = stream_of(t);
	struct stream *st = x->stream;
	struct slice from = demand_range_start(range);

	t->cursor = (struct txn_cursor){.ops = &ops};
	x->range = range;
	x->bytes = 0;
	if (after.len == 0 || st->clock_ms == 0)
		st->clock_ms = store_expiry_clock(x->base.s);
	if (x->base.s->demand->interrupted || !continues(st, range, after)) {
		st->next = st->count = st->passed.len = 0;
		st->ended = x->base.s->demand->interrupted = false;
		t->cursor.failed =
			merge_seek(&x->base.s->demand->merge,
				   slice_cmp(after, from) > 0 ? after : from);
	}
	settle(x, after);
}

static uint64_t do_now(struct txn *t)
{
	return store_now(txn_of(t)->s);
}

/* Only tombstones, of the range that was read last. */
static int do_commit(struct txn *t, const struct request *req,
		     struct reply *reply)
{
	struct store *s = txn_of(t)->s;
	int r = store_append(s, t->writes.list, t->writes.n);

	(void)req;
	if (r != 0)
		return r;
	s->demand->stale = true;
	s->demand->garbage += stream_of(t)->bytes;
	reply->version = s->commit.version;
	txn_depends(txn_of(t), s->commit.appended);
	return 0;
}

static bool is_streamed(const struct store *s, const struct request *req)
{
	if (req->range.reverse || req->lock.len != 0 ||
	    req->once.client.len != 0)
		return false;
	/* An open snapshot needs the keys that are deleted. */
	if (req->op == OP_DELETE)
		return req->has_range && req->nchanges == 0 &&
		       !key_has_database(req->range.to) &&
		       !s->ident.registers && LIST_EMPTY(&s->history.views);
	return req->op == OP_COUNT ||
	       (req->op == OP_SCAN && s->options.read_only);
}

static int run(struct store *s, const struct request *req, struct reply *reply)
{
	static const struct txn_ops ops = {
		.seek = do_seek,
		.count = txn_count_by_scan,
		.commit = do_commit,
		.now_ms = do_now,
		.prefix_tombstone = txn_do_prefix_tombstone,
		.subkeys = &store_subkey_ops,
	};
	struct demand *d = s->demand;
	struct stream_txn x = {.base = {.s = s, .reply = reply},
			       .reads_values = req->op == OP_SCAN};
	int r = d->stale || d->version != s->commit.version ? demand_restart(s)
							    : 0;

	if (r != 0)
		return r;
	if (d->stream == NULL)
		d->stream = calloc(1, sizeof(*d->stream));
	if (d->stream == NULL)
		return txn_no_memory();
	x.stream = d->stream;
	txn_begin(&x.base.txn, &ops, &s->memory, s->ident.id,
		  s->commit.version + 1);
	r = request_run(&x.base.txn, req, reply);
	txn_end(&x.base.txn);
	/* For store_raise_expiry_floor(). */
	if (r == 0 && x.expired.expires_ms > s->keys.expiry_floor)
		r = expiry_put(s, slice_of(NULL, 0), x.expired.at,
			       x.expired.expires_ms);
	return r;
}

bool stream_execute(struct store *s, const struct request *req,
		    struct reply *reply)
{
	int r;

	if (!is_streamed(s, req))
		return false;
	r = run(s, req, reply);
	if (r != 0)
		request_fail(req, reply, r);
	return true;
}
