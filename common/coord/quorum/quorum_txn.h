/*
 * quorum_txn.h - the transaction of a masterless node: it sees values that a
 * majority has, and nothing else.
 *
 * It neither reads from the cluster nor writes to it. A run that needs more
 * than its operation has read pauses, and says what it lacks. A commit only
 * encodes the changes, into op.pack.
 */
#ifndef REPLICA_QUORUM_TXN_H
#define REPLICA_QUORUM_TXN_H

#include "coord/quorum/quorum_impl.h"

struct quorum_txn {
	struct txn_run run;
	struct quorum *q;
	struct quorum_op *op; /* what was read */
	bool reads_in_steps;  /* the store may change between two keys */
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
	/* That of the transaction when it began to depend. */
	const char *instead;
};

/* For driver_ops. */
bool quorum_txn_begin(struct txn_run *run);

#endif
