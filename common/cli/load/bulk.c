/*
 * bulk.c - see bulk.h.
 */
#include "cli/load/bulk.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/input.h"
#include "base/number.h"
#include "cli/batch.h"
#include "cli/load/compare.h"
#include "cli/load/folder.h"
#include "cli/load/numbered.h"
#include "cli/load/replacement.h"
#include "cli/load/replay.h"
#include "cli/load/restore.h"
#include "cli/load/unchanged.h"
#include "cli/progress.h"
#include "cli/write_size.h"
#include "client/client.h"
#include "client/open.h"
#include "proto/json/json.h"
#include "txn/database.h"
#include "types/part.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

struct load {
	const struct kv_options *where;
	const struct bulk_options *options;
	struct reader *reader;
	struct batch batch;
	struct buf lines; /* a number (8) for each record with a condition */
	struct progress_line progress;
	kv *db; /* NULL: not opened yet */
	struct restore restore;
	uint64_t stored, checked, expired;
	size_t bytes;		/* of the batch */
	struct write_size size; /* likewise */
	size_t elements;	/* of its collections */
	struct buf collection;	/* the key of the first in a dump */
	bool may_conflict;	/* one of its keys looks generated */
	/* With a chunk, a large collection takes several writes: */
	struct change divided;
	struct part rest; /* its elements that are left */
	struct buf piece;
	bool is_vacant; /* the store had no key with the input's prefix */
	/* Of a dump with --replace: */
	struct buf last_key;
	uint64_t expires_ms; /* for records without their own */
};

/* Looking at the clock for each record would cost more than reading it. */
#define SHOWN_EACH 1024u
/* Bytes of input: less is done before anyone looks. */
#define SHOWN_FROM 4096u

/* The directory is closed when the input has paused for this long. */
#define IDLE_MS 500

/* A write of so many records keeps other writers waiting for a second. */
#define LARGE_RECORDS 500000u

#define COMPARED_AT_ONCE 10000u

/* A replacement with more would keep other writes waiting for seconds. */
#define REPLACE_ELEMENTS 100000u

static bool is_dump(const struct load *l)
{
	return reader_is_dump(l->reader);
}

static bool is_redis(const struct load *l)
{
	return l->options->input.format == INPUT_REDIS;
}

static bool is_dividing(const struct load *l)
{
	return l->rest.elements.len != 0;
}

/* Whether the next write has all that it shall have, with the records from
 * `began` on in the input. */
static bool is_full(const struct load *l, uint64_t began)
{
	if (is_redis(l) && l->bytes >= PIECE_BYTES)
		return true;
	if (l->options->chunk != 0)
		return l->batch.count >= l->options->chunk ||
		       (l->elements >= PIECE_ELEMENTS &&
			(is_dividing(l) || is_dump(l) || is_redis(l)));
	if (is_redis(l))
		return l->elements >= PIECE_ELEMENTS;
	return is_dump(l) &&
	       (reader_text_bytes(l->reader) - began >= PIECE_BYTES ||
		l->elements >= PIECE_ELEMENTS);
}

/* What only makes sense in one write. */
static int check_record(struct load *l, const struct change *c)
{
	uint64_t number = reader_line(l->reader);
	int r;

	if (c->condition != KV_ALWAYS && l->options->chunk != 0)
		return reader_blame(
			l->reader, number, KV_EDATA,
			"conditions cannot be combined with --chunk");
	if (c->condition != KV_ALWAYS && !l->options->check_only)
		buf_append(&l->lines, (char *)&number, sizeof(number));
	r = l->options->replace != NULL
		    ? prefix_check_key(bulk_prefix(l->options), c->key)
		    : 0;
	return r != 0 ? reader_blame(l->reader, number, r, err_text()) : 0;
}

static int next_piece(struct load *l, struct change *c)
{
	struct slice elements = l->rest.elements;
	struct element e;

	for (size_t n = 0; n < PIECE_ELEMENTS && part_next(&l->rest, &e); n++)
		;
	elements.len -= l->rest.elements.len;
	buf_clear(&l->piece);
	part_begin(&l->piece, &l->rest);
	buf_append_slice(&l->piece, elements);
	l->rest.continued = true;
	*c = l->divided;
	c->value = buf_slice(&l->piece);
	return buf_failed(&l->piece)
		       ? err_sys(ENOMEM, "cannot divide a collection")
		       : 1;
}

