/*
 * upgrade.c - converts a store of format 1 to the current format, in place.
 *
 * Segments are translated record by record, so versions, expiry times and the
 * entries of a Raft log, committed or not, stay as they are. Each translation
 * is synced and then renamed over its source, in ascending order. The store is
 * readable with any prefix of its segments converted. So an interrupted upgrade
 * resumes at the next opening, and needs space for one segment plus the growth
 * of the rest, not for a second store. kv.format is replaced last.
 *
 * The older release cannot read a partly converted store. Therefore damage and
 * lack of space are checked for before the first change.
 */
#include "segment/segment_writer.h"
#include "segment/walk.h"
#include "store/open/open.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define WRITE_BYTES (1u << 20) /* buffered before a write */
#define TEMPORARY "upgrade.tmp"

/* Upper bounds for the space estimate: an index entry without its key, and the
 * headers and block rounding of a segment and its index. */
#define INDEX_ENTRY_BYTES 32u
#define FILE_OVERHEAD (4u * SEGMENT_RECORDS_AT)

/* The next segment to convert, or NULL. Slots are in ascending order. */
static struct segment *next_old(const struct store *s, unsigned *slot)
{
	while (*slot < s->segs.nslots) {
		struct segment *seg = s->segs.slots[(*slot)++];

		if (seg != NULL && codec_is_old(seg->format))
			return seg;
	}
	return NULL;
}

/* ---- files that the new format has no use for ---- */

struct obsolete {
	const struct store *store;
	struct buf names; /* each with its NUL */
	uint64_t bytes;
};

static bool is_obsolete(const struct store *s, const char *name)
{
	const struct segment *seg;
	enum segment_file kind;
	uint64_t number;

	if (!segment_name_parse(name, &number, &kind))
		return spare_name_parse(name, &number);
	/* Recovery leaves out segments that a log truncation has replaced. */
	seg = segments_numbered(&s->segs, number);
	return seg == NULL ||
	       (kind == SEGMENT_INDEX && codec_is_old(seg->format));
}

static void note_obsolete(void *arg, const char *name)
{
	struct obsolete *o = arg;
	struct file *f = NULL;
	uint64_t size;

	if (!is_obsolete(o->store, name))
		return;
	buf_append(&o->names, name, strlen(name) + 1);
	if (directory_open(o->store->fs, o->store->dir, name, FS_READ, &f) ==
		    0 &&
	    file_size(f, &size) == 0)
		o->bytes += size;
	file_close(f);
}

/* ---- checks before the first change ---- */

static int measure_item(void *arg, const struct stored_item *item,
			uint64_t offset)
{
	(void)offset;
	*(uint64_t *)arg += item_size(item) + INDEX_ENTRY_BYTES + item->key.len;
	return 0;
}

/* Verifies the segment, and adds its size after conversion to *bytes. */
static int measure(const struct segment *seg, uint64_t *bytes)
{
	struct walk w;
	int r;

	*bytes += (uint64_t)FILE_OVERHEAD;
	walk_begin(&w, seg, true);
	while ((r = walk_next(&w)) == 1) {
		*bytes += RECORD_HEADER;
		r = walk_items(&w, measure_item, bytes);
		if (r != 0)
			break;
	}
	return r;
}

static int check_space(const struct store *s, uint64_t freed)
{
	uint64_t written = 0, peak = 0, available = fs_room(s->fs, s->dir);
	const struct segment *seg;

	for (unsigned slot = 0; (seg = next_old(s, &slot)) != NULL;) {
		int r = measure(seg, &written);

		if (r != 0)
			return r;
		if (written > freed)
			peak = MAX(peak, written - freed);
		freed += seg->mapped;
	}
	if (peak <= available)
		return 0;
	return err_set(KV_EFULL,
		       "cannot upgrade '%s' to store format %u: it needs %llu "
		       "KiB of disk space and %llu KiB are free; free some "
		       "space and try again",
		       s->dir, FORMAT_DEFAULT,
		       (unsigned long long)howmany(peak, 1024),
		       (unsigned long long)(available / 1024));
}

