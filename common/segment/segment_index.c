/*
 * segment_index.c - see segment_index.h.
 *
 * A search goes over the first keys of the blocks, and does not verify those
 * that it only passes. Instead it verifies the block where it ends, and the
 * next one if the key is behind all in that: if the key lies between what was
 * verified, then no wrong turn was taken, whatever the others held.
 *
 * A right checksum does not make an entry true. A block is taken only if all
 * its entries can be: their keys in order, and behind them the next block's;
 * their items inside the segment. So whoever reads an index may rely on that,
 * and where one breaks off, what came before it needs no second look.
 */
#include "segment/segment_index.h"

#include "base/buf.h"
#include "base/err.h"
#include "segment/key_filter.h"
#include "segment/prefix_tombstone.h"
#include "segment/walk.h"

#include <errno.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define INDEX_MAGIC "kvindex"
#define INDEX_FLAGS_AT 7u

#define INDEX_HEADER 104u
#define INDEX_SUMMED 96u
#define BLOCK_HEAD 16u
#define ENTRY 20u
#define ROW 8u /* of the directory */

#define WINDOW_BLOCKS 256u /* of readahead */

struct segment_index {
	struct file *file;
	const char *base; /* NULL: only the header was read */
	size_t size;
	size_t count;
	size_t nblocks, nlines;
	uint64_t seed, end, version, records; /* of the segment */
	uint64_t last, last_sum;	      /* its last record */
	uint64_t rows_sum;
	bool prefixes;
	const char *rows;
	atomic_uint holds;
};

/* ---- opening ---- */

/* KV_EDAMAGED, with the text. */
static int index_damaged(void)
{
	return err_set(KV_EDAMAGED, "the index of a segment is damaged");
}

/* Whether the segment has the record that was its last one. */
static bool index_has_last_record(const struct segment_index *ix,
				  const struct segment *seg)
{
	char head[RECORD_HEADER];
	struct record rec;

	if (ix->last == 0)
		return ix->end == SEGMENT_RECORDS_AT;
	if (ix->last > seg->mapped - RECORD_HEADER)
		return false;
	if (seg->base != NULL)
		memcpy(head, seg->base + ix->last, RECORD_HEADER);
	else if (file_pread(seg->file, head, RECORD_HEADER, ix->last) !=
		 (ssize_t)RECORD_HEADER)
		return false;
	return get_le64(head) == ix->last_sum &&
	       record_decode(head, seg->mapped - ix->last, seg->seed, false,
			     &rec) &&
	       ix->last + RECORD_HEADER + rec.length == ix->end;
}

static bool read_header(struct segment_index *ix, const struct segment *seg)
{
	uint64_t room = segment_full(seg) ? seg->tail : seg->mapped;
	char b[INDEX_HEADER];

	if (ix->size < INDEX_HEADER ||
	    file_pread(ix->file, b, INDEX_HEADER, 0) != (ssize_t)INDEX_HEADER ||
	    memcmp(b, INDEX_MAGIC, INDEX_FLAGS_AT) != 0 ||
	    get_le64(b + INDEX_SUMMED) !=
		    XXH3_64bits_withSeed(b, INDEX_SUMMED, seg->seed))
		return false;
	ix->end = get_le64(b + 16);
	ix->count = get_le64(b + 24);
	ix->nblocks = get_le64(b + 40);
	ix->version = get_le64(b + 48);
	ix->last = get_le64(b + 56);
	ix->last_sum = get_le64(b + 64);
	ix->rows_sum = get_le64(b + 72);
	ix->nlines = get_le64(b + 80);
	ix->records = get_le64(b + 88);
	ix->prefixes = b[INDEX_FLAGS_AT] & 1;
	ix->seed = seg->seed;
	return get_le64(b + 8) == seg->header.number &&
	       (!segment_sealed(seg) || ix->end == seg->tail) &&
	       ix->end <= room && get_le64(b + 32) == ix->size &&
	       ix->version <= VERSION_MAX &&
	       ix->nblocks <= (ix->size - INDEX_HEADER) / ROW &&
	       ix->nlines == key_filter_lines(ix->count) &&
	       ix->nlines <= (ix->size - INDEX_HEADER - ROW * ix->nblocks) /
				     KEY_FILTER_LINE;
}

