/*
 * refs.h - the items of one segment in the order of their keys: what its index
 * is written from, and what opening uses where there is no index.
 */
#ifndef STORE_REFS_H
#define STORE_REFS_H

#include "segment/segment.h"

struct ref {
	uint64_t prefix; /* used while sorting; see refs.c */
	const char *at;	 /* the item, in the segment's mapping */
};

struct refs {
	struct ref *list;
	size_t count, cap;
	unsigned format; /* of the segment */
	uint64_t records;
	uint64_t items;	  /* before only the newest of each key were kept */
	uint64_t version; /* the highest of them */
	uint64_t dictionaries; /* dictionary_bit() of each that is used */
	uint64_t saved;	       /* bytes, by compression */
	uint64_t index_bound;  /* the sum of index_entry_max() */
	uint64_t last;	       /* offset of the last record; 0: there is none */
	bool more; /* later keys were left out: see refs_collect_some() */
};

/* First 8 bytes of a key, zero-filled: compares like the key, if different. */
uint64_t key_prefix(struct slice key);

/*
 * Reads the segment from a record on up to seg->tail, verifying all but the
 * values; sorts by key and keeps only the newest item of each. The refs point
 * into the mapping. Any thread may do this to a segment that is full.
 */
[[nodiscard]] int refs_collect(struct refs *refs, const struct segment *seg,
			       uint64_t from);
/* The same for the whole segment, but only for the first keys that follow
 * `after` (empty: all) and can be sorted in about `memory` bytes. The numbers
 * other than `count` still describe all of the segment. */
[[nodiscard]] int refs_collect_some(struct refs *refs,
				    const struct segment *seg,
				    struct slice after, size_t memory);
void refs_release(struct refs *refs);

/* The item behind a ref; it was checked when it was collected. */
static inline void ref_item(const struct refs *refs, const struct ref *ref,
			    struct stored_item *item)
{
	(void)codec_item(refs->format, ref->at, UINT32_MAX, item);
}

static inline struct slice ref_key(const struct refs *refs,
				   const struct ref *ref)
{
	return codec_item_key(refs->format, ref->at);
}

#endif