static int failed(const struct store *s, int r)
{
	return r == 0 ? 0
		      : err_sys(-r, "cannot upgrade '%s' to store format %u",
				s->dir, FORMAT_DEFAULT);
}

static int prepare(struct store *s)
{
	struct obsolete o = {.store = s};
	int r = fs_list(s->fs, s->dir, note_obsolete, &o);

	r = failed(s, buf_failed(&o.names) ? -ENOMEM : r);
	if (r == 0)
		r = check_space(s, o.bytes);
	/* After a kill, the name of a segment that makes another obsolete may
	 * not be durable yet. */
	if (r == 0)
		r = failed(s, fs_sync_dir(s->fs, s->dir));
	if (r == 0)
		r = directory_remove(s, &o.names);
	if (r == 0)
		r = failed(s, fs_sync_dir(s->fs, s->dir));
	buf_release(&o.names);
	return r;
}

/* ---- translating a segment ---- */

struct translation {
	struct store *store;
	struct segment *to; /* its tail is the end of what has been written */
	struct buf pending; /* follows the tail */
	uint64_t digest;    /* of the current record's items */
};

static int write_pending(struct translation *t)
{
	int r = t->pending.len == 0 ? 0
				    : file_pwrite(t->to->file, t->pending.data,
						  t->pending.len, t->to->tail);

	t->to->tail += t->pending.len;
	buf_clear(&t->pending);
	return failed(t->store, r);
}

static int translate_item(void *arg, const struct stored_item *item,
			  uint64_t offset)
{
	struct translation *t = arg;
	size_t size = item_size(item);
	char *at = buf_reserve(&t->pending, size);

	(void)offset;
	if (at == NULL)
		return failed(t->store, -ENOMEM);
	item_encode(at, item);
	t->digest = item_digest(at, t->digest);
	buf_advance(&t->pending, size);
	return t->pending.len < WRITE_BYTES ? 0 : write_pending(t);
}

static int translate_record(struct translation *t, const struct walk *w)
{
	uint64_t at = t->to->tail + t->pending.len;
	char head[RECORD_HEADER] = {0};
	struct record record;
	int r;

	t->digest = 0;
	buf_append(&t->pending, head, sizeof(head));
	r = buf_failed(&t->pending) ? failed(t->store, -ENOMEM)
				    : walk_items(w, translate_item, t);
	if (r != 0)
		return r;
	/* Verified after the copy, so that a page which the disk fails to
	 * deliver meanwhile does not get a valid checksum. */
	if (!codec_record(w->seg->format, w->seg->base + w->here,
			  w->end - w->here, w->seg->seed, true, &record))
		return failed(t->store, -EIO);
	record.length =
		(uint32_t)(t->to->tail + t->pending.len - at - RECORD_HEADER);
	if (!t->store->ident.replicated && !t->to->header.compacted)
		record.term = t->store->commit.run;
	record_encode(head, &record, t->digest);
	/* The file is synced before it gets its name, so each record can
	 * vouch for all earlier ones. */
	record_seal(head, t->to->seed, at);
	t->to->records++;
	if (at < t->to->tail)
		return failed(t->store,
			      file_pwrite(t->to->file, head, sizeof(head), at));
	memcpy(t->pending.data + (at - t->to->tail), head, sizeof(head));
	return 0;
}

static int translate_records(struct store *s, const struct segment *from,
			     struct segment *to)
{
	struct translation t = {.store = s, .to = to};
	struct walk w;
	int r;

	walk_begin(&w, from, false);
	while ((r = walk_next(&w)) == 1) {
		/* Outside a Raft log, an empty record only marks a close. */
		if (w.record.count == 0 && !s->ident.replicated)
			continue;
		r = translate_record(&t, &w);
		if (r != 0)
			break;
	}
	if (r == 0)
		r = write_pending(&t);
	buf_release(&t.pending);
	return r;
}

