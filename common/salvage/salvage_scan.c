/*
 * salvage_scan.c - see salvage_scan.h.
 *
 * Segments are searched for valid records at every multiple of 8. A record's
 * checksum is seeded with the segment's number, so what is found was written
 * there. The bytes between valid records are a gap.
 *
 * One flipped bit invalidates a record, which may hold a whole bulk load, so
 * gaps are searched for intact items. The segment's index locates them, and
 * names the lost ones. Without an index they are found by their own checksums,
 * and the lost keys are unknown.
 */
#include "salvage/salvage_scan.h"

#include "segment/walk.h"
#include "store/store_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

struct gap {
	uint64_t from, to;
	uint64_t oldest, newest; /* the versions that its items can have */
};

struct segment_scan {
	struct salvage *salvage;
	struct segment *seg;
	struct buf gaps; /* struct gap, in order */
};

void salvage_say(struct salvage *v, const char *fmt, ...)
{
	char line[1024];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(line, sizeof(line), fmt, ap);
	va_end(ap);
	v->lost(v->arg, line);
	v->report->losses++;
}

/* ---- segments ---- */

static void add_segment(void *arg, const char *name)
{
	struct salvage *v = arg;
	struct segment_header header = {.store_id = v->from->ident.id};
	struct segment_header read;
	enum segment_file kind;
	struct segment *seg;
	uint64_t floor;
	char *path;
	int r;

	if (expiry_floor_parse(name, &floor) && floor > v->expired_ms)
		v->expired_ms = floor;
	if (!segment_name_parse(name, &header.number, &kind) ||
	    kind != SEGMENT_LOG)
		return;
	path = directory_path(v->from->dir, name);
	seg = segment_new(&header);
	if (path == NULL || seg == NULL ||
	    segments_add(&v->from->segs, seg, v->from->dir) != 0) {
		v->failed = -ENOMEM;
		free(path);
		segment_free(seg);
		return;
	}
	r = fs_open(v->from->fs, path, FS_READ, &seg->file);
	if (r == 0)
		r = segment_map(seg);
	if (seg->file != NULL)
		file_unpin(seg->file, path);
	free(path);
	if (fs_is_exhausted(r)) { /* which is no damage */
		v->failed = r;
		return;
	}
	if (r != 0 || seg->mapped < SEGMENT_RECORDS_AT) {
		salvage_say(v, "%s: cannot be read", name);
		v->report->unnamed = true;
		return;
	}
	if (!codec_header(seg->base, &read, &seg->format) ||
	    read.number != header.number ||
	    (header.store_id != 0 && read.store_id != header.store_id))
		salvage_say(v, "%s: no valid header; scanning for records",
			    name);
	else
		seg->header = read;
	if (v->from->ident.id == 0)
		v->from->ident.id = seg->header.store_id;
}

/* For a segment without a header: the format of its first valid record. An
 * empty record is the same in both. */
static unsigned detect_format(const struct segment *seg)
{
	struct record rec;

	for (uint64_t at = SEGMENT_RECORDS_AT; at < seg->mapped;
	     at += RECORD_ALIGN) {
		segment_read_ahead(seg, at, 0);
		for (unsigned format = FORMAT_1; format <= FORMAT_VERSION;
		     format++)
			if (codec_record(format, seg->base + at,
					 seg->mapped - at, seg->seed, true,
					 &rec) &&
			    rec.count != 0)
				return format;
	}
	return FORMAT_DEFAULT;
}

/* It has a valid header, and compaction did not write it. */
static bool is_log(const struct segment *seg)
{
	return seg->header.size != 0 && !seg->header.compacted;
}

