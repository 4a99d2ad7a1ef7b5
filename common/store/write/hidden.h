/*
 * hidden.h - a record that is applied item by item while lookups still see the
 * state before it.
 *
 * The undo entries, which exist anyway, tell where each key was. Those of sets
 * are found by the new location, those of deletions in a hash table. Keys that
 * a prefix tombstone deleted are in its range (history.h).
 *
 * Other reads walk the index, so they need keys that the record has not
 * touched.
 */
#ifndef STORE_HIDDEN_H
#define STORE_HIDDEN_H

#include "base/algo/hash_index.h"
#include "store/write/write.h"

struct hidden {
	const struct segment *seg;
	uint64_t seq;
	uint64_t from, to; /* offsets of the items that are applied */
	struct undo *undo; /* one for each */
	size_t applied;
	struct hash_index deletions; /* undo entries that removed a key */
	bool deletes;
	uint64_t last_delete; /* of the store, once the record counts */
	/* The clients' keys that it has touched lie from `first` up to those
	 * that begin with `last`. */
	struct buf first, last;
	struct index *generations; /* whose subkeys it has touched; or NULL */
	uint64_t generation;	   /* the latest of those */
	bool touches_all;	   /* or it is not known which keys */
};

/* For the record at offset `at`, of at most n items. 0 or KV_ENOMEM. */
[[nodiscard]] int hidden_init(struct hidden *h, const struct segment *seg,
			      uint64_t at, size_t n, uint64_t seq,
			      struct undo *undo, uint64_t seed);
void hidden_release(struct hidden *h);

/* Applies the next item, which is at `bytes` and decoded in *item. */
[[nodiscard]] int hidden_apply(struct store *s, struct hidden *h,
			       const char *bytes,
			       const struct stored_item *item);

/* The record counts from now on: replies about absent keys depend on it. */
void hidden_reveal(struct store *s, const struct hidden *h);

/* The location that a key had before the record. False: none. */
bool hidden_find(const struct store *s, const struct hidden *h,
		 struct slice key, location *l);

/* Whether the items applied so far may have changed the client's key, or its
 * subkeys; or any of a range. */
bool hidden_touches(const struct store *s, const struct hidden *h,
		    struct slice key);
bool hidden_touches_range(const struct store *s, const struct hidden *h,
			  const struct range *range);

#endif
