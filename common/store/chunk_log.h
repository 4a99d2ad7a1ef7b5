/*
 * chunk_log.h - rebuilds the value that a chunked string (txn/chunks.h) had at
 * a record of the log, after later writes have replaced or deleted its chunks.
 *
 * A chunk log is one subscriber's index of the newest item of every chunk, from
 * the start of the history up to that record. It is built in steps when first
 * needed, and only moves forward.
 */
#ifndef STORE_CHUNK_LOG_H
#define STORE_CHUNK_LOG_H

#include "store/store.h"

struct segment;

/* Zeros: nothing has been read. */
struct chunk_log {
	struct index *places;  /* key -> segment number and offset */
	uint64_t first;	       /* it covers the segments from this number on */
	uint64_t built;	       /* it is rebuilt when this segment has gone */
	uint64_t number, at;   /* of the next record */
	uint64_t item, digest; /* within that record; 0: not begun */
	uint64_t version;      /* of the last record */
};

void chunk_log_release(struct chunk_log *c);

/* Reads on through the record at that offset. 1: call again, since a step's
 * work is done. KV_ENOTFOUND: damage or lack of memory prevents it. */
[[nodiscard]] int chunk_log_advance(struct chunk_log *c, struct store *s,
				    const struct segment *to, uint64_t offset);

/* The value for a head in that record, into an empty buffer. KV_ENOTFOUND:
 * compaction may have removed a chunk. KV_EDAMAGED, KV_ENOMEM. */
[[nodiscard]] int chunk_log_value(const struct chunk_log *c, struct store *s,
				  struct slice head, struct buf *out);

#endif
