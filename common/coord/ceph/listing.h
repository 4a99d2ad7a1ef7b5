/*
 * listing.h - the keys of a range in order, merged from all buckets that may
 * have some.
 *
 * A range whose prefix has a tag lies in one bucket, and is listed as of one
 * moment. Any other range is read from every bucket, each at its own time. An
 * omap can only be listed forwards: in reverse, all of the range is read to
 * find its end.
 *
 * For an operation that runs as a coroutine, the listing is a window that
 * moves, and its size does not depend on the range.
 *
 * Threads: that of the view. Failures are the view's.
 */
#ifndef RADOS_LISTING_H
#define RADOS_LISTING_H

#include "coord/ceph/view.h"
#include "txn/request.h"

enum listing_kind { LIST_COUNT, LIST_KEYS, LIST_VALUES };

struct listing_query {
	struct range range;
	struct slice after; /* as of txn_scan() */
	enum listing_kind kind;
	bool is_system;	  /* the range is one of system keys */
	bool stale_ok;	  /* a tag need not be of one moment */
	size_t bytes_max; /* no more is of use; 0: not known */
};

/* A key that is live. */
struct listed {
	struct slice key;
	struct entry entry;
	struct listing_cursor *cursor; /* where it came from */
	char bytes[];
};

struct listing {
	struct listing *next; /* for its owner */
	/* How many keys are known, from query.after on and without a gap; and
	 * they themselves, unless they are only counted. */
	size_t ready;
	uint64_t passed; /* keys that the window has left behind */
	struct listed **items;
	bool is_complete;

	struct view *view;
	struct listing_query query;
	struct cell *guard;	   /* NULL: none */
	struct slice prefix, from; /* as names */
	struct slice to;	   /* the key where reading ends */
	struct listing_cursor *cursors;
	size_t ncursors;  /* that have not ended */
	struct buf start; /* query.after, once the window has moved */
	size_t unused;	  /* items before all seeks since the last fetch */
	size_t wanted, nitems, cap, ready_bytes;
	bool has_dropped; /* in reverse: there is more than was wanted */
};

/* Copies the query. It lives in the view, and is released before that. NULL:
 * the view has failed. */
struct listing *listing_new(struct view *v, const struct listing_query *query);
void listing_release(struct listing *l);

bool listing_answers(const struct listing *l,
		     const struct listing_query *query);

/* The index of the first item after that key, for a query that it answers. */
size_t listing_seek(struct listing *l, struct slice after);

/* What is ready is not enough. */
void listing_want_more(struct listing *l);

/* Reads on; the view must be idle. False: what was wanted is ready. */
bool listing_fetch(struct listing *l);

#endif
