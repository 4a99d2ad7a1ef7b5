/*
 * segments.h - the segment table: the open segments, by slot.
 *
 * A segment in the table has slots[seg->slot] == seg, and keeps that slot while
 * a location refers to it. During recovery the slots are dense and in the order
 * of the segment numbers. No number is used twice.
 */
#ifndef STORE_SEGMENTS_H
#define STORE_SEGMENTS_H

#include "segment/location.h"
#include "segment/manifest.h"
#include "segment/segment.h"
#include "store/liveness.h"

struct segment_table {
	struct segment **slots; /* by location_slot(); NULL: free */
	unsigned nslots;
	struct segment *active; /* takes appends; NULL before the first */
	struct segment *output; /* replaces the victims of a compaction */
	uint64_t next_number;
	unsigned format;  /* of new segments */
	uint64_t log_end; /* see segment.log_at */
	/* Numbers of manifests (manifest.h): the newest; up to which one all
	 * compactions are complete. */
	uint64_t manifest, settled;
	struct liveness live;
};

static inline struct segment *segments_from(const struct segment_table *t,
					    unsigned slot)
{
	while (slot < t->nslots && t->slots[slot] == NULL)
		slot++;
	return slot < t->nslots ? t->slots[slot] : NULL;
}

/* Declares `seg`, which the body must not free. */
/* NOLINTBEGIN(bugprone-macro-parentheses): a declarator */
#define SEGMENTS_FOREACH(seg, t)                                       \
	for (struct segment *seg = segments_from(t, 0); (seg) != NULL; \
	     (seg) = segments_from(t, (seg)->slot + 1))
/* NOLINTEND(bugprone-macro-parentheses) */

/* Puts the segment into a free slot; `dir` is for the message. */
[[nodiscard]] int segments_add(struct segment_table *t, struct segment *seg,
			       const char *dir);
/* Takes it out. */
void segments_forget(struct segment_table *t, struct segment *seg);
/* Takes it out and frees it. */
void segments_drop(struct segment_table *t, struct segment *seg);

/* Forgets a segment that compaction has replaced. It is the active one if that
 * failed and no write followed: the next write then starts a segment. */
void segments_retire(struct segment_table *t, struct segment *seg);
/* The segment of that number, or NULL. */
struct segment *segments_numbered(const struct segment_table *t,
				  uint64_t number);
/* The segment that the log went on in; NULL: it has no file yet. */
const struct segment *segments_successor(const struct segment_table *t,
					 const struct segment *seg);
uint64_t segments_live_bytes(const struct segment_table *t);
uint64_t segments_used_bytes(const struct segment_table *t);
/* Changes one liveness bit. False: out of memory. */
static inline bool segment_set_live(struct segment *seg, uint64_t offset,
				    bool live)
{
	return live_bits_set(&seg->live_bits, live_bit(seg->format, offset),
			     live);
}

/* The same while the bits are tracked, which lack of memory ends. */
void segments_mark_live(struct segment_table *t, location l, bool live);

/* After an item with a TTL was accounted as live: it may have expired. */
static inline void segments_mark_expiry(struct segment_table *t, location l,
					uint64_t expires_ms)
{
	if (t->live.tracked && expires_ms != 0 && expires_ms <= t->live.to_ms)
		segments_mark_live(t, l, false);
}

/* Where an item lies that has these flags and this end. */
static inline location item_location(const struct segment *seg, uint64_t offset,
				     unsigned flags, uint64_t expires_ms,
				     uint64_t size)
{
	location l;

	if (item_is_deletion(flags, expires_ms))
		return location_make(seg->slot, offset, false, size) |
		       LOCATION_DELETED;
	l = location_make(seg->slot, offset, flags & ITEM_TTL, size);
	return (flags & ITEM_TYPED) && size <= LOCATION_TYPED_MAX
		       ? l + LOCATION_TYPED
		       : l;
}

/* ---- files.c: manifests; segment/manifest.h has the rules ---- */

struct store;

/*
 * The manifest for a segment that is about to get its name, or another one for
 * a segment that has it; its number goes to *number. 0 or KV_ENOMEM. Not while
 * another segment is getting its name.
 */
[[nodiscard]] int segments_make_manifest(struct segment_table *t,
					 const struct segment *seg, char *at,
					 uint64_t *number);

/* Only if no segment is missing: takes out those that compaction had removed,
 * and appends their numbers to `dropped`, unless that is NULL. A Raft node
 * detects a copy by itself. KV_EFORMAT: some may have data that is nowhere
 * else, and all stay. */
[[nodiscard]] int store_drop_obsolete(struct store *s, struct buf *dropped);
/* The first later segment of the log; or NULL. */
struct segment *segments_next_in_log(const struct segment_table *t,
				     const struct segment *seg);
/* For a segment whose end had to be searched, and whose last change has that
 * version. KV_EFORMAT: it is from an older copy than other files. */
[[nodiscard]] int store_check_end(const struct store *s,
				  const struct segment *seg, uint64_t version);
/* The same for salvage, of all that are not obsolete and can be read. */
[[nodiscard]] int store_check_ends(struct store *s);
/* Deletes their files, once the store has opened without them. */
[[nodiscard]] int store_remove_obsolete(struct store *s,
					const struct buf *dropped);

/* Called with the number of a segment that is missing; 0: the newest ones are,
 * whichever they were. What it returns ends the search if it is not 0. */
typedef int store_missing_fn(void *arg, uint64_t number);

/* After the segments have been opened: finds those that are missing. 0, what fn
 * returned, or the error of reading a manifest. */
[[nodiscard]] int store_find_missing(struct store *s, store_missing_fn *fn,
				     void *arg);
/* The same: 0, or KV_EDAMAGED, naming the first. */
[[nodiscard]] int store_check_files(struct store *s);

#endif