int segment_index_map(struct segment_index *ix, const struct segment *seg)
{
	const void *base;
	int r;

	if (ix->base != NULL)
		return 0;
	r = file_map(ix->file, ix->size, &base);
	if (r == -ENOMEM)
		return err_set(KV_ENOMEM,
			       "cannot map the index of a segment: out of "
			       "memory or address space, or vm.max_map_count "
			       "is too low");
	if (fs_is_exhausted(r))
		return err_sys(-r, "cannot map the index of a segment");
	if (r != 0)
		return index_damaged();
	ix->base = base;
	ix->rows = ix->base + ix->size - ROW * ix->nblocks;
	file_prefetch(ix->file, ix->rows, ROW * ix->nblocks);
	return index_has_last_record(ix, seg) &&
			       ix->rows_sum ==
				       XXH3_64bits_withSeed(ix->rows,
							    ROW * ix->nblocks,
							    ix->seed)
		       ? 0
		       : index_damaged();
}

int segment_index_open(struct fs *fs, const char *dir,
		       const struct segment *seg, struct segment_index **out)
{
	char *path = segment_path(dir, seg->header.number, SEGMENT_INDEX);
	struct segment_index *ix = calloc(1, sizeof(*ix));
	uint64_t size;
	int r;

	if (path == NULL || ix == NULL) {
		r = err_set(KV_ENOMEM,
			    "out of memory for the index of a segment");
		goto out;
	}
	/* The index files of older formats are not read. */
	r = codec_is_old(seg->format) ? -ENOENT
				      : fs_open(fs, path, FS_READ, &ix->file);
	if (r != 0) {
		r = r == -ENOENT ? KV_ENOTFOUND
				 : err_sys(-r, "cannot open '%s'", path);
		goto out;
	}
	r = file_size(ix->file, &size);
	ix->size = size;
	if (r != 0)
		r = err_set(KV_EDAMAGED, "cannot read '%s'", path);
	else if (!read_header(ix, seg))
		r = index_damaged();
	else if (seg->base != NULL)
		r = segment_index_map(ix, seg);
	if (r == KV_EDAMAGED)
		err_set(r, "'%s' is damaged", path);
	file_unpin(ix->file, path);
out:
	if (r == 0)
		*out = ix;
	else
		segment_index_close(ix);
	free(path);
	return r;
}

struct segment_index *segment_index_hold(struct segment_index *ix)
{
	atomic_fetch_add(&ix->holds, 1);
	return ix;
}

void segment_index_close(struct segment_index *ix)
{
	if (ix == NULL || atomic_fetch_sub(&ix->holds, 1) != 0)
		return;
	if (ix->base != NULL)
		file_unmap(ix->file, ix->base, ix->size);
	file_close(ix->file);
	free(ix);
}

size_t segment_index_count(const struct segment_index *ix)
{
	return ix->count;
}

uint64_t segment_index_bytes(const struct segment_index *ix)
{
	return ix->size;
}

uint64_t segment_index_end(const struct segment_index *ix)
{
	return ix->end;
}

uint64_t segment_index_last(const struct segment_index *ix)
{
	return ix->last;
}

uint64_t segment_index_version(const struct segment_index *ix)
{
	return ix->version;
}

bool segment_index_has_prefixes(const struct segment_index *ix)
{
	return ix->prefixes;
}

uint64_t segment_index_records(const struct segment_index *ix)
{
	return ix->records;
}

/* ---- reading ---- */

/* Where a block begins; its head is inside the file. */
static const char *block_at(const struct segment_index *ix, size_t i)
{
	return ix->base + 8 * (uint64_t)get_le32(ix->rows + ROW * i);
}

/* The bytes of an entry before its key. */
static size_t entry_head(unsigned flags)
{
	return ENTRY + (flags & ITEM_TTL ? 8u : 0) +
	       (flags & ITEM_TAG ? 8u : 0);
}

/* Reads one entry, which must end before `end`; its length, or 0 if the segment
 * can have no such item. */
static size_t index_entry_decode(const char *p, const char *end,
				 const struct segment_index *ix,
				 struct index_entry *e)
{
	size_t room = (size_t)(end - p), head;
	uint64_t size;
	uint32_t klen;

