/*
 * merge.h - all items of some segments in the order of their keys, of each key
 * the newest: how opening learns what is live.
 *
 * Each segment contributes one sorted run, read from its index, or sorted here
 * if it has none that is sound. A heap over the runs' heads yields the keys.
 * Items that a prefix tombstone deletes are left out.
 */
#ifndef STORE_MERGE_H
#define STORE_MERGE_H

#include "segment/prefix_tombstone.h"
#include "segment/refs.h"
#include "segment/segment_index.h"

struct run;

struct merge {
	struct run *runs;
	size_t nruns;
	struct run **heap;
	size_t nheap;
	struct prefix_set prefixes; /* loaded when first needed */
	bool prefixes_known;
	bool reverse;
	bool mapped;	    /* all runs are, since merge_seek() */
	struct buf missing; /* the last key that merge_find() did not find */
	char key[INDEX_SHARED_MAX];
};

/* The ends of the segments must be known, and they may grow only after
 * merge_seek(). Reads those without an index record by record: 0, KV_EDAMAGED
 * or KV_ENOMEM. In any case merge_end() is due, which also lets go of indexes
 * that were found to be damaged. */
[[nodiscard]] int merge_begin(struct merge *m, struct segment **segs, size_t n);
void merge_end(struct merge *m);

/* The highest version in the segments, as far as they have been read. */
uint64_t merge_newest(const struct merge *m);

/* The newest item of that key, as merge_next() would have it: 1; 0 if there is
 * none; KV_E... It does not look into segments that cannot have it. */
[[nodiscard]] int merge_find(struct merge *m, struct slice key,
			     struct segment **seg, struct index_entry *e);

/* Whether that entry of the segment's index is the item that merge_find() would
 * return for its key: 1, 0 or KV_E... */
int merge_is_newest(struct merge *m, struct segment *seg,
		    const struct index_entry *e);

/* Goes to the first key that is not before this one; any number of times. */
[[nodiscard]] int merge_seek(struct merge *m, struct slice key);

/* Goes to the last key before this one (empty: the last of all), from where
 * merge_next() goes backwards. */
[[nodiscard]] int merge_seek_before(struct merge *m, struct slice key);

/* The newest item of the next key, tombstones and the expired too: 1; 0 at the
 * end; KV_E... The key's bytes live until the next call. */
[[nodiscard]] int merge_next(struct merge *m, struct segment **seg,
			     struct index_entry *e);

#endif
