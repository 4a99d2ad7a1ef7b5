/*
 * bulk.h - stores a stream of records, all at once or so many at a time.
 */
#ifndef CLIENT_BULK_H
#define CLIENT_BULK_H

#include "cli/load/reader.h"
#include "cli/prefix.h"
#include "kv.h"

struct out;

struct bulk_options {
	struct reader_options input;
	uint64_t chunk;	     /* records in one atomic write; 0: all of them */
	uint64_t ttl_ms;     /* for records that bring none; 0: for ever */
	const char *replace; /* prefix of what they replace; NULL: nothing */
	bool force;	     /* a dump for `replace` may be empty */
	bool any_suffix;     /* see cli/prefix.h */
	bool debug_unreliable;
	bool per_tag;	 /* see request.per_tag */
	bool fenced;	 /* see client_fence() */
	bool check_only; /* the records are read to their end, not stored */
	/* Nor are they with this: it gets the differences from the store. */
	struct out *dry_run;
	int progress_fd; /* it is shown there if that is a terminal; -1 */
};

/* Only if `replace` is not NULL. */
static inline struct prefix_choice bulk_prefix(const struct bulk_options *o)
{
	return (struct prefix_choice){slice_str(o->replace),
				      .any_suffix = o->any_suffix};
}

/*
 * Reads records from `file` (NULL or "-": standard input) to its end and
 * stores them. The store is opened only when the first write is complete, so
 * that a pipeline may read from the store that it writes to.
 *
 * Each write is atomic: when a record is bad, nothing of the write that it
 * belongs to is stored, and with a chunk err_text() tells how many records of
 * earlier ones are. 0 or a code; KV_ECONDITION: that of a record is not met.
 *
 * With a chunk, a large collection is divided among several writes.
 *
 * A dump is known by its first line, whatever the format. It is checked to its
 * end before any of it is stored, and then stored in several writes, since it
 * may be larger than one can be. Its token floor is stored first. With
 * `replace`, see replacement.h.
 *
 * The keys of a Redis are stored in several writes as they are read.
 *
 * Keys that the store already has are not written again if the input is a
 * document (reader_is_document()), or with `replace`.
 *
 * A change stream is replayed as it arrives: see replay.h.
 *
 * *count is the number of records that were stored or checked, or that of the
 * differences.
 */
int bulk_load(const struct kv_options *where, const char *file,
	      const struct bulk_options *options, uint64_t *count);

#endif
