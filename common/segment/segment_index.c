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
#include "fs/fs_discard.h"
#include "segment/codec.h"
#include "segment/key_filter.h"

#include <errno.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define WINDOW_BLOCKS 256u /* of readahead */
#define BACKWARD_BLOCKS 32u

struct segment_index {
	struct file *file;
	const char *base; /* NULL: only the header was read */
	size_t size;
	size_t count;
	size_t nblocks, nlines;
	uint64_t seed, end, version, records; /* of the segment */
	uint64_t last, last_sum;	      /* its last record */
	uint64_t rows_sum;
	uint64_t dictionaries, saved;
	unsigned format;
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
	size_t len = index_header_bytes(seg->format);
	char b[INDEX_HEADER_MAX];

	if (ix->size < len || file_pread(ix->file, b, len, 0) != (ssize_t)len ||
	    memcmp(b, INDEX_MAGIC, INDEX_FLAGS_AT) != 0 ||
	    get_le64(b + len - 8) !=
		    XXH3_64bits_withSeed(b, len - 8, seg->seed))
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
	ix->format = seg->format;
	if (seg->format >= FORMAT_4) {
		ix->dictionaries = get_le64(b + 96);
		ix->saved = get_le64(b + 104);
	}
	return get_le64(b + 8) == seg->header.number &&
	       (!segment_sealed(seg) || ix->end == seg->tail) &&
	       ix->end <= room && get_le64(b + 32) == ix->size &&
	       ix->version <= VERSION_MAX &&
	       ix->nblocks <= (ix->size - len) / INDEX_ROW &&
	       ix->nlines == key_filter_lines(ix->count) &&
	       ix->nlines <= (ix->size - len - INDEX_ROW * ix->nblocks) /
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
	ix->rows = ix->base + ix->size - INDEX_ROW * ix->nblocks;
	file_prefetch(ix->file, ix->rows, INDEX_ROW * ix->nblocks);
	return index_has_last_record(ix, seg) &&
			       ix->rows_sum == XXH3_64bits_withSeed(
						       ix->rows,
						       INDEX_ROW * ix->nblocks,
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

int segment_pin(const struct segment *seg)
{
	int r = file_pin(seg->file);

	return r == 0 && seg->index != NULL ? file_pin(seg->index->file) : r;
}

void segment_prepare_delete(const struct segment *seg)
{
	file_prepare_delete(seg->file, seg->mapped);
	if (seg->index != NULL)
		file_prepare_delete(seg->index->file, seg->index->size);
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

size_t segment_index_blocks(const struct segment_index *ix)
{
	return ix->nblocks;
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

uint64_t segment_index_dictionaries(const struct segment_index *ix)
{
	return ix->dictionaries;
}

uint64_t segment_index_saved(const struct segment_index *ix)
{
	return ix->saved;
}

/* ---- reading ---- */

/* Where a block begins; its head is inside the file. */
static const char *block_at(const struct segment_index *ix, size_t i)
{
	return ix->base + 8 * (uint64_t)get_le32(ix->rows + INDEX_ROW * i);
}

/* Reads one entry into c->last. False: the segment can have no such item. */
static bool take_entry(const struct segment_index *ix, struct index_coder *c,
		       struct slice *in)
{
	const struct index_entry *e = &c->last;

	return index_entry_take(c, in) &&
	       e->offset >= SEGMENT_RECORDS_AT + RECORD_HEADER &&
	       e->offset + e->size <= ix->end &&
	       e->size >= item_header_size(e->flags) + e->key.len &&
	       e->version <= ix->version;
}

/* The first key of a block that may be damaged; empty if it looks so. */
static struct slice first_key(const struct segment_index *ix, size_t i)
{
	const char *at = block_at(ix, i) + INDEX_BLOCK_HEAD;

	return index_entry_first_key(
		ix->format,
		slice_of(at, at < ix->rows ? (size_t)(ix->rows - at) : 0));
}

/* Whether what block i says can be true. */
static bool is_plausible(const struct segment_index *ix, size_t i,
			 struct slice entries, uint32_t n)
{
	struct index_coder c;

	index_coder_begin(&c, ix->format);
	for (uint32_t left = n; left != 0; left--)
		if (!take_entry(ix, &c, &entries))
			return false;
	return n != 0 && (i + 1 == ix->nblocks ||
			  slice_cmp(c.last.key, first_key(ix, i + 1)) < 0);
}

/* Verifies a block and puts the reader in front of its first entry. */
static bool enter(struct index_reader *r, size_t i)
{
	const struct segment_index *ix = r->ix;
	const char *at = block_at(ix, i);
	size_t len;

	if (at + INDEX_BLOCK_HEAD > ix->rows)
		return false;
	len = get_le32(at + 8);
	if (len > (size_t)(ix->rows - at) - INDEX_BLOCK_HEAD ||
	    get_le64(at) != XXH3_64bits_withSeed(at + 8,
						 INDEX_BLOCK_HEAD - 8 + len,
						 ix->seed))
		return false;
	if (!is_plausible(ix, i, slice_of(at + INDEX_BLOCK_HEAD, len),
			  get_le32(at + 12)))
		return false;
	r->block = i + 1;
	r->left = get_le32(at + 12);
	r->entries = slice_of(at + INDEX_BLOCK_HEAD, len);
	index_coder_begin(&r->coder, ix->format);
	return true;
}

void segment_index_read(struct index_reader *r, const struct segment_index *ix)
{
	r->ix = ix;
	r->block = r->begun = r->ahead = r->left = 0;
	r->window = WINDOW_BLOCKS;
	r->has_entry = false;
}

void segment_index_resume(struct index_reader *r,
			  const struct segment_index *ix, size_t block)
{
	segment_index_read(r, ix);
	if (block < ix->nblocks)
		r->block = r->begun = r->ahead = block;
}

bool segment_index_back(struct index_reader *r)
{
	if (r->begun == 0)
		return false;
	if (r->begun % BACKWARD_BLOCKS == 0) {
		const char *from = block_at(r->ix, r->begun - BACKWARD_BLOCKS);
		const char *to = block_at(r->ix, r->begun);

		if (from < to && to <= r->ix->rows)
			file_prefetch(r->ix->file, from, (size_t)(to - from));
	}
	segment_index_resume(r, r->ix, r->begun - 1);
	return true;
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

/* As segment_index_next(), but the entry stays in r->coder until has_entry is
 * cleared. */
static int peek(struct index_reader *r)
{
	if (r->has_entry)
		return 1;
	if (r->left == 0) {
		if (r->block == r->ix->nblocks)
			return 0;
		read_ahead(r);
		if (!enter(r, r->block))
			return index_damaged();
	}
	if (!take_entry(r->ix, &r->coder, &r->entries))
		return index_damaged();
	r->left--;
	r->has_entry = true;
	return 1;
}

int segment_index_next(struct index_reader *r, struct index_entry *e)
{
	int found = peek(r);

	if (found == 1)
		*e = r->coder.last;
	r->has_entry = false;
	return found;
}

/* peek() at the first entry that is not before the key. */
static int peek_from(struct index_reader *r, struct slice key)
{
	int found;

	while ((found = peek(r)) == 1 && slice_cmp(r->coder.last.key, key) < 0)
		r->has_entry = false;
	return found;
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

uint64_t segment_index_estimate(const struct segment_index *ix,
				struct slice from, struct slice to)
{
	size_t first, last;

	if (ix->nblocks == 0)
		return 0;
	first = find_block(ix, from) + 1;
	last = to.len != 0 ? find_block(ix, to) : ix->nblocks;
	return last > first ? (last - first) * (ix->count / ix->nblocks) : 0;
}

int segment_index_seek(struct index_reader *r, const struct segment_index *ix,
		       struct slice key)
{
	segment_index_read(r, ix);
	if (ix->nblocks == 0 || key.len == 0)
		return 0;
	r->begun = r->block = find_block(ix, key);
	/* Another block than the first begins with a key that is not behind
	 * this one. */
	if (peek(r) != 1 ||
	    (r->begun != 0 && slice_cmp(r->coder.last.key, key) > 0))
		return index_damaged();
	return peek_from(r, key) < 0 ? KV_EDAMAGED : 0;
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
	uint64_t at = ix->size - INDEX_ROW * ix->nblocks -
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
	int found = 0;

	if (!is_near(finger, key)) {
		if (!segment_index_may_have(ix, key))
			return 0;
		found = segment_index_seek(finger, ix, key);
	}
	if (found == 0)
		found = peek_from(finger, key);
	if (found < 0)
		finger->ix = NULL;
	if (found != 1 || !slice_eq(finger->coder.last.key, key))
		return found < 0 ? found : 0;
	*e = finger->coder.last;
	e->key = key;
	return 1;
}

int segment_index_find(const struct segment_index *ix, struct slice key,
		       struct index_entry *e)
{
	struct index_reader finger;

	finger.ix = NULL;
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
	uint64_t rows = ix->size - INDEX_ROW * ix->nblocks;
	char row[4];

	if (i == ix->nblocks) {
		*at = rows - KEY_FILTER_LINE * (uint64_t)ix->nlines;
		return true;
	}
	if (!read_at(ix, row, sizeof(row), rows + INDEX_ROW * i))
		return false;
	*at = 8 * (uint64_t)get_le32(row);
	return *at < rows;
}

/* The order of the key and the first one of block i: <0, 0, >0 into *order. */
static bool compare_first(const struct segment_index *ix, size_t i,
			  struct slice key, int *order)
{
	char room[INDEX_ENTRY_HEAD_MAX + KEY_MAX + 1];
	struct slice first;
	uint64_t offset;
	ssize_t n;

	if (!read_offset(ix, i, &offset))
		return false;
	/* Of a longer key no more is needed. */
	n = file_pread(ix->file, room, INDEX_ENTRY_HEAD_MAX + key.len + 1,
		       offset + INDEX_BLOCK_HEAD);
	first = index_entry_first_key(ix->format,
				      slice_of(room, n > 0 ? (size_t)n : 0));
	*order = slice_cmp(key, first);
	return first.len != 0;
}

/* Looks for the key in a block that was read. `first`, `last`: none is before
 * it, or behind it, in the file. */
static int find_in(const struct segment_index *ix, const char *block,
		   size_t size, bool first, bool last, struct slice key,
		   struct index_entry *e)
{
	struct slice entries =
		slice_of(block + INDEX_BLOCK_HEAD, size - INDEX_BLOCK_HEAD);
	struct index_coder c;
	size_t len = get_le32(block + 8);
	uint32_t n = get_le32(block + 12);

	if (len != size - INDEX_BLOCK_HEAD ||
	    get_le64(block) != XXH3_64bits_withSeed(block + 8,
						    INDEX_BLOCK_HEAD - 8 + len,
						    ix->seed))
		return KV_EDAMAGED;
	index_coder_begin(&c, ix->format);
	for (uint32_t i = 0; i < n; i++) {
		int order;

		if (!take_entry(ix, &c, &entries))
			return KV_EDAMAGED;
		order = slice_cmp(c.last.key, key);
		if (order == 0) {
			*e = c.last;
			e->key = key;
			return 1;
		}
		if (order > 0)
			return i != 0 || first ? 0 : KV_EDAMAGED;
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
	    !read_offset(ix, high, &to) || to < from + INDEX_BLOCK_HEAD ||
	    to - from > BLOCK_MAX)
		return KV_EDAMAGED;
	block = malloc(to - from);
	if (block != NULL && read_at(ix, block, to - from, from))
		r = find_in(ix, block, to - from, low == 0, high == ix->nblocks,
			    key, e);
	free(block);
	return r == 1 && !index_has_last_record(ix, seg) ? KV_EDAMAGED : r;
}
