/*
 * file.h - the column cache of one segment, in its SEGMENT_COLUMNS file.
 *
 * A row is an item of the segment that a search could find, live or not. For
 * each cached member, the file has the member's distinct JSON tokens in the
 * order of their keys (text/scalar.h), and for each row the code of its token.
 * kv-store(5) has the layout.
 *
 * No answer depends on the file. Blocks are verified when they are first used.
 * After damage the functions return harmless values and set `is_damaged`, so
 * the caller must check that before it uses a result. Any thread may read an
 * open file.
 */
#ifndef SEARCH_COLUMN_FILE_H
#define SEARCH_COLUMN_FILE_H

#include "base/bytes.h"
#include "search/text/traits.h"
#include "store/log_view.h"
#include "store/secondary.h"

/* The last byte is the version. Raise it when keys or traits change. */
#define COLUMN_MAGIC "kvcols\0\1"
constexpr size_t COLUMN_HEADER = 48;
constexpr size_t COLUMN_ENTRY = 40;
constexpr size_t COLUMN_BLOCK = 4096; /* has a checksum */
constexpr size_t COLUMNS_MAX = 128;

/* The file has the common prefix of the keys in each run of rows. */
constexpr uint32_t RUN_ROWS = 1024;
constexpr size_t RUN_BYTES = 64;
constexpr uint8_t RUN_HAS_DATABASE = 255; /* in place of the prefix's length */

enum column_code : uint32_t {
	CODE_UNREAD,	/* only the item has the member's values */
	CODE_SEVERAL,	/* the column's list has the row's tokens */
	CODE_NO_OBJECT, /* the value is no object, and lacks the member */
	CODE_LACKING,	/* the value is an object that lacks the member */
	CODE_ARRAY,
	CODE_OBJECT,
	CODE_SCALARS, /* the first of them */
};

/* Whether the code alone describes the member in its row. */
static inline bool code_is_plain(uint32_t code)
{
	return code > CODE_SEVERAL;
}

static inline unsigned code_width(uint32_t ncodes)
{
	return ((unsigned)(31 - __builtin_clz((ncodes - 1) | 1)) / 8) + 1;
}

/* Number i of an array of that width. It reads four bytes. */
static inline uint32_t get_packed(const char *array, uint32_t i, unsigned width)
{
	return get_le32(array + ((size_t)i * width)) &
	       UINT32_MAX >> (32 - (8 * width));
}

struct column {
	struct column_file *file;
	uint64_t path;
	uint32_t ncodes;
	uint32_t nlisted;    /* tokens of rows with CODE_SEVERAL */
	uint32_t nirregular; /* rows whose code is not plain */
	fact_set traits;     /* of all its scalars */
	unsigned width;
	uint64_t codes_at, list_at, ends_at, texts_at;
	uint64_t postings_at; /* its lists of rows by code; 0: it has none */
	const char *codes;    /* see column_load() */
};

struct column_file {
	struct file *file;
	const char *bytes;
	uint64_t size, nblocks, seed;
	_Atomic uint64_t *verified; /* a bit for each block */
	atomic_bool is_damaged;

	uint64_t end; /* it covers the segment's records up to this offset */
	uint32_t nrows;
	const char *runs;
	uint64_t places_at;
	const char *places; /* see column_file_load() */
	size_t ncolumns;
	struct column columns[] __attribute__((counted_by(ncolumns)));
};

/* nullptr: there is no usable file for the segment as that view has it. */
struct column_file *column_file_open(const struct secondary_home *home,
				     const struct view_segment *vs);
void column_file_close(struct column_file *f); /* nullptr is allowed */

/* nullptr: the member is not cached. */
struct column *column_find(struct column_file *f, uint64_t path);

/* The common prefix of the keys in that row's run. False: it is not known. */
static inline bool column_file_run(const struct column_file *f, uint32_t row,
				   struct slice *common)
{
	const char *run = f->runs + (row / RUN_ROWS * RUN_BYTES);

	*common = slice_of(run + 1, (uint8_t)*run);
	return common->len < RUN_BYTES;
}

/* False if no key of that row's run has the prefix. */
bool column_file_run_meets(const struct column_file *f, uint32_t row,
			   struct slice prefix);
/* The same for all rows. */
bool column_file_meets(const struct column_file *f, struct slice prefix);

/* Whether it has all those members, or no key with the prefix. */
bool column_file_serves(struct column_file *f, struct slice prefix,
			const uint64_t *paths, size_t n);

/* Verifies the places of those rows: four bytes for each, with its item's
 * offset divided by RECORD_ALIGN. */
[[nodiscard]] bool column_file_load(struct column_file *f, uint32_t from,
				    uint32_t to);

/* Starts reading the places of many rows, and their codes in those columns. */
void column_file_prefetch(struct column_file *f, struct column *const *columns,
			  size_t n, uint32_t from, uint32_t to);

/* Verifies the codes of those rows, for column_code(). */
[[nodiscard]] bool column_load(const struct column *c, uint32_t from,
			       uint32_t to);

static inline uint32_t column_code(const struct column *c, uint32_t row)
{
	const uint32_t code = get_packed(c->codes, row, c->width);

	return code < c->ncodes ? code : CODE_UNREAD;
}

/* The position in the list of the first token of that row, or of a later one.
 * The search starts at `from`, which must not be beyond it. */
uint32_t column_seek_row(const struct column *c, uint32_t from, uint32_t row);

/* False: the token at that position does not belong to the row. */
bool column_listed(const struct column *c, uint32_t at, uint32_t row,
		   uint32_t *code);

struct code_span {
	uint32_t from, to;
};

/* For a column with postings: returns how often rows have one of those codes,
 * and sets the bits of those rows unless `bits` is nullptr. It knows only
 * scalars and CODE_UNREAD. */
uint32_t column_mark_rows(const struct column *c, struct code_span codes,
			  uint64_t *bits);

/* The JSON text of a code from CODE_ARRAY on, as json_values.text. */
struct slice column_token(const struct column *c, uint32_t code);

/* The key of a scalar's code, in `room`, which the caller checks for failure.
 */
struct slice column_key(const struct column *c, uint32_t code,
			struct buf *room);
/* The first scalar's code whose key is not before that one; or c->ncodes. */
uint32_t column_seek(const struct column *c, struct slice key,
		     struct buf *room);

#endif
