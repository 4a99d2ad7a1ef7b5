/*
 * primary_links.c - adapts a Raft node to its links (peer/link_meter.h):
 * timeouts follow the round-trip time, and heartbeats and votes overtake data.
 */
#include "coord/primary/primary_impl.h"

#include "raft/raft_wire.h"

#include <sys/param.h>

/* A lost packet holds up heartbeats for more than a round trip. */
#define ELECTION_TRIPS 2u
#define ELECTION_SLACK_MS 100u
/* A pre-vote, a vote, the first entry, and the request itself. */
#define PATIENCE_TRIPS 4u

/* The copy of a heartbeat names an index that no log has. Its refusal confirms
 * the leader and is otherwise ignored. An acknowledgement that overtook earlier
 * replies would make the leader send entries again. */
#define BEYOND_LOG (UINT64_C(1) << 60)

struct link_meter *primary_meter(const struct primary *p, uint64_t id)
{
	return p->events.meter(p->events.arg, id);
}

/* A follower depends only on its leader, and a candidate on the nearest
 * majority that is alive. So a distant member does not delay a failover among
 * the others. */
static unsigned relevant_rtt_ms(const struct primary *p)
{
	const struct members *all = primary_peers(p);
	unsigned sorted[MEMBERS_MAX] = {0}, alive = 0, longest = 0;

	if (all->n == 0 || (!p->core.leads && p->core.leader != 0))
		return link_rtt_ms(primary_meter(p, p->core.leader));
	for (unsigned i = 0, k; i < all->n; i++) {
		const struct link_meter *m = primary_meter(p, all->list[i].id);
		unsigned ms = link_rtt_ms(m);

		longest = MAX(longest, ms);
		if (all->list[i].id != p->state.id && !link_is_alive(m, p->now))
			continue;
		for (k = alive++; k > 0 && sorted[k - 1] > ms; k--)
			sorted[k] = sorted[k - 1];
		sorted[k] = ms;
	}
	return p->core.leads || alive <= all->n / 2 ? longest
						    : sorted[all->n / 2];
}

unsigned primary_election_ms(const struct primary *p)
{
	unsigned ms = p->options.election_ms != 0 ? p->options.election_ms
						  : RAFT_ELECTION_MS;

	return MAX(ms, ELECTION_TRIPS * p->rtt_ms +
			       MIN(p->rtt_ms, ELECTION_SLACK_MS));
}

static uint64_t failover_ms(const struct primary *p)
{
	return p->options.patience_ms + (uint64_t)PATIENCE_TRIPS * p->rtt_ms;
}

bool primary_lacks_quorum(const struct primary *p)
{
	return p->core.leader == 0 && p->now > p->led_ms + failover_ms(p);
}

uint64_t primary_patience_ms(const struct primary *p)
{
	return primary_lacks_quorum(p) ? p->options.patience_ms
				       : failover_ms(p);
}

/* Heartbeats are small, and may get through where entries and replies do not.
 * After an outage TCP takes a while to resume, so a new leader starts afresh.
 */
static bool reaches_majority(const struct primary *p)
{
	const struct members *all = primary_members(p);
	unsigned voters = 0, reached = 0;

	for (const struct member *m = all->list; m < all->list + all->n; m++) {
		const struct link_meter *meter = primary_meter(p, m->id);

		voters += m->voter;
		reached +=
			m->voter &&
			(!link_is_stalled(meter, p->elected_ms) ||
			 p->now < meter->stalled_ms + primary_election_ms(p));
	}
	return reached > voters / 2;
}

/* Entries that are not committed here yet may be moving on a congested link. */
static bool awaits_link(const struct primary *p)
{
	const struct members *all = primary_peers(p);
	unsigned congested = 0;

	if (!p->core.leads)
		return link_is_congested(primary_meter(p, p->core.leader),
					 p->now);
	for (unsigned i = 0; i < all->n; i++)
		congested += link_is_congested(
			primary_meter(p, all->list[i].id), p->now);
	return congested != 0 &&
	       store_log_committed(p->store) < store_appended(p->store);
}

void primary_mind_links(struct primary *p)
{
	if (!primary_takes_part(p) || p->measured_ms == p->now)
		return;
	p->measured_ms = p->now;
	p->rtt_ms = relevant_rtt_ms(p);
	raft_set_timing(p->core.raft, primary_election_ms(p), p->rtt_ms);
	if (awaits_link(p))
		p->steps.moved_ms = p->now;
	if (p->core.leader != 0)
		p->led_ms = p->now;
	if (!p->core.leads)
		p->elected_ms = p->now;
	if (p->core.leads && !reaches_majority(p)) {
		primary_say(
			p, "stepping down as leader: its data does not reach a "
			   "majority: a link is down or loses large packets");
		primary_fall_silent(p);
		raft_stand_aside(p->core.raft);
		primary_pump(p);
	}
}

bool primary_knows_commit(const struct primary *p, uint64_t *index)
{
	*index = MAX(p->core.commit_to, p->core.heard_commit);
	return primary_takes_part(p) && primary_check_copy(p) == 0 &&
	       (p->core.leads ||
		(p->core.heard_ms != 0 &&
		 p->now < p->core.heard_ms + primary_election_ms(p)));
}

static bool may_overtake(const struct raft_message *m)
{
	if (m->kind == RAFT_APPEND_REPLY)
		return m->asked == BEYOND_LOG;
	return m->count == 0 && !m->learner;
}

void primary_expedite(struct primary *p, const struct member *to,
		      const struct raft_message *m)
{
	const struct link_meter *meter = primary_meter(p, to->id);
	struct buf *wire = &p->messages.wire;
	struct raft_message copy;

	if (!may_overtake(m) || !link_is_alive(meter, p->now) ||
	    (m->kind != RAFT_APPEND_REPLY &&
	     !link_is_congested(meter, p->now) &&
	     raft_silence_ms(p->core.raft, to->id) <
		     primary_election_ms(p) / 4))
		return;
	copy = *m;
	if (m->kind == RAFT_APPEND || m->kind == RAFT_SNAPSHOT) {
		copy.kind = RAFT_APPEND;
		copy.index = BEYOND_LOG;
		copy.index_term = m->term;
		copy.nchanges = 0;
	}
	buf_clear(wire);
	buf_append_char(wire, FRAME_RAFT);
	raft_wire_put(wire, &copy);
	if (!buf_failed(wire))
		p->events.send_control(p->events.arg, to, buf_slice(wire),
				       slice_of(NULL, 0));
}
