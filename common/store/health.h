/*
 * health.h - what has gone wrong with a store: failure and damaged items.
 *
 * Failure is final: once `failed` is set, the store only serves reads. A call
 * that sets `incomplete` fails the store before it returns. A location is in
 * `damaged` at most once.
 */
#ifndef STORE_HEALTH_H
#define STORE_HEALTH_H

#include "base/buf.h"
#include "base/err.h"

struct health {
	int failed; /* why writes are refused; 0: they are not */
	/* Memory ran out while writes were taken back: the index does not tell
	 * the truth any more, and nobody is shown it. */
	bool incomplete;
	char why[ERR_TEXT_MAX];
	struct damaged *damaged; /* damage.c; NULL: none yet */
	size_t ndamaged;
	bool more_damaged; /* than the list holds */
	bool any_cut;	   /* a segment's file: see store_restore_lengths() */
	bool too_damaged;  /* its substitutes do not fit in memory */
	/* The highest version that has healed; the same, but not durably. */
	uint64_t mended_version, unsynced_version;
	struct buf searches; /* damage.c: struct index_search */
	/* Where store_rotate_damaged() is in its pass over the keys. */
	struct damage_sweep {
		struct buf after;
		bool in_system;
		bool was_full; /* the list, at some time during the pass */
	} sweep;
};

#endif
