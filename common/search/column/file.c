/*
 * file.c - see file.h.
 */
#include "search/column/file.h"

#include "base/algo/json_grammar.h"
#include "search/index/part.h"

#include <assert.h>
#include <stdlib.h>

/* Verifying more bytes than this is worth one large read. */
constexpr uint64_t PREFETCH_MIN = 4 * COLUMN_BLOCK;

static inline bool is_verified(const struct column_file *f, uint64_t block)
{
	return atomic_load_explicit(&f->verified[block / 64],
				    memory_order_relaxed) >>
		       block % 64 &
	       1;
}

static bool verify_blocks(struct column_file *f, uint64_t at, uint64_t size)
{
	const char *sums = f->bytes + (f->nblocks * COLUMN_BLOCK);

	if (size > PREFETCH_MIN)
		file_prefetch(f->file, f->bytes + at, size);
	for (uint64_t i = at / COLUMN_BLOCK; i * COLUMN_BLOCK < at + size;
	     i++) {
		if (is_verified(f, i))
			continue;
		if (part_block_checksum(f->bytes + (i * COLUMN_BLOCK),
					COLUMN_BLOCK, f->seed,
					i) != get_le32(sums + (4 * i)))
			return false;
		f->verified[i / 64] |= UINT64_C(1) << i % 64;
	}
	return true;
}

/* Returns those bytes once they are verified, or nullptr. */
static inline const char *need(struct column_file *f, uint64_t at,
			       uint64_t size)
{
	const uint64_t block = at / COLUMN_BLOCK;

	if (block < f->nblocks && at + size <= f->nblocks * COLUMN_BLOCK &&
	    (((at % COLUMN_BLOCK) + size <= COLUMN_BLOCK &&
	      is_verified(f, block)) ||
	     verify_blocks(f, at, size)))
		return f->bytes + at;
	f->is_damaged = true;
	return nullptr;
}

/* A number of the file; UINT32_MAX if it is damaged. */
static inline uint32_t number_at(struct column_file *f, uint64_t at)
{
	const char *bytes = need(f, at, 4);

	return bytes != nullptr ? get_le32(bytes) : UINT32_MAX;
}

/* ---- opening ---- */

/* A record names the run that wrote it, so the last one identifies all before
 * it. */
static bool describes(const char *header, const struct view_segment *vs)
{
	const uint64_t end = get_le64(header + 8), last = get_le64(header + 16);

	return memcmp(header, COLUMN_MAGIC, 8) == 0 && end <= vs->durable &&
	       last >= SEGMENT_RECORDS_AT && last < end &&
	       end - last >= RECORD_HEADER &&
	       get_le64(vs->base + last) == get_le64(header + 24);
}

static bool read_column(struct column_file *f, const char *entry,
			struct column *c)
{
	*c = (struct column){
		.file = f,
		.path = get_le64(entry),
		.codes_at = get_le64(entry + 8),
		.postings_at = get_le64(entry + 32),
		.ncodes = get_le32(entry + 16),
		.nlisted = get_le32(entry + 20),
		.nirregular = get_le32(entry + 24),
		.traits = get_le32(entry + 28) & SHOWS_ANYTHING,
	};
	c->width = code_width(c->ncodes);
	c->list_at = c->codes_at + ((uint64_t)f->nrows * c->width);
	c->ends_at = c->list_at + (8ULL * c->nlisted);
	c->texts_at = c->ends_at + (4ULL * (c->ncodes - CODE_SCALARS + 1));
	if (c->ncodes < CODE_SCALARS || c->codes_at >= f->size ||
	    c->texts_at >= f->size || c->postings_at >= f->size)
		return false;
	c->codes = f->bytes + c->codes_at;
	return true;
}

