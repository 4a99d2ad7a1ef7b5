/*
 * quorum_ranges.h - the ranges of one pass of anti-entropy (quorum_sweep.h).
 *
 * Several are compared at a time, so that a long link stays busy. They occupy a
 * ring of slots, and take turns in the order in which their answers come. The
 * window grows while an answer takes only a few round trips. So it has one
 * range on loopback, and on a thin link, where more would delay the clients.
 *
 * A batch may span all ranges, and must not travel once for each. So no range
 * pushes a batch that another has under way, and only the first one pulls.
 */
#ifndef REPLICA_QUORUM_RANGES_H
#define REPLICA_QUORUM_RANGES_H

#include "coord/quorum/quorum_transit.h"
#include "coord/quorum/quorum_wire.h"
#include "peer/members.h"
#include "txn/progress.h"

#define SWEEP_SLOTS 6u
#define SWEEP_QUESTION_MS 1000u /* a member's time to answer */
#define SWEEP_RANGE_BYTES ((size_t)2 << 20)
#define QUORUM_RANGE_KEYS 1024u
#define SWEEP_LONG_RANGE 8u /* times as many keys */
#define SWEEP_LONG_RANGE_KEYS (SWEEP_LONG_RANGE * QUORUM_RANGE_KEYS)

struct sweep_range {
	bool is_open;
	/* The keys after `after`, up to `end`; an empty key is no bound. The
	 * question covers those up to `to`. */
	struct buf after, to, end;
	uint64_t id; /* of the question; 0: it has yet to be asked */
	uint64_t sent_ms, took_ms;
	struct transit transit;
	unsigned answered, same; /* members */
	unsigned tries;
	bool differs; /* so its keys are listed */
	bool has_pulled;
	struct buf pushes[MEMBERS_MAX];	   /* go with the next question */
	struct packed packed[MEMBERS_MAX]; /* their batches, until its answer */
};

struct sweep_ranges {
	struct sweep_range slots[SWEEP_SLOTS];
	unsigned turn;	      /* the slot whose answers come next */
	unsigned window;      /* slots that may be open */
	struct buf last;      /* key that a slot has got */
	bool has_more;	      /* keys after it */
	bool is_due;	      /* the next step needs no answer */
	bool differs;	      /* the last range did, so more will */
	bool brought;	      /* a member lacked something in this pass */
	struct progress cold; /* the fetch of the next range */
};

void quorum_ranges_begin(struct sweep_ranges *all);
void quorum_ranges_release(struct sweep_ranges *all);
/* Asks at most one question. False: all keys have been compared. */
bool quorum_ranges_step(struct quorum *q);
void quorum_compared(struct quorum *q, unsigned from, uint64_t id,
		     struct slice payload);

/* ---- quorum_compare.c ---- */

enum compared {
	RANGE_IS_SAME,
	RANGE_DIFFERS,	   /* the keys are needed */
	RANGE_IS_TOO_LONG, /* a key: up to there it would not be */
	/* Length (4) and keys that are to be sent; and a pack of what is newer
	 * here. */
	RANGE_LACKS,
};

/* For primary_options.empty. What a node has from before it was repaired may be
 * another cluster's, or newer than the copy that the cluster went back to. */
bool quorum_empty(void *arg);

/* Sends the range's question to the members of the pass. range->to moves closer
 * if there are more than `keys` keys. */
void quorum_compare(struct quorum *q, struct sweep_range *range, size_t keys,
		    bool pulls);
/* After RANGE_LACKS: takes what is newer at that member, and packs what it
 * lacks. False: that was nothing. */
bool quorum_exchange(struct quorum *q, struct sweep_range *range, unsigned from,
		     struct slice payload);
void quorum_compare_asked(struct quorum *q, unsigned from, uint64_t id,
			  struct slice payload);

#endif