/* As reader_next(), or the next piece of the record that it returned last. */
static int next_change(struct load *l, struct change *c)
{
	if (!is_dividing(l)) {
		int r = reader_next(l->reader, c);

		if (r != 1 || l->options->chunk == 0 ||
		    change_elements(c) <= PIECE_ELEMENTS)
			return r;
		l->divided = *c;
		(void)part_open(&l->rest, c->value);
	}
	return next_piece(l, c);
}

/* Gathers the records of the next write: 1 if more may follow, 0 at the end,
 * or a code. */
static int gather(struct load *l)
{
	uint64_t expires_ms = client_expiry(l->options->ttl_ms);
	uint64_t began = reader_text_bytes(l->reader);

	batch_clear(&l->batch);
	write_size_clear(&l->size);
	l->bytes = l->elements = 0;
	while (!is_full(l, began)) {
		struct change change;
		int r = next_change(l, &change);

		if (r != 1)
			return r;
		if (change.expires_ms == 0 && change.kind == CHANGE_SET)
			change.expires_ms = expires_ms;
		l->bytes += sizeof(change) + change_bytes(&change);
		l->elements += change_elements(&change);
		r = check_record(l, &change);
		if (r == 0)
			r = open_admit_item(l->where, l->batch.count);
		if (r == 0)
			r = write_size_add(&l->size, &change);
		if (r == 0)
			r = batch_add(&l->batch, &change);
		if (r != 0)
			return r;
		if (l->batch.count % SHOWN_EACH == 0)
			progress_update(&l->progress,
					l->stored + l->batch.count,
					reader_input_bytes(l->reader));
	}
	return 1;
}

static void show_sent(void *arg, size_t sent, size_t size)
{
	struct load *l = arg;
	char text[96];

	if (sent < size)
		snprintf(text, sizeof(text), "sending %zu records: %zu%%",
			 l->batch.count, 100 * sent / size);
	else
		snprintf(text, sizeof(text), "storing %zu records",
			 l->batch.count);
	progress_say(&l->progress, text);
}

/* The server names the record by its place among all. */
static int condition_failed(struct load *l, uint64_t place)
{
	size_t nth = 0;
	uint64_t number;

	for (uint64_t i = 0; i < place && i < l->batch.count; i++)
		nth += l->batch.changes[i].condition != KV_ALWAYS;
	if ((nth + 1) * sizeof(number) > l->lines.len)
		return KV_ECONDITION;
	memcpy(&number, l->lines.data + nth * sizeof(number), sizeof(number));
	return reader_blame(l->reader, number, KV_ECONDITION, err_text());
}

static int open_store(struct load *l)
{
	int r = kv_open(&l->db, l->where);

	if (r == 0 && l->options->fenced)
		r = client_fence(l->db);
	if (r == 0 && l->options->replace != NULL)
		return prefix_check_store(bulk_prefix(l->options), l->db);
	if (r != 0 || !is_dump(l))
		return r;
	l->restore = (struct restore){.db = l->db};
	if (l->collection.len != 0)
		r = restore_check_types(&l->restore, buf_slice(&l->collection));
	return r != 0 ? r
		      : restore_raise_floor(&l->restore,
					    reader_floor(l->reader));
}

static void suggest_chunks(struct load *l)
{
	if (l->batch.count < LARGE_RECORDS || l->options->replace != NULL ||
	    client_is_embedded(l->db))
		return;
	progress_erase(&l->progress);
	err_set(0, "other writers wait for this atomic write; --chunk 5000 "
		   "would store it in parts");
	l->options->input.warn();
}

/* Before the first chunk. Later ones would meet the keys of earlier ones. */
static int check_vacancy(struct load *l)
{
	const char *added = l->options->input.prefix;
	struct slice key = l->batch.changes->key, name;
	int r;

	(void)key_database(key, &name);
	key.len -= name.len - MIN(name.len, added != NULL ? strlen(added) : 0);
	r = unchanged_prefix_is_vacant(l->db, key);
	l->is_vacant = r == 1;
	return MIN(r, 0);
}

