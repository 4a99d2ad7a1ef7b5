/*
 * compare.h - lists what a load would change, for kv-set --dry-run.
 *
 * Records are reduced to digests and compared with the store a piece at a time.
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef LOAD_COMPARE_H
#define LOAD_COMPARE_H

#include "base/arena.h"
#include "cli/out.h"
#include "txn/request.h"

/* Starts with the first four, and zeros. */
struct comparison {
	const struct kv_options *where;
	struct out *out;
	/* Other keys with this prefix would be deleted; or NULL. If there are
	 * several pieces, they must be in key order. */
	const char *replace;
	bool any_suffix; /* see cli/prefix.h */

	uint64_t differences;
	size_t n; /* records of the piece */
	kv *db;	  /* stays NULL if there is no store yet */
	struct buf records;
	struct arena keys;
	struct buf done; /* the last key of earlier pieces */
};

/* A later record for a key replaces an earlier one of the same piece. */
int comparison_add(struct comparison *c, const struct change *change);

/* Prints "add", "change" or "delete", a tab and the key, for each difference.
 * KV_ECONDITION: the write would fail. */
int comparison_end_piece(struct comparison *c, bool is_last);

void comparison_release(struct comparison *c);

/* 1 if the store has a collection with the elements of these parts, in whatever
 * order the input has them, and without a TTL; 0 if not. `first` is the item
 * that the store has returned for the key. */
int collection_is_stored(kv *db, const struct change *const *parts, size_t n,
			 const struct item *first);

#endif
