/*
 * salvage.c - everything that is sound in a damaged store, into a new one.
 *
 * Opening stops at the first damage; this goes on behind it. Segments are
 * searched for valid records at every multiple of 8; because each checksum is
 * seeded with the segment's number, what is found is what was written there.
 * Of each key the newest sound item is kept. What cannot be read is listed as
 * ranges of bytes, and by key where the segment's index still tells them; where
 * it does not, a change or a deletion may be undone, and that is said.
 */
#include "salvage/salvage.h"

#include "exec/exec.h"
#include "ops/floor.h"
#include "salvage/salvage_collections.h"
#include "segment/prefix_tombstone.h"
#include "segment/walk.h"
#include "store/access/dimension.h"
#include "store/open/open.h"
#include "store/write/collect.h"
#include "store/write/compression.h"
#include "txn/vector.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define BATCH 1000

struct gap {
	uint64_t from, to;
};

struct salvage {
	/* A store that was never recovered: lock, id and segments. */
	struct store *from;
	const struct segment *seg; /* the current one */
	struct found_item *items;
	size_t nitems, items_cap;
	struct gap *gaps; /* of the current segment */
	size_t ngaps, gaps_cap;
	store_lost_fn *lost;
	void *arg;
	struct store_salvage_report *report;
	uint64_t expired_ms; /* the expiry floor */
	size_t dims;	     /* of the vectors that are kept */
	bool floor_lost;     /* a copy of the token floor */
	struct arena keys;   /* of lost items */
	struct arena values; /* decompressed, of one batch */
	int failed;	     /* -errno: out of memory or descriptors */
};

/* A place for one more element of an array that doubles. */
static void *grow(struct salvage *v, void *list, size_t n, size_t *cap,
		  size_t size)
{
	size_t more = *cap ? 2 * *cap : 64;
	void *p = list;

	if (n < *cap)
		return list;
	p = realloc(list, more * size);
	if (p == NULL) {
		v->failed = -ENOMEM;
		return list;
	}
	*cap = more;
	return p;
}

static void say(struct salvage *v, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

static void say(struct salvage *v, const char *fmt, ...)
{
	char line[1024];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(line, sizeof(line), fmt, ap);
	va_end(ap);
	v->lost(v->arg, line);
	v->report->losses++;
}

/* Segments, whatever state they are in. */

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
		say(v, "%s: cannot be read", name);
		v->report->unnamed = true;
		return;
	}
	if (!codec_header(seg->base, &read, &seg->format) ||
	    read.number != header.number)
		say(v, "%s: no valid header; scanning for records", name);
	else
		seg->header = read;
	if (seg->header.store_id != header.store_id && v->from->ident.id == 0)
		v->from->ident.id = seg->header.store_id;
}

/* The store's id is needed for every checksum: from kv.format, else from any
 * segment's header. */
static void read_id(struct salvage *v)
{
	struct store *s = v->from;
	char text[128] = "";
	unsigned long long id;
	int r = directory_read(s->fs, s->dir, "kv.format", text,
			       sizeof(text) - 1);

	v->failed = fs_is_exhausted(r) ? r : 0;
	if (sscanf(text, "kv-store %*u id %llx", &id) == 1)
		s->ident.id = id;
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
	if (codec_seal(seg->format, seg->base + SEGMENT_SEAL_AT, &seal,
		       seg->seed) &&
	    seal.end <= seg->mapped) {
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
	}
}

/* Items. */

static int add_item(void *arg, const struct stored_item *item, uint64_t offset)
{
	struct salvage *v = arg;

	v->items =
		grow(v, v->items, v->nitems, &v->items_cap, sizeof(*v->items));
	if (v->failed)
		return KV_ENOMEM;
	v->items[v->nitems++] = (struct found_item){
		.item = *item,
		.prefix = key_prefix(item->key),
		.seg = v->seg,
		.lost = offset != 0 &&
			!codec_item_sound(v->seg->format, v->seg->base + offset,
					  item),
	};
	return 0;
}