static int write_batch(struct load *l, struct request *req, struct reply *reply)
{
	const struct bulk_options *o = l->options;
	int r = 0;

	if (is_dump(l))
		return restore_store(&l->restore, req, reply);
	/* numbered_check() has already left out the rows that are there. */
	if (!req->has_range && (!reader_is_document(l->reader) ||
				(reader_numbers_rows(l->reader) && !o->force)))
		return client_ask(l->db, req, reply);
	if (o->chunk != 0 && l->stored == 0)
		r = check_vacancy(l);
	if (r != 0 || l->is_vacant)
		return r != 0 ? r : client_ask(l->db, req, reply);
	return unchanged_write(l->db, req,
			       (struct unchanged_options){
				       o->chunk == 0 && !o->per_tag, o->fenced},
			       reply);
}

static int store_batch(struct load *l, bool is_last)
{
	struct request req = {
		.op = OP_BULK_SET,
		.changes = l->batch.changes,
		.nchanges = l->batch.count,
		.per_tag = l->options->per_tag,
		.debug_unreliable = l->options->debug_unreliable,
		.exact_deadlines = is_dump(l) && l->batch.count != 0,
		.has_range = l->options->replace != NULL,
	};
	struct reply reply = {0};
	int r = 0;

	if (req.has_range)
		req.range.prefix = slice_str(l->options->replace);
	if (req.has_range && l->batch.count == 0)
		return err_set(KV_EDATA, "no input records for --replace: use "
					 "kv-del --prefix to delete keys");
	if (l->db == NULL)
		r = open_store(l);
	if (r == 0 && !req.has_range && !l->options->force &&
	    reader_numbers_rows(l->reader))
		r = numbered_check(l->db, &req, is_last);
	if (l->options->chunk == 0 && l->stored == 0 && !is_redis(l) &&
	    reader_input_bytes(l->reader) < SHOWN_FROM)
		l->progress.fd = -1;
	if (r == 0 && l->options->chunk == 0 && !is_dump(l) && !is_redis(l) &&
	    l->progress.fd >= 0) {
		suggest_chunks(l);
		l->progress.drawn_ms = 0; /* it may take long: at once */
		show_sent(l, 0, 0);
		client_watch(l->db, show_sent, l);
	}
	if (r == 0 && req.nchanges != 0)
		r = write_batch(l, &req, &reply);
	if (r == 0)
		l->stored += l->batch.count - is_dividing(l);
	if (r == KV_ECONDITION && reader_numbers_rows(l->reader) &&
	    reply.count < req.nchanges)
		return numbered_refuse_race(req.changes[reply.count].key);
	return r == KV_ECONDITION ? condition_failed(l, reply.count) : r;
}

/* Adds to a failure what is known about the chunks before it, or that there
 * could be some. */
static int explain(int code, const struct load *l)
{
	char text[ERR_TEXT_MAX - 96];

	snprintf(text, sizeof(text), "%s", err_text());
	if (code == KV_EDAMAGED)
		return err_set(code,
			       "%s; the store is damaged: load into a new "
			       "directory, or see kv-troubleshooting(7)",
			       text);
	if (l->options->chunk != 0 || is_dump(l) ||
	    (is_redis(l) && l->stored != 0))
		return err_set(
			code, "%s; the first %" PRIu64 " records were stored%s",
			text, l->stored,
			code == KV_EPERM || code == KV_ETOOBIG ||
					code == KV_EUSAGE
				? ""
			: code == KV_EDATA
				? ": correct the input and run the command "
				  "again"
				: ": run the command again to store the rest");
	if (code == KV_ETOOBIG && l->db != NULL && l->options->replace == NULL)
		return err_set(code, "%s (use --chunk)", text);
	return code;
}

static void before_read(void *db, int fd)
{
	client_await_input(db, fd, IDLE_MS);
}

