/*
 * quorum_transit.c - see quorum_transit.h.
 */
#include "coord/quorum/quorum_impl.h"

#include <sys/param.h>

struct link_meter *quorum_meter(const struct quorum *q, unsigned member)
{
	return q->events.meter(q->events.arg, q->group.members.list[member].id);
}

uint64_t quorum_rtt_ms(const struct quorum *q, unsigned members)
{
	unsigned longest = 0;

	for (unsigned i = 0; i < q->group.members.n; i++)
		if (members >> i & 1) {
			unsigned rtt_ms = link_rtt_ms(quorum_meter(q, i));

			longest = MAX(longest, rtt_ms);
		}
	return longest;
}

static bool in_transit(const struct quorum *q, unsigned members,
		       uint64_t sent_ms)
{
	bool any = false;

	for (unsigned i = 0; i < q->group.members.n; i++)
		if (members >> i & 1 && q->links.peers[i].up)
			any |= link_in_transit(quorum_meter(q, i), q->now,
					       sent_ms);
	return any;
}

static bool any_is_alive(const struct quorum *q, unsigned members)
{
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (members >> i & 1 &&
		    link_is_alive(quorum_meter(q, i), q->now))
			return true;
	return false;
}

bool quorum_is_overdue(const struct quorum *q, struct transit *t,
		       unsigned members, uint64_t wait_ms)
{
	if (q->now < t->since_ms + wait_ms)
		return false;
	t->is_delayed = in_transit(
		q, members, t->since_ms + (t->has_arrived ? wait_ms : 0));
	if (t->is_delayed)
		return false;
	if (!t->has_arrived && any_is_alive(q, members)) {
		if (!t->is_repeated)
			t->took_ms = q->now - t->since_ms;
		t->has_arrived = true;
	} else {
		t->has_arrived = false;
		t->is_repeated = true;
	}
	t->since_ms = q->now;
	return !t->has_arrived;
}

void quorum_excuse(const struct quorum *q, struct quorum_op *op,
		   const struct transit *t)
{
	uint64_t ms = t->took_ms + (t->is_repeated ? 0 : q->now - t->since_ms);

	op->began_ms = MIN(op->began_ms + ms, q->now);
}