/* Where it ends, and what it says about other segments. */
static void settle(const struct store *from, struct segment *seg)
{
	struct segment_seal seal;
	struct manifest m;

	if (seg->mapped < SEGMENT_RECORDS_AT)
		return; /* it holds nothing */
	seg->seed = segment_seed(from->ident.id, seg->header.number);
	seg->tail = seg->mapped;
	if (seg->format == 0)
		seg->format = detect_format(seg);
	if (manifest_decode(seg->base + SEGMENT_MANIFEST_AT, seg->seed, &m,
			    NULL, NULL))
		seg->manifest = m.number;
	seg->bad_seal =
		!bytes_all_zero(seg->base + SEGMENT_SEAL_AT, SEGMENT_BLOCK);
	if (codec_seal(seg->format, seg->base + SEGMENT_SEAL_AT, &seal,
		       seg->seed) &&
	    seal.end <= seg->mapped) {
		seg->bad_seal = false;
		seg->next = seal.next;
		seg->next_manifest = seal.next_manifest;
		seg->state = seal.open ? SEGMENT_OPEN : SEGMENT_SEALED;
		if (segment_sealed(seg))
			seg->tail = seal.end;
	}
	SEGMENTS_FOREACH (next, &from->segs) {
		if (!segment_full(seg) && next->format != 0 &&
		    codec_is_old(next->format) == codec_is_old(seg->format) &&
		    next->header.prev_number == seg->header.number &&
		    next->header.prev_end <= seg->mapped) {
			seg->tail = next->header.prev_end;
			segment_set_full(seg);
		}
		/* A new leader has replaced all of its entries. */
		if (from->ident.replicated && !segment_sealed(seg) &&
		    is_log(seg) && is_log(next) &&
		    next->header.number > seg->header.number &&
		    next->header.base_version <= seg->header.base_version) {
			seg->tail = SEGMENT_RECORDS_AT;
			segment_set_full(seg);
		}
	}
}

static int say_missing(void *arg, uint64_t number)
{
	struct salvage *v = arg;
	bool all_read = true;

	/* A lost manifest may have listed the file as replaced. */
	SEGMENTS_FOREACH (seg, &v->from->segs)
		all_read &= seg->manifest != 0;
	if (number == 0)
		salvage_say(v, "the newest log files are missing");
	else
		salvage_say(v, "%016" PRIx64 ".log: the file is missing%s",
			    number,
			    all_read ? "" : ", or compaction removed it");
	v->report->unnamed = true;
	return 0;
}

/* ---- records ---- */

static int add_found(struct segment_scan *scan, const struct stored_item *item,
		     uint64_t offset, bool lost)
{
	struct salvage *v = scan->salvage;

	if (v->nitems == v->items_cap) {
		size_t cap = MAX(64, 2 * v->items_cap);
		struct found_item *more =
			reallocarray(v->items, cap, sizeof(*more));

		if (more == NULL)
			return v->failed = -ENOMEM;
		v->items = more;
		v->items_cap = cap;
	}
	v->items[v->nitems++] = (struct found_item){
		.item = *item,
		.prefix = key_prefix(item->key),
		.seg = scan->seg,
		.offset = (uint32_t)(offset / RECORD_ALIGN),
		.lost = lost,
	};
	return 0;
}

static int add_item(void *arg, const struct stored_item *item, uint64_t offset)
{
	struct segment_scan *scan = arg;
	const struct segment *seg = scan->seg;

	return add_found(
		scan, item, offset,
		!codec_item_sound(seg->format, seg->base + offset, item));
}

static void add_gap(struct segment_scan *scan, struct gap gap)
{
	struct salvage *v = scan->salvage;

	if (!is_log(scan->seg)) {
		gap.oldest = 0;
		gap.newest = VERSION_MAX;
	}
	buf_append(&scan->gaps, &gap, sizeof(gap));
	if (buf_failed(&scan->gaps))
		v->failed = -ENOMEM;
}

/* The next valid record at or after `at`, or the end. */
static uint64_t next_valid(const struct segment *seg, uint64_t at,
			   struct record *rec)
{
	for (; at < seg->tail; at += RECORD_ALIGN) {
		if (at % SEGMENT_STRIDE == 0)
			segment_read_ahead(seg, at, 0);
		segment_read_ahead_record(seg, at);
		if (codec_record(seg->format, seg->base + at, seg->tail - at,
				 seg->seed, true, rec))
			return at;
	}
	return seg->tail;
}

/* How far acknowledged records may reach, if the valid ones end at `at`. What
 * follows is unused space or a torn write. */