	if (room < ENTRY)
		return 0;
	klen = get_le32(p);
	e->flags = klen >> 24;
	klen &= 0xffffff;
	head = entry_head(e->flags);
	if (klen == 0 || head + klen > room)
		return 0;
	size = (uint64_t)get_le32(p + 4) * RECORD_ALIGN;
	e->size = (uint32_t)size;
	e->offset = (uint64_t)get_le32(p + 8) * RECORD_ALIGN;
	e->version = get_le64(p + 12);
	e->expires_ms = e->flags & ITEM_TTL ? get_le64(p + ENTRY) : 0;
	e->tag = e->flags & ITEM_TAG ? get_le64(p + head - 8) : 0;
	e->key = slice_of(p + head, klen);
	e->prefix = key_prefix(e->key);
	if (e->offset < SEGMENT_RECORDS_AT + RECORD_HEADER ||
	    e->offset + size > ix->end ||
	    size < item_header_size(e->flags) + klen ||
	    e->version > segment_index_version(ix))
		return 0;
	return head + klen;
}

/* The first key of a block that may be damaged; empty if it looks so. */
static struct slice first_key(const struct segment_index *ix, size_t i)
{
	const char *at = block_at(ix, i);
	struct index_entry e;

	if (at + BLOCK_HEAD > ix->rows ||
	    index_entry_decode(at + BLOCK_HEAD, ix->rows, ix, &e) == 0)
		return slice_of(NULL, 0);
	return e.key;
}

/* Whether what a block that was just entered says can be true. */
static bool is_plausible(const struct index_reader *r)
{
	struct slice last = slice_of(NULL, 0);
	const char *at = r->at;
	struct index_entry e;

	for (uint32_t i = 0; i < r->left; i++) {
		size_t len = index_entry_decode(at, r->end, r->ix, &e);

		if (len == 0 || slice_cmp(last, e.key) >= 0)
			return false;
		last = e.key;
		at += len;
	}
	return r->left != 0 &&
	       (r->block == r->ix->nblocks ||
		slice_cmp(last, first_key(r->ix, r->block)) < 0);
}

/* Verifies a block and puts the reader in front of its first entry. */
static bool enter(struct index_reader *r, size_t i)
{
	const struct segment_index *ix = r->ix;
	const char *at = block_at(ix, i);
	size_t len;

	if (at + BLOCK_HEAD > ix->rows)
		return false;
	len = get_le32(at + 8);
	if (len > (size_t)(ix->rows - at) - BLOCK_HEAD ||
	    get_le64(at) != XXH3_64bits_withSeed(at + 8, BLOCK_HEAD - 8 + len,
						 ix->seed))
		return false;
	r->block = i + 1;
	r->left = get_le32(at + 12);
	r->at = at + BLOCK_HEAD;
	r->end = r->at + len;
	return is_plausible(r);
}

void segment_index_read(struct index_reader *r, const struct segment_index *ix)
{
	*r = (struct index_reader){.ix = ix, .window = WINDOW_BLOCKS};
}

/* Before the next block is entered. A lookup enters at most two. */
static void read_ahead(struct index_reader *r)
{
	const struct segment_index *ix = r->ix;
	size_t read = r->block - r->begun;
	size_t window = 4 * read < r->window ? 4 * read : r->window;
	size_t first = r->ahead > r->block ? r->ahead : r->block;
	const char *from, *to;

	if (read < 2 || first > r->block + window / 2 || first >= ix->nblocks)
		return;
	r->ahead = r->block + window;
	from = block_at(ix, first);
	to = r->ahead < ix->nblocks ? block_at(ix, r->ahead)
				    : ix->rows - KEY_FILTER_LINE * ix->nlines;
	if (from < to && to <= ix->rows)
		file_prefetch(ix->file, from, (size_t)(to - from));
}

int segment_index_next(struct index_reader *r, struct index_entry *e)
{
	size_t len;

	if (r->left == 0) {
		if (r->block == r->ix->nblocks)
			return 0;
		read_ahead(r);
		if (!enter(r, r->block))
			return index_damaged();
	}
	len = index_entry_decode(r->at, r->end, r->ix, e);
	if (len == 0)
		return index_damaged();
	r->at += len;
	r->left--;
	return 1;
}

/* The last block whose first key is not behind the key. */
static size_t find_block(const struct segment_index *ix, struct slice key)
{
	size_t low = 0, high = ix->nblocks;

	while (high - low > 1) {
		size_t mid = low + (high - low) / 2;

		if (slice_cmp(first_key(ix, mid), key) <= 0)
			low = mid;
		else
			high = mid;
	}
	return low;
}

