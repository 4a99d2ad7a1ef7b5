/*
 * check.c - verification: every byte that has a meaning is read and
 * compared with what it must be.
 *
 * Opening the store (for reading) already checks names, headers and the order
 * of the segments; here follow all records of all segments, whether or not a
 * index spared opening them, the unused parts of headers and seals, and each
 * index against the segment it was made from.
 */
#include "segment/walk.h"
#include "store/demand/demand.h"
#include "store/open/open.h"
#include "txn/typed.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

static int damaged_index(const struct segment *seg, const char *what)
{
	return err_set(KV_EDAMAGED, "'%016llx.idx' is damaged at offset 0: %s",
		       (unsigned long long)seg->header.number, what);
}

static int check_blocks(const struct segment *seg)
{
	const char *at = seg->base + SEGMENT_SEAL_AT;
	char block[SEGMENT_BLOCK];
	struct segment_seal seal;

	segment_header_encode(block, &seg->header);
	if (memcmp(block, seg->base, sizeof(block)) != 0)
		return segment_damaged(seg, 0, "invalid header");
	if (!segment_seal_decode(at, &seal, seg->seed))
		return bytes_all_zero(at, SEGMENT_BLOCK)
			       ? 0
			       : segment_damaged(seg, SEGMENT_SEAL_AT,
						 "invalid seal");
	segment_seal_encode(block, &seal, seg->seed);
	if (memcmp(block, at, sizeof(block)) != 0)
		return segment_damaged(seg, SEGMENT_SEAL_AT, "invalid seal");
	return 0;
}

static int check_manifest(const struct segment *seg)
{
	struct manifest m;

	return manifest_decode(seg->base + SEGMENT_MANIFEST_AT, seg->seed, &m,
			       NULL, NULL)
		       ? 0
		       : segment_damaged(seg, SEGMENT_MANIFEST_AT,
					 "invalid manifest");
}

static int check_index(const struct segment *seg,
		       const struct segment_index *ix, const struct refs *refs)
{
	struct index_reader reader;
	struct index_entry e;

	if (segment_index_count(ix) != refs->count)
		return damaged_index(seg, "wrong number of entries");
	segment_index_read(&reader, ix);
	for (size_t i = 0; i < refs->count; i++) {
		struct stored_item item;

		ref_item(refs, &refs->list[i], &item);
		if (segment_index_next(&reader, &e) != 1 ||
		    !slice_eq(e.key, item.key) || e.version != item.version ||
		    e.flags != item.flags || e.size != item.size ||
		    e.expires_ms != item.expires_ms || e.tag != item.tag ||
		    e.offset != (uint64_t)(refs->list[i].at - seg->base))
			return damaged_index(seg, "invalid index entry");
		if (!segment_index_may_have(ix, item.key))
			return damaged_index(seg,
					     "the Bloom filter omits a key");
	}
	return segment_index_filter_is_sound(ix)
		       ? 0
		       : damaged_index(seg, "invalid Bloom filter");
}

struct values {
	const struct store *s;
	const struct segment *seg;
	struct buf *all;
};

/* The key that a chunk or an element belongs to, if that is known. A store in
 * use is checked without a key directory. */
static struct slice user_key(const struct store *s, struct slice key)
{
	char room[OWNER_KEY_BYTES];
	struct stored_item item;
	struct slice owner;
	uint64_t seq;
	location at;

	if (s->options.unlocked || !key_is_subkey(key))
		return key;
	owner = owner_key(room, key_generation(key));
	return keydir_get(&s->keys, owner, &at) &&
			       store_item_of(s, owner, at, &item, &seq) == 0
		       ? item.value
		       : key;
}

static int check_value(void *arg, const struct stored_item *item, uint64_t at)
{
	const struct values *v = arg;
	char text[DAMAGE_SUBJECT_MAX];

	if (!item_sound(v->seg->base + at, item))
		buf_printf(v->all,
			   "'%016llx.log' is damaged at offset %llu: %s\n",
			   (unsigned long long)v->seg->header.number,
			   (unsigned long long)at,
			   damage_subject(user_key(v->s, item->key), text));
	return 0;
}

/* Damage is noted, and the check goes on. */
static int note(struct buf *all, int r)
{
	if (r != KV_EDAMAGED)
		return r;
	buf_printf(all, "%s\n", err_text());
	return 0;
}

