/*
 * secondary.h - what a store does for a secondary index: somebody above the
 * store who keeps an index of what is in the values (search/).
 *
 * The store does not know what is indexed, and does next to nothing for it when
 * it writes. The index reads the log by itself, behind the writes. The store
 * tells it which items are live: a bit an item, which changes together with the
 * store's own index. So what was overwritten, deleted, moved by compaction or
 * taken back is right at once, without a look-up, and the secondary index may
 * hold any number of dead items and the same value at two places.
 *
 * Threads: the owner's, but for job_run().
 */
#ifndef STORE_SECONDARY_H
#define STORE_SECONDARY_H

#include "store/store.h"
#include "txn/query.h"

struct secondary;
struct segment;
struct stored_item;

struct secondary_ops {
	/* A store was opened, or is about to be closed: all of it is on disk
	 * then, if that was possible, and no job is under way. */
	void (*attach)(struct secondary *x, struct store *s);
	void (*detach)(struct secondary *x);
	/* Background work, as store_task_begin() and so on have it. While it
	 * goes on, the segments stay where they are. NULL: there is none. While
	 * the store is busy with writes, what nobody waits for can wait. */
	void *(*job_begin)(struct secondary *x, bool busy);
	void (*job_run)(struct secondary *x, void *job);
	int (*job_end)(struct secondary *x, void *job);
	/* Whether a search would take so long that it had better wait for
	 * background work, which is not to be put off from now on. */
	bool (*lags)(struct secondary *x);
	/* Answers txn_search(). */
	int (*search)(struct secondary *x, const struct search_query *query,
		      struct search_result *result);
};

/* The first member of whatever it is. */
struct secondary {
	const struct secondary_ops *ops;
};

/*
 * What there is to be read: the table of segments, with holes. Records begin at
 * SEGMENT_RECORDS_AT and go up to seg->tail; those that are not on disk yet are
 * there, too. A SEGMENT_FORMING one is none yet. A number is never given
 * to a second segment; when seg->replaced has changed, what was read of the
 * segment holds no more.
 */
struct segment *const *store_segments(const struct store *s, unsigned *n);

/* Reads the items of records that lie in one piece. */
struct item_run {
	const char *begin; /* the piece, and where it lies in the segment */
	uint64_t offset;
	const char *at;	   /* the next item, or record */
	const char *items; /* the end of the record's items */
	const char *end;
	const struct segment *seg; /* of a piece that is on disk; else NULL */
	uint64_t seed;		   /* of a piece that is on disk; else 0 */
	uint64_t last;	 /* offset of the last record that was read; 0: none */
	unsigned format; /* of the segment */
	bool damaged;	 /* something was passed by */
};

/* The piece that begins with the record at `from`, which is before seg->tail.
 * It can be read on any thread, and longer than a segment may go on, if it is
 * on disk: `from` is before seg->durable. */
void store_read_items(const struct store *s, const struct segment *seg,
		      uint64_t from, struct item_run *run);
/* The next item that is whole; false: the piece ends. */
bool item_run_next(struct item_run *run, struct stored_item *item,
		   uint64_t *offset);

/*
 * What the index wants to find again when the store is opened next time: a file
 * of that name in the store's directory, replaced as a whole. Not of a store
 * that may not be written (KV_EREADONLY) or has writes that are not on disk
 * (KV_EUNAVAILABLE). Reading appends to `out`: KV_ENOTFOUND, KV_EIO, KV_ENOMEM
 * (also if it has more than `max` bytes).
 */
MUST_CHECK int store_may_keep(const struct store *s);
MUST_CHECK int store_keep_file(struct store *s, const char *name,
			       struct slice bytes);
MUST_CHECK int store_kept_file(const struct store *s, const char *name,
			       size_t max, struct buf *out);
/* The only name so far; store_owns_file() has to know each. */
#define STORE_SEARCH_FILE "kv.search"

uint64_t store_id(const struct store *s);

/* Has segment_is_live() tell the truth until the store is called again: an item
 * that has expired is not live. KV_ENOMEM. */
MUST_CHECK int store_know_live(struct store *s);

/* Another number whenever an item has come to life or died since. */
uint64_t store_live_changes(const struct store *s);

/* Whether items of the segment may come to life that are not live yet: those
 * that compaction has just copied, and entries of a log that are not committed.
 */
bool store_awaits_items(const struct store *s, const struct segment *seg);

/* What a write that fails would bring back counts as live, until this is called
 * with false: for who is about to forget what is dead. */
void store_keep_returning(struct store *s, bool keep);

/* The live item at that place, to be given out; its slices live until the store
 * is called again. KV_EDAMAGED: it has only a key, or, if that cannot be found
 * out, an empty one. */
MUST_CHECK int store_read_live(struct store *s, const struct segment *seg,
			       uint64_t offset, struct stored_item *item);

/* After store_know_live(): the live item of a key, and where it is.
 * KV_ENOTFOUND, KV_EDAMAGED. */
MUST_CHECK int store_read_key(struct store *s, struct slice key,
			      struct stored_item *item, unsigned *slot,
			      uint64_t *offset);

#endif