int segment_index_seek(struct index_reader *r, const struct segment_index *ix,
		       struct slice key)
{
	struct index_reader before;
	struct index_entry e;
	size_t first;

	segment_index_read(r, ix);
	if (ix->nblocks == 0 || key.len == 0)
		return 0;
	first = r->begun = r->block = find_block(ix, key);
	do {
		before = *r;
		if (r->left == 0 && r->block == ix->nblocks)
			return 0; /* all are before it */
		if (segment_index_next(r, &e) != 1)
			return index_damaged();
	} while (slice_cmp(e.key, key) < 0);
	/* Another block than the first begins with a key that is not behind
	 * this one; and the next one does not have to be passed. */
	if (before.left == 0 && first != 0 && before.block == first &&
	    slice_cmp(e.key, key) > 0)
		return index_damaged();
	*r = before;
	return 0;
}

/* ---- finding one key ---- */

/*
 * Where the segment was not looked into before, the file is read and not
 * mapped: some thirty small reads take a tenth of the time that as many page
 * faults do. Then a block that was entered through others that nobody verified
 * tells only of the keys between its first and its last.
 */

/* Line i of the filter, read into `room` if it is not mapped; or NULL. */
static const char *line_at(const struct segment_index *ix, size_t i,
			   char room[KEY_FILTER_LINE])
{
	uint64_t at = ix->size - ROW * ix->nblocks -
		      KEY_FILTER_LINE * (uint64_t)(ix->nlines - i);

	if (ix->base != NULL)
		return ix->base + at;
	return file_pread(ix->file, room, KEY_FILTER_LINE, at) ==
			       (ssize_t)KEY_FILTER_LINE
		       ? room
		       : NULL;
}

bool segment_index_may_have(const struct segment_index *ix, struct slice key)
{
	char room[KEY_FILTER_LINE];
	const char *line;
	size_t place;

	if (ix->nlines == 0)
		return false;
	place = key_filter_place(ix->nlines, key, ix->seed);
	line = line_at(ix, place, room);
	return line == NULL || key_filter_may_have(line, place, key, ix->seed);
}

bool segment_index_filter_is_sound(const struct segment_index *ix)
{
	char room[KEY_FILTER_LINE];

	if (ix->base != NULL)
		file_prefetch(ix->file, line_at(ix, 0, room),
			      KEY_FILTER_LINE * ix->nlines);
	for (size_t i = 0; i < ix->nlines; i++) {
		const char *line = line_at(ix, i, room);

		if (line == NULL || !key_filter_is_sound(line, i, ix->seed))
			return false;
	}
	return true;
}

/* Whether reading on is the short way to the key. A wrong answer costs only
 * time, so the next block need not be verified. */
static bool is_near(const struct index_reader *r, struct slice key)
{
	return r->ix != NULL &&
	       (r->block == r->ix->nblocks ||
		slice_cmp(key, first_key(r->ix, r->block)) < 0);
}

int segment_index_find_next(struct index_reader *finger,
			    const struct segment_index *ix, struct slice key,
			    struct index_entry *e)
{
	struct index_reader r;
	int found, order;

	if (is_near(finger, key))
		r = *finger;
	else if (!segment_index_may_have(ix, key))
		return 0;
	else if (segment_index_seek(&r, ix, key) != 0)
		return KV_EDAMAGED;
	do {
		*finger = r;
		found = segment_index_next(&r, e);
		if (found != 1)
			return found;
		order = slice_cmp(e->key, key);
	} while (order < 0);
	/* A block that was entered for this entry stays entered. */
	*finger = r;
	finger->at = e->key.data - entry_head(e->flags);
	finger->left++;
	return order == 0;
}

int segment_index_find(const struct segment_index *ix, struct slice key,
		       struct index_entry *e)
{
	struct index_reader finger = {.ix = NULL};

	return segment_index_find_next(&finger, ix, key, e);
}

/* ---- from the file ---- */

/* Keys up to this are compared with what one read brings. */
#define KEY_MAX 512u
#define BLOCK_MAX (64u << 10)

static bool read_at(const struct segment_index *ix, void *to, size_t len,
		    uint64_t at)
{
	return file_pread(ix->file, to, len, at) == (ssize_t)len;
}