static int check_values(const struct store *s, const struct segment *seg,
			struct buf *all)
{
	struct values values = {s, seg, all};
	struct walk w;
	int r;

	walk_begin(&w, seg, false);
	while ((r = walk_next(&w)) == 1) {
		r = walk_items(&w, check_value, &values);
		if (r != 0)
			break;
	}
	return r;
}

static int check_current(const struct store *s, const struct segment *seg,
			 struct buf *all)
{
	int r = check_blocks(seg);

	if (r == 0)
		r = check_manifest(seg);
	return r == 0 ? check_values(s, seg, all) : r;
}

/* Format 1 has no manifest, and its values are verified with their records. */
static int check_old_seal(const struct segment *seg)
{
	return segment_sealed(seg) ||
			       bytes_all_zero(seg->base + SEGMENT_SEAL_AT,
					      SEGMENT_BLOCK)
		       ? 0
		       : segment_damaged(seg, SEGMENT_SEAL_AT, "invalid seal");
}

static int check_segment(struct store *s, struct segment *seg,
			 struct store_check_report *report, struct buf *all)
{
	struct segment_index *ix = NULL;
	struct refs refs;
	int r = codec_is_old(seg->format) ? check_old_seal(seg)
					  : check_current(s, seg, all);

	if (r == 0)
		r = refs_collect(&refs, seg, SEGMENT_RECORDS_AT);
	if (r != 0)
		return r;
	report->segments++;
	report->records += refs.records;
	report->items += refs.items;
	report->bytes += seg->tail - SEGMENT_RECORDS_AT;
	r = segment_index_open(s->fs, s->dir, seg, &ix);
	/* One that is not full may have gone on since its index was made. */
	if (ix != NULL && segment_index_end(ix) != seg->tail) {
		struct segment front = *seg;

		refs_release(&refs);
		front.tail = segment_index_end(ix);
		r = refs_collect(&refs, &front, SEGMENT_RECORDS_AT);
	}
	if (ix != NULL && r == 0)
		r = check_index(seg, ix, &refs);
	else if (r == KV_ENOTFOUND)
		r = 0; /* opening for writing makes it */
	segment_index_close(ix);
	refs_release(&refs);
	return r;
}

/* ---- a store that is in use ---- */

#define TRIES 5u /* at a segment that changes while it is read */

static int check_once(struct store *s, uint64_t number,
		      struct store_check_report *report, struct buf *all)
{
	struct segment_seal mark;
	struct segment *seg;
	struct tail tail = {0};
	int r;

	store_read_mark(s, &mark); /* first: the log goes on */
	r = segment_open(s->fs, s->dir, number, s->ident.id, false, &seg);
	if (r != 0)
		return r;
	if (!segment_sealed(seg)) {
		seg->least_end = mark.next == number ? mark.end : 0;
		r = tail_find(seg, SEGMENT_RECORDS_AT, s->ident.replicated,
			      &tail);
		seg->tail = tail.end;
		tail_release(&tail);
	}
	if (r == 0)
		r = check_segment(s, seg, report, all);
	segment_free(seg);
	return r;
}

static bool is_gone(struct store *s, uint64_t number)
{
	char *path = segment_path(s->dir, number, SEGMENT_LOG);
	struct file *f = NULL;
	bool gone =
		path != NULL && fs_open(s->fs, path, FS_READ, &f) == -ENOENT;

	file_close(f);
	free(path);
	return gone;
}

/* What looks damaged may just be written to, or have been removed. A snapshot
 * has the segment open already. */
static int check_changing(struct store *s, uint64_t number,
			  struct store_check_report *report, struct buf *all)
{
	struct segment *seg = segments_numbered(&s->segs, number);
	struct store_check_report before = *report;
	size_t len = all->len;
	int r = 0;

	for (unsigned i = 0; i < TRIES; i++) {
		*report = before;
		all->len = len;
		r = note(all, seg != NULL ? check_segment(s, seg, report, all)
					  : check_once(s, number, report, all));
		if ((r == 0 && all->len == len) || r == KV_ENOMEM)
			return r;
		if (is_gone(s, number)) {
			*report = before;
			all->len = len;
			return 0;
		}
	}
	return r;
}

static int check_none_missing(struct store *s)
{
	int r = KV_ELOCKED;

	for (unsigned i = 0; i < TRIES && r != 0; i++)
		r = store_check_listing(s);
	return r == KV_ELOCKED ? 0 : r;
}

