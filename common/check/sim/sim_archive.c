/*
 * sim_archive.c - a client that backs the store up now and then, with the
 * recorder of kv-backup, into an archive on a disk of its own.
 *
 * Each backup is restored, and so is a random earlier position. The documents
 * must be a state of the model.
 */
#include "check/sim/sim_documents.h"

#include "backup/collections.h"
#include "base/clock.h"
#include "check/sim/sim_impl.h"
#include "proto/json/json.h"

#define STREAM (UINT64_MAX - 3)
#define PAUSE_US 2000000u
#define RETRY_US 300000u

/* ---- restoring ---- */

struct sim_restoration {
	struct sim_run *run;
	struct subkeys subkeys;
	struct buf string;
	struct sim_copy copy;
};

static int restore_entry(void *arg, const struct entry *e)
{
	struct sim_restoration *to = arg;
	bool intact = !(e->flags & ENTRY_DAMAGED);
	struct slice value = e->value;
	int r = 0;

	if (collections_is_chunked(e->flags, e->value)) {
		r = collections_read_string(&to->subkeys, e->value, &to->string,
					    &intact);
		value = buf_slice(&to->string);
	}
	to->copy.hashes[sim_document_of(to->run, e->key)] =
		intact ? sim_hash(value) : SIM_UNREADABLE;
	return r;
}

/* Returns the state that the archive has at its end, or at some position. */
static size_t restore(struct sim_run *run, bool latest)
{
	struct sim_archiver *a = &run->documents->archiver;
	struct merger m = archive_merger(&a->archive, a->archive.spool_dir);
	struct moment at = {.kind = MOMENT_LATEST};
	struct timeline t = {0};
	struct point p = {0};
	struct sim_restoration to = {
		.run = run, .subkeys = {.archive = &a->archive, .point = &p}};
	int r = archive_list_some(&a->archive);

	m.prefix = slice_str(SIM_DOCUMENT_PREFIX);
	if (r == 0)
		r = timeline_read(&t, &a->archive);
	if (r == 0 && !latest) {
		const struct period *in =
			&t.periods[sim_run_draw(run, t.count)];

		at = (struct moment){
			.kind = MOMENT_POSITION,
			.value = sim_between(run->net, in->from, in->to)};
	}
	if (r == 0)
		r = timeline_find(&t, &a->archive, at, &p);
	if (r == 0)
		r = timeline_merge(&a->archive, &p, &m);
	if (r == 0)
		r = merger_run(&m, restore_entry, &to);
	if (r != 0)
		sim_break(run->net, "cannot restore a backup: %s", err_text());
	subkeys_release(&to.subkeys);
	buf_release(&to.string);
	merger_release(&m);
	timeline_release(&t);
	for (unsigned i = 0; latest && i < SIM_DOCUMENTS; i++)
		a->wants_base |= to.copy.hashes[i] == SIM_UNREADABLE;
	return sim_documents_match(run, &to.copy, latest ? a->oldest : 0,
				   latest ? "a restored backup"
					  : "a point-in-time restore");
}

/* ---- backing up ---- */

/* 1: the backup is complete; 0: more is to come; or KV_E... */
static int take_chunk(struct sim_run *run, struct slice chunk)
{
	struct sim_archiver *a = &run->documents->archiver;
	struct recorder_step step = {.bytes = slice_from(chunk, FEED_HEADER)};
	const struct feed_header *h = &step.header;
	int r;

	feed_header_decode(chunk.data, &step.header);
	sim_log(run->net, "archiver: %zu bytes, flags %#x, position %llu",
		step.bytes.len, (unsigned)h->flags,
		(unsigned long long)h->at.version);
	if ((h->flags & FEED_BASE_ENDS) && !run->solo &&
	    h->at.version < a->recorder.last.to.version)
		return err_set(KV_EUNAVAILABLE,
			       "the node is behind the archive");
	a->bases += (h->flags & FEED_BASE_BEGINS) != 0;
	a->recorder.store_ms = h->now_ms;
	r = recorder_take(&a->recorder, &step);
	if (r == 0 && (h->flags & FEED_CURRENT))
		r = recorder_seal(&a->recorder, h->now_ms, 0);
	else if (r == 0 && recorder_is_full(&a->recorder))
		r = recorder_seal(&a->recorder, 0, 0);
	if (r != 0 && (r != KV_EDAMAGED || !run->faults.has_damaged_data))
		sim_break(run->net, "a backup of n%u failed: %s", a->op->node,
			  err_text());
	return r != 0 ? r : (h->flags & FEED_CURRENT) != 0;
}