static uint64_t durable_end(const struct segment *seg, uint64_t at)
{
	if (segment_full(seg))
		return seg->tail;
	/* The file is truncated, and no unused space shows where it ended. */
	if (seg->mapped < seg->header.size &&
	    (seg->mapped - at < RECORD_HEADER ||
	     !bytes_all_zero(seg->base + at, RECORD_HEADER)))
		return seg->header.size;
	/* Damage that has reached the manifest may have destroyed a seal. */
	if (seg->least_end == 0 && seg->manifest == 0 &&
	    at == SEGMENT_RECORDS_AT && !codec_is_old(seg->format))
		return seg->mapped;
	return seg->least_end;
}

/* Ends a solo store's log where recovery would. Part of a torn write must not
 * replace a value that was acknowledged. Since the mark may be old, this could
 * also be damage, so it is reported. */
static void cut_torn_writes(struct salvage *v, struct segment *seg)
{
	struct record rec;
	struct tail tail;

	if (v->from->ident.replicated || segment_full(seg) ||
	    seg->least_end == 0 || seg->least_end > seg->mapped ||
	    seg->mapped < seg->header.size ||
	    tail_find(seg, seg->least_end, false, &tail) != 0)
		return;
	if (!tail.closed && next_valid(seg, tail.end, &rec) < seg->tail) {
		salvage_say(v,
			    "%016" PRIx64 ".log: the writes from byte %" PRIu64
			    " on are incomplete and are left out; unless the "
			    "disk damaged them, they were never acknowledged",
			    seg->header.number, tail.end);
		seg->tail = tail.end;
	}
	tail_release(&tail);
}

static void scan_records(struct segment_scan *scan)
{
	const struct segment *seg = scan->seg;
	struct salvage *v = scan->salvage;
	struct walk w = {.seg = seg, .end = seg->tail};
	struct gap gap = {.from = SEGMENT_RECORDS_AT,
			  .oldest = seg->header.base_version + 1};

	while (!v->failed &&
	       (w.here = next_valid(seg, gap.from, &w.record)) < seg->tail) {
		gap.to = w.here;
		gap.newest =
			w.record.count != 0 ? w.record.version : VERSION_MAX;
		if (gap.from < gap.to)
			add_gap(scan, gap);
		if (is_log(seg) && !record_follows(&w.record, &w.version))
			v->report->unnamed = true;
		if (walk_items(&w, add_item, scan) == 0)
			v->report->records++;
		gap.from = w.here + RECORD_HEADER + w.record.length;
		gap.oldest = MAX(gap.oldest, w.version + 1);
	}
	gap.to = durable_end(seg, gap.from);
	gap.newest = VERSION_MAX;
	if (gap.from < gap.to && !v->failed)
		add_gap(scan, gap);
}

/* ---- gaps ---- */

static int compare_with_gap(const void *offset, const void *element)
{
	const struct gap *gap = element;
	uint64_t at = *(const uint64_t *)offset;

	return (at >= gap->to) - (at < gap->from);
}

/* Adds the items in gaps that the index lists. Returns the offset up to which
 * those are all. */
static uint64_t scan_index(struct segment_scan *scan)
{
	struct salvage *v = scan->salvage;
	struct segment *seg = scan->seg;
	struct index_reader reader;
	struct index_entry e;
	int r = segment_index_open(v->from->fs, v->from->dir, seg, &seg->index);

	if (r == KV_ENOMEM || r == KV_EFULL)
		v->failed = r == KV_ENOMEM ? -ENOMEM : -EMFILE;
	if (r != 0)
		return 0;
	segment_index_read(&reader, seg->index);
	while (!v->failed && (r = segment_index_next(&reader, &e)) == 1) {
		uint64_t at = e.offset;
		struct stored_item item;
		char *key;

		if (bsearch(&at, scan->gaps.data,
			    scan->gaps.len / sizeof(struct gap),
			    sizeof(struct gap), compare_with_gap) == NULL)
			continue;
		if (at < seg->mapped &&
		    item_decode(seg->base + at, seg->mapped - at, &item) &&
		    item_sound(seg->base + at, &item) &&
		    item.version == e.version && slice_eq(item.key, e.key)) {
			add_found(scan, &item, at, false);
			continue;
		}
		key = arena_alloc(&v->keys, 1, e.key.len);
		if (key == NULL) {
			v->failed = -ENOMEM;
			break;
		}
		memcpy(key, e.key.data, e.key.len);
		item = (struct stored_item){.key = slice_of(key, e.key.len),
					    .version = e.version,
					    .expires_ms = e.expires_ms,
					    .flags = e.flags};
		add_found(scan, &item, at, true);
	}
	return r == 0 ? segment_index_end(seg->index) : 0;
}

