/*
 * replay.c - see replay.h.
 *
 * The batch holds complete commits, followed by the start of an open one. The
 * complete ones are written before a read that could block, so a quiet stream
 * has no delay, and a busy one does not pay one fsync per commit.
 */
#include "cli/load/replay.h"

#include "cli/batch.h"
#include "cli/database.h"
#include "cli/load/events.h"
#include "cli/out.h"
#include "client/client.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

/* Bytes at which no further commit joins a write. */
#define GROUP_BYTES ((size_t)1 << 20)
/* Bytes of a listing that are still one atomic write. */
#define LISTING_BYTES ((size_t)16 << 20)
/* No request can be larger. */
#define COMMIT_BYTES ((size_t)1 << 30)
/* Input that pauses for less does not make the store open again. */
#define IDLE_MS 10

struct replay {
	const struct kv_options *where;
	const struct bulk_options *options;
	struct source *source;
	kv *db; /* NULL: not open */

	struct batch batch;
	size_t bytes;		  /* of the batch */
	size_t written, complete; /* changes at its start */
	struct buf ends; /* a size_t for each commit between those two */

	struct {
		bool is_open, is_listing;
		uint64_t position, line;
		size_t bytes;
		FILE *spool; /* the changes after its first piece; or NULL */
	} commit;

	bool has_commit; /* the input had a complete one */
	uint64_t count, damaged;
};

/* ---- the store ---- */

static int open_store(struct replay *p)
{
	int r;

	if (p->db != NULL)
		return 0;
	r = kv_open(&p->db, p->where);
	return r == 0 && p->options->fenced ? client_fence(p->db) : r;
}

/* Writes the batch up to `end`; with a prefix, in place of the keys under it.
 */
static int write_to(struct replay *p, size_t end, const char *replace)
{
	struct request req = {
		.op = end > p->written ? OP_BULK_SET : OP_DELETE,
		.changes =
			end > p->written ? p->batch.changes + p->written : NULL,
		.nchanges = end - p->written,
		.has_range = replace != NULL,
		.range.prefix = slice_str(replace != NULL ? replace : ""),
		.per_tag = p->options->per_tag,
		.debug_unreliable = p->options->debug_unreliable,
		.exact_deadlines = true,
	};
	struct reply reply;
	int r = 0;

	if (!p->options->check_only) {
		r = open_store(p);
		if (r == 0 && (req.nchanges != 0 || req.has_range))
			r = client_ask(p->db, &req, &reply);
	}
	if (r != 0)
		return r;
	p->count += req.nchanges;
	p->written = end;
	return 0;
}

static void clear_batch(struct replay *p)
{
	batch_clear(&p->batch);
	p->bytes = p->written = p->complete = 0;
}

/* The store may refuse as one write what it takes commit by commit: for its
 * size, its hash tags in Ceph, or the fault of a single commit. */
static int write_singly(struct replay *p)
{
	int r = 0;

	for (size_t at = 0; r == 0 && at < p->ends.len; at += sizeof(size_t)) {
		size_t end;

		memcpy(&end, p->ends.data + at, sizeof(end));
		r = write_to(p, end, NULL);
	}
	return r;
}

static bool is_refusal(int code)
{
	return code == KV_EUSAGE || code == KV_ETOOBIG || code == KV_EDATA ||
	       code == KV_EPERM;
}

static int write_complete(struct replay *p)
{
	int r;

	if (p->ends.len == 0)
		return 0;
	r = write_to(p, p->complete, NULL);
	if (is_refusal(r) && p->ends.len > sizeof(size_t))
		r = write_singly(p);
	buf_clear(&p->ends);
	if (r == 0 && p->written == p->batch.count)
		clear_batch(p);
	return r;
}

/* ---- commits that are written in pieces ---- */

/* Whether the open commit has as much in the batch as one write may have. */
static bool is_piece_full(const struct replay *p)
{
	if (p->options->chunk != 0)
		return p->batch.count - p->complete >= p->options->chunk;
	return p->commit.is_listing && p->commit.bytes >= LISTING_BYTES;
}

static int add_to_batch(struct replay *p, const struct change *c)
{
	p->bytes += sizeof(*c) + change_bytes(c);
	p->commit.bytes += sizeof(*c) + change_bytes(c);
	if (p->commit.bytes > COMMIT_BYTES)
		return source_fail_at(p->source, p->commit.line, KV_ETOOBIG,
				      "the commit is too large for one write");
	return batch_add(&p->batch, c);
}

static int spool_failed(void)
{
	return err_sys(errno, "cannot buffer the changes in $TMPDIR");
}