/* Where block i begins, or ends the last. False: it cannot be read. */
static bool read_offset(const struct segment_index *ix, size_t i, uint64_t *at)
{
	uint64_t rows = ix->size - ROW * ix->nblocks;
	char row[4];

	if (i == ix->nblocks) {
		*at = rows - KEY_FILTER_LINE * (uint64_t)ix->nlines;
		return true;
	}
	if (!read_at(ix, row, sizeof(row), rows + ROW * i))
		return false;
	*at = 8 * (uint64_t)get_le32(row);
	return *at < rows;
}

/* The order of the key and the first one of block i: <0, 0, >0 into *order. */
static bool compare_first(const struct segment_index *ix, size_t i,
			  struct slice key, int *order)
{
	char room[ENTRY + 16 + KEY_MAX];
	size_t at = ENTRY, len;
	uint64_t offset;
	ssize_t n;

	if (!read_offset(ix, i, &offset))
		return false;
	/* Of a longer key no more is needed. */
	n = file_pread(ix->file, room, ENTRY + 16 + key.len,
		       offset + BLOCK_HEAD);
	if (n < (ssize_t)ENTRY)
		return false;
	at += (room[3] & ITEM_TTL ? 8u : 0) + (room[3] & ITEM_TAG ? 8u : 0);
	len = get_le32(room) & 0xffffff;
	if (at + (len < key.len ? len : key.len) > (size_t)n)
		return false;
	*order = memcmp(key.data, room + at, len < key.len ? len : key.len);
	if (*order == 0)
		*order = (key.len > len) - (key.len < len);
	return true;
}

/* Looks for the key in a block that was read. `first`, `last`: none is before
 * it, or behind it, in the file. */
static int find_in(const struct segment_index *ix, const char *block,
		   size_t size, bool first, bool last, struct slice key,
		   struct index_entry *e)
{
	const char *at = block + BLOCK_HEAD, *end;
	size_t len = get_le32(block + 8);
	uint32_t n = get_le32(block + 12);

	if (len != size - BLOCK_HEAD ||
	    get_le64(block) != XXH3_64bits_withSeed(block + 8,
						    BLOCK_HEAD - 8 + len,
						    ix->seed))
		return KV_EDAMAGED;
	end = at + len;
	for (uint32_t i = 0; i < n; i++) {
		int order;

		len = index_entry_decode(at, end, ix, e);
		if (len == 0)
			return KV_EDAMAGED;
		order = slice_cmp(e->key, key);
		if (order == 0) {
			e->key = key;
			return 1;
		}
		if (order > 0)
			return i != 0 || first ? 0 : KV_EDAMAGED;
		at += len;
	}
	return last ? 0 : KV_EDAMAGED;
}

int segment_index_look_up(const struct segment_index *ix,
			  const struct segment *seg, struct slice key,
			  struct index_entry *e)
{
	size_t low = 0, high = ix->nblocks;
	uint64_t from, to;
	char *block;
	int r = KV_EDAMAGED;

	if (!segment_index_may_have(ix, key))
		return 0;
	while (high - low > 1 && key.len <= KEY_MAX) {
		size_t mid = low + (high - low) / 2;
		int order;

		if (!compare_first(ix, mid, key, &order))
			return KV_EDAMAGED;
		if (order < 0)
			high = mid;
		else
			low = mid;
	}
	if (high - low != 1 || !read_offset(ix, low, &from) ||
	    !read_offset(ix, high, &to) || to < from + BLOCK_HEAD ||
	    to - from > BLOCK_MAX)
		return KV_EDAMAGED;
	block = malloc(to - from);
	if (block != NULL && read_at(ix, block, to - from, from))
		r = find_in(ix, block, to - from, from == INDEX_HEADER,
			    high == ix->nblocks, key, e);
	free(block);
	return r == 1 && !index_has_last_record(ix, seg) ? KV_EDAMAGED : r;
}

/* ---- writing ---- */

#define BLOCK_BYTES 4096u /* about one page */

/* So many items are on their way from memory while one is read: in the order of
 * their keys they lie anywhere. */
#define ITEMS_AHEAD 8u

struct writer {
	bool prefixes;
	const struct segment *seg;
	struct file *file;
	uint64_t written; /* to it; `out` follows */
	struct buf out, rows;
	char *filter;	  /* NULL until the number of keys is known */
	size_t nlines;	  /* of it */
	size_t block;	  /* where the current one begins in `out` */
	uint32_t entries; /* of that; 0: there is none */
	uint32_t before;  /* entries in front of it */
};

