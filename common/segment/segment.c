/*
 * segment.c - see segment.h.
 */
#include "segment/segment.h"

#include "base/err.h"
#include "segment/log_part.h"
#include "segment/manifest.h"
#include "segment/segment_index.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* At each multiple of this, readahead is extended to twice as much. The strides
 * between serve a reader that has just begun. */
#define WINDOW ((uint64_t)1 << 20)

static const char *const suffixes[SEGMENT_FILES] = {
	[SEGMENT_LOG] = ".log",
	[SEGMENT_INDEX] = ".idx",
	[SEGMENT_COLUMNS] = ".col",
};

void segment_name(char *buf, uint64_t number, enum segment_file kind)
{
	snprintf(buf, SEGMENT_NAME_MAX, "%016llx%s", (unsigned long long)number,
		 suffixes[kind]);
}

char *segment_path(const char *dir, uint64_t number, enum segment_file kind)
{
	char name[SEGMENT_NAME_MAX];
	char *path;

	segment_name(name, number, kind);
	return asprintf(&path, "%s/%s", dir, name) < 0 ? NULL : path;
}

int segment_damaged(const struct segment *seg, uint64_t at, const char *what)
{
	char name[SEGMENT_NAME_MAX];

	segment_name(name, seg->header.number, SEGMENT_LOG);
	return err_set(KV_EDAMAGED, "'%s' is damaged at offset %llu%s%s", name,
		       (unsigned long long)at, what != NULL ? ": " : "",
		       what != NULL ? what : "");
}

/* 16 hexadecimal digits; what follows them, or NULL. */
static const char *parse_digits(const char *name, uint64_t *n)
{
	uint64_t v = 0;

	for (int i = 0; i < 16; i++) {
		static const char digits[] = "0123456789abcdef";
		const char *d = name[i] ? strchr(digits, name[i]) : NULL;

		if (d == NULL)
			return NULL;
		v = v << 4 | (uint64_t)(d - digits);
	}
	*n = v;
	return name + 16;
}

bool segment_name_parse(const char *name, uint64_t *number,
			enum segment_file *kind)
{
	const char *rest = parse_digits(name, number);

	for (*kind = 0; rest != NULL && *kind < SEGMENT_FILES; ++*kind)
		if (strcmp(rest, suffixes[*kind]) == 0)
			return true;
	return false;
}

bool segment_name_is_cache(const char *name)
{
	uint64_t number;
	const char *rest = parse_digits(name, &number);

	return rest != NULL &&
	       slice_has_prefix(slice_str(rest),
				slice_str(suffixes[SEGMENT_COLUMNS]));
}

int segment_unlink(struct fs *fs, const char *dir, uint64_t number)
{
	int r = 0;

	for (enum segment_file kind = 0; kind < SEGMENT_FILES && r == 0;
	     kind++) {
		char *path = segment_path(dir, number, kind);

		r = path == NULL ? -ENOMEM : fs_unlink(fs, path);
		free(path);
		if (r == -ENOENT)
			r = 0;
	}
	return r;
}

void spare_name(char *buf, uint64_t number)
{
	snprintf(buf, SEGMENT_NAME_MAX, "spare.%016llx",
		 (unsigned long long)number);
}

bool spare_name_parse(const char *name, uint64_t *n)
{
	const char *rest = strncmp(name, "spare.", 6) == 0
				   ? parse_digits(name + 6, n)
				   : NULL;

	return rest != NULL && *rest == '\0';
}

struct segment *segment_new(const struct segment_header *header)
{
	struct segment *seg = calloc(1, sizeof(*seg));

	if (seg == NULL)
		return NULL;
	seg->header = *header;
	seg->format = header->format != 0 ? header->format : FORMAT_DEFAULT;
	seg->seed = segment_seed(header->store_id, header->number);
	seg->tail = SEGMENT_RECORDS_AT;
	seg->durable = SEGMENT_RECORDS_AT;
	return seg;
}

#define SUBSTITUTE_BUCKETS 4093u

struct substitute {
	struct substitute *next;
	uint64_t offset, size;
	char bytes[];
};

struct substitutes {
	struct substitute *_Atomic buckets[SUBSTITUTE_BUCKETS];
};

bool segment_add_substitute(struct segment *seg, uint64_t offset,
			    const struct stored_item *item)
{
	size_t bucket = offset % SUBSTITUTE_BUCKETS;
	struct substitute *x;

	if (seg->substitutes == NULL)
		seg->substitutes = calloc(1, sizeof(struct substitutes));
	x = seg->substitutes != NULL ? malloc(sizeof(*x) + item_size(item))
				     : NULL;
	if (x == NULL)
		return false;
	x->offset = offset;
	x->size = item_encode(x->bytes, item);
	x->next = seg->substitutes->buckets[bucket];
	seg->substitutes->buckets[bucket] = x;
	seg->substitute_bytes += sizeof(*x) + x->size;
	return true;
}

