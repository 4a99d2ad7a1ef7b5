/*
 * history.h - what the key directory used to hold and is still needed: deleted
 * ranges, and the old locations that open views read (read/view.h).
 *
 * Applying a prefix tombstone cuts the keys out of the B+tree in O(log n) and
 * keeps them as a deleted range. Until the record is committed, a rollback can
 * paste them back. After that, background steps (compact/reclaim.c) take them
 * off the segments' accounts, and free them once no view or subscriber needs
 * them. A location in a range is valid until the range is RANGE_KEPT, and for
 * as long as a view needs it.
 */
#ifndef STORE_HISTORY_H
#define STORE_HISTORY_H

#include "btree/index.h"
#include "fs/fs.h"
#include "segment/location.h"

#include <stdatomic.h>
#include <sys/param.h>
#include <sys/queue.h>

struct keydir;
struct view;

enum range_state {
	RANGE_ACCOUNTS, /* its items still count as live bytes */
	RANGE_EXPIRIES, /* its keys may still be in the expiry index */
	RANGE_KEPT,	/* only views and subscribers read it */
	RANGE_FREEING,	/* nobody may read it */
};

/* Time for the subscribers to come to a new range. */
#define RANGE_FIRST_LEASE_MS 5000u

struct deleted_range {
	TAILQ_ENTRY(deleted_range) next;
	enum range_state state;
	uint64_t seq, version; /* of the tombstone's record */
	struct index *keys;    /* NULL: there were none */
	struct buf done;       /* the current state's last finished key */
	size_t bytes;	       /* about what its keys take */
	uint64_t ttls;	       /* keys with a TTL, counted with the accounts */
	bool subkeys;	       /* it was cut from the system keys */
	bool walks_expiries;   /* see compact/reclaim.c */
	bool hidden;	       /* a search has cleared its live bits */
	uint64_t made_ms;
	uint64_t lease_ms; /* kept for a subscriber until then */
	struct slice prefix;
};

TAILQ_HEAD(deleted_ranges, deleted_range);

struct history {
	struct deleted_ranges ranges; /* oldest first */
	size_t bytes; /* of them; part of the key directory's memory */
	LIST_HEAD(, view) views;
	bool has_readers; /* ever: see store_note_reader() */
	bool subscribed;  /* the store has had a subscriber since it opened */
	/* Feeds (feed.h) that copy the segments, and until when they may. */
	atomic_uint bases; /* a feed may end on any thread */
	uint64_t base_lease_ms;
	/* The first version that the last backup without a server lacks; 0:
	 * there was none. */
	uint64_t backed_up;
	/* Keys that expire up to this time may have been freed without a
	 * tombstone, when the store had this version or a lower one. */
	uint64_t freed_ms, freed_version;
	/* The version when compaction last removed segments, since opening. */
	uint64_t compacted_at;
};

static inline void history_note_freed(struct history *h, uint64_t ms,
				      uint64_t version)
{
	h->freed_ms = MAX(h->freed_ms, ms);
	h->freed_version = MAX(h->freed_version, version);
}

/* Moves the keys with the prefix from the key directory to a new, last range.
 * NULL: out of memory, and nothing changed. */
struct deleted_range *history_cut(struct history *h, struct keydir *k,
				  struct slice prefix);

/* Undoes the last history_cut(). 0, or KV_ENOMEM and nothing changed. */
[[nodiscard]] int history_paste(struct history *h, struct keydir *k);

/* The range of the tombstone with that version and prefix; NULL: it is gone. */
struct deleted_range *history_find(const struct history *h, uint64_t version,
				   struct slice prefix);

/* The oldest range with after < seq <= upto that holds the key, and the key's
 * location there; or NULL. */
struct deleted_range *history_get(const struct history *h, struct slice key,
				  uint64_t after, uint64_t upto, location *l);

/* Whether some range is not RANGE_KEPT yet; and one up to `seq`. */
bool history_is_unsettled(const struct history *h);
bool history_reaches(const struct history *h, uint64_t seq);

/* A subscriber has read the log up to that version: the newer ranges are kept
 * for a while. */
void history_lease(struct history *h, uint64_t version, uint64_t now_ms);

/* Takes over an index that may be large, to free it in steps. */
void history_discard(struct history *h, struct index *ix);

void history_remove(struct history *h, struct deleted_range *range);
void history_clear(struct history *h); /* before the key directory is freed */

#endif
