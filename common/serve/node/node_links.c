/*
 * node_links.c - the connections between a node and its peers: the lanes that
 * it dials to each, and those that they have dialled.
 */
#include "serve/node/node_impl.h"

#include "base/clock.h"
#include "coord/replica.h"
#include "exec/executor.h"
#include "serve/node/peer_socket.h"

#include <sys/param.h>

/* A request takes at most so many round trips between nodes. */
#define REQUEST_TRIPS 6u
/* A shorter wait behind data is no reason to use another node. */
#define BYPASS_MS 700u

static const struct member *peer_of(const struct lanes *l)
{
	return peer_link_member(l->data);
}

struct lanes *node_find_lanes(struct node *node, const char *name)
{
	for (unsigned i = 0; i < node->nlinks; i++)
		if (strcmp(peer_of(&node->links[i])->name, name) == 0)
			return &node->links[i];
	return NULL;
}

static bool has_congestion(const struct node *node, uint64_t now)
{
	for (unsigned i = 0; i < node->nlinks; i++)
		if (link_is_congested(&node->links[i].meter, now))
			return true;
	return false;
}

/* Whether it cannot reach a majority without a congested link. */
static bool is_congested(struct node *node, uint64_t now)
{
	const struct members *all = replica_peers(node->replica);
	unsigned voters = 0, clear = 0;

	if (!has_congestion(node, now))
		return false;
	for (const struct member *m = all->list; m < all->list + all->n; m++) {
		const struct lanes *l = node_find_lanes(node, m->name);

		voters += m->voter;
		clear += m->voter &&
			 (l == NULL || (link_is_alive(&l->meter, now) &&
					!link_is_congested(&l->meter, now)));
	}
	return clear <= voters / 2;
}

/* What it tells its peers: their requests may wait behind work that advances.
 */
static bool is_busy(struct node *node, uint64_t now)
{
	return is_congested(node, now) || node->host.hub->is_parsing ||
	       executor_advances(&node->replica->coord.exec, now);
}

/* A peer that is not busy in spite of the congested link does not need it. */
static bool is_bypassed(struct node *node, uint64_t now)
{
	if (!is_congested(node, now) ||
	    (!node->masterless && node_is_leader(node)))
		return false;
	for (unsigned i = 0; i < node->nlinks; i++) {
		const struct lanes *l = &node->links[i];

		if (link_is_congested(&l->meter, now) &&
		    now >= MAX(l->meter.behind_ms, l->busy_ms) + BYPASS_MS)
			return true;
	}
	return false;
}

bool node_is_slow(struct node *node, uint64_t now, uint64_t waited_ms)
{
	bool slow = has_congestion(node, now);

	if (!node->masterless && primary_lacks_quorum(node->primary))
		return false;
	for (unsigned i = 0; i < node->nlinks; i++) {
		struct lanes *l = &node->links[i];
		uint64_t rtt_ms = link_rtt_ms(&l->meter);

		slow |= link_in_transit(&l->meter, now, now) &&
			(waited_ms < REQUEST_TRIPS * rtt_ms ||
			 now < l->busy_ms + EXECUTOR_ADVANCE_MS);
	}
	return slow;
}

bool node_awaits_frames(struct node *node, uint64_t sent_ms)
{
	bool awaits = false;

	for (unsigned i = 0; i < node->nlinks; i++)
		awaits |= link_in_transit(&node->links[i].meter,
					  clock_monotonic_ms(), sent_ms);
	return awaits;
}

bool node_measure(struct node *node, const char *name, struct slice bytes,
		  struct buf *reply)
{
	struct lanes *l = node_find_lanes(node, name);
	struct frame f;
	uint64_t now;

	if (l == NULL)
		return false;
	l->meter.bytes += bytes.len;
	if ((bytes.data[0] != FRAME_PROBE && bytes.data[0] != FRAME_ECHO) ||
	    !frame_read(bytes, &f))
		return false;
	now = clock_monotonic_ms();
	if (f.kind == FRAME_ECHO)
		lanes_take_echo(l, now, &f);
	else if (reply != NULL)
		lanes_echo(l, &f, is_busy(node, now), reply);
	return true;
}

/* The copy of a request may have run out of order. */
static bool is_failed_copy(const struct lanes *l, const struct peer_link *link,
			   struct slice bytes)
{
	struct frame f;

	return link == l->control && frame_read(bytes, &f) &&
	       f.kind == FRAME_FORWARDED && f.forwarded.code != 0;
}

static void on_frame(void *arg, struct peer_link *link, struct slice frame)
{
	struct node *node = arg;
	const char *name = peer_link_member(link)->name;

	if (!node_is_cut(node, name) &&
	    !node_measure(node, name, frame, NULL) &&
	    !is_failed_copy(node_find_lanes(node, name), link, frame))
		node_receive(node, 0, frame, NULL);
}