static bool put(FILE *f, struct slice s)
{
	return s.len == 0 || fwrite(s.data, s.len, 1, f) == 1;
}

static int add_to_spool(struct replay *p, const struct change *c)
{
	FILE *f = p->commit.spool;

	if (f == NULL) {
		int fd = spool_open("the changes");

		if (fd < 0)
			return fd;
		f = p->commit.spool = fdopen(fd, "w+");
		if (f == NULL) {
			close(fd);
			return source_no_memory(p->source);
		}
	}
	return put(f, slice_of(c, sizeof(*c))) && put(f, c->key) &&
			       put(f, c->value) && put(f, c->vector)
		       ? 0
		       : spool_failed();
}

/* Fills the batch with the next piece from the spool. */
static int read_piece(struct replay *p, struct buf *bytes)
{
	FILE *f = p->commit.spool;
	struct change c;
	int r = 0;

	clear_batch(p);
	p->commit.bytes = 0;
	while (r == 0 && !is_piece_full(p) && fread(&c, sizeof(c), 1, f) == 1) {
		char *at = buf_reserve(bytes, change_bytes(&c));

		if (at == NULL)
			return source_no_memory(p->source);
		if (fread(at, change_bytes(&c), 1, f) != 1)
			return spool_failed();
		c.key.data = at;
		c.value.data = at + c.key.len;
		c.vector.data = c.value.data + c.value.len;
		r = add_to_batch(p, &c);
	}
	return r == 0 && ferror(f) ? spool_failed() : r;
}

static void close_spool(struct replay *p)
{
	if (p->commit.spool != NULL)
		fclose(p->commit.spool);
	p->commit.spool = NULL;
}

/* Writes the commit that has just ended, and that alone. */
static int write_pieces(struct replay *p, const char *replace)
{
	FILE *f = p->commit.spool;
	struct buf bytes = {0};
	int r = 0;

	if (f != NULL && (fflush(f) != 0 || fseek(f, 0, SEEK_SET) != 0))
		return spool_failed();
	r = write_to(p, p->batch.count, replace);
	while (r == 0 && f != NULL && !feof(f)) {
		r = read_piece(p, &bytes);
		if (r == 0)
			r = write_to(p, p->batch.count, NULL);
	}
	buf_release(&bytes);
	close_spool(p);
	clear_batch(p);
	return r;
}

/* ---- events ---- */

static void warn(const struct replay *p)
{
	if (p->source->options->warn != NULL)
		p->source->options->warn();
}

static int refuse_reset(const struct replay *p)
{
	return source_fail(
		p->source, KV_EDATA,
		"the source was reset, and its deletions are unknown: "
		"use --replace to name the keys that mirror it");
}

/* The stream has resumed with a listing. Without --replace, that cannot delete
 * what the source no longer has. */
static int check_empty(struct replay *p)
{
	const char *prefix = p->source->options->prefix;
	const struct request req = {
		.op = OP_SCAN,
		.has_range = true,
		.range = {.prefix = slice_str(prefix != NULL ? prefix : ""),
			  .limit = 1,
			  .keys_only = true},
	};
	struct reply reply = {0};
	int r = open_store(p);

	if (r == 0)
		r = client_ask(p->db, &req, &reply);
	return r != 0 || reply.nitems == 0 ? r : refuse_reset(p);
}

static int end_commit(struct replay *p)
{
	const char *replace = p->commit.is_listing ? p->options->replace : NULL;
	int r = 0;

	p->commit.is_open = false;
	p->has_commit = true;
	if (!p->commit.is_listing && p->commit.spool == NULL) {
		p->complete = p->batch.count;
		buf_append(&p->ends, &p->complete, sizeof(p->complete));
		if (buf_failed(&p->ends))
			return source_no_memory(p->source);
		return p->bytes >= GROUP_BYTES ? write_complete(p) : 0;
	}
	if (replace != NULL && !p->options->check_only &&
	    (r = open_store(p)) == 0)
		r = prefix_check_store(bulk_prefix(p->options), p->db);
	if (r == 0)
		r = write_complete(p);
	return r != 0 ? r : write_pieces(p, replace);
}

/* A reset also abandons the open commit, whose end will never come. */
static int begin_listing(struct replay *p, bool has_resumed)
{
	int r = write_complete(p);

	if (r != 0)
		return r;
	if (p->has_commit && p->options->replace == NULL)
		return refuse_reset(p);
	if (has_resumed && p->options->replace == NULL &&
	    !p->options->check_only && (r = check_empty(p)) != 0)
		return r;
	clear_batch(p);
	close_spool(p);
	p->commit.is_open = false;
	return 0;
}

