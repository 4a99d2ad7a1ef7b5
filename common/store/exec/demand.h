/*
 * demand.h - a store opened with store_options.on_demand, whose key directory
 * holds only the keys that requests have named. See demand.c.
 */
#ifndef STORE_DEMAND_H
#define STORE_DEMAND_H

#include "segment/merge.h"
#include "store/exec/exec.h"

struct demand {
	struct segment **segs; /* those that there were when the merge began */
	struct merge merge;
	uint64_t version; /* of the store then */
	uint64_t entries; /* in their indexes */
	struct stream
		*stream; /* stream.c: where the last scan ended, or NULL */
	/* Keys that were brought in, there or not: length (8), key. So few that
	 * looking at all is less than to make an index. */
	struct buf known;
	size_t nknown;
	struct index *generations; /* that were brought in, by owner key */
	/* Bytes of items that were brought in, and of records that were written
	 * before that; garbage that was made before the merge began. */
	uint64_t learned, written, garbage;
	bool stale;	 /* the next request has to call demand_restart() */
	bool compacting; /* the accounts are those of demand_account() */
};

/* Empties the key directory, and merges the segments as they are now. */
MUST_CHECK int demand_restart(struct store *s);

/* Brings in the generation's subkeys, unless it has done so before. */
MUST_CHECK int demand_generation(struct store *s, uint64_t generation);

/* Before that: a read-only store drops the subkeys that it has, if they are
 * many and do not include those of `keep`. No scan of subkeys may be open. */
void demand_trim_subkeys(struct store *s, uint64_t keep);

/* demand_collect.c: deletes the subkeys of the collections that this process
 * has removed, and syncs. */
MUST_CHECK int demand_collect(struct store *s);

/* About how many bytes this process has turned into garbage. */
uint64_t demand_garbage(const struct store *s);

/*
 * Prepares for compaction: maps all segments and indexes, and sets their
 * accounts. If `exact`, one pass over all indexes counts what is live;
 * otherwise everything counts as live. The key directory is left empty.
 */
MUST_CHECK int demand_account(struct store *s, bool exact);

/* stream.c: runs a scan, count or prefix delete on the segments' indexes, in
 * bounded memory. False: it is not such a request, and nothing was done. */
bool stream_execute(struct store *s, const struct request *req,
		    struct reply *reply);

/* The merge is about to be used for something else. NULL is allowed. */
void stream_interrupt(struct stream *st);

/* The first key that a forward range can have; whether a key is after it. */
static inline struct slice demand_range_start(const struct range *range)
{
	return slice_cmp(range->prefix, range->from) > 0 ? range->prefix
							 : range->from;
}

static inline bool demand_range_ends(const struct range *range,
				     struct slice key)
{
	return (range->prefix.len != 0 &&
		!slice_has_prefix(key, range->prefix) &&
		slice_cmp(key, range->prefix) > 0) ||
	       (range->to.len != 0 && slice_cmp(key, range->to) >= 0);
}

#endif
