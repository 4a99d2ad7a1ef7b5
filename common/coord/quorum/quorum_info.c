/*
 * quorum_info.c - what a node of a masterless cluster says of itself.
 */
#include "coord/health.h"
#include "coord/info_lines.h"
#include "coord/quorum/quorum_impl.h"

#define STALLED_MS 3000u
/* Several times the interval at which anti-entropy retries a refused write. */
#define REFUSED_MS 60000u

/* A store that has space for small records does not call itself full. But the
 * cluster cannot rely on this node until anti-entropy has brought the write. */
void quorum_note_refused(struct quorum *q)
{
	const char *why;

	if (store_is_full(q->store, &why))
		return;
	q->health.refused_tag = q->tags.highest;
	q->health.refused_ms = q->now;
}

static bool lacks_refused_write(const struct quorum *q)
{
	return q->health.refused_tag > q->marks.equal &&
	       q->health.refused_tag > q->links.peers[q->group.self].swept &&
	       q->now < q->health.refused_ms + REFUSED_MS;
}

static enum health_state state_of(const struct quorum *q)
{
	const char *why;

	if (q->health.failed)
		return HEALTH_STORE_FAILED;
	if (primary_is_lost(q->group.primary) ||
	    primary_is_contested(q->group.primary) ||
	    primary_is_removed(q->group.primary) ||
	    primary_health(q->group.primary) == HEALTH_NEWER)
		return primary_health(q->group.primary);
	if (q->group.self == MEMBERS_MAX)
		return HEALTH_WAITING;
	if (!quorum_is_voter(&q->group))
		return HEALTH_LEARNING;
	if (store_is_full(q->store, &why) || lacks_refused_write(q))
		return HEALTH_FULL;
	if (store_damaged(q->store) != 0)
		return HEALTH_DAMAGED_VALUES;
	return HEALTH_OK;
}

static bool is_stalled(struct quorum *q)
{
	uint64_t durable = store_durable(q->store);
	bool waits = durable < store_appended(q->store);

	if (!waits || durable + 1 != q->health.awaited)
		q->health.awaited_ms = q->now;
	q->health.awaited = waits ? durable + 1 : 0;
	return q->now >= q->health.awaited_ms + STALLED_MS;
}

enum health_state quorum_health(void *arg)
{
	struct quorum *q = arg;
	enum health_state state =
		q->store != NULL ? state_of(q) : HEALTH_STORE_FAILED;

	if (state != HEALTH_OK)
		return state;
	if (is_stalled(q))
		return HEALTH_STALLED;
	if (quorum_reached(q) < quorum_majority(&q->group))
		return HEALTH_NO_QUORUM;
	return primary_health(q->group.primary); /* which serves locks */
}

static void add_members(const struct quorum *q, struct info_lines *l)
{
	const struct members *list =
		q->group.list != 0 ? &q->group.members
				   : primary_members(q->group.primary);
	size_t before = l->text.len;

	if (quorum_is_lost(q)) /* its own list may be another cluster's */
		list = replica_peers(&q->replica);
	members_text(list, &l->text);
	info_add_since(l, "members", before);
}

static void add_reached(const struct quorum *q, struct info_lines *l)
{
	size_t before = l->text.len;

	for (unsigned i = 0; i < q->group.members.n; i++)
		if (i != q->group.self && q->links.peers[i].up)
			buf_printf(&l->text, "%s%s",
				   l->text.len != before ? "," : "",
				   q->group.members.list[i].name);
	info_add_since(l, "reaches", before);
}

static void add_locks(const struct quorum *q, struct info_lines *l)
{
	struct raft_status status;
	const struct members *list =
		replica_status(primary_replica(q->group.primary), &status);
	const struct member *leader = members_find(list, status.leader);

	info_add_text(l, "lock_leader", "%s",
		      leader != NULL ? leader->name : "");
	info_add_number(l, "lock_waiters",
			primary_lock_waiters(q->group.primary));
}

void quorum_reply_info(struct quorum *q, const struct request *req,
		       const struct reply *reply, coord_reply_fn *fn, void *arg)
{
	struct info_lines l = {.n = 0};
	struct quorum_status s;

	quorum_status(q, &s);
	info_add_text(&l, "mode", "masterless");
	info_add_text(&l, "node", "%s", q->options.node);
	info_add_text(&l, "node_id", "%016llx",
		      (unsigned long long)primary_id(q->group.primary,
						     &q->group.dir_id));
	info_add_text(&l, "cluster_id", "%016llx",
		      (unsigned long long)primary_cluster_id(q->group.primary));
	info_add_number(&l, "protocol", primary_protocol(q->group.primary));
	info_add_state(&l, state_of(q));
	info_add_number(&l, "reached", s.reached);
	info_add_number(&l, "majority", s.majority);
	info_add_number(&l, "quorum",
			s.reached >= s.majority &&
				!primary_is_removed(q->group.primary) &&
				!primary_is_contested(q->group.primary));
	info_add_number(&l, "keys_to_repair", s.to_repair);
	info_add_number(&l, "deleted_keys", s.deleted);
	info_add_number(&l, "incoming_bytes", q->replica.partial_bytes);
	info_add_counter(&l, "sweeps", s.sweeps);
	info_add_counter(&l, "sweep_writes", q->sweep.brought);
	info_add_counter(&l, "purged", s.purged >> QUORUM_COUNTER_SHIFT);
	add_reached(q, &l);
	add_members(q, &l);
	add_locks(q, &l);
	info_add_number(&l, "synchronised",
			quorum_is_voter(&q->group) && !quorum_is_lost(q) &&
				!primary_is_removed(q->group.primary));
	primary_add_clock(q->group.primary, &l);
	primary_add_health(q->group.primary, &l);
	info_reply(&l, req, reply, fn, arg);
}
