/*
 * mirror.h - search for a coordinator without a store, such as Ceph's.
 *
 * A mirror is a coordinator in front of that one, its upstream. It copies the
 * upstream's changes into a local store that has a search index, and answers
 * searches from there. All other requests pass through.
 *
 *	copy.h	    the local store: its keys, and the cursor that they match
 *	tailer.h    the subscription that feeds it, and its lag
 *	barrier.h   the upstream's position, for searches that must be current
 *	lookup.h    reads of the upstream's keys
 *	hit_check.h drops the hits that the upstream no longer has
 *	searches.h  the life of a search
 *
 * The upstream is the only source of truth. No reply waits for the local disk,
 * and whatever is wrong with the copy is cured by copying again.
 *
 * Threads: one.
 */
#ifndef COORD_MIRROR_H
#define COORD_MIRROR_H

#include "coord/coord.h"
#include "store/store.h"

/* The local store, in the directory of a front end. */
#define MIRROR_DIR "kv.index"

struct mirror_events {
	/* coord_resume() is to be called in the next iteration, or after
	 * `delay_ms`. A delay replaces the one before. */
	void (*wake)(void *arg, uint64_t delay_ms);
	void (*log)(void *arg, const char *line);
	void *arg;
};

struct mirror_options {
	/* From mirror_open_store(). The caller flushes it, runs its background
	 * work and its search queue, and closes it after coord_free(). */
	struct store *store;
	/* Only these keys are copied; none: all. They must stay. */
	const char *const *prefixes;
	size_t nprefixes;
	struct mirror_events events;
};

/* Opens or creates MIRROR_DIR in `dir`. A store there that does not open is
 * replaced by an empty one, and that is logged. */
[[nodiscard]] int mirror_open_store(struct store **out, const char *dir,
				    const struct store_options *options,
				    const struct mirror_events *events);

/* On success, the new coordinator owns `upstream`. KV_EUSAGE: that has no
 * change log; KV_ENOMEM. */
[[nodiscard]] int mirror_new(struct coord **out, struct coord *upstream,
			     const struct mirror_options *options);

#endif