static bool read_tables(struct column_file *f, const struct view_segment *vs)
{
	const uint64_t runs_at = COLUMN_HEADER + (COLUMN_ENTRY * f->ncolumns);
	const char *header = need(f, 0, runs_at);

	if (header == nullptr || !describes(header, vs) ||
	    get_le64(header + 40) != f->ncolumns ||
	    get_le64(header + 32) > vs->durable / live_span(vs->format))
		return false;
	f->end = get_le64(header + 8);
	f->nrows = (uint32_t)get_le64(header + 32);
	f->places_at =
		runs_at + (RUN_BYTES * ((f->nrows + RUN_ROWS - 1) / RUN_ROWS));
	for (size_t i = 0; i < f->ncolumns; i++)
		if (!read_column(f, header + COLUMN_HEADER + (COLUMN_ENTRY * i),
				 &f->columns[i]))
			return false;
	f->runs = need(f, runs_at, f->places_at - runs_at);
	if (f->runs == nullptr)
		return false;
	f->places = f->bytes + f->places_at;
	return true;
}

/* Takes over the file. */
static struct column_file *map_file(struct file *file, uint64_t seed)
{
	struct column_file *f = nullptr;
	char header[COLUMN_HEADER];
	const void *base;
	uint64_t size;

	if (file_size(file, &size) == 0 && size % (COLUMN_BLOCK + 4) == 0 &&
	    file_pread(file, header, sizeof(header), 0) ==
		    (ssize_t)sizeof(header) &&
	    get_le64(header + 40) <= COLUMNS_MAX)
		f = calloc(1, sizeof(*f) + (get_le64(header + 40) *
					    sizeof(struct column)));
	if (f == nullptr) {
		file_close(file);
		return nullptr;
	}
	f->file = file;
	f->size = size;
	f->seed = seed;
	f->nblocks = size / (COLUMN_BLOCK + 4);
	f->ncolumns = get_le64(header + 40);
	f->verified = calloc((f->nblocks / 64) + 1, sizeof(*f->verified));
	if (f->verified != nullptr && file_map(file, size, &base) == 0)
		f->bytes = base;
	return f;
}

struct column_file *column_file_open(const struct secondary_home *home,
				     const struct view_segment *vs)
{
	char *path = segment_path(home->dir, vs->number, SEGMENT_COLUMNS);
	struct column_file *f = nullptr;
	struct file *file;

	if (path != nullptr && fs_open(home->fs, path, FS_READ, &file) == 0)
		f = map_file(file, vs->seg->seed);
	if (f != nullptr && f->bytes != nullptr && read_tables(f, vs)) {
		file_unpin(f->file, path);
	} else {
		column_file_close(f);
		f = nullptr;
	}
	free(path);
	return f;
}

void column_file_close(struct column_file *f)
{
	if (f == nullptr)
		return;
	if (f->bytes != nullptr)
		file_unmap(f->file, f->bytes, f->size);
	file_close(f->file);
	free(f->verified);
	free(f);
}

/* ---- reading ---- */

struct column *column_find(struct column_file *f, uint64_t path)
{
	for (size_t i = 0; i < f->ncolumns; i++)
		if (f->columns[i].path == path)
			return &f->columns[i];
	return nullptr;
}

bool column_file_run_meets(const struct column_file *f, uint32_t row,
			   struct slice prefix)
{
	struct slice common;

	return !column_file_run(f, row, &common) ||
	       slice_has_prefix(common, prefix) ||
	       slice_has_prefix(prefix, common);
}

bool column_file_meets(const struct column_file *f, struct slice prefix)
{
	for (uint32_t row = 0; row < f->nrows; row += RUN_ROWS)
		if (column_file_run_meets(f, row, prefix))
			return true;
	return false;
}

bool column_file_serves(struct column_file *f, struct slice prefix,
			const uint64_t *paths, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (column_find(f, paths[i]) == nullptr)
			return !column_file_meets(f, prefix);
	return true;
}

bool column_file_load(struct column_file *f, uint32_t from, uint32_t to)
{
	return need(f, f->places_at + (4ULL * from), 4ULL * (to - from)) !=
	       nullptr;
}

static void prefetch(struct column_file *f, uint64_t at, uint64_t size)
{
	if (at + size <= f->size)
		file_prefetch(f->file, f->bytes + at, size);
}

