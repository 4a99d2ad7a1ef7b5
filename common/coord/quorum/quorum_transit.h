/*
 * quorum_transit.h - when an answer is overdue.
 *
 * A member gets a fixed time to answer, which starts when the message has
 * arrived. The time that either spends on a working link does not count. So a
 * message is sent again only if its connection broke or the member ignored it.
 */
#ifndef REPLICA_QUORUM_TRANSIT_H
#define REPLICA_QUORUM_TRANSIT_H

#include "peer/link_meter.h"

struct quorum;
struct quorum_op;

/* A message that awaits answers. It starts with only `since_ms` set. */
struct transit {
	uint64_t since_ms; /* it was sent, or has arrived */
	uint64_t took_ms;  /* to arrive the first time */
	bool has_arrived, is_repeated;
	bool is_delayed; /* by a link, when it was last checked */
};

struct link_meter *quorum_meter(const struct quorum *q, unsigned member);
/* The longest to any of these. */
uint64_t quorum_rtt_ms(const struct quorum *q, unsigned members);

/* Call it with each tick. True: send it again now, to those members. */
bool quorum_is_overdue(const struct quorum *q, struct transit *t,
		       unsigned members, uint64_t wait_ms);

/* The answers have come: their time does not count towards op's timeout. */
void quorum_excuse(const struct quorum *q, struct quorum_op *op,
		   const struct transit *t);

#endif
