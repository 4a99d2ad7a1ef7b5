/*
 * replacement.c - see replacement.h.
 */
#include "cli/load/replacement.h"

#include "base/err.h"
#include "cli/load/restore.h"
#include "client/client.h"
#include "types/part.h"

#include <assert.h>

/* A pass that deletes holds so many of the records' keys at a time. */
constexpr size_t KEYS_AT_ONCE = 10'000;

struct writer {
	struct replacement *replacement;
	struct restore restore;
	struct batch batch;
	size_t bytes, elements; /* of the batch */
	struct buf resumed;	/* earlier keys have been written */
};

static struct request request_for(const struct writer *w)
{
	return (struct request){
		.op = OP_BULK_SET,
		.changes = w->batch.changes,
		.nchanges = w->batch.count,
		.exact_deadlines = w->batch.count != 0,
		.debug_unreliable = w->replacement->debug_unreliable,
	};
}

static int check_types(struct writer *w)
{
	const struct buf *key = &w->replacement->difference->collection;

	return key->len != 0 ? restore_check_types(&w->restore, buf_slice(key))
			     : 0;
}

static int finish(struct writer *w, int code)
{
	if (code == 0)
		code = restore_check_end(&w->restore);
	restore_release(&w->restore);
	batch_release(&w->batch);
	buf_release(&w->resumed);
	return code;
}

/* ---- at once ---- */

static int gather(void *batch, const struct change *record)
{
	return batch_add(batch, record);
}

static int gather_all(struct batch *to, const struct batch *from)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < from->count; i++)
		r = batch_add(to, &from->changes[i]);
	return r;
}

/* The same as writing all records over the range. Then the server deletes the
 * other keys, even those that a client has added meanwhile. */
static int write_over_range(struct writer *w)
{
	const struct difference *d = w->replacement->difference;
	struct request req;
	struct reply reply;
	int r = difference_read(d, gather, &w->batch);

	if (r == 0)
		r = gather_all(&w->batch, &d->checks);
	req = request_for(w);
	req.op = w->batch.count != 0 ? OP_BULK_SET : OP_DELETE;
	req.has_range = true;
	req.range.prefix = d->range.prefix;
	req.keeps_checked = d->checks.count != 0;
	return r != 0 ? r : restore_store(&w->restore, &req, &reply);
}

static int write_listed(struct writer *w)
{
	const struct difference *d = w->replacement->difference;
	struct request req;
	struct reply reply;
	int r = gather_all(&w->batch, &d->deletions);

	if (r == 0)
		r = difference_read(d, gather, &w->batch);
	req = request_for(w);
	return r == 0 && req.nchanges != 0
		       ? restore_store(&w->restore, &req, &reply)
		       : r;
}

/* Whether the records could all be one write over the range. */
static bool can_take_all(const struct difference *d)
{
	return d->range.to.len == 0 && d->all.bytes <= DIFFERENCE_ATOMIC_BYTES;
}

/* A directory has no other writer, and Ceph no write across hash tags. */
static int write_difference(struct writer *w)
{
	const struct difference *d = w->replacement->difference;
	bool is_in_ceph = false;
	int r = 0;

	batch_clear(&w->batch);
	if (!can_take_all(d) ||
	    (!d->takes_all && client_is_embedded(w->restore.db)))
		return write_listed(w);
	if (!d->takes_all && !key_has_braces(d->range.prefix))
		r = client_is_in_ceph(w->restore.db, &is_in_ceph);
	return r != 0 ? r : is_in_ceph ? write_listed(w) : write_over_range(w);
}

int replacement_write_at_once(struct replacement *x)
{
	struct difference *d = x->difference;
	struct writer w = {x, .restore = {.db = x->db, .never_divides = true}};
	int r = check_types(&w);

	assert(difference_is_small(d));
	if (r == 0)
		r = restore_raise_floor(&w.restore, x->floor);
	if (r != 0)
		return finish(&w, r);
	r = write_difference(&w);
	/* If the conditions were too many, all records would be more. */
	if (r == KV_ETOOBIG && d->checks.count != 0 && can_take_all(d)) {
		batch_clear(&w.batch);
		r = write_listed(&w);
	} else if (needs_whole_write(r) && !d->takes_all && can_take_all(d)) {
		difference_take_all(d);
		r = write_difference(&w);
	}
	return finish(&w, r);
}

