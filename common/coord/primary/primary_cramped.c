/*
 * primary_cramped.c - see primary_cramped.h.
 */
#include "coord/primary/primary_impl.h"

#include "coord/info_lines.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* The node's own compaction has this long to make room. */
constexpr uint64_t STUCK_MS = 6000;
constexpr uint64_t ASK_AGAIN_MS = 2000;
/* An erased node has this long to come back. After that it counts as down, and
 * does not hold up the next one. */
constexpr uint64_t RETURN_MS = 6000;

/* A masterless node would lose its keys too, and they are not in this store. */
void primary_ask_erasure(struct primary *p, uint64_t leader)
{
	struct frame frame = {
		.kind = FRAME_CRAMPED,
		.repair = {.node = p->state.id, .dir_id = p->state.dir_id}};

	if (p->options.masterless || p->store == nullptr ||
	    store_appended(p->store) == 0)
		return;
	frame.repair.capacity = store_import_capacity(p->store);
	(void)primary_send(p, leader, &frame);
}

void primary_mind_cramped(struct primary *p)
{
	struct cramped *c = &p->cramped;

	if (p->core.leads || p->core.leader == 0 || !store_is_short(p->store) ||
	    primary_lag(p) == 0 || store_durable(p->store) != c->durable) {
		c->durable = store_durable(p->store);
		c->since_ms = p->now;
	} else if (p->now >= c->since_ms + STUCK_MS) {
		c->since_ms = p->now - STUCK_MS + ASK_AGAIN_MS;
		primary_ask_erasure(p, p->core.leader);
	}
}

struct others {
	bool is_behind;	  /* the node that asks, for lack of space */
	unsigned current; /* voters, without that node */
	unsigned members;
	bool has_learner;
};

static struct others survey(const struct primary *p, uint64_t id)
{
	const bool is_awaited =
		p->now < MAX(p->elected_ms, p->cramped.granted_ms) + RETURN_MS;
	struct others others = {};
	struct raft_status status;

	raft_status(p->core.raft, &status);
	for (unsigned i = 0; i < status.npeers; i++) {
		const struct raft_peer_status *peer = &status.peers[i];

		others.members += peer->voter || peer->id == id;
		if (peer->id == id)
			others.is_behind =
				peer->needs_snapshot ||
				(peer->full && peer->match < status.commit);
		else if (peer->voter)
			others.current +=
				peer->id == status.id || peer->current;
		else
			others.has_learner |= is_awaited || peer->active;
	}
	return others;
}

bool primary_may_erase(struct primary *p, const struct member *m,
		       const struct frame *f)
{
	const struct others others = survey(p, m->id);
	const uint64_t needed = store_snapshot_bytes(p->store);
	struct cramped *c = &p->cramped;

	if (!others.is_behind)
		return false;
	if (needed > f->repair.capacity)
		(void)snprintf(c->obstacle, sizeof(c->obstacle),
			       "%s needs %" PRIu64 "M more disk space for a "
			       "new copy: add space or delete keys",
			       m->name,
			       howmany(needed - f->repair.capacity, 1 << 20));
	else if (others.current <= others.members / 2)
		(void)snprintf(c->obstacle, sizeof(c->obstacle),
			       "%s gets a new copy when %u other nodes are up "
			       "to date",
			       m->name, others.members / 2 + 1);
	else if (others.has_learner && m->voter)
		(void)snprintf(c->obstacle, sizeof(c->obstacle),
			       "%s gets a new copy after the node that is "
			       "being copied",
			       m->name);
	else {
		c->refused_ms = 0;
		c->granted_ms = p->now;
		return true;
	}
	c->refused_ms = p->now;
	return false;
}

void primary_add_obstacle(const struct primary *p, struct info_lines *l)
{
	if (p->core.leads && p->cramped.refused_ms != 0 &&
	    p->now < p->cramped.refused_ms + 2 * ASK_AGAIN_MS)
		info_add_text(l, "repair_obstacle", "%s", p->cramped.obstacle);
}
