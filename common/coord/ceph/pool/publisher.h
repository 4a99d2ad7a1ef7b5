/*
 * publisher.h - moves logged changes from the outboxes of buckets to the
 * journal, exactly once: the transactional outbox pattern.
 *
 *	1. Read the journal's head.
 *	2. List the outboxes.
 *	3. Read their receipts from the journal, and skip the pieces that these
 *	   name.
 *	4. Append the others and replace the receipts, if the head is unchanged.
 *	5. Empty the outboxes that have grown.
 *
 * A receipt names every published piece that may still be in its outbox. So
 * publishers need no lock, may stop at any point, and can leave step 5, a write
 * to each bucket, until it pays.
 *
 * Threads: that of the layout. It waits.
 */
#ifndef RADOS_PUBLISHER_H
#define RADOS_PUBLISHER_H

#include "coord/ceph/pool/bucket_queue.h"
#include "coord/ceph/pool/journal.h"

/* Made with a layout, and zeros. */
struct publisher {
	struct layout *layout;
	struct bucket_queue queue; /* that may have pieces; the owner adds */
	struct journal journal;	   /* as it was read or written last */
	/* Step 1 can be skipped. The owner clears it if it knows of a later
	 * head, which saves a conflict. */
	bool is_current;
	bool is_thorough; /* set by the owner: step 5 empties all outboxes */
	uint64_t conflicts;
	bool is_blocked; /* the last failure was not that of one bucket */
};

/* Publishes all that the queued buckets had when it was called. After a
 * failure, the rest stays queued. */
int publisher_run(struct publisher *p);

void publisher_release(struct publisher *p);

#endif