/* ---- in steps ---- */

static int keep_key(void *arg, const struct change *record)
{
	struct writer *w = arg;
	int r;

	if (change_is_continued(record))
		return 0;
	r = batch_add(&w->batch, &(struct change){.key = record->key});
	if (r != 0 || w->batch.count < KEYS_AT_ONCE)
		return r;
	r = restore_delete_others(&w->restore,
				  &w->replacement->difference->range, &w->batch,
				  false);
	batch_clear(&w->batch);
	return r;
}

static int delete_others(struct writer *w)
{
	const struct difference *d = w->replacement->difference;
	int r = d->records.read(d->records.arg, keep_key, w);

	if (r == 0)
		r = restore_delete_others(&w->restore, &d->range, &w->batch,
					  true);
	batch_clear(&w->batch);
	return r;
}

static int write_chunk(struct writer *w)
{
	struct replacement *x = w->replacement;
	struct request req = request_for(w);
	struct reply reply;
	int r = restore_store(&w->restore, &req, &reply);

	if (r != 0)
		return r;
	x->stored += w->batch.count;
	progress_update(x->difference->progress, x->stored, 0);
	batch_clear(&w->batch);
	w->bytes = w->elements = 0;
	return client_take_turns(x->db);
}

static int add_to_chunk(void *arg, const struct change *record)
{
	struct writer *w = arg;
	int r;

	if (slice_cmp(record->key, buf_slice(&w->resumed)) < 0)
		return 0;
	r = batch_add(&w->batch, record);
	w->bytes += sizeof(*record) + change_bytes(record);
	w->elements += change_elements(record);
	return r == 0 && (w->bytes >= PIECE_BYTES ||
			  w->elements >= PIECE_ELEMENTS)
		       ? write_chunk(w)
		       : r;
}

static int write_chunks(struct writer *w)
{
	const struct replacement *x = w->replacement;
	int r = restore_raise_floor(&w->restore, x->floor);

	if (r == 0)
		r = difference_read(x->difference, add_to_chunk, w);
	return r == 0 && w->batch.count != 0 ? write_chunk(w) : r;
}

static int delete_batch(struct writer *w)
{
	struct request req = {.op = OP_DELETE,
			      .changes = w->batch.changes,
			      .nchanges = w->batch.count};
	struct reply reply;
	int r = req.nchanges != 0 ? restore_delete(&w->restore, &req, &reply)
				  : 0;

	batch_clear(&w->batch);
	return r;
}

static int delete_old_value(void *arg, const struct change *record)
{
	struct writer *w = arg;
	const struct change c = {.key = record->key, .kind = CHANGE_DELETE};
	int r = change_is_continued(record) ||
				slice_cmp(c.key, buf_slice(&w->resumed)) < 0
			? 0
			: batch_add(&w->batch, &c);

	return r == 0 && w->batch.count == KEYS_AT_ONCE ? delete_batch(w) : r;
}

/* Those of the keys that have not been written yet. */
static int delete_old_values(struct writer *w)
{
	int r;

	if (w->batch.count != 0)
		buf_append_slice(&w->resumed, w->batch.changes->key);
	batch_clear(&w->batch);
	w->bytes = w->elements = 0;
	r = buf_failed(&w->resumed)
		    ? err_no_memory("a key")
		    : difference_read(w->replacement->difference,
				      delete_old_value, w);
	return r != 0 ? r : delete_batch(w);
}

int replacement_write_in_steps(struct replacement *x)
{
	const struct difference *d = x->difference;
	struct writer w = {x, .restore.db = x->db};
	int r = check_types(&w);

	/* This shows a missing right before anything has changed. On a full
	 * disk it has to wait for the deletions. */
	if (r == 0)
		r = restore_raise_floor(&w.restore, x->floor);
	if (r == 0 || r == KV_EFULL)
		r = d->verdicts[VERDICT_DELETE] != 0 || d->takes_all
			    ? delete_others(&w)
			    : 0;
	if (r == 0)
		r = write_chunks(&w);
	/* A full disk refuses even a write that shortens a value. */
	if (r == KV_EFULL && x->may_delete_first &&
	    d->verdicts[VERDICT_CHANGE] != 0) {
		r = delete_old_values(&w);
		if (r == 0)
			r = write_chunks(&w);
	}
	progress_erase(d->progress);
	return finish(&w, r);
}