static void block_end(struct writer *w)
{
	static const char zeros[8];
	char *at;

	if (w->entries == 0)
		return;
	buf_append(&w->out, zeros, -w->out.len & 7u);
	if (buf_failed(&w->out))
		return;
	at = w->out.data + w->block;
	put_le32(at + 8, (uint32_t)(w->out.len - w->block - BLOCK_HEAD));
	put_le32(at + 12, w->entries);
	put_le64(at, XXH3_64bits_withSeed(at + 8, w->out.len - w->block - 8,
					  w->seg->seed));
	w->before += w->entries;
	w->entries = 0;
}

static void block_begin(struct writer *w)
{
	char row[ROW], head[BLOCK_HEAD] = {0};

	w->block = w->out.len;
	put_le32(row, (uint32_t)((w->written + w->block) / 8));
	put_le32(row + 4, w->before);
	buf_append(&w->rows, row, sizeof(row));
	buf_append(&w->out, head, sizeof(head));
}

/* This and the next few return 0 or -errno. */
static int write_out(struct writer *w)
{
	int r = buf_failed(&w->out) ? -ENOMEM
				    : file_pwrite(w->file, w->out.data,
						  w->out.len, w->written);

	w->written += w->out.len;
	buf_clear(&w->out);
	return r == 0 ? file_sync(w->file) : r;
}

static int add_entry(struct writer *w, const struct ref *ref)
{
	struct stored_item item;
	size_t n = ENTRY;
	char *at;

	(void)item_decode(ref->at, UINT32_MAX, &item);
	if (w->out.len - w->block + ENTRY + 16 + item.key.len > BLOCK_BYTES)
		block_end(w);
	if (w->entries == 0) {
		int r = w->out.len + BLOCK_BYTES > FS_SYNC_BYTES ? write_out(w)
								 : 0;

		if (r != 0)
			return r;
		block_begin(w);
	}
	at = buf_reserve(&w->out, ENTRY + 16 + item.key.len);
	if (at == NULL)
		return -ENOMEM;
	put_le32(at, (uint32_t)item.key.len | item.flags << 24);
	put_le32(at + 4, item.size / RECORD_ALIGN);
	put_le32(at + 8,
		 (uint32_t)((uint64_t)(ref->at - w->seg->base) / RECORD_ALIGN));
	put_le64(at + 12, item.version);
	if (item.flags & ITEM_TTL) {
		put_le64(at + n, item.expires_ms);
		n += 8;
	}
	if (item.flags & ITEM_TAG) {
		put_le64(at + n, item.tag);
		n += 8;
	}
	memcpy(at + n, item.key.data, item.key.len);
	buf_advance(&w->out, n + item.key.len);
	if (w->filter != NULL)
		key_filter_add(w->filter, w->nlines, item.key, w->seg->seed);
	w->prefixes = w->prefixes || is_prefix_tombstone(item.key);
	w->entries++;
	return 0;
}

static int add_entries(struct writer *w, const struct refs *refs)
{
	int r = 0;

	for (size_t i = 0; i < refs->count && r == 0; i++) {
		if (i + ITEMS_AHEAD < refs->count)
			__builtin_prefetch(refs->list[i + ITEMS_AHEAD].at);
		r = add_entry(w, &refs->list[i]);
	}
	return r;
}

static int begin_filter(struct writer *w, size_t keys)
{
	w->nlines = key_filter_lines(keys);
	w->filter = calloc(w->nlines + 1, KEY_FILTER_LINE); /* never 0 bytes */
	return w->filter != NULL ? 0 : -ENOMEM;
}

static void encode_header(const struct writer *w, const struct refs *refs,
			  char at[INDEX_HEADER])
{
	uint64_t seed = w->seg->seed;

	memcpy(at, INDEX_MAGIC, 8);
	at[INDEX_FLAGS_AT] = w->prefixes ? 1 : 0;
	put_le64(at + 8, w->seg->header.number);
	put_le64(at + 16, w->seg->tail);
	put_le64(at + 24, w->before);
	put_le64(at + 32, w->written + w->out.len);
	put_le64(at + 40, w->rows.len / ROW);
	put_le64(at + 48, refs->version);
	put_le64(at + 56, refs->last);
	put_le64(at + 64,
		 refs->last != 0 ? get_le64(w->seg->base + refs->last) : 0);
	put_le64(at + 72,
		 XXH3_64bits_withSeed(w->rows.data, w->rows.len, seed));
	put_le64(at + 80, w->nlines);
	put_le64(at + 88, refs->records);
	put_le64(at + INDEX_SUMMED,
		 XXH3_64bits_withSeed(at, INDEX_SUMMED, seed));
}

