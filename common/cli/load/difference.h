/*
 * difference.h - how a range of the store differs from records in key order.
 *
 * The records are merged with a scan of the range. Only one bit is kept for
 * each of their keys, so the caller reads them again to write the difference.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef LOAD_DIFFERENCE_H
#define LOAD_DIFFERENCE_H

#include "cli/batch.h"
#include "cli/load/verdict.h"
#include "cli/progress.h"
#include "proto/json/json_range.h"

/* A difference of up to so many bytes of keys and values is one write. */
constexpr uint64_t DIFFERENCE_ATOMIC_BYTES = 16U << 20;

/* A result other than 0 ends the reading, and is returned. */
typedef int sorted_record_fn(void *arg, const struct change *record);

struct sorted_records {
	/* Passes on the same records each time. The parts of a collection
	 * follow each other. */
	int (*read)(void *arg, sorted_record_fn *fn, void *fn_arg);
	void *arg;
};

struct record_sizes {
	uint64_t keys, bytes, elements;
	uint64_t delayed; /* keys that are jobs with a delay */
};

struct difference {
	/* The caller sets these, and zeroes the rest. */
	struct sorted_records records;
	struct key_range range; /* it has all their keys */
	struct progress_line *progress;
	/* Unless nullptr, it gets each key that differs, in order. A result
	 * other than 0 ends the merge, and is returned. */
	int (*on_key)(void *arg, enum verdict verdict, struct slice key);
	void *arg;

	uint64_t verdicts[VERDICTS]; /* how many keys have each */
	struct record_sizes all;     /* the records */
	struct record_sizes changed; /* those that differ, and the deletions */
	/* The store's keys are unknown or unreliable, so all records count as
	 * changed. That is so in a masterless cluster, and without the right to
	 * read. */
	bool takes_all;
	bool is_unread;	       /* ... the latter; it is taken as empty */
	bool spans_tags;       /* the changed keys have several hash tags */
	struct buf collection; /* the key of the first one; or empty */
	struct buf bits;
	/* These two are complete only if `changed` and `all` are small. */
	struct batch deletions;
	struct batch checks; /* conditions on the versions of unchanged keys */
};

/* `db` is nullptr for a store that does not exist yet. */
[[nodiscard]] int difference_find(struct difference *d, kv *db);

/* Reads the records that differ. */
[[nodiscard]] int difference_read(const struct difference *d,
				  sorted_record_fn *fn, void *arg);

/* Sets `takes_all`. */
void difference_take_all(struct difference *d);

static inline bool difference_is_small(const struct difference *d)
{
	return d->changed.bytes <= DIFFERENCE_ATOMIC_BYTES;
}

/* After this it can be found again. */
void difference_release(struct difference *d);

#endif