static int check_in_use(const char *dir, struct fs *fs,
			struct store_check_report *report, struct buf *all)
{
	struct store_options options = {
		.fs = fs, .role = STORE_INSPECTOR, .unlocked = true};
	struct buf names = {0};
	enum segment_file kind;
	uint64_t number;
	struct store *s;
	int r = store_open_unread(&s, dir, &options);

	if (r != 0)
		return r;
	report->in_use = s->either_kind = true;
	r = directory_identify(s, true);
	/* A Raft node may be replacing its files with a snapshot. */
	if (r == 0 && !s->ident.replicated)
		r = note(all, check_none_missing(s));
	if (r == 0 && directory_list(s->fs, dir, &names) != 0)
		r = err_set(KV_EIO, "cannot read '%s'", dir);
	NAMES_FOREACH (name, &names)
		if (r == 0 && segment_name_parse(name, &number, &kind) &&
		    kind == SEGMENT_LOG)
			r = check_changing(s, number, report, all);
	buf_release(&names);
	(void)store_close(s);
	return r;
}

/* A missing file is no damage: the next writer makes it. */
static int check_copy(const char *dir, struct fs *fs, enum copy_kind kind)
{
	struct buf file = {0};
	struct stored_item item;
	int r = copy_read(fs != NULL ? fs : fs_posix(), dir, kind, 0, &file);
	struct slice rest = buf_slice(&file);
	size_t intact = 0;

	while (copy_next(&rest, &item) &&
	       intact + item.size + rest.len == file.len)
		intact += item.size;
	if (r != 0)
		r = err_sys(-r, "cannot read '%s/%s'", dir, copy_names[kind]);
	else if (intact != file.len)
		r = err_set(
			KV_EDAMAGED,
			"'%s' is damaged at offset %zu: a server rebuilds it",
			copy_names[kind], intact);
	buf_release(&file);
	return r;
}

/* A node's store, or one that does not open, is not read beside a writer. */
static int open_to_check(struct store **s, const char *dir, struct fs *fs)
{
	const struct store_options beside = {.role = STORE_READER,
					     .company = FS_BESIDE};
	int r = KV_ELOCKED;

	if (fs != NULL)
		return store_open_either(s, dir, fs);
	for (unsigned i = 0; i < TRIES && r == KV_ELOCKED; i++)
		r = store_open(s, dir, &beside);
	if (r != 0)
		return r == KV_ELOCKED ? r : store_open_either(s, dir, fs);
	r = demand_all(*s);
	if (r != 0)
		(void)store_close(*s);
	return r;
}

static int check_open(struct store *s, struct store_check_report *report,
		      struct buf *all)
{
	struct txn_stats stats;
	int r = 0;

	store_report(s, &stats);
	report->live = stats.keys;
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (r == 0)
			r = segment_need_map(seg);
		if (r == 0 && store_is_snapshot(s))
			r = check_changing(s, seg->header.number, report, all);
		else if (r == 0)
			r = note(all, check_segment(s, seg, report, all));
	}
	return r;
}

int store_check_all(const char *dir, struct fs *fs,
		    struct store_check_report *report, struct buf *all)
{
	struct store *s;
	int r;

	*report = (struct store_check_report){0};
	r = open_to_check(&s, dir, fs);
	if (r == 0) {
		r = check_open(s, report, all);
		(void)store_close(s);
	} else if (r == KV_ELOCKED) {
		r = check_in_use(dir, fs, report, all);
	}
	r = note(all, r);
	for (unsigned kind = 0; kind < COPY_KINDS && r == 0; kind++)
		r = note(all, check_copy(dir, fs, kind));
	if (buf_failed(all))
		return err_set(KV_ENOMEM, "cannot check '%s': out of memory",
			       dir);
	if (all->len == 0)
		return r;
	snprintf(report->damage, sizeof(report->damage), "%.*s",
		 (int)((char *)memchr(all->data, '\n', all->len) - all->data),
		 all->data);
	return err_set(KV_EDAMAGED, "%s", report->damage);
}

int store_check(const char *dir, struct fs *fs,
		struct store_check_report *report)
{
	struct buf all = {0};
	int r = store_check_all(dir, fs, report, &all);

	buf_release(&all);
	return r;
}