static void add_gap(struct salvage *v, const struct segment *seg, uint64_t from,
		    uint64_t to)
{
	v->gaps = grow(v, v->gaps, v->ngaps, &v->gaps_cap, sizeof(*v->gaps));
	if (v->failed)
		return;
	v->gaps[v->ngaps++] = (struct gap){from, to};
	v->report->lost_bytes += to - from;
	say(v, "%016llx.log: bytes %llu to %llu are damaged",
	    (unsigned long long)seg->header.number, (unsigned long long)from,
	    (unsigned long long)to);
}

/* Both copies of a dictionary are in one record, and many values need it. */
static void search_dictionaries(struct salvage *v, uint64_t at, uint64_t end)
{
	struct stored_item item;

	for (; at < end && v->seg->format >= FORMAT_4; at += RECORD_ALIGN)
		if (item_decode(v->seg->base + at, end - at, &item) &&
		    key_is_dictionary(item.key))
			(void)add_item(v, &item, at);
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

/* The records of a truncated file stop at `at`. Nothing is lost only if an
 * empty record header shows that the segment ended there. */
static void note_truncation(struct salvage *v, const struct segment *seg,
			    uint64_t at)
{
	static const char empty[RECORD_HEADER];

	if (v->failed || segment_full(seg) ||
	    seg->mapped < SEGMENT_RECORDS_AT ||
	    seg->mapped >= seg->header.size ||
	    (seg->mapped - at >= RECORD_HEADER &&
	     memcmp(seg->base + at, empty, RECORD_HEADER) == 0))
		return;
	add_gap(v, seg, at, seg->header.size);
}

static void search_segment(struct salvage *v, const struct segment *seg)
{
	struct walk w = {.seg = seg, .end = seg->tail};
	uint64_t at = SEGMENT_RECORDS_AT;

	v->ngaps = 0;
	v->seg = seg;
	while (at < seg->tail && !v->failed) {
		uint64_t valid = next_valid(seg, at, &w.record);
		bool end = valid == seg->tail;

		/* Behind the last record of an open segment there is nothing,
		 * and what no later record vouches for was never
		 * acknowledged. */
		if (valid != at && !segment_full(seg) &&
		    (end || w.record.synced <= at))
			break;
		if (valid != at)
			add_gap(v, seg, at, valid);
		search_dictionaries(v, at, valid);
		if (end)
			break;
		if (!seg->header.compacted &&
		    !record_follows(&w.record, &w.version))
			v->report->unnamed = true;
		w.here = valid;
		if (walk_items(&w, add_item, v) == 0)
			v->report->records++;
		at = valid + RECORD_HEADER + w.record.length;
	}
	note_truncation(v, seg, at);
	v->report->segments++;
}

static bool in_gap(const struct salvage *v, uint64_t offset)
{
	for (size_t i = 0; i < v->ngaps; i++)
		if (offset >= v->gaps[i].from && offset < v->gaps[i].to)
			return true;
	return false;
}

/* Which keys were in the gaps, as far as the index is sound. */
static void search_index(struct salvage *v, struct segment *seg)
{
	struct index_reader reader;
	struct index_entry e;
	int r;

	if (v->ngaps == 0)
		return;
	r = segment_index_open(v->from->fs, v->from->dir, seg, &seg->index);
	if (r == KV_ENOMEM || r == KV_EFULL)
		v->failed = r == KV_ENOMEM ? -ENOMEM : -EMFILE;
	if (r != 0) {
		v->report->unnamed = true;
		return;
	}
	segment_index_read(&reader, seg->index);
	while (!v->failed && (r = segment_index_next(&reader, &e)) == 1) {
		struct stored_item item = {.key = e.key,
					   .version = e.version,
					   .expires_ms = e.expires_ms,
					   .flags = e.flags};
		char *key = in_gap(v, e.offset)
				    ? arena_alloc(&v->keys, 1, e.key.len)
				    : NULL;

		if (key == NULL && in_gap(v, e.offset))
			v->failed = -ENOMEM;
		if (key == NULL)
			continue;
		item.key.data = memcpy(key, e.key.data, e.key.len);
		if (add_item(v, &item, 0) == 0)
			v->items[v->nitems - 1].lost = true;
	}
	if (r != 0 || v->gaps[v->ngaps - 1].to > segment_index_end(seg->index))
		v->report->unnamed = true;
}

static int say_missing(void *arg, uint64_t number)
{
	struct salvage *v = arg;

	say(v, "%016llx.log: the file is missing", (unsigned long long)number);
	v->report->unnamed = true;
	return 0;
}

static int item_order(const void *a, const void *b)
{
	const struct found_item *x = a, *y = b;
	int c;

	if (x->prefix != y->prefix)
		return x->prefix < y->prefix ? -1 : 1;
	c = slice_cmp(x->item.key, y->item.key);
	if (c != 0)
		return c;
	if (x->item.version != y->item.version)
		return x->item.version > y->item.version ? -1 : 1;
	if (x->lost != y->lost) /* a sound copy of it is elsewhere */
		return x->lost ? 1 : -1;
	return (x->item.key.data < y->item.key.data) -
	       (x->item.key.data > y->item.key.data);
}

/* Writing. */

/* `older`: what the key has instead, or NULL. */
static void say_lost_key(struct salvage *v, const struct stored_item *item,
			 const struct stored_item *older)
{
	char text[KEY_TEXT_MAX];
	unsigned long long version = item->version;

	key_text(item->key, text);
	if (older == NULL) {
		say(v, "key '%s': version %llu is lost", text, version);
		v->report->lost_keys++;
	} else {
		say(v,
		    "key '%s': version %llu is lost; the older version %llu is "
		    "kept",
		    text, version, (unsigned long long)older->version);
		v->report->older_keys++;
	}
}

static int put_batch(struct store *to, struct change *batch, size_t *n)
{
	int r = *n == 0 ? 0 : store_append(to, batch, *n);

	*n = 0;
	return r == 0 ? store_sync(to) : r;
}

static bool is_deletion(const struct stored_item *item)
{
	return (item->flags & ITEM_TOMBSTONE) ||
	       item_is_deletion(item->flags, item->expires_ms);
}

/* Of a head with subkeys, which is `newest` or older: whether it is kept. */
static bool keeps_collection(struct salvage *v, const struct found_item *newest)
{
	char text[KEY_TEXT_MAX];

	key_text(newest->item.key, text);
	if (!newest->complete) {
		say(v, "key '%s': the collection is incomplete and is dropped",
		    text);
		v->report->lost_keys++;
	} else if (v->report->unnamed) {
		say(v,
		    "key '%s': the collection is kept, but may lack some "
		    "changes",
		    text);
	}
	return newest->complete;
}

static struct slice plain_value(struct salvage *v, struct stored_item item)
{
	struct compression *c = &v->from->compression;
	char *to;

	if (!(item.flags & ITEM_COMPRESSED))
		return item.value;
	to = arena_alloc(&v->values, 1, item_plain_length(&item));
	if (to == NULL ||
	    item_decompress(&c->decompressor, &c->dictionaries, &item, to) != 0)
		v->failed = -ENOMEM; /* it has been tried before */
	return item.value;
}

/* Loads the dictionaries, gives the new store the same setting, and counts what
 * cannot be decompressed as lost. */
static int take_compression(struct salvage *v, struct store *to)
{
	struct compression *c = &v->from->compression;
	const struct dictionary *d;
	int r = 0;

	for (size_t i = 0; i < v->nitems && (r == 0 || r == KV_EDAMAGED); i++)
		if (key_is_dictionary(v->items[i].item.key) &&
		    !v->items[i].lost)
			r = compression_take(c, &v->items[i].item);
	for (size_t i = 0; i < v->nitems && (r == 0 || r == KV_EDAMAGED); i++) {
		struct stored_item item = v->items[i].item;

		if (v->items[i].lost || !(item.flags & ITEM_COMPRESSED))
			continue;
		r = item_decompress(&c->decompressor, &c->dictionaries, &item,
				    NULL);
		v->items[i].lost = r != 0;
	}
	if (r != 0 && r != KV_EDAMAGED)
		return r;
	d = dictionary_find(&c->dictionaries, c->setting.id);
	return !c->setting.on
		       ? 0
		       : compression_set(to, true,
					 d != NULL ? slice_of(d->bytes, d->len)
						   : slice_str(""),
					 false);
}

/* Of the items of one key, list[0..n), newest first, the newest sound one; but
 * nothing from before a deletion, whether that can be read or not. */
static void choose(struct salvage *v, const struct found_item *list, size_t n,
		   struct change *batch, size_t *used)
{
	size_t i = 0;

	bool found;

	while (i < n && list[i].lost && !is_deletion(&list[i].item))
		i++;
	found = i < n && !is_deletion(&list[i].item);
	if (key_is_dictionary(list->item.key) ||
	    (key_generation(list->item.key) != 0 && !list->complete))
		return;
	if (found && stored_generation(&list[i].item) != 0 &&
	    !keeps_collection(v, list))
		return;
	if (i != 0)
		say_lost_key(v, &list[0].item, found ? &list[i].item : NULL);
	if (i != 0 && slice_eq(list->item.key, slice_str(FLOOR_KEY)))
		v->floor_lost = true;
	if (!found || (list[i].item.expires_ms != 0 &&
		       list[i].item.expires_ms <= v->expired_ms))
		return;
	if (item_payload(&list[i].item) > FS_DIRECT_ALIGN)
		file_prefetch(list[i].seg->file, list[i].item.value.data,
			      item_payload(&list[i].item));
	batch[(*used)++] = (struct change){
		.kind = CHANGE_SET,
		.key = list[i].item.key,
		.value = plain_value(v, list[i].item),
		.vector = list[i].item.vector,
		.expires_ms = list[i].item.expires_ms,
		.typed = (list[i].item.flags & ITEM_TYPED) != 0,
	};
	if (list[i].item.vector.len != 0)
		v->dims = vector_dims(list[i].item.vector);
	v->report->kept += !key_is_system(list[i].item.key);
}

/* Drops the items that a prefix tombstone deletes, readable or not. */
static int apply_prefix_tombstones(struct salvage *v)
{
	struct prefix_set set = {0};
	size_t kept = 0;
	int r = 0;

	for (size_t i = 0; i < v->nitems && r == 0; i++)
		if (is_prefix_tombstone(v->items[i].item.key))
			r = prefix_set_add(&set, v->items[i].item.key,
					   v->items[i].item.version);
	prefix_set_sort(&set);
	for (size_t i = 0; i < v->nitems; i++)
		if (v->items[i].item.version >=
		    prefix_set_version(&set, v->items[i].item.key))
			v->items[kept++] = v->items[i];
	v->nitems = kept;
	prefix_set_release(&set);
	return r;
}

static int write_all(struct salvage *v, struct store *to)
{
	struct change batch[BATCH];
	size_t used = 0, bytes = 0;
	int r = apply_prefix_tombstones(v);

	/* Versions go on from the highest seen, and so do fencing tokens. */
	for (size_t i = 0; i < v->nitems; i++)
		if (v->items[i].item.version > to->commit.version &&
		    v->items[i].item.version < VERSION_MAX / 2)
			to->commit.version = v->items[i].item.version;
	if (r == 0)
		r = take_compression(v, to);
	if (v->nitems != 0) {
		qsort(v->items, v->nitems, sizeof(*v->items), item_order);
		salvage_mark_collections(v->items, v->nitems);
	}
	for (size_t i = 0, n; i < v->nitems && r == 0; i += n) {
		n = 1;
		while (i + n < v->nitems &&
		       slice_eq(v->items[i].item.key, v->items[i + n].item.key))
			n++;
		choose(v, &v->items[i], n, batch, &used);
		if (used != 0)
			bytes += change_bytes(&batch[used - 1]);
		if (v->failed)
			return err_sys(-v->failed, "cannot salvage '%s'",
				       v->from->dir);
		if (used == BATCH || bytes > KV_VALUE_MAX) {
			bytes = 0;
			r = put_batch(to, batch, &used);
			arena_empty(&v->values);
		}
	}
	return r == 0 ? put_batch(to, batch, &used) : r;
}

/* What was derived from items that may be lost. */

static int mend_collections(struct salvage *v, struct store *to)
{
	char text[KEY_TEXT_MAX];
	int r = 0;

	for (size_t i = 0; i < v->nitems && r == 0; i++) {
		struct slice key = v->items[i].item.key;
		bool changed = false;

		if (v->items[i].complete && !key_is_system(key))
			r = salvage_mend_collection(to, key, &changed);
		if (r == 0 && changed)
			say(v,
			    "key '%s': the collection has lost changes; it is "
			    "rebuilt from the elements that remain",
			    key_text(key, text));
	}
	return r;
}

static int mend_dimension(const struct salvage *v, struct store *to)
{
	const struct vector_use use = {v->dims, slice_str("")};
	char value[DIMENSION_VALUE_MAX];
	struct change change;

	if (v->dims == 0 || store_vector_dims(to) == v->dims ||
	    !dimension_update(to, use, value, &change))
		return 0;
	return store_append(to, &change, 1);
}

/* The lost writes may include the floor, or the highest versions. */
static int mend_floor(const struct salvage *v, struct store *to)
{
	const struct request req = {
		.op = OP_RAISE_FLOOR,
		.floor = floor_after_loss(store_now(to)),
	};
	struct reply reply;

	if (!v->floor_lost && !v->report->unnamed)
		return 0;
	store_execute(to, &req, &reply);
	return reply.code;
}

static int fill(struct salvage *v, struct store *to)
{
	int r = write_all(v, to);

	if (r == 0)
		r = mend_collections(v, to);
	if (r == 0)
		r = mend_dimension(v, to);
	if (r == 0)
		r = mend_floor(v, to);
	return r == 0 ? store_sync(to) : r;
}

static int search_all(struct salvage *v)
{
	struct store *from = v->from;
	int r;

	read_id(v);
	r = fs_list(from->fs, from->dir, add_segment, v);
	if (r != 0)
		return err_sys(-r, "cannot read '%s'", from->dir);
	if (from->segs.nslots == 0 && !v->failed)
		return err_set(KV_EFORMAT, "'%s' contains no segments",
			       from->dir);
	SEGMENTS_FOREACH (seg, &from->segs) {
		if (v->failed)
			break;
		if (seg->format > FORMAT_VERSION)
			return err_set(KV_EFORMAT,
				       "cannot salvage '%s': it has format "
				       "version %u; use a newer release",
				       from->dir, seg->format);
		settle(from, seg);
		search_segment(v, seg);
		search_index(v, seg);
	}
	if (v->failed)
		return err_sys(-v->failed, "cannot salvage '%s'", from->dir);
	r = store_find_missing(from, say_missing, v);
	if (r != 0)
		return r;
	if (v->report->unnamed)
		say(v, "some lost keys cannot be identified: keys changed or "
		       "deleted in the damaged parts may have reverted to "
		       "older values");
	return 0;
}

int store_salvage(const char *dir, const char *to_dir, struct fs *fs,
		  store_lost_fn *lost, void *arg,
		  struct store_salvage_report *report)
{
	struct store_options from = {.fs = fs, .read_only = true};
	struct store_options create = {.fs = fs, .create = true};
	struct salvage v = {.lost = lost, .arg = arg, .report = report};
	struct store *to;
	int r;

	*report = (struct store_salvage_report){0};
	r = store_open_unread(&v.from, dir, &from);
	if (r != 0)
		return r;
	r = search_all(&v);
	if (r == 0)
		r = store_open(&to, to_dir, &create);
	if (r == 0) {
		if (index_count(to->keys.index) != 0)
			r = err_set(KV_EUSAGE, "'%s' is not empty", to_dir);
		else
			r = fill(&v, to);
		if (r == 0)
			r = store_close(to);
		else
			(void)store_close(to);
	}
	free(v.items);
	free(v.gaps);
	arena_release(&v.keys);
	arena_release(&v.values);
	(void)store_close(v.from);
	return r;
}
