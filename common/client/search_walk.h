/*
 * search_walk.h - streams the hits of a filter in the order of their keys.
 */
#ifndef CLIENT_SEARCH_WALK_H
#define CLIENT_SEARCH_WALK_H

#include "base/buf.h"
#include "client/client.h"
#include "txn/query.h"

/* What a search still owes its caller. */
struct owed_hits {
	uint64_t skipped, wanted; /* first so many are left out */
	struct buf after; /* the last key that was dealt with; or empty */
};

/*
 * Passes hits to `fn` for as long as that beats a search, and updates `owed`.
 * Nothing is wanted in the end if it has found all. `preview` is that of struct
 * client_search; once a hit was passed, it needs no more. Returns the result of
 * `fn` or the last one of `preview` if that is not 0, or KV_ENOMEM.
 */
int search_walk(kv *db, const struct search_query *q, kv_hit_fn *preview,
		kv_hit_fn *fn, void *arg, struct owed_hits *owed);

/* For a search that has just failed with CAUSE_NEEDS_SCAN: passes all its hits
 * to `fn`, or else returns that error again. */
int search_walk_all(kv *db, const struct search_query *q, kv_hit_fn *preview,
		    kv_hit_fn *fn, void *arg);

#endif