void column_file_prefetch(struct column_file *f, struct column *const *columns,
			  size_t n, uint32_t from, uint32_t to)
{
	prefetch(f, f->places_at + (4ULL * from), 4ULL * (to - from));
	for (size_t i = 0; i < n; i++) {
		const struct column *c = columns[i];

		prefetch(f, c->codes_at + ((uint64_t)from * c->width),
			 (uint64_t)(to - from) * c->width);
		prefetch(f, c->list_at,
			 c->texts_at + number_at(f, c->texts_at - 4) -
				 c->list_at);
	}
}

/* column_code() reads four bytes, whatever the width. */
bool column_load(const struct column *c, uint32_t from, uint32_t to)
{
	return need(c->file, c->codes_at + ((uint64_t)from * c->width),
		    ((uint64_t)(to - from) * c->width) + 3) != nullptr;
}

static inline uint32_t listed_row(const struct column *c, uint64_t at)
{
	return at < c->nlisted ? number_at(c->file, c->list_at + (8 * at))
			       : UINT32_MAX;
}

uint32_t column_seek_row(const struct column *c, uint32_t from, uint32_t row)
{
	uint64_t step = 1;

	/* The step doubles until it overshoots, and then starts again. */
	while (listed_row(c, from) < row) {
		const bool is_short = listed_row(c, from + step) < row;

		from += is_short ? (uint32_t)step : 1;
		step = is_short ? 2 * step : 1;
	}
	return from;
}

bool column_listed(const struct column *c, uint32_t at, uint32_t row,
		   uint32_t *code)
{
	if (listed_row(c, at) != row)
		return false;
	*code = number_at(c->file, c->list_at + (8ULL * at) + 4);
	if (*code >= CODE_ARRAY && *code < c->ncodes)
		return true;
	c->file->is_damaged = true;
	return false;
}

uint32_t column_mark_rows(const struct column *c, struct code_span codes,
			  uint64_t *bits)
{
	struct column_file *f = c->file;
	const unsigned width = code_width(f->nrows);
	const uint32_t first =
		number_at(f, c->postings_at + (4ULL * codes.from));
	const uint32_t n =
		number_at(f, c->postings_at + (4ULL * codes.to)) - first;
	const char *rows =
		bits != nullptr && n != 0
			? need(f,
			       c->postings_at + (4 * (c->ncodes + 1ULL)) +
				       ((uint64_t)first * width),
			       ((uint64_t)n * width) + 3)
			: nullptr;

	for (uint32_t i = 0; rows != nullptr && i < n; i++) {
		const uint32_t row = get_packed(rows, i, width);

		if (row < f->nrows)
			bits[row / 64] |= UINT64_C(1) << row % 64;
	}
	return n;
}

struct slice column_token(const struct column *c, uint32_t code)
{
	const char *ends, *text = nullptr;
	uint32_t len = 0;

	assert(code >= CODE_ARRAY && code < c->ncodes);
	if (code < CODE_SCALARS)
		return slice_str(code == CODE_ARRAY ? "[" : "{");
	ends = need(c->file, c->ends_at + (4ULL * (code - CODE_SCALARS)), 8);
	if (ends != nullptr) {
		len = get_le32(ends + 4) - get_le32(ends);
		text = need(c->file, c->texts_at + get_le32(ends), len);
	}
	if (text != nullptr && len != 0 &&
	    (*text == '"' ? json_skip_string(text, text + len, nullptr)
			  : json_skip_literal(text, text + len, nullptr)) ==
		    text + len)
		return slice_of(text, len);
	c->file->is_damaged = true;
	return slice_str("null");
}

struct slice column_key(const struct column *c, uint32_t code, struct buf *room)
{
	room->len = 0;
	scalar_of_json(room, column_token(c, code));
	return buf_slice(room);
}

uint32_t column_seek(const struct column *c, struct slice key, struct buf *room)
{
	uint32_t from = CODE_SCALARS, to = c->ncodes;

	while (from < to) {
		const uint32_t middle = from + ((to - from) / 2);

		if (slice_cmp(column_key(c, middle, room), key) < 0)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}