/* A value may contain a file of another store. If the item at `at` begins a
 * record of such a file, the length of that record's items; else 0. */
static uint64_t embedded_length(const struct segment *seg,
				const struct gap *gap, uint64_t at,
				const struct stored_item *item)
{
	const char *head = seg->base + at - RECORD_HEADER;
	uint64_t seed = (uint64_t)get_le32(head + 8) << 32;
	struct record rec;

	if (at == gap->from + RECORD_HEADER ||
	    record_magic(seed) == record_magic(seg->seed) ||
	    !record_decode(head, gap->to - at + RECORD_HEADER, seed, false,
			   &rec) ||
	    rec.version != item->version || rec.count == 0 ||
	    rec.count > rec.length / ITEM_HEAD)
		return 0;
	return rec.length;
}

/* Item checksums are unseeded, so only the version rules out the former
 * contents of a recycled file. Format 1 has no item checksums. */
static void scan_gap(struct segment_scan *scan, const struct gap *gap)
{
	const struct segment *seg = scan->seg;
	uint64_t end =
		codec_is_old(seg->format) ? 0 : MIN(gap->to, seg->mapped);
	uint64_t at = gap->from + RECORD_HEADER;
	uint64_t intact = RECORD_HEADER;
	size_t first = scan->salvage->nitems;
	bool adjacent = false; /* an intact item ends at `at` */

	while (at < end && !scan->salvage->failed) {
		struct stored_item item;
		uint64_t skip = RECORD_ALIGN;

		if (item_decode(seg->base + at, end - at, &item) &&
		    item.version >= gap->oldest &&
		    item.version <= gap->newest &&
		    item_sound(seg->base + at, &item))
			skip = adjacent ? 0
					: embedded_length(seg, gap, at, &item);
		adjacent = skip == 0;
		if (adjacent) {
			add_found(scan, &item, at, false);
			intact += item.size;
			at += item.size;
		}
		at += skip;
	}
	if (intact == gap->to - gap->from)
		return;
	scan->salvage->report->unnamed = true;
	if (is_log(seg)) {
		struct salvage *v = scan->salvage;

		if (v->lost_oldest == 0 || gap->oldest < v->lost_oldest)
			v->lost_oldest = gap->oldest;
		v->lost_newest = MAX(v->lost_newest, gap->newest);
	}
	for (size_t i = first; i < scan->salvage->nitems; i++)
		scan->salvage->items[i].torn = !seg->header.compacted;
}

static int by_offset(const void *a, const void *b)
{
	const struct found_item *x = a, *y = b;

	return (x->offset > y->offset) - (x->offset < y->offset);
}

/* Reports a gap without the intact items at its ends. Its items begin at index
 * `i`, in the order of offsets; returns the index after them. */
static size_t report_gap(struct segment_scan *scan, struct gap gap, size_t i)
{
	struct salvage *v = scan->salvage;
	uint64_t items = gap.from + RECORD_HEADER;
	uint64_t from = items, to = items, end = items;

	for (; i < v->nitems; i++) {
		uint64_t at = (uint64_t)v->items[i].offset * RECORD_ALIGN;

		if (at >= gap.to)
			break;
		if (v->items[i].lost || at < end)
			continue;
		if (at != end)
			to = at;
		end = at + v->items[i].item.size;
		if (at == from)
			from = end;
	}
	if (end != gap.to)
		to = gap.to;
	if (from == items || from >= to) /* the header may be what is damaged */
		from = gap.from;
	v->report->lost_bytes += to - from;
	salvage_say(v,
		    "%016" PRIx64 ".log: bytes %" PRIu64 " to %" PRIu64
		    " are damaged",
		    scan->seg->header.number, from, to);
	return i;
}

