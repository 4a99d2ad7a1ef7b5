/*
 * demand.h - a store opened with store_options.on_demand, whose key directory
 * holds only the keys that requests have named. See demand.c.
 */
#ifndef STORE_DEMAND_H
#define STORE_DEMAND_H

#include "segment/merge.h"
#include "store/access/access.h"

/* From so many keys on it is cheaper to read all. */
#define DEMAND_KEYS_MAX 1000u

/* But deleting keys never loads more than this, so that a store whose keys do
 * not fit in memory can be pruned. */
#define DEMAND_LOAD_MAX 100000u

struct demand {
	struct segment **segs; /* those that there were when the merge began */
	struct merge merge;
	uint64_t version;      /* of the store then */
	uint64_t entries;      /* in their indexes */
	struct stream *stream; /* where the last scan ended, or NULL */
	bool interrupted;      /* the merge has moved since */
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

/* Brings in a key: as one of several of a request, or by itself. */
MUST_CHECK int demand_key(struct store *s, struct slice key);
MUST_CHECK int demand_get(struct store *s, struct slice key);

/* Replaces the key directory by the keys of the changes. */
MUST_CHECK int demand_only(struct store *s, const struct change *changes,
			   size_t n);

/* Brings in a range from its beginning, up to one live key more than its limit.
 * Sets *all if that would be too many. */
MUST_CHECK int demand_range(struct store *s, const struct range *range,
			    bool *all);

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
