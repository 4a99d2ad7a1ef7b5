/*
 * quorum_txn.h - the transaction of a masterless node: it sees values that a
 * majority has, and nothing else.
 *
 * It neither reads from the cluster nor writes to it. A run that needs more
 * than its operation has read pauses, and says what it lacks. A commit only
 * encodes the changes.
 */
#ifndef REPLICA_QUORUM_TXN_H
#define REPLICA_QUORUM_TXN_H

#include "coord/quorum/quorum_impl.h"
#include "txn/txn.h"

struct quorum_txn {
	struct txn txn;
	struct quorum *q;
	struct quorum_op *op; /* what was read; NULL: nothing */
	size_t hint;	      /* the reading that is asked for next */
	bool depends;	      /* on what it has read, not only its reply */
	bool may_split; /* it only asks whether keys exist, and can wait */
	/* The cursor: its item, and the rest of op.pages. */
	struct change here;
	struct slice rest;
	/* Why the transaction paused; the last three are about `range`. */
	enum {
		LACKS_NOTHING,
		LACKS_KEYS,
		LACKS_FIRST_PAGE,
		LACKS_NEXT_PAGE,
		LACKS_COUNT
	} lacks;
	struct range range;
	struct slice after;
	struct buf pack; /* what it has committed, for a majority to store */
	struct buf messages; /* what it has published */
	/* That of the transaction when it began to depend. */
	const char *instead;
};

/* Runs the request once; `op` may be NULL. The reply lasts until the next run
 * or quorum_txn_release(), which has to follow. */
void quorum_txn_run(struct quorum_txn *x, struct quorum *q,
		    struct quorum_op *op, const struct request *req,
		    struct reply *reply);
void quorum_txn_release(struct quorum_txn *x);

/* One step of a read that was detached. The result says what it lacks, if the
 * reply is unfinished; NULL: out of memory, with err_text(). */
struct quorum_txn *quorum_long_step(struct quorum_op *op, struct reply *reply);
void quorum_long_free(struct quorum_op *op);

#endif
