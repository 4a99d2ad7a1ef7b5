/*
 * tag_groups.h - groups the changes of a request.per_tag by hash tag, a bounded
 * number at a time.
 *
 * Threads: that of the view, which owns the memory and takes the failures.
 */
#ifndef RADOS_TAG_GROUPS_H
#define RADOS_TAG_GROUPS_H

#include "coord/ceph/listing.h"
#include "txn/write_set.h"

struct tag_groups;

/* The deletion of each listed key, and then the changes, which are copied.
 * `deletions` may be NULL. NULL: the view has failed. */
struct tag_groups *tag_groups_new(struct view *v,
				  const struct listing *deletions,
				  const struct write_set *changes);
void tag_groups_release(struct tag_groups *g); /* NULL is allowed */

/* Groups up to `max` more changes. True: all are grouped. */
bool tag_groups_build(struct tag_groups *g, size_t max);

/* After that: all changes of the next tag, in their order. Returns their
 * number; 0 at the end, or if the view has failed. */
size_t tag_groups_next(struct tag_groups *g, struct change **changes);

#endif