/* Positions advance within a listing, but not within a commit. */
static int track_commit(struct replay *p, const struct event *e)
{
	if (!p->commit.is_open) {
		p->commit.is_open = true;
		p->commit.is_listing = e->kind == KV_CHANGE_RESET;
		p->commit.line = p->source->line;
		p->commit.bytes = 0;
	} else if (p->commit.is_listing ? e->position < p->commit.position
					: e->position != p->commit.position) {
		return source_fail(p->source, KV_EDATA,
				   "the commit that begins on line %" PRIu64
				   " is incomplete: no line has its cursor",
				   p->commit.line);
	}
	p->commit.position = e->position;
	return 0;
}

/* The store's own value may be the last intact one, so a listing that replaces
 * it has to write it again. 1: *c does that. 0: nothing is to be written. */
static int keep_damaged(struct replay *p, struct change *c)
{
	const struct request req = {.op = OP_GET,
				    .keys = &c->key,
				    .nkeys = 1,
				    .exact_deadlines = true};
	char key[KEY_TEXT_MAX];
	struct reply reply;
	int r;

	p->damaged++;
	source_fail(
		p->source, 0,
		"warning: the source's value of '%s' is corrupt; the key is "
		"left as it is",
		key_text(c->key, key));
	warn(p);
	if (!p->commit.is_listing || p->options->replace == NULL ||
	    p->options->check_only)
		return 0;
	r = open_store(p);
	if (r == 0)
		r = client_ask(p->db, &req, &reply);
	if (r != 0 || reply.nitems != 1 || !reply.items->found)
		return r;
	c->kind = CHANGE_SET;
	c->value = reply.items->value;
	c->vector = reply.items->vector;
	c->expires_ms = reply.items->expires_ms;
	return 1;
}

static int take_change(struct replay *p, struct event *e)
{
	const char *scope = p->options->replace;
	struct change *c = &e->change;
	int r = scope != NULL
			? prefix_check_key(bulk_prefix(p->options), c->key)
			: 0;

	if (r != 0)
		return source_fail(p->source, r, "%s", err_text());
	if (e->kind == KV_CHANGE_SET && c->expires_ms == 0)
		c->expires_ms = client_expiry(p->options->ttl_ms);
	if (e->kind == KV_CHANGE_DAMAGED) {
		r = keep_damaged(p, c);
		if (r != 1)
			return r;
	}
	return is_piece_full(p) ? add_to_spool(p, c) : add_to_batch(p, c);
}

static int take_event(struct replay *p, struct event *e)
{
	int r = e->kind == KV_CHANGE_RESET ? begin_listing(p, e->has_resumed)
					   : 0;

	if (r == 0)
		r = track_commit(p, e);
	if (r == 0 && e->change.key.len != 0)
		r = take_change(p, e);
	return r == 0 && e->ends_commit ? end_commit(p) : r;
}

static int take_events(struct replay *p)
{
	struct event e;
	int r = 0;

	while (r == 0) {
		if (events_need_input(p->source)) {
			r = write_complete(p);
			if (r != 0)
				return r;
			client_await_input(&p->db, p->source->in.fd, IDLE_MS);
		}
		r = events_next(p->source, &e);
		if (r != 1)
			break;
		r = take_event(p, &e);
	}
	if (r != 0 || !p->commit.is_open)
		return r;
	return source_fail_at(p->source, p->commit.line, KV_EDATA,
			      "the input is truncated: the commit that begins "
			      "here has no end");
}

/* The complete commits before a bad line are stored, however the input was
 * split into reads. */
static int finish(struct replay *p, int code)
{
	char text[ERR_TEXT_MAX - 96];
	int r;

	snprintf(text, sizeof(text), "%s", err_text());
	r = write_complete(p);
	if (r != 0) {
		code = r;
		snprintf(text, sizeof(text), "%s", err_text());
	}
	if (code == 0 && p->damaged != 0)
		return err_set(KV_EDAMAGED,
			       "corrupt values in the source were not copied");
	if (code == 0 || p->options->check_only)
		return code == 0 ? 0 : err_set(code, "%s", text);
	return err_set(code, "%s%s; the first %" PRIu64 " changes were stored",
		       text,
		       code == KV_ETOOBIG && p->options->chunk == 0
			       ? " (--chunk splits large commits)"
			       : "",
		       p->count);
}

int replay_changes(const struct kv_options *where, struct source *s,
		   const struct bulk_options *options, uint64_t *count)
{
	struct replay p = {.where = where, .options = options, .source = s};
	int r = finish(&p, take_events(&p));

	*count = p.count;
	kv_close(p.db);
	close_spool(&p);
	batch_release(&p.batch);
	buf_release(&p.ends);
	return r;
}
