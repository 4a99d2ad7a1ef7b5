/*
 * delays.h - when the delayed jobs of a store are due, for dumps and archives.
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef CLI_DELAYS_H
#define CLI_DELAYS_H

#include "base/arena.h"
#include "base/buf.h"
#include "proto/json/json_range.h"

#include "kv.h"

struct delay {
	struct slice key;
	uint64_t due_ms;  /* by the store's clock */
	uint64_t version; /* of the job, in an archive; otherwise 0 */
};

/* Starts with zeros. */
struct delays {
	/* The caller's: jobs that have been tried are listed too, as never due.
	 */
	bool has_attempts;
	struct buf list; /* of struct delay, in key order */
	struct arena keys;
};

/* Copies it. Keys must be added in ascending order. */
int delays_add(struct delays *d, struct delay delay);

/* Adds those that the store has in the range. */
int delays_read(struct delays *d, kv *db, const struct key_range *range);

/* 0: that version of the key is not delayed. */
uint64_t delays_find(const struct delays *d, struct slice key,
		     uint64_t version);

static inline const struct delay *delays_list(const struct delays *d, size_t *n)
{
	*n = d->list.len / sizeof(struct delay);
	return (const void *)d->list.data;
}

void delays_release(struct delays *d);

#endif
