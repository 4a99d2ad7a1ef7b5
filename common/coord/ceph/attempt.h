/*
 * attempt.h - one try to carry a request out over a view.
 *
 * The operation sees a transaction (txn/txn.h) of what the view has read. If
 * it asks for more, the attempt has no effect but that the view reads that
 * next. Otherwise its changes go into the view, where later attempts see them.
 *
 * Threads: that of the view.
 */
#ifndef RADOS_ATTEMPT_H
#define RADOS_ATTEMPT_H

#include "coord/ceph/listing.h"
#include "exec/driver.h"

struct attempt {
	struct txn_run run;
	/* Given */
	struct view *view;
	struct listing **listings; /* of the view */
	struct slice tag; /* of all that it may change; empty: several */
	bool is_alone;
	/* One tag of a request.per_tag. Its number is shared, so it cannot
	 * deduplicate; it only fences off the client's earlier requests. */
	bool is_part;
	const char *full; /* why only deletions are taken; or NULL */
	/* The large values that earlier attempts of the request have missed. */
	struct buf *missed;

	/* Results */
	bool needs_own_view; /* after a miss: a new one, without other requests
			      */
	size_t weight;	     /* bytes that it has added to the view's write */
	/* Of a request.per_tag without a tag: the caller is to delete these
	 * keys, if any, and then carry out txn.writes. */
	bool is_per_tag;
	const struct listing *deletions;

	/* For attempt.c */
	struct cell *client;	 /* of a request.once */
	struct listing *listing; /* the cursor is at this item of it */
	size_t at;
	bool crosses_tags;
	struct cell *renewed; /* a lock that its holder has asked for again */
};

/* For driver_ops. The reply holds once the view is committed. */
bool attempt_begin(struct attempt *a);
int attempt_end(struct txn_run *run, int result);

/* One attempt outside a round, without ranges or large values. `fn`, if any,
 * gets the reply unless the view fails. False: try again when the view has
 * fetched. */
bool attempt_run(struct view *v, struct slice tag, const struct request *req,
		 coord_reply_fn *fn, void *arg);

/* Has the view read the lock of that name. NULL: the view has failed. */
struct cell *attempt_want_lock(struct view *v, struct slice name);

/* KV_EUSAGE, with the text. */
int attempt_refuse_tags(const struct request *req);

#endif
