/*
 * primary_clock.h - a node keeps the time of the majority of the voters, so
 * that one wrong clock expires no key early, and sets no TTL too short.
 *
 * Each node asks every other for its wall clock, and keeps the answer as an
 * origin: what that clock showed when the asker's monotonic clock was 0. An
 * origin stays valid while its member is down, and when the asker's own wall
 * clock steps. The cluster's time is the latest that a majority has reached.
 *
 * A member that has been down since this node started is taken to have the time
 * on which the others last agreed. If they never have, the time is in doubt: it
 * is the earliest possible one, but TTLs and delays start at the latest. A node
 * that is elected in doubt hands over to a voter, which may have run for longer
 * and remember the missing clock.
 */
#ifndef REPLICA_PRIMARY_CLOCK_H
#define REPLICA_PRIMARY_CLOCK_H

#include "coord/primary/primary.h"

struct peer_clock {
	char name[MEMBER_NAME_MAX + 1]; /* "": unused */
	uint64_t asked_ms, ask_ms;	/* when last, and when next */
	bool is_known;
	int64_t origin_ms, doubt_ms; /* half of the round trip */
};

struct peer_clocks {
	struct peer_clock peers[MEMBERS_MAX];
	int64_t own_origin_ms;
	int64_t settled_ms; /* the last origin that was not in doubt; or 0 */
	uint64_t voter;	    /* who last voted for this node */
	uint64_t handover_term; /* for which it was last told to stand */
	uint64_t due_ms;	/* of primary_mind_clocks() */
	uint64_t eager_ms;	/* until then it is due in every iteration */
	bool has_time;		/* it has learnt the majority's */
	bool is_wrong;		/* this node's, as the log has said */
	bool is_in_doubt;	/* likewise */
};

/* Asks the peers whose turn it is. */
void primary_mind_clocks(struct primary *p);
/* After a handshake: that peer is to be asked at once. */
void primary_clock_met(struct primary *p, const char *name);
void primary_clock_answer(struct primary *p, const struct frame *question);
void primary_clock_told(struct primary *p, const struct frame *answer);

/* Whether the message is a vote from a member whose clock is not known yet. It
 * must not count: a leader has to know the clocks of a majority. */
bool primary_awaits_clock(struct primary *p, const struct raft_message *m);

/* For each message that the core gets. */
void primary_clock_note_election(struct primary *p,
				 const struct raft_message *m);
/* To whom a node that has just been elected should hand over; or NULL. One that
 * was handed the leadership keeps it. */
const struct member *primary_clock_heir(struct primary *p);

#endif
