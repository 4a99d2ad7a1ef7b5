/*
 * demand.h - a store that loads its keys lazily (role.h): its key directory
 * holds only the keys that requests have named. See demand.c.
 */
#ifndef STORE_DEMAND_H
#define STORE_DEMAND_H

#include "segment/merge.h"
#include "store/write/write.h"

/* So many keys are loaded one by one, however small the store is. */
#define DEMAND_KEYS_MAX 1000u

/* Deleting keys never loads more than this, so that a store whose keys do
 * not fit in memory can be pruned. */
#define DEMAND_LOAD_MAX 100000u

/* The statistics of the keys that are not loaded. */
struct census {
	struct buf next; /* the keys before it were counted */
	bool is_done;
	uint64_t clock_ms;
	uint64_t keys, ttls, live_bytes, tombstone_bytes;
};

struct demand {
	struct segment **segs; /* those that there were when the merge began */
	struct merge merge;
	uint64_t version;      /* of the store then */
	uint64_t entries;      /* in their indexes */
	struct stream *stream; /* where the last scan ended, or NULL */
	bool interrupted;      /* the merge has moved since */
	struct index *ranges;  /* the bounds of the loaded ones */
	struct census census;
	uint64_t named; /* keys of all requests so far */
	/* Of the current request: */
	bool has_range;	 /* what it scans is loaded */
	bool overwrites; /* the keys that it sets need no lookup */
	bool cannot_load_all;
	/* Bytes of items that were brought in, and of records that were written
	 * before that; garbage that was made before the merge began. */
	uint64_t learned, written, garbage;
	bool stale;	   /* the next request has to call demand_restart() */
	bool has_unlogged; /* demand_account() found keys for
			      demand_log_expired() */
};

/* Loads what the segments' indexes tell of into an empty key directory. */
[[nodiscard]] int store_build_index(struct store *s);
/* The same for one entry; `in_order` is for that function. */
[[nodiscard]] int store_learn(struct store *s, struct segment *seg,
			      const struct index_entry *e, bool in_order);

[[nodiscard]] int demand_begin(struct store *s);
/* Each demand_..._step() does a bounded part of its work: 1 if more is left. */
[[nodiscard]] int demand_all_step(struct store *s);
[[nodiscard]] int demand_all(struct store *s);
/* Whether a server needs all keys, to compact or to repair. */
bool demand_needs_all(const struct store *s);
void demand_end(struct store *s);

/* expiry_floor.c: replaces the floor by tombstones, syncing in place. */
[[nodiscard]] int expiry_floor_apply(struct store *s);

/* Empties the key directory, and merges the segments as they are now. */
[[nodiscard]] int demand_restart(struct store *s);

/* The same if that is due, before a request that does not scan. */
[[nodiscard]] int demand_prepare(struct store *s);

/* Moves the merge to the start of the range, in its direction. A forward range
 * begins at `after`, a reverse one before it, unless that is empty. */
[[nodiscard]] int demand_seek(struct store *s, const struct range *range,
			      struct slice after);

/* The entries of the segments' indexes, which is at least the number of keys.
 */
static inline uint64_t demand_entries(const struct store *s)
{
	return s->demand->entries;
}

/* A program that keeps writing needs compaction, and so all keys. */
static inline bool demand_has_written_much(const struct store *s)
{
	return s->stats.written_bytes > s->options.segment_max;
}

/* demand_keys.c: these load keys, also within a transaction. Any store may be
 * asked. They ignore the range's limit. */
[[nodiscard]] int demand_key(struct store *s, struct slice key);
[[nodiscard]] int demand_range(struct store *s, const struct range *range);
[[nodiscard]] int demand_range_step(struct store *s, const struct range *range);
/* The same step. After a 1, the range is loaded up to `next`, which was empty.
 */
[[nodiscard]] int demand_range_until(struct store *s, const struct range *range,
				     struct buf *next);

