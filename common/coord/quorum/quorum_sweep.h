/*
 * quorum_sweep.h - all members are compared until they have the same, and then
 * deletions are forgotten.
 *
 * One node sees to it, the one that leads the list of members. It goes through
 * all keys in ranges, and compares what each member has in one of them: first a
 * hash, and if that differs, each key's tag. What one lacks it gets from the
 * others. A deletion, and nothing at all, are the same here.
 *
 * A pass is about the items up to a tag, its fence. So what is being written
 * meanwhile does not disturb it.
 *
 * Why a deletion can be forgotten. Nobody may have the older item any more, and
 * nobody may get it again. Three things that could bring it back are closed
 * off, on the disks of all members, before a pass begins:
 *
 * - writes that are still on their way: from `closed` down (the fence), only
 *   what a node has already is accepted first-hand;
 * - values that readers write back: from `sealed` down (the fence of the last
 *   pass, after which all had the same) these are not accepted any more, as no
 *   reader needs it;
 * - the sweep itself: what it brings comes with the question that it belongs
 *   to, and a range's questions are taken once, in the order of their numbers.
 *
 * If all members have the same in each range of such a pass, all deletions up
 * to `sealed` are forgotten: `purged`. From then on a node that has nothing for
 * a key counts as one that has a deletion with that tag.
 */
#ifndef REPLICA_QUORUM_SWEEP_H
#define REPLICA_QUORUM_SWEEP_H

#include "coord/quorum/quorum_ranges.h"

enum sweep_phase { SWEEP_RESTS, SWEEP_CLOSES, SWEEP_COMPARES, SWEEP_ENDS };

struct sweep {
	/* Of the node that leads it */
	enum sweep_phase phase;
	bool wanted;	     /* somebody may lack something, */
	uint64_t up_to;	     /* with such a tag; 0: any that is known by then */
	uint64_t next_ms;    /* no step before */
	uint64_t began_ms;   /* the pass */
	uint64_t rest_ms;    /* when it can begin again */
	uint64_t soonest_ms; /* the same, if a member needs it */
	uint64_t awaited_ms; /* a membership change waits until then */
	uint64_t voters_only_ms; /* the same, if it needs no learner */
	uint64_t marks[2];	 /* the highest tag lately, and some time ago */
	unsigned heard[2];	 /* members that were up then */
	uint64_t marked_ms;
	uint64_t last_pass;
	uint64_t passes;  /* that were ended */
	uint64_t brought; /* its writes to this node */
	uint64_t fence;
	uint64_t sealed;
	unsigned members; /* that take part */
	unsigned odd;	  /* of these: could not be made the same */
	uint64_t id;	  /* of the QUORUM_CLOSE */
	struct transit transit;
	unsigned answered; /* members */
	struct sweep_ranges ranges;
	unsigned
		filled; /* had all that there was, and the list is that still */
	/* Of each that is compared */
	uint64_t joined;  /* the pass that it has heard of, since it started */
	uint64_t own_seq; /* what must be on this disk before it goes on */
	uint64_t compared[SWEEP_SLOTS]; /* the last questions */
};

/* After each turn's input. */
void quorum_sweep_turn(struct quorum *q);
/* The disk has got further, or writes were taken back. */
void quorum_sweep_flushed(struct quorum *q);
uint64_t quorum_sweep_deadline(const struct quorum *q);
/* The next passes reach all that was written so far. */
void quorum_sweep_want(struct sweep *s);
/* That member may have restarted, and then knows nothing of the pass. */
void quorum_sweep_link_lost(struct quorum *q, unsigned member);
/* The members have changed. */
void quorum_sweep_restart(struct quorum *q);
/* Then passes take longer ranges, and do not pause. */
bool quorum_sweep_is_urgent(const struct quorum *q);
/* For primary_options.may_change. */
bool quorum_sweep_may_change(void *arg, uint64_t id);

void quorum_close_asked(struct quorum *q, unsigned from, uint64_t id,
			struct slice payload);
void quorum_closed(struct sweep *s, unsigned from, uint64_t id);

#endif
