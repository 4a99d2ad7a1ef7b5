/*
 * copy.h - the local store of a mirror, and the changes that are on their way
 * into it.
 *
 * A system key holds the prefixes that are copied and the upstream's cursor. It
 * is written in the same record as the changes up to that cursor, so the two
 * agree after any crash. There is no cursor until a listing is complete.
 */
#ifndef COORD_MIRROR_COPY_H
#define COORD_MIRROR_COPY_H

#include "base/arena.h"
#include "coord/mirror/mirror.h"
#include "txn/progress.h"

/* From copy_write(): call it again in the next iteration. */
#define COPY_PAUSED 1

struct copy {
	const struct mirror_options *options;
	struct buf state; /* the system key's value: the prefixes, the cursor */
	size_t cursor_at; /* in `state` */
	uint64_t appended; /* store_appended() after the last write */

	/* The batch: what has been added since the last write. */
	struct buf changes; /* an array of struct change */
	struct arena memory;
	bool clears; /* all keys are deleted first */
	bool moved;  /* the cursor is new */
	bool failed; /* out of memory */
	struct progress progress;
};

/* KV_ENOMEM. Release it in any case. */
[[nodiscard]] int copy_init(struct copy *c,
			    const struct mirror_options *options);
void copy_release(struct copy *c);

/* Whether the key is among those that are copied. */
bool copy_covers(const struct copy *c, struct slice key);
/* Whether any key with that prefix is. */
bool copy_overlaps(const struct copy *c, struct slice prefix);
/* The longest prefix that they all have. */
struct slice copy_common_prefix(const struct copy *c);

/* Drops the batch, and returns the stored cursor. That is empty if there is
 * none, or if it is for other prefixes. It lives until the next copy_add(). */
struct slice copy_rewind(struct copy *c);

/* Adds an event of the change stream to the batch. Returns its bytes. */
size_t copy_add(struct copy *c, const struct reply *event);

/* Whether the batch has more than a new cursor. */
static inline bool copy_has_changes(const struct copy *c)
{
	return c->changes.len != 0 || c->clears;
}

/* Whether the batch lacks an event for want of memory: rewind then. */
bool copy_has_failed(const struct copy *c);

/* Writes the batch as one record. 0, COPY_PAUSED, or KV_E... with err_text();
 * unless it is 0, the batch stays. */
[[nodiscard]] int copy_write(struct copy *c);

/* After a flush: whether a full disk has undone writes. Rewind then. */
bool copy_was_rolled_back(const struct copy *c);

#endif