static int write_head(struct store *s, const struct segment *from,
		      struct segment *to)
{
	const struct segment *prev =
		segments_numbered(&s->segs, to->header.prev_number);
	const struct segment *next = segments_successor(&s->segs, from);
	const struct segment_seal seal = {
		.end = to->tail,
		.records = to->records,
		.sealed_ms = store_now(s),
		.next = next != NULL ? next->header.number : 0,
	};
	char head[SEGMENT_RECORDS_AT] = {0};
	int r = segments_make_manifest(
		&s->segs, from, head + SEGMENT_MANIFEST_AT, &to->manifest);

	if (r != 0)
		return r;
	to->durable = to->header.size = to->tail;
	to->state = segment_sealed(from) ? SEGMENT_SEALED : SEGMENT_OPEN;
	if (prev != NULL)
		to->header.prev_end = prev->tail;
	segment_header_encode(head + SEGMENT_HEADER_AT, &to->header);
	if (segment_sealed(to))
		segment_seal_encode(head + SEGMENT_SEAL_AT, &seal, to->seed);
	return failed(s, file_pwrite(to->file, head, sizeof(head), 0));
}

/* Writes the translation to `temporary`, and renames that to `path`. */
static int replace_file(struct store *s, const struct segment *from,
			struct segment *to, const char *temporary,
			const char *path)
{
	int r = failed(
		s, fs_open(s->fs, temporary, FS_WRITE | FS_CREATE, &to->file));

	if (r == 0)
		r = translate_records(s, from, to);
	if (r == 0)
		r = write_head(s, from, to);
	if (r == 0)
		r = failed(s, file_sync(to->file));
	if (r == 0)
		r = failed(s, fs_rename(s->fs, temporary, path));
	if (r == 0)
		return failed(s, fs_sync_dir(s->fs, s->dir));
	(void)fs_unlink(s->fs, temporary);
	return r;
}

static int make_index(struct store *s, struct segment *seg)
{
	uint64_t records;
	int r = segment_need_map(seg);

	return r != 0 ? r
		      : segment_make_index(s->fs, s->dir, seg, &records,
					   &seg->index);
}

/* On success `from` is freed, which returns its disk space. */
static int convert(struct store *s, struct segment *from)
{
	struct segment_header header = from->header;
	struct segment *to;
	char *path = segment_path(s->dir, from->header.number, SEGMENT_LOG);
	char *temporary = directory_path(s->dir, TEMPORARY);
	int r = KV_ENOMEM;

	header.format = FORMAT_DEFAULT;
	to = segment_new(&header);
	if (to != NULL && path != NULL && temporary != NULL)
		r = replace_file(s, from, to, temporary, path);
	else
		(void)failed(s, -ENOMEM);
	free(temporary);
	free(path);
	if (r != 0) {
		segment_free(to);
		return r;
	}
	segment_unpin(to, s->dir);
	to->slot = from->slot;
	s->segs.slots[to->slot] = to;
	if (s->segs.active == from)
		s->segs.active = to;
	segment_free(from);
	return segment_sealed(to) ? make_index(s, to) : 0;
}

int store_upgrade(const char *dir, struct fs *fs)
{
	struct segment *seg;
	struct store *s;
	unsigned slot = 0;
	/* Recovery finds the end of each segment and validates the log. Only
	 * its table of segments is used, and kept true, from here on. */
	int r = store_open_either(&s, dir, fs);

	if (r != 0)
		return r;
	r = prepare(s);
	while (r == 0 && (seg = next_old(s, &slot)) != NULL)
		r = convert(s, seg);
	if (r == 0 && s->segs.active != NULL)
		store_mark(s, s->segs.active, s->segs.active->tail);
	if (r == 0)
		r = failed(s, directory_note_manifest(s, s->segs.manifest,
						      FORMAT_DEFAULT));
	(void)store_close(s);
	return r;
}
