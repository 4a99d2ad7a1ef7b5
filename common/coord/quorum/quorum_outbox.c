/*
 * quorum_outbox.c - messages for other members.
 *
 * All messages of an event-loop iteration leave together at its end. An answer
 * waits until what it reports is on this node's disk. A large message is not
 * copied, and travels on a second link so that heartbeats can overtake it.
 */
#include "coord/quorum/quorum_impl.h"

#include <assert.h>
#include <stdlib.h>

/* Memory that a buffer keeps between turns. */
#define KEEP_MAX ((size_t)1 << 20)

struct buf *quorum_to(struct quorum *q, unsigned member, uint64_t seq)
{
	struct peer *peer = &q->links.peers[member];

	assert(member < q->group.members.n && member != q->group.self);
	if (seq <= store_durable(q->store))
		return &peer->out;
	if (seq > peer->later_seq)
		peer->later_seq = seq;
	return &peer->later;
}

#define HEAD_MAX (FRAME_HEAD_MAX + QUORUM_HEAD + QUORUM_STORE_HEAD_MAX)

/* Returns its length. */
static size_t put_head(struct quorum *q, unsigned member, char head[HEAD_MAX])
{
	const struct frame f = {
		.kind = FRAME_QUORUM,
		.quorum = {q->group.members.list[q->group.self].id,
			   q->group.dir_id, q->group.list},
	};
	const struct quorum_head h = {
		.wall_ms = q->events.wall_ms(q->events.arg),
		.highest = q->tags.highest,
		.equal = q->marks.equal,
		.purged = q->marks.purged,
		.missed = quorum_count_missed(q),
		.deleted = store_register_deleted(q->store),
		.durable = q->disk.on_disk,
		.told = q->links.peers[member].durable,
	};
	size_t len = frame_head(&f, head).len;

	assert(q->group.self != MEMBERS_MAX && member != q->group.self);
	quorum_head_put(head + len, &h);
	return len + QUORUM_HEAD;
}

/* Sends a frame at once, if there is a link. Its messages are `first`, of at
 * most QUORUM_STORE_HEAD_MAX bytes, and `rest`, which may have an owner. */
static void send_frame(struct quorum *q, unsigned member, struct slice first,
		       struct slice rest, struct request_owner *owner)
{
	const struct member *to = &q->group.members.list[member];
	char head[HEAD_MAX];
	size_t len = put_head(q, member, head);

	if (first.len != 0)
		memcpy(head + len, first.data, first.len);
	len += first.len;
	if (owner != NULL)
		(void)q->events.send_large(q->events.arg, to,
					   slice_of(head, len), rest, owner);
	else if (!q->events.send(q->events.arg, to, slice_of(head, len), rest))
		q->links.peers[member].up = false; /* until it is heard */
}

static void drop_parcel(struct links *links)
{
	if (links->parcel != NULL)
		request_owner_drop(links->parcel);
	links->parcel = NULL;
}

void quorum_send_now(struct quorum *q, unsigned members, struct slice head,
		     struct slice body, struct buf *memory)
{
	struct request_owner *owner = NULL;

	if (q->group.self == MEMBERS_MAX || primary_is_lost(q->group.primary))
		return;
	if (memory != NULL && body.len > q->limits.parcel_bytes)
		owner = request_owner_new(memory);
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (members >> i & 1 && i != q->group.self)
			send_frame(q, i, head, body, owner);
	if (owner != NULL) {
		drop_parcel(&q->links);
		q->links.parcel = owner;
	}
}

static void send_buf(struct quorum *q, unsigned members, struct buf *messages)
{
	quorum_send_now(q, members, slice_of(NULL, 0), buf_slice(messages),
			messages);
	buf_clear(messages);
	buf_trim(messages, KEEP_MAX);
}

void quorum_post(struct buf *to, struct buf *message)
{
	if (message->len > KEEP_MAX && message->len > to->len) {
		const struct buf earlier = *to;

		*to = *message;
		*message = earlier;
	}
	buf_append_slice(to, buf_slice(message));
	buf_release(message);
}

