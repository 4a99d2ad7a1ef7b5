/*
 * liveness.h - building, saving and restoring the liveness bitmaps.
 */
#ifndef STORE_EXEC_LIVENESS_H
#define STORE_EXEC_LIVENESS_H

#include "store/access/access.h"

/* ---- liveness.c: with a key directory ---- */

/* Whether store_know_live() would take more than a few steps. */
bool liveness_lags(const struct store *s);
/* Does a bounded part of that work. KV_ENOMEM. */
[[nodiscard]] int liveness_step(struct store *s);
/* Sets or clears the bits of the items that a rollback would restore. False:
 * there are too many, and nothing was done. */
bool liveness_keep_returning(struct store *s, bool keep);

/* ---- live_file.c ---- */

/* Replaces the bitmaps by the saved ones. False: there are none, or they do not
 * describe a prefix of this log. */
[[nodiscard]] bool liveness_load(struct store *s);
/* Makes the extents of the snapshot those of the whole log, if it can. */
[[nodiscard]] bool liveness_list_extents(struct store *s);
/* Saves the bitmaps if they are durable and can be written. They must be known,
 * unless this program has written much of the store. */
void liveness_save(struct store *s);

/* ---- live_replay.c ---- */

/* For a store opened on demand: brings the bitmaps up to date without loading
 * the keys. False: the keys have to be loaded. */
bool liveness_restore(struct store *s);
/* Instead, for one search in a large store that is open for reading: sets only
 * the bits of the keys with that prefix. False: they are more than `most`,
 * their items take more than both 2 MiB and one `share`-th of the log, or they
 * cannot be listed. */
bool liveness_narrow(struct store *s, struct slice prefix, size_t most,
		     uint64_t share);
/* Or: builds the bitmaps in one pass over the segments' indexes. False: the
 * keys have to be loaded, or that is cheaper than further passes. */
bool liveness_rebuild(struct store *s);
/* The same for a writer, which may only save these bitmaps: it would not log
 * the expiries that they hide. */
bool liveness_rebuild_to_save(struct store *s);

static inline struct live_extent *live_extents(const struct store *s, size_t *n)
{
	*n = s->segs.live.snapshot.extents.len / sizeof(struct live_extent);
	return (void *)s->segs.live.snapshot.extents.data;
}

/* NULL: the segment is gone, or shorter. */
static inline struct segment *live_extent_segment(const struct store *s,
						  const struct live_extent *x)
{
	struct segment *seg = s->segs.slots[x->slot];

	return seg != NULL && seg->header.number == x->number &&
			       seg->durable >= x->end
		       ? seg
		       : NULL;
}

/* The index of a segment's first records, if there is one. */
static inline struct segment_index *live_index_of(const struct segment *seg)
{
	if (seg->bad_index)
		return NULL;
	return seg->index != NULL ? seg->index : seg->front;
}

/* ---- live_totals.c: false means that only a pass over the keys can tell ----
 */

/* A lower bound on the index entries between two keys, for which no entry is
 * read. An empty `to` is no bound. */
uint64_t liveness_estimate(struct store *s, struct slice from, struct slice to);
/* The number of all keys, which holds before *until_ms. */
bool liveness_count(struct store *s, uint64_t *keys, uint64_t *until_ms);
/* Completes demand.census, if it can. */
void liveness_take_census(struct store *s);
/* Whether no key expires at that time or later. */
bool liveness_nothing_expires(struct store *s, uint64_t from_ms);

/* ---- log_view.c ---- */

/* Whether a view would have to copy so many pending bytes that a search should
 * wait for a flush. */
bool views_lag(struct store *s);
/* A deleted segment for the caller to free, on any thread; or NULL. */
struct segment *views_take_orphan(struct store *s);

#endif
