/*
 * notices.c - see notices.h.
 */
#include "serve/node/notices.h"

#include "base/clock.h"
#include "proto/resp/channels.h"
#include "proto/resp/resp.h"
#include "serve/loop/hub.h"
#include "store/store.h"

#include <bsd/stdlib.h>
#include <stdio.h>

/* Longer than an election takes once it has begun. */
#define ISOLATED_MS 400u
/* Well below the time after which an idle store drops its history. */
#define READERS_MS 500u
#define PORT_MS 200u

void notices_init(struct notices *n, struct hub *hub, notices_send_fn *send,
		  void *arg)
{
	*n = (struct notices){.hub = hub, .send = send, .arg = arg};
	arc4random_buf(&n->sender, sizeof(n->sender));
}

void notices_note_sentinel(struct notices *n)
{
	n->has_sentinels = true;
	n->send(n->arg, 0, &(struct frame){.kind = FRAME_SENTINEL});
}

static void announce(struct notices *n, const struct member *leader)
{
	if (leader == NULL || strcmp(leader->address, n->master) == 0)
		return;
	if (n->master[0] != '\0')
		resp_announce_master(n->hub->parser->resp, n->master,
				     leader->address);
	snprintf(n->master, sizeof(n->master), "%s", leader->address);
	if (n->has_sentinels) /* a node may have been restarted */
		notices_note_sentinel(n);
}

static void watch_isolation(struct notices *n)
{
	uint64_t now = clock_monotonic_ms();

	if (n->sweep_ms == 0) {
		n->sweep_ms = now + ISOLATED_MS;
		n->has_swept = false;
	}
	if (now < n->sweep_ms)
		return;
	n->hub->ops->isolated(n->hub, !n->has_sentinels ? ISOLATE_SUBSCRIBERS
				      : n->has_swept	? ISOLATE_ACTIVE
							: ISOLATE_ALL);
	n->sweep_ms = now + ISOLATED_MS;
	n->has_swept = true;
}

/* Every node that knows repeats it, so it reaches those that restart, join or
 * are repaired, whichever node has died. */
static void announce_readers(struct notices *n)
{
	if (n->hub->store == NULL || !store_has_readers(n->hub->store) ||
	    clock_monotonic_ms() < n->readers_ms)
		return;
	n->readers_ms = clock_monotonic_ms() + READERS_MS;
	n->send(n->arg, 0, &(struct frame){.kind = FRAME_READERS});
}

static void announce_port(struct notices *n, uint64_t self)
{
	unsigned port = n->hub->place.sentinel_port;

	if (port == 0 || clock_monotonic_ms() < n->port_ms)
		return;
	n->port_ms = clock_monotonic_ms() + PORT_MS;
	n->send(n->arg, 0,
		&(struct frame){FRAME_SENTINEL_PORT, .sentinel = {self, port}});
}

/* A new member takes the place of the one that has been silent longest. */
static void note_port(struct notices *n, const struct frame *f)
{
	struct sentinel_port *slot = n->ports;

	for (unsigned i = 1;
	     i < MEMBERS_MAX && slot->member != f->sentinel.node; i++)
		if (n->ports[i].member == f->sentinel.node ||
		    n->ports[i].heard_ms < slot->heard_ms)
			slot = &n->ports[i];
	*slot = (struct sentinel_port){f->sentinel.node, clock_monotonic_ms(),
				       (unsigned)f->sentinel.port};
}

unsigned notices_sentinel_port(const struct notices *n, uint64_t member)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (n->ports[i].member == member)
			return n->ports[i].port;
	return 0;
}

void notices_turn(struct notices *n, const struct replica *replica)
{
	struct raft_status status;
	const struct members *members = replica_status(replica, &status);
	uint64_t leader =
		status.role == RAFT_LEADER ? status.id : status.leader;

	if (leader != n->leader || status.term != n->term) {
		n->leader = leader;
		n->term = status.term;
		n->port_ms = 0;
		n->hub->ops->leader_changed(n->hub);
		announce(n, members_find(members, leader));
	}
	if (leader == 0)
		watch_isolation(n);
	else
		n->sweep_ms = 0;
	announce_readers(n);
	announce_port(n, status.id);
}

void notices_link_lost(struct notices *n, uint64_t member)
{
	if (member == n->leader)
		n->term = 0; /* the next turn sees a change */
}

void notices_send_ticket(struct notices *n, uint64_t ticket)
{
	if (n->leader != 0)
		n->send(n->arg, n->leader,
			&(struct frame){.kind = FRAME_TICKET,
					.ticket = ticket});
}

void notices_publish(struct notices *n, struct slice batch)
{
	n->send(n->arg, 0,
		&(struct frame){.kind = FRAME_PUBLISH,
				.publish = {n->sender, ++n->sent},
				.body = batch});
}

bool notices_receive(struct notices *n, uint64_t connection, struct slice frame)
{
	struct frame f;

	if (frame.len == 0 || frame.data[0] < FRAME_TICKET ||
	    !frame_read(frame, &f))
		return false;
	if (f.kind == FRAME_TICKET)
		n->hub->ops->ticket(n->hub, connection, f.ticket);
	else if (f.kind == FRAME_PUBLISH)
		channels_receive(resp_channels(n->hub->parser->resp),
				 f.publish.sender, f.publish.number, f.body);
	else if (f.kind == FRAME_SENTINEL)
		n->has_sentinels = true;
	else if (f.kind == FRAME_SENTINEL_PORT)
		note_port(n, &f);
	else if (f.kind == FRAME_READERS && n->hub->store != NULL)
		store_note_reader(n->hub->store);
	else
		return false;
	return true;
}