/* What is written in a turn is on disk with the same sync. */
static void hold(struct links *links, unsigned member)
{
	struct peer *peer = &links->peers[member];
	struct held *h = calloc(1, sizeof(*h));

	assert(peer->later_seq != 0);
	if (h == NULL)
		return; /* the next turn, or it is asked again */
	*h = (struct held){
		.seq = peer->later_seq, .to = member, .bytes = peer->later};
	peer->later = (struct buf){0};
	peer->later_seq = 0;
	TAILQ_INSERT_TAIL(&links->held, h, next);
}

static void drop_held(struct links *links, struct held *h)
{
	TAILQ_REMOVE(&links->held, h, next);
	buf_release(&h->bytes);
	free(h);
}

/* See QUORUM_BUSY and QUORUM_WRITING. */
static void put_reports(struct quorum *q, struct buf *out)
{
	struct links *links = &q->links;
	uint64_t large = quorum_large_write(q), oldest = quorum_oldest_write(q);
	bool busy;

	if (links->parcel != NULL && links->parcel->refs == 1)
		drop_parcel(links); /* it has been sent */
	busy = large != 0 || links->parcel != NULL || q->job.batch != 0;
	if (busy)
		quorum_note_busy(q, q->group.self);
	if (busy || oldest != 0)
		quorum_note_writing(q, q->group.self, oldest);
	if (busy)
		quorum_end_message(
			out, quorum_begin_message(out, QUORUM_BUSY, large));
	if (oldest != 0)
		quorum_end_message(
			out, quorum_begin_message(out, QUORUM_WRITING, oldest));
}

static void send_heartbeats(struct quorum *q)
{
	struct buf reports = {0};
	char head[HEAD_MAX];

	put_reports(q, &reports);
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (i != q->group.self &&
		    (reports.len != 0 ||
		     link_is_congested(quorum_meter(q, i), q->now)))
			q->events.send_control(
				q->events.arg, &q->group.members.list[i],
				slice_of(head, put_head(q, i, head)),
				buf_slice(&reports));
	quorum_send_now(q, quorum_everyone(&q->group), slice_of(NULL, 0),
			buf_slice(&reports), NULL);
	buf_release(&reports);
}

void quorum_send_all(struct quorum *q)
{
	struct links *links = &q->links;
	bool ping = q->now >= links->ping_ms;

	if (ping)
		links->ping_ms = q->now + QUORUM_PING_MS;
	if (q->group.self == MEMBERS_MAX || primary_is_lost(q->group.primary))
		return;
	if (ping)
		send_heartbeats(q);
	if (links->broadcast.len != 0)
		send_buf(q, quorum_everyone(&q->group), &links->broadcast);
	for (unsigned i = 0; i < q->group.members.n; i++) {
		struct peer *peer = &links->peers[i];

		if (peer->later.len != 0)
			hold(links, i);
		if (peer->out.len != 0)
			send_buf(q, 1u << i, &peer->out);
	}
}

void quorum_release_held(struct quorum *q)
{
	uint64_t durable = store_durable(q->store);
	uint64_t last = store_appended(q->store);
	struct held *h, *after;

	for (unsigned i = 0; i < q->group.members.n; i++)
		if (q->links.peers[i].later_seq > last) {
			buf_clear(&q->links.peers[i].later);
			q->links.peers[i].later_seq = 0;
		}
	for (h = TAILQ_FIRST(&q->links.held); h != NULL; h = after) {
		after = TAILQ_NEXT(h, next);
		if (h->seq > durable && h->seq <= last && !q->health.failed)
			continue;
		if (h->seq <= durable)
			quorum_post(&q->links.peers[h->to].out, &h->bytes);
		drop_held(&q->links, h);
	}
}

void quorum_forget_peers(struct links *links)
{
	struct held *h, *after;

	for (h = TAILQ_FIRST(&links->held); h != NULL; h = after) {
		after = TAILQ_NEXT(h, next);
		drop_held(links, h);
	}
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		buf_release(&links->peers[i].out);
		buf_release(&links->peers[i].later);
		links->peers[i] = (struct peer){0};
	}
	buf_release(&links->broadcast);
	drop_parcel(links);
}