const char *segment_substitute(const struct segment *seg, uint64_t offset,
			       struct stored_item *item)
{
	const struct substitute *x = NULL;

	if (seg->substitutes != NULL)
		x = seg->substitutes->buckets[offset % SUBSTITUTE_BUCKETS];
	while (x != NULL && x->offset != offset)
		x = x->next;
	return x != NULL && item_decode(x->bytes, x->size, item) ? x->bytes
								 : NULL;
}

static void substitutes_free(struct substitutes *table)
{
	for (size_t i = 0; table != NULL && i < SUBSTITUTE_BUCKETS; i++)
		for (struct substitute *x = table->buckets[i], *next; x != NULL;
		     x = next) {
			next = x->next;
			free(x);
		}
	free(table);
}

void segment_free(struct segment *seg)
{
	if (seg == NULL || atomic_fetch_sub(&seg->holds, 1) != 0)
		return;
	segment_index_close(seg->index);
	segment_index_close(seg->front);
	log_part_free(seg->part);
	substitutes_free(seg->substitutes);
	live_bits_release(seg->live_bits);
	live_bits_release(seg->dropped);
	if (seg->base != NULL)
		file_unmap(seg->file, seg->base, seg->mapped);
	file_close(seg->file);
	file_close(seg->former_file);
	free(seg);
}

int segment_map(struct segment *seg)
{
	const void *base;
	uint64_t size;
	int r = file_size(seg->file, &size);

	/* A new one is as long as it was planned, even if somebody cuts its
	 * file short: what is written there is read through this map. And one
	 * that was opened before is as long as it was then. */
	if (r == 0 && size < seg->header.size)
		size = seg->header.size;
	if (r == 0 && size < seg->mapped)
		size = seg->mapped;
	if (r == 0)
		r = file_map(seg->file, size, &base);
	if (r != 0)
		return r;
	seg->base = base;
	seg->mapped = size;
	return 0;
}

/* How many of the bytes are in the map. */
static size_t mapped_part(const struct segment *seg, uint64_t offset,
			  uint64_t size)
{
	if (seg->base == NULL || offset >= seg->mapped)
		return 0;
	return size < seg->mapped - offset ? size : seg->mapped - offset;
}

bool segment_is_resident(const struct segment *seg, uint64_t offset,
			 uint64_t size)
{
	size_t n = mapped_part(seg, offset, size);

	return n == 0 || file_is_resident(seg->file, seg->base + offset, n);
}

void segment_prefetch(const struct segment *seg, uint64_t offset, uint64_t size)
{
	size_t n = mapped_part(seg, offset, size);

	if (n > 0)
		file_prefetch(seg->file, seg->base + offset, n);
}

void segment_fetch(const struct segment *seg, uint64_t offset, uint64_t size)
{
	size_t n = mapped_part(seg, offset, size);

	if (n > 0)
		file_fetch(seg->file, seg->base + offset, n);
}

void segment_prefetch_window(const struct segment *seg, uint64_t offset,
			     uint64_t size)
{
	bool far =
		(offset - RECORD_HEADER) / WINDOW != (offset + size) / WINDOW;

	segment_prefetch(seg, offset,
			 size + 2 * (far ? WINDOW : SEGMENT_STRIDE));
}

void segment_read_ahead_record(const struct segment *seg, uint64_t offset)
{
	struct record rec;

	if (offset < seg->mapped &&
	    record_decode(seg->base + offset, seg->mapped - offset, seg->seed,
			  false, &rec))
		segment_read_ahead(seg, offset, RECORD_HEADER + rec.length);
}

void segment_load(const struct segment *seg, uint64_t from, uint64_t to)
{
	size_t n = from < to ? mapped_part(seg, from, to - from) : 0;

	if (n > 0)
		file_load(seg->file, seg->base + from, n);
}

void segment_unpin(const struct segment *seg, const char *dir)
{
	char *path = segment_path(dir, seg->header.number, SEGMENT_LOG);

	if (path != NULL && seg->file != NULL)
		file_unpin(seg->file, path);
	free(path);
}

static int segment_read_header(struct segment *seg, const char *head,
			       const char *path, uint64_t number,
			       uint64_t store_id)
{
	struct segment_header *h = &seg->header;

	if (seg->mapped < SEGMENT_RECORDS_AT)
		return err_set(KV_EDAMAGED,
			       "'%s' is truncated: %llu bytes, a segment has "
			       "at least %u",
			       path, (unsigned long long)seg->mapped,
			       SEGMENT_RECORDS_AT);
	if (!codec_header(head, h, &seg->format)) {
		if (seg->format != 0)
			return err_set(KV_EFORMAT,
				       "'%s' has format version %u; this "
				       "program reads version %u",
				       path, seg->format, FORMAT_VERSION);
		return err_set(KV_EDAMAGED,
			       "'%s' is damaged at offset 0: "
			       "no valid segment header",
			       path);
	}
	if (h->number != number || h->store_id != store_id)
		return err_set(
			KV_EDAMAGED,
			"'%s' is misplaced: its header belongs to another %s",
			path, h->number != number ? "segment" : "store");
	if (seg->mapped < h->size)
		return err_set(KV_EDAMAGED,
			       "'%s' is truncated: %llu of %llu bytes", path,
			       (unsigned long long)seg->mapped,
			       (unsigned long long)h->size);
	return 0;
}

