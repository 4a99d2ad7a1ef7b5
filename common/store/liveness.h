/*
 * liveness.h - the state of the segments' liveness bitmaps (secondary.h).
 *
 * With a key directory, live/liveness.c builds them and store_account() keeps
 * them up to date. A store opened on demand reads them from a file instead
 * (live/live_file.c), and replays the log after them (live/live_replay.c).
 */
#ifndef STORE_LIVENESS_H
#define STORE_LIVENESS_H

#include "base/buf.h"

#include <stdint.h>

/* The part of a segment that its bitmap describes. */
struct live_extent {
	uint64_t number;
	uint64_t end;
	uint64_t last; /* offset of the last record before `end` */
	unsigned slot;
};

enum totals_state {
	TOTALS_UNKNOWN,
	TOTALS_OF_KEYS, /* the bytes are not known */
	TOTALS_EXACT,
};

/* Of the items that have a bit, and of the tombstones that are the newest items
 * of their keys. System keys count only as bytes. */
struct live_totals {
	enum totals_state state;
	uint64_t keys, ttls, live_bytes, tombstone_bytes;
};

/* Bitmaps that do not follow the accounts. */
struct live_snapshot {
	bool valid;
	bool saved;	    /* the file has them as they are */
	struct buf extents; /* of the segments that had records */
	/* The latest expiry time that had passed, or 0; and the earliest that
	 * had not, or UINT64_MAX. */
	uint64_t last_expiry_ms, next_expiry_ms;
	struct live_totals totals;
	uint64_t replayed; /* items read since the store was opened */
};

struct liveness {
	bool tracked;	    /* the accounts change bits */
	bool wanted;	    /* background work builds the bitmaps */
	bool learning;	    /* the keys from `cursor` on may lack their bits */
	bool learns_system; /* `cursor` is in the system keys, which come last
			     */
	/* An item that expires up to to_ms is dead. While `sweeping`, that may
	 * not hold yet for expiry entries from `cursor` up to sweep_ms. */
	bool sweeping;
	uint64_t to_ms, sweep_ms;
	struct buf cursor;
	uint64_t changes; /* of the bits */

	struct live_snapshot snapshot;
	/* See liveness_narrow(): only the items at these locations have bits.
	 */
	bool is_narrow;
	struct buf narrowed;

	/* Searches wait for this sequence number to be durable, and have seen
	 * that happen `rounds` times; see views_lag(). */
	uint64_t awaited;
	unsigned rounds;
	struct buf orphans; /* deleted segments that a view was last to hold */
};

struct store;

/* Frees the bitmaps. */
void liveness_forget(struct store *s);

#endif