/* Returns as take_chunk() does. */
static int read_feed(struct sim_run *run, struct sim_op *op)
{
	struct buf *in = &op->text;
	const char *end;
	int r = 0;

	while (r == 0 && in->len != 0 &&
	       (end = memchr(in->data, '\n', in->len)) != NULL) {
		struct slice line =
			slice_of(in->data, (size_t)(end - in->data));
		struct reply reply = {0};

		if (line.len != 0 && json_reply_parse(run->net->arena, line,
						      OP_COUNT, 0, &reply) != 0)
			sim_break(run->net, "%s", err_text());
		if (reply.code != 0)
			return err_set(reply.code, "%s", reply.message);
		if (in->len < line.len + 1 + reply.count)
			break;
		if (reply.count != 0)
			r = take_chunk(run, slice_of(end + 1, reply.count));
		buf_consume(in, line.len + 1 + reply.count);
	}
	return r == 0 && op->done ? err_set(op->code, "%s", op->message) : r;
}

static void begin_backup(struct sim_run *run)
{
	struct sim_archiver *a = &run->documents->archiver;
	unsigned node = sim_stream_node(run);
	char cursor[FEED_CURSOR_MAX] = "";

	if (archive_list(&a->archive) != 0 ||
	    recorder_init(&a->recorder, &a->archive) != 0)
		sim_break(run->net, "cannot read the archive: %s", err_text());
	if (a->recorder.continues && !a->wants_base)
		feed_cursor(&a->recorder.last.to, cursor);
	/* A member of a cluster may lag. */
	a->oldest = run->solo ? run->documents->acked : 0;
	sim_log(run->net, "archiver asks n%u: after '%s'", node, cursor);
	a->op = sim_submit(run->net, node,
			   &(struct request){.op = OP_FOLLOW,
					     .raw = true,
					     .cursor = slice_str(cursor),
					     .source.stream = STREAM});
}

static void end_backup(struct sim_run *run)
{
	struct sim_archiver *a = &run->documents->archiver;

	if (a->op == NULL)
		return;
	sim_disconnect(run->net, a->op->node, STREAM);
	recorder_drop(&a->recorder);
	records_decoder_release(&a->recorder.parser.decoder);
	a->op = NULL;
}

void sim_archive_step(struct sim_run *run)
{
	struct sim_archiver *a = &run->documents->archiver;
	int r;

	if (a->op == NULL && a->next_us <= sim_now_us(run->net))
		begin_backup(run);
	r = a->op != NULL ? read_feed(run, a->op) : 0;
	if (r == 0)
		return;
	sim_log(run->net, "archiver: %s", r < 0 ? err_text() : "done");
	end_backup(run);
	a->next_us = sim_now_us(run->net) +
		     sim_run_draw(run, r < 0 ? RETRY_US : PAUSE_US);
	if (r > 0 || r == KV_EDAMAGED)
		a->wants_base = r < 0;
	a->is_current = r > 0 && restore(run, true) == run->documents->sent &&
			!a->wants_base;
}

static bool is_current(struct sim_net *net, void *arg)
{
	struct sim_run *run = arg;

	(void)net;
	sim_archive_step(run);
	return run->documents->archiver.is_current;
}

void sim_archive_finish(struct sim_run *run)
{
	struct sim_archiver *a = &run->documents->archiver;

	end_backup(run);
	a->next_us = 0;
	a->is_current = false;
	sim_await(run, is_current, "no backup succeeded");
	if (a->is_current)
		restore(run, false);
}

static void on_warning(void)
{
	sim_break(sim_current->net, "the archive is unsound: %s", err_text());
}

void sim_archive_begin(struct sim_run *run)
{
	struct sim_archiver *a = &run->documents->archiver;

	a->disk = simfs_new(0);
	if (a->disk == NULL)
		abort();
	a->archive = (struct archive){
		.fs = simfs_fs(a->disk),
		.dir = "archive",
		.spool_dir = ".",
		.sort_bytes = 64u << 10,
		.fan_in = 8,
		.now_ms = clock_wall_ms,
		.warn = on_warning,
	};
	if (archive_create(&a->archive) != 0)
		abort();
}

void sim_archive_end(struct sim_run *run)
{
	end_backup(run);
	archive_release(&run->documents->archiver.archive);
	simfs_free(run->documents->archiver.disk);
}