static void on_link_lost(void *arg, struct peer_link *link)
{
	struct node *node = arg;
	const struct member *to = peer_link_member(link);

	if (!lanes_lose(node_find_lanes(node, to->name), link))
		return;
	notices_link_lost(&node->notices, to->id);
	replica_link_lost(node->replica, clock_monotonic_ms(), to->id);
}

void node_add_inbound(struct node *node, struct node_inbound *in,
		      uint64_t connection, const char *name)
{
	in->connection = connection;
	in->name = name;
	peer_socket_set_timeout(in->socket);
	LIST_INSERT_HEAD(&node->inbound, in, next);
}

void node_remove_inbound(struct node_inbound *in)
{
	if (in->name != NULL)
		LIST_REMOVE(in, next);
	in->name = NULL;
}

void node_note_input(const struct node *node, struct node_inbound *in)
{
	in->heard_ms = node->woke_ms;
}

bool node_has_heard(const struct node *node, const char *name, uint64_t ms)
{
	const struct node_inbound *in;
	uint64_t now = clock_monotonic_ms();

	LIST_FOREACH (in, &node->inbound, next)
		if (strcmp(in->name, name) == 0 && now - in->heard_ms < ms)
			return true;
	return false;
}

/* A process that ends also closes the connections that it has dialled. While
 * one of those is in use, the refusal came from a proxy or a firewall. A silent
 * one may be left over from before a reboot. */
static void on_link_refused(void *arg, struct peer_link *link)
{
	struct node *node = arg;
	const struct member *peer = peer_link_member(link);

	if (!node_has_heard(node, peer->name, node->election_ms))
		primary_note_gone(node->primary, clock_monotonic_ms(),
				  peer->id);
}

static void on_removed(void *arg, struct peer_link *link, uint64_t term)
{
	if (!node_is_cut(arg, peer_link_member(link)->name))
		primary_note_removal(((struct node *)arg)->primary, term);
}

struct peer_link *node_find_link(struct node *node, const char *name)
{
	const struct lanes *l = node_find_lanes(node, name);

	return l != NULL ? l->data : NULL;
}

static bool is_wanted(const struct node *node, const struct member *m,
		      const struct members *members)
{
	const struct member *now = members_find_name(members, m->name);

	return now != NULL && now->id == m->id &&
	       strcmp(now->address, m->address) == 0 &&
	       strcmp(now->name, node->name) != 0;
}

/* The coordinator may have used the link under the name's new id already. */
static void note_dropped(struct node *node, const struct member *m,
			 const struct members *members)
{
	const struct member *now = members_find_name(members, m->name);

	buf_append(&node->dropped, &m->id, sizeof(m->id));
	if (now != NULL)
		buf_append(&node->dropped, &now->id, sizeof(now->id));
}

/* What was in flight on them is lost. They are dropped during a call from the
 * coordinator, which is not reentrant. */
static void report_dropped_links(struct node *node)
{
	const uint64_t *ids = (const void *)node->dropped.data;

	if (ids == NULL)
		return;
	for (size_t i = 0; i < node->dropped.len / sizeof(*ids); i++)
		replica_link_lost(node->replica, clock_monotonic_ms(), ids[i]);
	buf_release(&node->dropped);
}

static void drop_links(struct node *node, const struct members *members)
{
	for (unsigned i = 0; i < node->nlinks;) {
		struct lanes *l = &node->links[i];

		if (is_wanted(node, peer_of(l), members)) {
			i++;
			continue;
		}
		note_dropped(node, peer_of(l), members);
		lanes_close(l);
		*l = node->links[--node->nlinks];
	}
}

/* Debian maps the machine's own name to 127.0.1.1 in /etc/hosts. */
static void on_link_resolved(void *arg, struct peer_link *link,
			     const struct inet_list *addresses)
{
	struct node *node = arg;
	const struct member *to = peer_link_member(link);

	if (!node->loopback_only)
		return;
	for (size_t i = 0; i < addresses->count; i++)
		if (inet_is_local(&addresses->items[i]))
			return;
	node->loopback_only = false;
	node_say(
		node,
		"warning: this node's address %s resolves only to loopback, so "
		"'%s' at %s cannot reach it: add --host with an address of "
		"this "
		"machine, or --host 0.0.0.0, or correct /etc/hosts",
		node->address, to->name, to->address);
}

/* It must be reached before it serves an empty store. */
static bool is_sole_founder(const struct node *node, const struct member *m)
{
	struct peer_hello own;

	replica_hello(node->replica, "", &own);
	return members_founded(&(struct members){.n = 1, .list[0] = *m},
			       own.cluster_id);
}

static struct peer_link *new_link(struct node *node, const struct member *to)
{
	bool founder = is_sole_founder(node, to);
	const struct peer_link_events events = {
		.redial_ms = founder ? PRIMARY_FOUNDING_MS / 2 : 0,
		.shake = node_shake_ops(),
		.shake_arg = node,
		.secret = &node->link_secret,
		.frame = on_frame,
		.lost = on_link_lost,
		.refused = on_link_refused,
		.removed = on_removed,
		.resolved = on_link_resolved,
		.log = node_log,
		.arg = node,
	};