/* A damaged one is none: others tell which segments there are. */
static void segment_read_manifest(struct segment *seg, const char *head)
{
	struct manifest m;

	if (manifest_decode(head + SEGMENT_MANIFEST_AT, seg->seed, &m, NULL,
			    NULL))
		seg->manifest = m.number;
}

static int segment_read_seal(struct segment *seg, const char *head,
			     const char *path)
{
	struct segment_seal seal;
	bool is_valid = codec_seal(seg->format, head + SEGMENT_SEAL_AT, &seal,
				   seg->seed);

	seg->bad_seal = !is_valid &&
			!bytes_all_zero(head + SEGMENT_SEAL_AT, SEGMENT_BLOCK);
	if (!is_valid || seal.open)
		return seg->header.compacted
			       ? err_set(KV_EDAMAGED,
					 "'%s' is damaged at offset %u: no "
					 "valid seal",
					 path, SEGMENT_SEAL_AT)
			       : 0;
	if (seal.end < SEGMENT_RECORDS_AT || seal.end > seg->mapped)
		return err_set(KV_EDAMAGED,
			       "'%s' is damaged at offset %u: the seal's end "
			       "offset is out of range",
			       path, SEGMENT_SEAL_AT);
	seg->sealed_ms = seal.sealed_ms;
	seg->next = seal.next;
	seg->next_manifest = seal.next_manifest;
	seg->tail = seg->durable = seal.end;
	seg->records = seal.records;
	seg->state = SEGMENT_SEALED;
	return 0;
}

int segment_open_head(struct fs *fs, const char *dir, uint64_t number,
		      uint64_t store_id, bool writable, struct segment **out)
{
	char head[SEGMENT_RECORDS_AT] = {0};
	struct segment_header planned = {.store_id = store_id,
					 .number = number};
	struct segment *seg = segment_new(&planned);
	char *path = segment_path(dir, number, SEGMENT_LOG);
	int r;

	if (seg == NULL || path == NULL) {
		free(path);
		free(seg);
		return err_set(KV_ENOMEM,
			       "cannot open a segment: out of memory");
	}
	r = fs_open(fs, path, writable ? FS_WRITE : FS_READ, &seg->file);
	if (r == 0)
		r = file_size(seg->file, &seg->mapped);
	if (r != 0) {
		r = err_sys(-r, "cannot open '%s'", path);
		goto out;
	}
	/* What the disk does not deliver is damaged, as in a map. */
	r = (int)file_pread(seg->file, head, sizeof(head), 0);
	if (fs_is_exhausted(r)) {
		r = err_sys(-r, "cannot read '%s'", path);
		goto out;
	}
	if (r < 0)
		memset(head, 0, sizeof(head));
	file_unpin(seg->file, path);
	r = seg->mapped == 0
		    ? err_set(KV_EDAMAGED, "'%s' is empty", path)
		    : segment_read_header(seg, head, path, number, store_id);
	if (r == 0)
		r = segment_read_seal(seg, head, path);
	if (r == 0)
		segment_read_manifest(seg, head);
out:
	if (r == 0)
		*out = seg;
	else
		segment_free(seg);
	free(path);
	return r;
}

int segment_need_map(struct segment *seg)
{
	int r = seg->base == NULL ? segment_map(seg) : 0;

	if (r == -ENOMEM)
		return err_set(KV_ENOMEM,
			       "cannot map segment %llu: out of memory or "
			       "address space, or vm.max_map_count is too low",
			       (unsigned long long)seg->header.number);
	return r == 0 ? 0
		      : err_sys(-r, "cannot read segment %llu",
				(unsigned long long)seg->header.number);
}

int segment_open(struct fs *fs, const char *dir, uint64_t number,
		 uint64_t store_id, bool writable, struct segment **out)
{
	int r = segment_open_head(fs, dir, number, store_id, writable, out);

	if (r == 0) {
		r = segment_need_map(*out);
		if (r != 0)
			segment_free(*out);
	}
	return r;
}

int segment_write_seal(const struct segment *seg,
		       const struct segment_seal *seal, bool *written)
{
	char block[SEGMENT_BLOCK];
	int r;

	segment_seal_encode(block, seal, seg->seed);
	r = file_pwrite(seg->file, block, sizeof(block), SEGMENT_SEAL_AT);
	*written = r == 0;
	return r == 0 ? file_sync(seg->file) : r;
}

int segment_repeat_seal(const struct segment *seg)
{
	int r = file_pwrite(seg->file, seg->base + SEGMENT_SEAL_AT,
			    SEGMENT_BLOCK, SEGMENT_SEAL_AT);

	return r == 0 ? file_sync(seg->file) : r;
}
