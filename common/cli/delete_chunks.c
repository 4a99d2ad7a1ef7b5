/*
 * delete_chunks.c - see delete_chunks.h.
 */
#include "cli/delete_chunks.h"

#include "base/cause.h"
#include "base/clock.h"
#include "cli/batch.h"
#include "cli/progress.h"
#include "client/client.h"
#include "txn/lock_name.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

/* A chunk of long keys ends early. */
#define CHUNK_BYTES ((size_t)8 << 20)
/* A chunk waits so long for a full cluster to purge the earlier ones. */
#define ROOM_MS 60000U
#define BACKOFF_MS 200
#define LOCKS_PAGE 1000U

struct deletion {
	kv *db;
	const struct delete_options *options;
	struct batch batch;
	size_t bytes;	 /* of its keys */
	uint64_t seen;	 /* keys, also those that stay */
	struct buf last; /* of them */
	struct buf from; /* where the next chunk begins */
	uint64_t deleted;
};

/* 1 ends the scan. */
static int add_key(void *arg, const struct item *item)
{
	struct deletion *d = arg;
	const struct delete_options *o = d->options;
	int r;

	d->seen++;
	buf_clear(&d->last);
	buf_append_slice(&d->last, item->key);
	if (o->keeps != NULL && o->keeps(o->arg, item->key))
		return 0;
	r = batch_add(&d->batch, &(struct change){.key = item->key,
						  .kind = CHANGE_DELETE});
	d->bytes += item->key.len;
	return r != 0 ? r : d->bytes >= CHUNK_BYTES;
}

/* Gathers the next chunk: 1 if more may follow, 0 at the end, or a code. */
static int gather(struct deletion *d)
{
	struct range range = {
		.prefix = d->options->prefix,
		.from = d->from.len != 0 ? buf_slice(&d->from)
					 : d->options->from,
		.to = d->options->to,
		.limit = d->options->chunk,
		/* Keys that the user may not read must not stay unnoticed,
		 * nor those that only a minority of nodes has deleted. */
		.whole = true,
	};
	int r;

	batch_clear(&d->batch);
	d->bytes = d->seen = 0;
	r = client_scan_keys(d->db, &range, add_key, d);
	if (r < 0 || (r == 0 && d->seen < range.limit))
		return r;
	/* Not from the prefix again, over all the tombstones so far. */
	buf_clear(&d->from);
	buf_append_slice(&d->from, buf_slice(&d->last));
	if (d->last.len < KV_KEY_MAX)
		buf_append_char(&d->from, '\0');
	return buf_failed(&d->from) || buf_failed(&d->last)
		       ? err_sys(ENOMEM, "cannot list the keys")
		       : 1;
}

/* The same from options->list. */
static int gather_listed(struct deletion *d)
{
	const struct delete_options *o = d->options;
	int r = 0;

	batch_clear(&d->batch);
	d->bytes = 0;
	while (r == 0 && d->seen < o->total && d->batch.count < o->chunk &&
	       d->bytes < CHUNK_BYTES) {
		d->bytes += o->list[d->seen].key.len;
		r = batch_add(&d->batch, &o->list[d->seen++]);
	}
	return r != 0 ? r : d->seen < o->total;
}

static int delete_chunk(struct deletion *d)
{
	const struct delete_options *o = d->options;
	struct request req = {
		.op = OP_DELETE,
		.changes = d->batch.changes,
		.nchanges = d->batch.count,
		.per_tag = true,
		.debug_unreliable = o->debug_unreliable,
	};
	uint64_t until = clock_monotonic_ms() + ROOM_MS;
	bool is_in_doubt = false;
	struct reply reply;
	int r;

	for (;;) {
		r = o->write != NULL ? o->write(o->arg, &req, &reply)
				     : client_ask(d->db, &req, &reply);
		/* Nothing would tell how many keys of a list had existed. */
		if (r == 0 || err_cause() != CAUSE_MAKING_ROOM ||
		    (r == KV_EUNKNOWN && o->list != NULL) ||
		    clock_monotonic_ms() >= until)
			break;
		is_in_doubt |= r == KV_EUNKNOWN;
		(void)poll(NULL, 0, BACKOFF_MS);
	}
	if (r == 0)
		d->deleted += is_in_doubt ? d->batch.count : reply.count;
	return r;
}

/* The key that a kv-cache is filling is missing, so no listing of keys has it.
 */
static int invalidate_fills(struct deletion *d)
{
	struct request list = {
		.op = OP_LOCKS,
		.range = {d->options->prefix, .limit = LOCKS_PAGE}};
	struct reply reply = {0};
	bool goes_on = false;
	int r = client_has_queues(d->db, &goes_on);

	batch_clear(&d->batch);
	buf_clear(&d->from);
	while (r == 0 && goes_on) {
		list.range.from = buf_slice(&d->from);
		r = buf_failed(&d->from) ? err_no_memory("a name")
					 : client_ask(d->db, &list, &reply);
		goes_on = reply.nitems == LOCKS_PAGE;
		for (size_t i = 0; r == 0 && i < reply.nitems; i++) {
			struct slice key = reply.items[i].key;

			buf_clear(&d->from);
			buf_append_slice(&d->from, key);
			if (!name_ends_with(key, FILL_SUFFIX))
				continue;
			key.len -= strlen(FILL_SUFFIX);
			if (slice_has_prefix(key, list.range.prefix))
				r = batch_add(&d->batch,
					      &(struct change){
						      .key = key,
						      .kind = CHANGE_DELETE});
		}
	}
	buf_clear(&d->from);
	return r != 0 || d->batch.count == 0 ? r : delete_chunk(d);
}

static int explain(int code, uint64_t deleted)
{
	enum cause cause = err_cause();
	char text[ERR_TEXT_MAX - 96];

	snprintf(text, sizeof(text), "%s", err_text());
	err_set(code,
		"%s; %" PRIu64 " keys were deleted before that: run the "
		"command again to delete the rest",
		text, deleted);
	return err_because(cause, code);
}

int delete_chunks(kv *db, const struct delete_options *options,
		  uint64_t *deleted)
{
	struct deletion d = {.db = db, .options = options};
	struct progress_line progress;
	int more = 1, r = 0;

	progress_begin(&progress, options->progress_fd, options->total);
	if (options->invalidates_fills)
		r = invalidate_fills(&d);
	while (more == 1 && r == 0) {
		more = options->list != NULL ? gather_listed(&d) : gather(&d);
		if (more < 0)
			r = more;
		else if (d.batch.count != 0)
			r = delete_chunk(&d);
		if (r == 0 && more == 1)
			r = client_take_turns(db);
		progress_update(&progress, d.deleted, d.deleted);
	}
	progress_end(&progress, d.deleted, d.deleted);
	batch_release(&d.batch);
	buf_release(&d.from);
	buf_release(&d.last);
	*deleted = d.deleted;
	return r != 0 && d.deleted != 0 ? explain(r, d.deleted) : r;
}
