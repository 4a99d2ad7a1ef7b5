/*
 * publisher.h - moves logged changes from the outboxes of buckets to the
 * journal, exactly once: the transactional outbox pattern.
 *
 *	1. Read the journal's head and receipt, which names the pieces of the
 *	   last append. Remove those from their outboxes.
 *	2. List the outboxes.
 *	3. Append the pieces and replace the receipt, if the head is unchanged.
 *	4. Remove the pieces, which spares the next append step 1.
 *
 * A piece that step 2 finds has not been published before, or step 3 fails. So
 * publishers need no lock, and may stop at any point.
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
	/* Step 1 has been done for that head. The owner clears it if it knows
	 * of a later one, which saves a conflict. */
	bool is_current;
	uint64_t cleaned; /* position of the last receipt that was removed */
	uint64_t conflicts;
	bool is_blocked; /* the last failure was not that of one bucket */
};

/* Publishes all that the queued buckets had when it was called. After a
 * failure, the rest stays queued. */
int publisher_run(struct publisher *p);

void publisher_release(struct publisher *p);

#endif