static int load_all(struct load *l)
{
	int more = 1, r = 0;

	if (!is_dump(l)) /* that has been read once already */
		reader_before_read(l->reader, before_read, &l->db);
	while (more == 1 && r == 0) {
		more = gather(l);
		r = more < 0 ? more : store_batch(l, more == 0);
		if (r == 0 && more == 1)
			r = client_take_turns(l->db);
		if (r == 0)
			progress_update(&l->progress, l->stored,
					reader_input_bytes(l->reader));
	}
	progress_end(&l->progress, l->stored, reader_input_bytes(l->reader));
	return r != 0 ? explain(r, l) : restore_check_end(&l->restore);
}

/* The merge with the store relies on it. */
static int check_order(struct load *l, const struct change *c)
{
	struct slice key = c->key;

	if (slice_cmp(buf_slice(&l->last_key), key) >=
	    (change_is_continued(c) ? 1 : 0))
		return reader_blame(l->reader, reader_line(l->reader), KV_EDATA,
				    "--replace requires a dump in key order");
	buf_clear(&l->last_key);
	buf_append_slice(&l->last_key, key);
	return 0;
}

/* Reads to the end without storing anything. */
static int check_all(struct load *l)
{
	uint64_t now_ms = clock_wall_ms();
	struct change change;
	int r;

	while ((r = reader_next(l->reader, &change)) == 1) {
		r = check_record(l, &change);
		if (r == 0 && is_dump(l) && l->options->replace != NULL)
			r = check_order(l, &change);
		if (r != 0)
			break;
		l->may_conflict |= restore_may_conflict(&change);
		if (change.part && l->collection.len == 0)
			buf_append_slice(&l->collection, change.key);
		l->expired += change.expires_ms - 1 < now_ms &&
			      !change_is_continued(&change);
		if (++l->checked % SHOWN_EACH == 0 && l->progress.fd >= 0) {
			char text[64];

			snprintf(text, sizeof(text),
				 "checking: %" PRIu64 " records", l->checked);
			progress_say(&l->progress, text);
		}
	}
	return r;
}

static int read_dump(void *arg, sorted_record_fn *fn, void *fn_arg)
{
	struct load *l = arg;
	struct change change;
	int r = reader_rewind(l->reader);

	while (r == 0 && (r = reader_next(l->reader, &change)) == 1) {
		if (change.expires_ms == 0)
			change.expires_ms = l->expires_ms;
		r = fn(fn_arg, &change);
	}
	return r;
}

/* In one write, unless it is too large for us or for the store. */
static int write_replacement(struct load *l, struct replacement *x)
{
	int r = KV_ETOOBIG;

	if (difference_is_small(x->difference) &&
	    x->difference->changed.elements <= REPLACE_ELEMENTS)
		r = replacement_write_at_once(x);
	if (r != KV_ETOOBIG && r != KV_ENOMEM)
		return r;
	err_set(0, "warning: the replacement is too large for one atomic "
		   "write; until it ends, clients see old and new keys");
	l->options->input.warn();
	return replacement_write_in_steps(x);
}

static int replace_by_dump(struct load *l)
{
	struct difference d = {{read_dump, l},
			       {.prefix = slice_str(l->options->replace)},
			       .progress = &l->progress};
	struct replacement x = {.difference = &d,
				.floor = reader_floor(l->reader),
				.debug_unreliable =
					l->options->debug_unreliable};
	int r;

	if (l->checked == 0 && !l->options->force)
		return err_set(KV_EDATA,
			       "the dump has no keys: add --force to delete "
			       "all keys with the --replace prefix");
	l->expires_ms = client_expiry(l->options->ttl_ms);
	progress_begin_quietly(&l->progress, l->progress.fd);
	r = open_store(l);
	x.db = l->db;
	if (r == 0)
		r = difference_find(&d, l->db);
	if (r == 0)
		r = write_replacement(l, &x);
	l->stored = x.stored;
	difference_release(&d);
	return r != 0 ? explain(r, l) : 0;
}