	return peer_link_new(node->host.loop, to, &events);
}

static void node_keep_links(struct node *node, const struct members *members)
{
	struct peer_link *link;

	drop_links(node, members);
	for (unsigned i = 0; i < members->n; i++) {
		const struct member *m = &members->list[i];

		if (strcmp(m->name, node->name) == 0 ||
		    node_find_link(node, m->name) != NULL ||
		    node->nlinks == MEMBERS_MAX)
			continue;
		link = new_link(node, m);
		if (link == NULL)
			node_say(node, "out of memory for a link to '%s'",
				 m->name);
		else
			node->links[node->nlinks++] =
				(struct lanes){.data = link};
	}
}

static void follow_epoch(struct node *node)
{
	const struct node_inbound *in;

	if (node->link_epoch == primary_link_epoch(node->primary))
		return;
	node->link_epoch = primary_link_epoch(node->primary);
	LIST_FOREACH (in, &node->inbound, next)
		node->host.hub->ops->doom(node->host.hub, in->connection);
	drop_links(node, &(struct members){0});
	node_keep_links(node, replica_peers(node->replica));
}

void node_renew_links(struct node *node)
{
	follow_epoch(node);
	report_dropped_links(node);
}

void node_close_links(struct node *node)
{
	drop_links(node, &(struct members){0});
	buf_release(&node->dropped);
}

static bool replies_stall(const struct node *node, const char *name)
{
	const struct node_inbound *in;

	LIST_FOREACH (in, &node->inbound, next)
		if (strcmp(in->name, name) == 0 &&
		    peer_socket_is_stalled(in->socket))
			return true;
	return false;
}

uint64_t node_probe_links(struct node *node, uint64_t now)
{
	uint64_t first = UINT64_MAX;

	for (unsigned i = 0; i < node->nlinks; i++) {
		struct lanes *l = &node->links[i];
		uint64_t at = lanes_next_probe_ms(l, now);

		if (now >= at) {
			lanes_probe(l, now,
				    replies_stall(node, peer_of(l)->name));
			at = lanes_next_probe_ms(l, now);
		}
		first = MIN(first, at);
	}
	node->replica->is_bypassed = is_bypassed(node, now);
	return first;
}

void node_flush_links(struct node *node)
{
	for (unsigned i = 0; i < node->nlinks; i++)
		lanes_flush(&node->links[i]);
}

void node_hear_links(struct node *node)
{
	for (unsigned i = 0; i < node->nlinks; i++)
		if (peer_link_moves(node->links[i].data))
			replica_hear(node->replica, clock_monotonic_ms(),
				     peer_of(&node->links[i])->id);
}

/* ---- for the coordinator ---- */

static bool on_send(void *arg, const struct member *to, struct slice head,
		    struct slice body)
{
	struct lanes *l = node_find_lanes(arg, to->name);

	if (l == NULL)
		return false;
	/* A cut loses it without a word, as a broken network does. */
	if (node_is_cut(arg, to->name))
		return peer_link_is_up(l->data);
	return lanes_send(l, head, body);
}

static void on_send_control(void *arg, const struct member *to,
			    struct slice head, struct slice body)
{
	struct lanes *l = node_find_lanes(arg, to->name);

	if (l != NULL && !node_is_cut(arg, to->name))
		lanes_send_control(l, head, body);
}

static bool on_send_large(void *arg, const struct member *to, struct slice head,
			  struct slice body, struct request_owner *owner)
{
	struct node *node = arg;
	struct lanes *l = node_find_lanes(node, to->name);

	if (l == NULL || !peer_link_is_up(l->data))
		return false;
	if (node_is_cut(node, to->name))
		return true;
	/* Sessions limit their requests; masterless messages may be lost. */
	return !(node->masterless && l->bulk != NULL &&
		 peer_link_queued(l->bulk) > PEER_LINK_QUEUE_MAX) &&
	       lanes_send_large(l, head, body, owner);
}

static struct link_meter *on_meter(void *arg, uint64_t id)
{
	struct node *node = arg;

	for (unsigned i = 0; i < node->nlinks; i++)
		if (peer_of(&node->links[i])->id == id)
			return &node->links[i].meter;
	return NULL;
}

void node_send_notice(void *arg, uint64_t to, const struct frame *frame)
{
	struct node *node = arg;
	char head[FRAME_HEAD_MAX];

	for (unsigned i = 0; i < node->nlinks; i++) {
		const struct member *m = peer_of(&node->links[i]);

		if (m->id == to ||
		    (to == 0 &&
		     peer_link_queued(node->links[i].data) < NOTICES_QUEUE_MAX))
			(void)on_send(node, m, frame_head(frame, head),
				      frame->body);
	}
}

static void on_members(void *arg, const struct members *members)
{
	node_keep_links(arg, members);
}

void node_link_events(struct replica_events *events)
{
	events->send = on_send;
	events->send_large = on_send_large;
	events->send_control = on_send_control;
	events->meter = on_meter;
	events->members = on_members;
}
