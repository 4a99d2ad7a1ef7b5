/*
 * demand.h - a store opened with store_options.on_demand, whose key directory
 * holds only the keys that requests have named. See demand.c.
 */
#ifndef STORE_DEMAND_H
#define STORE_DEMAND_H

#include "segment/merge.h"
#include "store/write/write.h"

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
	bool has_expired_heads; /* it found collections that have expired */
};

/* Loads what the segments' indexes tell of into an empty key directory. */
MUST_CHECK int store_build_index(struct store *s);

static inline bool store_is_on_demand(const struct store *s)
{
	return s->demand != NULL;
}

MUST_CHECK int demand_begin(struct store *s);
MUST_CHECK int demand_all(struct store *s);
void demand_end(struct store *s);

/* expiry_floor.c: replaces the floor by tombstones, syncing in place. */
MUST_CHECK int expiry_floor_apply(struct store *s);

/* Empties the key directory, and merges the segments as they are now. */
MUST_CHECK int demand_restart(struct store *s);

/* The same if that is due, before a request that does not scan. */
MUST_CHECK int demand_prepare(struct store *s);

/* Brings in a key, or all if there have been many. Any store may be asked. */
MUST_CHECK int demand_get(struct store *s, struct slice key);

/* Whether deleting n keys would load too many. Then demand_only() replaces the
 * key directory by the keys of the changes. */
bool demand_prunes(const struct store *s, size_t n);
MUST_CHECK int demand_only(struct store *s, const struct change *changes,
			   size_t n);

/* A program that keeps writing needs compaction, and so all keys. */
static inline bool demand_has_written_much(const struct store *s)
{
	return s->stats.written_bytes > s->options.segment_max;
}

/* Brings in a range from its beginning, up to one live key more than its limit;
 * or all keys, if that would be too many. */
MUST_CHECK int demand_range(struct store *s, const struct range *range);

/* demand_scan.c: a cursor over a forward range that brings nothing in. Prepare
 * it once per request. */
bool demand_can_scan(const struct store *s, enum op op);
MUST_CHECK int demand_scan_prepare(struct store *s, bool reads_values);
void demand_scan_seek(struct store *s, struct txn_cursor *c,
		      const struct range *range, struct slice after);
void demand_scan_next(struct store *s, struct txn_cursor *c);
location demand_scan_here(const struct store *s);
MUST_CHECK int demand_scan_end(struct store *s);
/* store_append() of the tombstones of the range that was scanned last. */
MUST_CHECK int demand_scan_delete(struct store *s, const struct change *changes,
				  size_t n);

/* Brings in the generation's subkeys, unless it has done so before. */
MUST_CHECK int demand_generation(struct store *s, uint64_t generation);

/* Before that: a read-only store drops the subkeys that it has, if they are
 * many and do not include those of `keep`. No scan of subkeys may be open. */
void demand_trim_subkeys(struct store *s, uint64_t keep);

/* demand_collect.c: deletes the subkeys of the collections that this process
 * has removed, and syncs. */
MUST_CHECK int demand_collect(struct store *s);

/* The same for those that have expired, after logging their tombstones. */
MUST_CHECK int demand_expire_heads(struct store *s);

static inline bool demand_has_expired(const struct store *s,
				      const struct index_entry *e)
{
	return (e->flags & (ITEM_TTL | ITEM_TAG)) == ITEM_TTL &&
	       e->expires_ms <= store_expiry_clock(s);
}

/* Turns the entry of an expired string into a tombstone of the same version.
 * Compaction then frees the item without a write to the log, which a full disk
 * would refuse. */
void demand_expire_entry(const struct store *s, struct index_entry *e);

/* About how many bytes this process has turned into garbage. */
uint64_t demand_garbage(const struct store *s);

/*
 * Prepares for compaction: maps all segments and indexes, and sets their
 * accounts. If `exact`, one pass over all indexes counts what is live and has
 * not expired; otherwise everything counts as live. The key directory is left
 * empty.
 */
MUST_CHECK int demand_account(struct store *s, bool exact);

#endif