/* Loads them in one pass, and about 1% of the others. */
[[nodiscard]] int demand_listed(struct store *s, const struct change *list,
				size_t n);
/* Loads one live key more than the range's limit. 1: that takes too long. */
[[nodiscard]] int demand_first_keys(struct store *s, const struct range *range);
/* Loads the keys with a TTL. `next` is the caller's, and empty at first. */
[[nodiscard]] int demand_expiring_step(struct store *s, struct slice prefix,
				       struct buf *next);
[[nodiscard]] int demand_census_step(struct store *s);
void census_reset(struct census *c);

/* demand_plan.c, in this order: loads what can take long; says whether the keys
 * that the request names are to be looked up; loads the range of a cursor; and
 * loads the keys that a commit replaces. */
[[nodiscard]] int demand_plan_step(struct store *s, const struct request *req);
[[nodiscard]] int demand_plan_keys(struct store *s, const struct request *req,
				   bool *looks_up);
[[nodiscard]] int demand_scanned(struct store *s, const struct range *range,
				 bool of_system);
[[nodiscard]] int demand_written(struct store *s, const struct write_set *w);

/* demand_scan.c: a cursor over a range that brings nothing in. Prepare
 * it once per request. */
bool demand_can_scan(const struct store *s, enum op op);
[[nodiscard]] int demand_scan_prepare(struct store *s, bool reads_values);
void demand_scan_seek(struct store *s, struct txn_cursor *c,
		      const struct range *range, struct slice after);
void demand_scan_next(struct store *s, struct txn_cursor *c);
location demand_scan_here(const struct store *s);
/* What the index has of that item. False: the scan wants more than that. */
bool demand_scan_key(struct store *s, struct item *item);
[[nodiscard]] int demand_scan_end(struct store *s);
/* 1 if a key with that prefix passes the test, even a system key or one that
 * has expired; 0, or an error. */
[[nodiscard]] int demand_scan_finds(struct store *s, struct slice prefix,
				    bool (*is_wanted)(struct slice key));
/* store_append() of the tombstones of the range that was scanned last. */
[[nodiscard]] int demand_scan_delete(struct store *s,
				     const struct change *changes, size_t n);

/* Brings in the generation's subkeys, unless it has done so before. */
[[nodiscard]] int demand_generation(struct store *s, uint64_t generation);

/* Before that: a read-only store drops the subkeys that it has, if they are
 * many and do not include those of `keep`. No scan of subkeys may be open. */
void demand_trim_subkeys(struct store *s, uint64_t keep);

/* demand_collect.c: deletes the subkeys of the collections that this process
 * has removed, and syncs. */
[[nodiscard]] int demand_collect(struct store *s);

/* Logs the tombstones of expired keys that need one, and then collects. */
[[nodiscard]] int demand_log_expired(struct store *s);

static inline bool demand_has_expired(const struct store *s,
				      const struct index_entry *e)
{
	return (e->flags & (ITEM_TTL | ITEM_TAG)) == ITEM_TTL &&
	       e->expires_ms <= store_expiry_clock(s);
}

/* A collection has subkeys to delete. */
static inline bool demand_must_log(const struct store *s,
				   const struct index_entry *e)
{
	return demand_has_expired(s, e) && (e->flags & ITEM_TYPED);
}

/* Turns the entry of any other expired key into a tombstone of the same
 * version. Compaction then frees the item without a write to the log. */
void demand_expire_entry(struct store *s, struct index_entry *e);

/* About how many bytes this process has turned into garbage. */
uint64_t demand_garbage(const struct store *s);

/*
 * Prepares for compaction: maps all segments and indexes, and sets their
 * accounts. If `exact`, one pass over all indexes counts what is live and has
 * not expired; otherwise everything counts as live. The key directory is left
 * empty.
 */
[[nodiscard]] int demand_account(struct store *s, bool exact);

#endif
