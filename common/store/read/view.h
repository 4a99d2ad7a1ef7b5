/*
 * view.h - a range of the key directory as of one sequence number.
 *
 * Opening a view copies nothing. When a key that the view has yet to read
 * changes for the first time, its old location is recorded; a deleted range
 * (history.h) is kept whole. Items are never overwritten, and compaction
 * releases no segment that a view may read, so those locations keep their
 * values.
 */
#ifndef STORE_VIEW_H
#define STORE_VIEW_H

#include "store/store_internal.h"
#include "txn/range.h"

struct view {
	LIST_ENTRY(view) next;
	uint64_t seq;
	bool system; /* of the system keys, not the clients' */
	bool failed; /* a change could not be recorded */
	struct range range;
	struct buf bounds;    /* holds the range's slices */
	struct buf passed;    /* keys up to this one are not read again */
	struct index *before; /* key -> old location, or UNDO_ABSENT */
	/* If it `ranks`: those of them that exist only now, and only then. */
	bool ranks;
	struct index *created, *deleted;
	const struct index *watched; /* see view_watch(); or NULL */
	bool has_changed;	     /* one of those has */
};

/* The clients' keys and the system keys as they are: views that are never
 * opened, and so record no change. */
extern const struct view live_keys, live_system;

static inline bool is_live_view(const struct view *v)
{
	return v->seq == UINT64_MAX;
}

/* With a `seq` below commit.applied, the caller must pass the changes since
 * then to view_record(), oldest first. 0 or KV_ENOMEM. */
[[nodiscard]] int view_open(struct store *s, struct view *v,
			    const struct range *range, bool system,
			    uint64_t seq);
void view_close(struct store *s, struct view *v);

/* The record `seq` has changed the key, which was at `before`. */
void view_record(struct store *s, struct view *v, struct slice key,
		 location before, uint64_t seq);

static inline void views_record(struct store *s, struct slice key,
				location before, uint64_t seq)
{
	struct view *v;

	LIST_FOREACH (v, &s->history.views, next)
		view_record(s, v, key, before, seq);
}

/* A change of the key has been undone. */
void views_undo(struct store *s, struct slice key);

/* Whether no key of the view has changed. */
bool view_is_current(const struct store *s, const struct view *v);

/* The key has been added to the set of those whose changes the view notes. */
void view_watch(struct view *v, const struct index *keys, struct slice key);
bool view_watch_has_changed(const struct store *s, const struct view *v);

/* For a live view, or one that `ranks` and a range within one generation of
 * subkeys: the number of keys, and the key with `n` before it (empty: none).
 * The range is a forward one for that. False: out of memory. */
bool view_count(const struct store *s, const struct view *v,
		const struct range *range, uint64_t *n);
bool view_nth(const struct store *s, const struct view *v,
	      const struct range *range, uint64_t n, struct buf *key);

/* Where a key of the view's range was. False: it did not exist. */
bool view_get(const struct store *s, const struct view *v, struct slice key,
	      location *l);

/* No walk will begin before this key any more. */
void view_pass(struct view *v, struct slice key);

/* Whether an open view may read locations that were replaced up to `seq`. */
bool views_reach(const struct store *s, uint64_t seq);

/* Bytes of its own indexes; and with the deleted ranges that it keeps. */
size_t view_own_memory(const struct view *v);
size_t view_memory(const struct store *s, const struct view *v);

/* Whether an open view may read that range. */
bool views_need(const struct store *s, const struct deleted_range *range);

/*
 * Steps through a part of a view, and finds its place again if the store has
 * changed. It also stops at keys that were created after the view (`at` is
 * UNDO_ABSENT), so that the caller can bound its work. It must not be moved.
 */
struct view_walk {
	bool inside; /* there is a current entry */
	bool failed; /* out of memory, now or for the view */
	struct slice key;
	location at;
	struct buf after; /* the key before that; not kept in a live view */

	const struct store *s;
	const struct view *view;
	const struct range *range;
	uint64_t changes; /* of the index, when the walk was placed */
	struct range_walk changed, only;
	struct range_walk *sources; /* of unchanged keys, sorted by next key */
	size_t nsources;
};

#define VIEW_SKIP_MAX 16384u /* entries to skip in one loop iteration */

void view_first(const struct store *s, const struct view *v,
		struct view_walk *w, const struct range *range,
		struct slice after);
void view_next(struct view_walk *w);
void view_end(struct view_walk *w);

#endif
