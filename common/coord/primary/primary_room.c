/*
 * primary_room.c - when disks are full.
 *
 * A node whose disk has no room goes on: what it cannot write it does not
 * acknowledge, and it says so to its leader. A leader without room hands over
 * to one who has some, and lets writes wait for that. If too few have, writes
 * that need room are refused; what is kept back on each disk
 * (store/space.c) is for deletions then.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"

#include <stdio.h>
#include <string.h>

/* How often a leader tries to find another one. */
#define YIELD_MS 1000u
/* Whoever was not heard of for so long will not say soon whether it has room.
 */
#define SILENCE_MS 1000u

/* A leader with space for small writes cannot know whether a large one fits on
 * the others. It tries to hand over for PASSING_MS, and then not again for
 * PASS_PAUSE_MS. A new leader refuses the write, which has then had its chance.
 */
constexpr uint64_t PASSING_MS = 3000;
constexpr uint64_t PASS_PAUSE_MS = 60'000;
constexpr uint64_t NEW_LEADER_MS = 2000;

/* ---- promises that could not be written ---- */

static void save_again(struct primary *p)
{
	struct raft_status status;

	if (p->anew) {
		primary_begin_anew(p);
		return;
	}
	if (primary_save(p) != 0)
		return;
	primary_say(p, "this node is participating in the cluster again");
	raft_status(p->core.raft, &status);
	if (status.id == 0 && p->state.id != 0)
		raft_name(p->core.raft, p->state.id);
	primary_pump(p);
	primary_drop_frame(p);
}

/* ---- who has room ---- */

struct rooms {
	unsigned voters, active, with_room;
	char without[ERR_TEXT_MAX / 2];
};

static void count_rooms(const struct primary *p, struct rooms *rooms)
{
	struct raft_status status;

	*rooms = (struct rooms){0};
	raft_status(p->core.raft, &status);
	for (unsigned i = 0; i < status.npeers; i++) {
		const struct raft_peer_status *peer = &status.peers[i];
		const struct member *m =
			members_find(primary_members(p), peer->id);
		size_t len = strlen(rooms->without);

		rooms->voters += peer->voter;
		if (!peer->voter || !peer->active)
			continue;
		rooms->active++;
		rooms->with_room += !peer->full;
		if (peer->full)
			snprintf(rooms->without + len,
				 sizeof(rooms->without) - len, "%s%s",
				 len != 0 ? ", " : "",
				 m != NULL ? m->name : "?");
	}
}

static bool is_majority(const struct rooms *rooms, unsigned n)
{
	return n > rooms->voters / 2;
}

/* Too few have room, and that is not for want of news. */
static bool is_short(struct primary *p, const struct rooms *rooms)
{
	if (is_majority(rooms, rooms->with_room) ||
	    !is_majority(rooms, rooms->active)) {
		p->room.short_ms = 0;
		return false;
	}
	if (p->room.short_ms == 0)
		p->room.short_ms = p->now;
	return rooms->active == rooms->voters ||
	       p->now - p->room.short_ms >= SILENCE_MS;
}

static bool is_passing_on(const struct primary *p)
{
	return p->room.passed_ms > p->elected_ms &&
	       p->now < p->room.passed_ms + PASSING_MS;
}

/* The count includes this node. */
static bool passes_on(struct primary *p, const struct rooms *rooms)
{
	if (rooms->with_room == 0 || !is_majority(rooms, rooms->with_room - 1))
		return false;
	if (p->now >= p->elected_ms + NEW_LEADER_MS &&
	    (p->room.passed_ms == 0 ||
	     p->now >= p->room.passed_ms + PASS_PAUSE_MS))
		p->room.passed_ms = p->now;
	return is_passing_on(p);
}

bool primary_seeks_room(struct primary *p, const struct reply *reply)
{
	struct rooms rooms;

	if (reply->code != KV_EFULL || !p->core.leads)
		return false;
	count_rooms(p, &rooms);
	return store_is_short(p->store) ? !is_short(p, &rooms)
					: passes_on(p, &rooms);
}

static void refuse_if_short(struct primary *p)
{
	struct rooms rooms;
	char why[ERR_TEXT_MAX];

	count_rooms(p, &rooms);
	if (!is_short(p, &rooms)) {
		store_log_refuse(p->store, NULL);
	} else {
		snprintf(why, sizeof(why),
			 "too few nodes have free disk space: %s %s none; free "
			 "some space or delete keys",
			 rooms.without,
			 strchr(rooms.without, ',') != NULL ? "have" : "has");
		store_log_refuse(p->store, why);
	}
}

void primary_share_room(struct primary *p)
{
	if (!primary_takes_part(p) || p->store_failed)
		return;
	raft_set_full(p->core.raft, store_is_short(p->store) ||
					    (p->fetch.misfits != 0 &&
					     store_appended(p->store) == 0));
	if (p->core.leads) {
		refuse_if_short(p);
		return;
	}
	p->room.short_ms = 0;
	store_log_refuse(p->store, NULL);
}

void primary_mind_room(struct primary *p)
{
	struct rooms rooms;
	const char *why;

	if (p->phase == PRIMARY_SILENT && p->save_ms <= p->now)
		save_again(p);
	if (!primary_takes_part(p) || p->store_failed ||
	    p->now < p->room.look_ms)
		return;
	if (p->core.held)
		primary_resume(p);
	p->room.look_ms = p->now + PRIMARY_RETRY_MS;
	primary_share_room(p);
	primary_mind_cramped(p);
	/* The deletions that would free a full node may lie behind entries that
	 * it has no room for. */
	raft_prefer_snapshot(p->core.raft, store_log_outweighs(p->store));
	if (!p->core.leads ||
	    (!store_is_full(p->store, &why) && !is_passing_on(p)) ||
	    p->now < p->room.yield_ms)
		return;
	count_rooms(p, &rooms);
	if (!is_majority(&rooms, rooms.with_room))
		return;
	p->room.yield_ms = p->now + YIELD_MS;
	primary_yield(p, "full");
}