static void scan_segment(struct salvage *v, struct segment *seg)
{
	struct segment_scan scan = {.salvage = v, .seg = seg};
	const struct gap *gaps;
	uint64_t indexed = 0;
	size_t first;

	v->report->segments++;
	if (seg->mapped < SEGMENT_RECORDS_AT)
		return; /* reported by add_segment() */
	cut_torn_writes(v, seg);
	scan_records(&scan);
	first = v->nitems;
	if (scan.gaps.len != 0 && !v->failed)
		indexed = scan_index(&scan);
	gaps = (const void *)scan.gaps.data;
	for (size_t i = 0; i < scan.gaps.len / sizeof(*gaps); i++)
		if (gaps[i].to > indexed)
			scan_gap(&scan, &gaps[i]);
	if (first < v->nitems)
		qsort(v->items + first, v->nitems - first, sizeof(*v->items),
		      by_offset);
	for (size_t i = 0; i < scan.gaps.len / sizeof(*gaps); i++)
		first = report_gap(&scan, gaps[i], first);
	buf_release(&scan.gaps);
}

/* The items of store/copies.h count as those of a segment without a file. An
 * unreadable copy is no loss in itself. */
static void scan_copies(struct salvage *v)
{
	static struct segment none;
	struct segment_scan scan = {.salvage = v, .seg = &none};
	struct stored_item item;

	for (enum copy_kind kind = 0; kind < COPY_KINDS; kind++) {
		int r = copy_read(v->from->fs, v->from->dir, kind, 0,
				  &v->copies[kind]);
		struct slice rest = buf_slice(&v->copies[kind]);

		if (fs_is_exhausted(r))
			v->failed = r;
		while (!v->failed && copy_next(&rest, &item))
			add_found(&scan, &item, 0, false);
	}
}

int salvage_scan(struct salvage *v)
{
	struct store *from = v->from;
	int r;

	/* Every record's checksum needs the store's ID. If kv.format is
	 * damaged, a segment's header supplies it. */
	from->either_kind = true;
	r = directory_identify(from, true);
	if (r == KV_ENOMEM || r == KV_EFULL)
		return r;
	if (r != 0)
		from->ident = (struct identity){0};
	r = fs_list(from->fs, from->dir, add_segment, v);
	if (r != 0 || v->failed)
		return err_sys(r != 0 ? -r : -v->failed, "cannot read '%s'",
			       from->dir);
	if (from->segs.nslots == 0)
		return err_set(KV_EFORMAT, "'%s' contains no segments",
			       from->dir);
	SEGMENTS_FOREACH (seg, &from->segs) {
		if (seg->format > FORMAT_VERSION)
			return err_set(KV_EFORMAT,
				       "cannot salvage '%s': it has format "
				       "version %u; use a newer release",
				       from->dir, seg->format);
		settle(from, seg);
	}
	/* After an interrupted copy, obsolete segments may be needed. */
	if (store_check_files(from) != 0)
		r = 0;
	else if ((r = store_check_ends(from)) == 0)
		r = store_drop_obsolete(from, NULL);
	if (r == KV_EFORMAT)
		salvage_say(v, "the files are from two copies of a store: "
			       "deleted keys may return");
	if (r == 0 || r == KV_EFORMAT) /* This sets least_end. */
		r = store_find_missing(from, say_missing, v);
	if (r != 0)
		return r;
	scan_copies(v);
	SEGMENTS_FOREACH (seg, &from->segs)
		if (!v->failed)
			scan_segment(v, seg);
	if (v->failed)
		return err_sys(-v->failed, "cannot salvage '%s'", from->dir);
	if (v->report->unnamed)
		salvage_say(
			v,
			"some lost keys cannot be identified: keys changed or "
			"deleted in the damaged parts may have reverted to "
			"older values");
	return 0;
}
