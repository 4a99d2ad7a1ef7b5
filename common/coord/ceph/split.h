/*
 * split.h - a bucket becomes two, while it serves.
 *
 *	OPEN	 -> COPYING  The head names two new buckets. All is copied into
 *			     them. Writers mark what they change as dirty, and
 *			     that is copied again, until little is left.
 *	COPYING	 -> FROZEN   Writers wait while the rest is copied, and the
 *			     bucket's logged changes go to the journal.
 *	FROZEN	 -> SPLIT    One write empties the bucket and sends everybody to
 *			     its halves.
 *
 * Each step expects the head that the step before has left, and no head comes
 * twice. So anybody can end a split that seems stuck, by making the bucket OPEN
 * again. Who was splitting may wake up later, but can only write to halves that
 * nobody will ever use: the next attempt draws other names. Nothing depends on
 * a lock or a clock.
 *
 * Threads: that of the layout. These functions wait.
 */
#ifndef RADOS_SPLIT_H
#define RADOS_SPLIT_H

#include "coord/ceph/pool/layout.h"

struct split {
	struct layout *layout;
	struct bucket *bucket;
	struct entry head; /* as it was read, or written last */
	/* Called for each page; a result other than 0 ends the work. */
	int (*goes_on)(void *arg);
	/* Publishes all of the bucket's changes; only if it logs them. */
	int (*publish)(void *arg);
	void *arg;
	size_t copied; /* for split.c */
};

/* Changes the head: the bucket is OPEN, no write that has read it before can
 * happen any more, and what a split has left is removed. KV_ECONDITION:
 * somebody else has changed the head. */
int split_cancel(struct split *s);

/* Splits an OPEN bucket without halves. After a failure split_cancel() is due,
 * with a head that is read anew. */
int split_run(struct split *s);

#endif
