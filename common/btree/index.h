/*
 * index.h - the ordered index: key -> location, in memory.
 *
 * A B+tree of bytes-wise ordered keys. It knows nothing of files: a location is
 * an opaque 64-bit number that the store chooses. Keys of 1 to KV_KEY_MAX
 * bytes.
 *
 * Threads: one at a time. Cursors are ended by any change of the index; seek
 * again by key.
 *
 * Memory: nodes come from slabs of their own (index_memory() says how much);
 * a slab is unmapped when its last node is freed, except for one kept in
 * reserve.
 */
#ifndef STORE_INDEX_H
#define STORE_INDEX_H

#include "base/buf.h"
#include "base/slice.h"

#include <stdint.h>

struct index;

/* NULL: out of memory. */
struct index *index_new(void);
void index_free(struct index *ix); /* NULL is allowed */

uint64_t index_count(const struct index *ix);
/* The number of keys in from <= key < to, in O(log n). An empty slice is no
 * bound. */
uint64_t index_count_range(const struct index *ix, struct slice from,
			   struct slice to);
/* Changes with every put, delete, cut and paste: while it stays the same, the
 * results of earlier lookups hold. */
uint64_t index_changes(const struct index *ix);
size_t index_memory(const struct index *ix); /* bytes, all included */
/* The part of index_memory() that is in use: without the slabs' free nodes. */
size_t index_memory_used(const struct index *ix);

/* True and *loc if the key is there. */
bool index_get(const struct index *ix, struct slice key, uint64_t *loc);

/* The same for the thread that may change the index. This function, index_put()
 * and index_delete() first try the leaf that the last of them used, so a run of
 * them on one key or on neighbouring keys descends the tree once. */
bool index_get_near(struct index *ix, struct slice key, uint64_t *loc);

/* Where a key was when it was looked up, for those who come back to it. */
struct index_place {
	void *leaf;	   /* NULL: the key is not there */
	uint64_t location; /* then */
	uint64_t shape;	   /* of the tree, then: its keys are the same while it
			      does not move */
	unsigned slot;
};

/*
 * Looks n keys up at once. About twice as fast as n calls of index_get() where
 * the index is larger than the processor's caches. It also warms the places
 * that putting or deleting the same keys will touch, so a batch of writes gains
 * from calling it first.
 */
void index_get_many(const struct index *ix, const struct slice *keys, size_t n,
		    struct index_place *places);

/* The same results, sooner if most keys are in ascending order. */
void index_get_sorted(const struct index *ix, const struct slice *keys,
		      size_t n, struct index_place *places);

/* The location at the place now; false if keys came or went since, or none was
 * there. */
bool index_at(const struct index *ix, const struct index_place *place,
	      uint64_t *loc);

/* index_put() without a search, where the key is at that place; false, and
 * nothing done, if keys came or went since or it is not there. Any key may be
 * tried: it is compared. */
bool index_replace(struct index *ix, const struct index_place *place,
		   struct slice key, uint64_t loc, uint64_t *old);

/*
 * Sets key -> loc. *existed says whether the key was there, *old its former
 * location if so. 0, or KV_ENOMEM with the index unchanged.
 */
int index_put(struct index *ix, struct slice key, uint64_t loc, bool *existed,
	      uint64_t *old);

/* Removes the key; true and *old if it was there. Never fails: removing needs
 * no memory. */
bool index_delete(struct index *ix, struct slice key, uint64_t *old);

/*
 * A place between two keys. After a seek the cursor stands on a key, or at the
 * end (valid is false).
 */
struct index_cursor {
	const struct index *ix;
	void *leaf;
	unsigned slot;
	bool valid;
};

/* The first key >= key (an empty slice: the first of all). */
void index_seek(const struct index *ix, struct slice key,
		struct index_cursor *cur);
/* The last key < key (an empty slice: the last of all). */
void index_seek_before(const struct index *ix, struct slice key,
		       struct index_cursor *cur);
/* The key that has `rank` keys before it, in O(log n); the end if there is
 * none. */
void index_seek_rank(const struct index *ix, uint64_t rank,
		     struct index_cursor *cur);
void index_next(struct index_cursor *cur);
void index_prev(struct index_cursor *cur);

uint64_t index_cursor_location(const struct index_cursor *cur);
/* The location n keys further on, for prefetching. False: there is none in this
 * leaf or the next. */
bool index_cursor_peek(const struct index_cursor *cur, unsigned n,
		       uint64_t *loc);
/* Puts the key under the cursor into `key`, which is cleared first. */
void index_cursor_key(const struct index_cursor *cur, struct buf *key);

/*
 * Builds an empty index from keys that come in strictly ascending order,
 * filling every node: several times faster and denser than index_put(). Call
 * index_load_end() once after the last; between, nothing else may be called.
 * 0 or KV_ENOMEM (free the index then). A key that is not above the one before
 * is KV_EDATA, and is left out.
 */
int index_load(struct index *ix, struct slice key, uint64_t loc);
int index_load_end(struct index *ix);

/*
 * Moves the keys in from <= key < to (an empty slice is no bound) into a new
 * piece, touching O(log n) nodes. *piece is NULL if there are none. 0, or
 * KV_ENOMEM with the index unchanged.
 *
 * A piece is a read-only index. Its nodes stay in the parent's slabs, so it
 * counts in the parent's index_memory(), needs the same lock as the parent, and
 * must be freed or pasted before the parent is freed. Changes of the parent do
 * not invalidate a piece's cursors.
 */
int index_cut(struct index *ix, struct slice from, struct slice to,
	      struct index **piece);

/*
 * Moves a piece (or NULL) back into its parent in O(log n) and frees its
 * handle. The parent must have no key between the piece's first and last key.
 * 0, or KV_ENOMEM with both unchanged.
 */
int index_paste(struct index *ix, struct index *piece);

/*
 * Frees about `nodes` nodes of an index or a piece; true when none is left.
 * After the first call only index_drain(), index_memory() and index_free() may
 * be used.
 */
bool index_drain(struct index *ix, size_t nodes);

/* Whether index_compact() has work: much of the slabs' memory is free. O(1). */
bool index_is_fragmented(const struct index *ix);

/* Moves up to about `nodes` nodes out of sparse slabs, so that these can be
 * unmapped. It invalidates cursors and places as a change does, except those of
 * pieces, whose nodes stay. It needs no memory. */
void index_compact(struct index *ix, size_t nodes);

/* An estimate, from a sample of leaves, of the bytes in the nodes and long keys
 * of this piece or index alone. O(log n). */
size_t index_footprint(const struct index *piece);

#endif