/* A piece ends only between keys, and not within one atomic write. */
static int compare_all(struct load *l)
{
	const struct bulk_options *o = l->options;
	struct comparison c = {l->where, o->dry_run, o->replace,
			       .any_suffix = o->any_suffix};
	bool has_pieces = is_dump(l) || is_redis(l) || o->chunk != 0;
	struct change change;
	int r = is_dump(l) ? reader_rewind(l->reader) : 0;

	while (r == 0 && (r = reader_next(l->reader, &change)) == 1) {
		if (change.expires_ms == 0)
			change.expires_ms = client_expiry(o->ttl_ms);
		r = check_record(l, &change);
		if (r == 0 && has_pieces && c.n >= COMPARED_AT_ONCE &&
		    !change_is_continued(&change))
			r = comparison_end_piece(&c, false);
		if (r == 0)
			r = comparison_add(&c, &change);
	}
	if (r == 0)
		r = comparison_end_piece(&c, true);
	l->stored = c.differences;
	comparison_release(&c);
	return r;
}

/* A pass over the dump that writes no record. */
static int check_conflicts(struct load *l)
{
	int more = 1, r = reader_rewind(l->reader);

	if (r == 0 && (r = open_store(l)) != 0)
		return explain(r, l);
	while (r == 0 && more == 1) {
		more = gather(l);
		r = more < 0 ? more
			     : restore_check_conflicts(&l->restore, &l->batch);
	}
	return r;
}

static int load_checked(struct load *l)
{
	int r = 0;

	if (l->options->check_only || is_dump(l))
		r = check_all(l);
	progress_erase(&l->progress);
	if (r == 0 && is_dump(l) && l->options->replace != NULL)
		r = reader_check_range(l->reader, l->options->replace);
	if (r != 0 || l->options->check_only)
		return r;
	if (l->options->dry_run != NULL)
		return compare_all(l);
	if (l->expired != 0) {
		err_set(0,
			"warning: keys of the dump have expired since it was "
			"made (%" PRIu64 ")",
			l->expired);
		l->options->input.warn();
	}
	if (is_dump(l) && l->options->replace != NULL)
		return replace_by_dump(l);
	if (is_dump(l) && l->may_conflict && !l->options->force)
		r = check_conflicts(l);
	if (r == 0 && is_dump(l))
		r = reader_rewind(l->reader);
	return r != 0 ? r : load_all(l);
}

static int bulk_load_fd(const struct kv_options *where, int fd,
			const char *name, const struct bulk_options *options,
			uint64_t *count)
{
	struct load l = {
		.where = where,
		.options = options,
		.size = {where,
			 options->replace == NULL ? " (use --chunk)" : "",
			 .is_divided = options->chunk != 0 || options->per_tag},
	};
	uint64_t size = fd >= 0 ? input_bytes_left(fd) : 0;
	int r = reader_open(&l.reader, fd, name, &options->input);

	if (r != 0)
		return r;
	if (reader_changes(l.reader) != NULL) {
		r = options->dry_run != NULL || options->input.strip != NULL
			    ? err_set(KV_EUSAGE,
				      "--dry-run and --strip-prefix do not "
				      "apply to a change stream")
			    : replay_changes(where, reader_changes(l.reader),
					     options, count);
		reader_close(l.reader);
		return r;
	}
	batch_init(&l.batch);
	progress_begin(&l.progress, options->progress_fd, size);
	if (options->input.format == INPUT_FOLDER && options->chunk == 0 &&
	    !options->check_only && options->dry_run == NULL)
		r = folder_measure(&options->input, &l.size);
	if (r == 0)
		r = load_checked(&l);
	if (r == 0)
		r = reader_result(l.reader);
	*count = options->check_only ? l.checked : l.stored;
	client_close_after_import(l.db);
	batch_release(&l.batch);
	buf_release(&l.lines);
	buf_release(&l.piece);
	buf_release(&l.last_key);
	buf_release(&l.collection);
	restore_release(&l.restore);
	reader_close(l.reader);
	return r;
}

int bulk_load(const struct kv_options *where, const char *file,
	      const struct bulk_options *options, uint64_t *count)
{
	char name[256];
	int fd, r;

	if (options->input.format == INPUT_REDIS)
		return bulk_load_fd(where, -1, "Redis", options, count);
	if (file == NULL || (file[0] == '-' && file[1] == '\0'))
		return bulk_load_fd(where, STDIN_FILENO, "standard input",
				    options, count);
	snprintf(name, sizeof(name), "'%s'", file);
	fd = open(file, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return err_sys(errno, "cannot open %s", name);
	r = bulk_load_fd(where, fd, name, options, count);
	close(fd);
	return r;
}
