/*
 * draft.h - one member's column while a cache is being built.
 */
#ifndef SEARCH_COLUMN_DRAFT_H
#define SEARCH_COLUMN_DRAFT_H

#include "base/algo/hash_index.h"
#include "search/column/file.h"

/* Starts as zeros, except for the first two. Lack of memory sticks in its
 * buffers, and column_draft_write() reports it. */
struct column_draft {
	uint64_t path;
	bool is_kept; /* however many values it has */
	bool is_dropped;
	struct buf codes; /* four bytes for each row so far */
	struct buf list;  /* a row and a code, for rows with CODE_SEVERAL */
	struct buf texts; /* of the distinct scalars, as they were first met */
	struct buf ends;  /* of those texts */
	struct hash_index index;
};

void column_draft_release(struct column_draft *d);

static inline uint32_t column_draft_rows(const struct column_draft *d)
{
	return (uint32_t)(d->codes.len / sizeof(uint32_t));
}

static inline uint32_t column_draft_scalars(const struct column_draft *d)
{
	return (uint32_t)(d->ends.len / sizeof(uint32_t));
}

/* Adds a row that has no token. */
static inline void column_draft_skip(struct column_draft *d, uint32_t code)
{
	buf_append(&d->codes, &code, sizeof(code));
}

/* Adds a token to a row, which is the last or the next one. */
void column_draft_add(struct column_draft *d, uint32_t row, struct slice token);

/* Appends the column to the file's bytes, and fills in its entry at that
 * offset. False: out of memory. */
[[nodiscard]] bool column_draft_write(const struct column_draft *d,
				      struct buf *file, size_t entry);

#endif
