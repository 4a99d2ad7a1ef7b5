/*
 * compaction.h - the state of a compaction, for compact.c and compact_copy.c.
 */
#ifndef STORE_COMPACTION_H
#define STORE_COMPACTION_H

#include "segment/merge.h"
#include "segment/segment_writer.h"
#include "store/compact/compact.h"
#include "store/compact/convert.h"

#define VICTIMS_MAX 64
#define CHUNK_ITEMS 256u /* more while clients write: see compact.c */
#define CHUNK_ITEMS_MAX 4096u
#define CHUNK_BYTES (1u << 20) /* likewise */
#define CHUNK_BYTES_MAX (32u << 20)

enum phase {
	COPY,
	FINISH,
	SWITCH,
	RELEASE,
	CLOSE,
};

/* Where the next chunk comes from. If the only victim has no index, those of
 * the store are searched. */
enum source { VICTIM_INDEX, SEARCH_INDEX, SEARCH_SYSTEM, ALL_READ };

struct chunk_item {
	struct index_entry entry;
	location at;
	bool wanted;
};

struct move {
	location from;
	location to; /* of a tombstone: UNDO_ABSENT, it is in no index */
};

struct compaction {
	enum phase phase;
	struct segment *victims[VICTIMS_MAX];
	size_t nvictims;
	struct segment **others; /* all segments when it began */
	size_t nothers;
	struct index_reader *fingers; /* in their indexes, during one chunk */
	struct merge merge;	      /* of them, in place of a key directory */

	size_t step;	     /* items that this step may handle */
	uint64_t step_bytes; /* and their size */
	/* The store's counters after the last step: */
	uint64_t changes, written;

	/* Where reading stands. */
	size_t victim;
	size_t loaded;		 /* victims that load_victim() has seen */
	bool dense[VICTIMS_MAX]; /* worth reading from end to end */
	bool dead[VICTIMS_MAX];	 /* had no live item when it was chosen */
	struct index_reader reader;
	struct chunk_item chunk[CHUNK_ITEMS_MAX];
	size_t nchunk, chunk_victim;
	char keys[CHUNK_ITEMS_MAX][INDEX_SHARED_MAX]; /* see index_key_keep() */
	enum source source;
	uint64_t lost;		   /* fs_lost_pages() when it began */
	bool damaged[VICTIMS_MAX]; /* has live items that cannot be copied */
	bool bad_index;		   /* that of `victim` is damaged */
	struct buf last_key;	   /* of a search */

	/* What is being written. */
	struct segment *out;
	struct segment_writer writer;
	struct converter converter;
	uint64_t claimed; /* bytes that its file gets at once; or 0 */
	bool may_grow;	  /* by decompressing values */
	char *out_tmp, *out_path;
	char manifest[MANIFEST_SIZE];
	bool stray;  /* it has its name and could not be removed again */
	bool spared; /* a victim stays */
	bool leaves_victims; /* its own, or those of one that failed */
	uint64_t out_tombstones, out_tombstone_newest;
	bool out_tombstones_due; /* some hide items of victims only */
	struct buf moves;	 /* of struct move */
	size_t switched;

	/* RELEASE: newer views and deleted ranges have no item of a victim. */
	uint64_t read_until;
	uint64_t spare_size; /* that makes a victim a spare */
	struct spare spares[STORE_SPARES];
	unsigned nspares, spares_wanted;
	uint64_t sealed_ms;
};

/* Where the keys are, in whichever index they belong into. */
static inline void find_keys(struct store *s, const struct slice *keys,
			     size_t n, struct index_place *places)
{
	for (size_t i = 0, end; i < n; i = end) {
		const struct index *ix = keydir_index(&s->keys, keys[i]);

		end = i + 1;
		while (end < n && keydir_index(&s->keys, keys[end]) == ix)
			end++;
		index_get_sorted(ix, keys + i, end - i, places + i);
	}
}

static inline bool is_at(const struct index_place *place, location l)
{
	return place->leaf != NULL && place->location == l;
}

int compact_copy_run(struct store *s, struct compaction *c);
void compact_copy_end(struct store *s, struct compaction *c);

#endif