/* Adds filter and directory. Then w->out holds what is still to be written at
 * the start of the file: the header, or all of a small index. */
static int finish(struct writer *w, const struct refs *refs)
{
	char header[INDEX_HEADER];
	int r = 0;

	block_end(w);
	if (buf_failed(&w->rows) || (w->written + w->out.len) / 8 > UINT32_MAX)
		return -ENOMEM;
	key_filter_seal(w->filter, w->nlines, w->seg->seed);
	buf_append(&w->out, w->filter, w->nlines * KEY_FILTER_LINE);
	buf_append_slice(&w->out, buf_slice(&w->rows));
	if (buf_failed(&w->out))
		return -ENOMEM;
	encode_header(w, refs, header);
	if (w->written != 0) {
		r = write_out(w);
		buf_append(&w->out, header, sizeof(header));
	} else {
		memcpy(w->out.data, header, sizeof(header));
	}
	return r == 0 && buf_failed(&w->out) ? -ENOMEM : r;
}

static int write_failed(int r, const char *path)
{
	if (r == -ENOMEM)
		return err_set(KV_ENOMEM,
			       "out of memory for the index of a segment");
	return r != 0 ? err_sys(-r, "cannot write '%s'", path) : 0;
}

static int filter_item(void *arg, const struct stored_item *item,
		       uint64_t offset)
{
	struct writer *w = arg;

	(void)offset;
	key_filter_add(w->filter, w->nlines, item->key, w->seg->seed);
	return 0;
}

/* The filter's size depends on the number of keys, so after several passes it
 * takes one more. */
static int fill_filter(struct writer *w, const char *path)
{
	struct walk walk;
	int r = write_failed(begin_filter(w, w->before + w->entries), path);

	walk_begin(&walk, w->seg, true);
	while (r == 0 && (r = walk_next(&walk)) == 1)
		r = walk_items(&walk, filter_item, w);
	return r;
}

/* `refs` has the first keys, and in the end the last. */
static int encode(struct writer *w, struct refs *refs, size_t memory,
		  const char *path)
{
	static const char header[INDEX_HEADER];
	int r = refs->more ? 0 : begin_filter(w, refs->count);

	buf_append(&w->out, header, sizeof(header));
	r = write_failed(r == 0 ? add_entries(w, refs) : r, path);
	while (r == 0 && refs->more) {
		struct slice last = ref_key(refs, &refs->list[refs->count - 1]);

		refs_release(refs);
		r = refs_collect_some(refs, w->seg, last, memory);
		if (r == 0)
			r = write_failed(add_entries(w, refs), path);
	}
	if (r == 0 && w->filter == NULL)
		r = fill_filter(w, path);
	return r == 0 ? write_failed(finish(w, refs), path) : r;
}

static int write_file(struct writer *w, struct fs *fs, const char *dir,
		      const char *path, struct refs *refs, size_t memory)
{
	int r = fs_replace_begin(fs, path, &w->file, NULL);

	if (r != 0)
		return write_failed(r, path);
	r = encode(w, refs, memory, path);
	if (r == 0)
		return write_failed(fs_replace_end(fs, dir, path, w->file,
						   w->out.data, w->out.len),
				    path);
	fs_replace_abort(fs, path, w->file);
	return r;
}

int segment_index_write(struct fs *fs, const char *dir,
			const struct segment *seg, size_t memory,
			uint64_t *records)
{
	struct writer w = {.seg = seg};
	struct refs refs;
	char *path;
	int r = refs_collect_some(&refs, seg, slice_of(NULL, 0), memory);

	if (r != 0)
		return r;
	*records = refs.records;
	path = segment_path(dir, seg->header.number, SEGMENT_INDEX);
	r = path != NULL ? write_file(&w, fs, dir, path, &refs, memory)
			 : write_failed(-ENOMEM, dir);
	refs_release(&refs);
	buf_release(&w.out);
	buf_release(&w.rows);
	free(w.filter);
	free(path);
	return r;
}
