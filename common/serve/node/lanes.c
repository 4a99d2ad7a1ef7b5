/*
 * lanes.c - see lanes.h.
 *
 * While a large frame is in transit, no probe or echo is sent on the data
 * connection: it would overtake that frame.
 */
#include "serve/node/lanes.h"

static void close_link(struct peer_link **link)
{
	if (*link != NULL)
		peer_link_close(*link);
	*link = NULL;
}

void lanes_close(struct lanes *l)
{
	close_link(&l->data);
	close_link(&l->control);
	close_link(&l->bulk);
}

bool lanes_lose(struct lanes *l, const struct peer_link *link)
{
	if (link == l->control)
		return false;
	if (link == l->bulk) {
		close_link(&l->bulk);
		l->bulk_arrived = l->bulk_sent;
	} else {
		close_link(&l->control);
		l->meter = (struct link_meter){0};
	}
	return true;
}

bool lanes_send(struct lanes *l, struct slice head, struct slice body)
{
	l->meter.bytes += head.len + body.len;
	return peer_link_send(l->data, head, body);
}

void lanes_send_control(struct lanes *l, struct slice head, struct slice body)
{
	if (l->control != NULL)
		(void)peer_link_send(l->control, head, body);
}

bool lanes_send_large(struct lanes *l, struct slice head, struct slice body,
		      struct request_owner *owner)
{
	if (l->bulk == NULL)
		l->bulk = peer_link_clone(l->data);
	if (l->bulk == NULL ||
	    !peer_link_send_large(l->bulk, head, body, owner))
		return false;
	l->meter.bytes += body.len;
	l->bulk_sent++;
	return true;
}

void lanes_flush(struct lanes *l)
{
	peer_link_flush(l->data);
	if (l->control != NULL)
		peer_link_flush(l->control);
	if (l->bulk != NULL && !peer_link_has_large(l->bulk))
		peer_link_flush(l->bulk);
}

static void send_probe(struct peer_link *link, enum lane lane, uint64_t mark)
{
	const struct frame f = {FRAME_PROBE, .probe = {lane, mark, 0}};
	char room[FRAME_HEAD_MAX];

	if (link != NULL && !peer_link_has_large(link))
		(void)peer_link_send(link, frame_head(&f, room), f.body);
}

uint64_t lanes_next_probe_ms(const struct lanes *l, uint64_t now)
{
	return peer_link_is_up(l->data) ? link_next_probe_ms(&l->meter, now)
					: UINT64_MAX;
}

void lanes_probe(struct lanes *l, uint64_t now, bool replies_stall)
{
	if (l->control == NULL)
		l->control = peer_link_clone(l->data);
	send_probe(l->control, LANE_CONTROL, now);
	if (l->bulk_arrived == l->bulk_sent)
		send_probe(l->data, LANE_DATA, now);
	else
		send_probe(l->bulk, LANE_BULK, l->bulk_sent);
	link_note_probe(
		&l->meter, now,
		replies_stall || peer_link_is_stalled(l->data) ||
			(l->bulk != NULL && peer_link_is_stalled(l->bulk)));
}

void lanes_echo(struct lanes *l, const struct frame *probe, bool busy,
		struct buf *reply)
{
	struct frame echo = {FRAME_ECHO, .probe = probe->probe};
	char room[FRAME_HEAD_MAX];

	/* A link that works in one direction only is not merely congested. */
	if (!peer_link_is_up(l->data) || link_is_stalled(&l->meter, 0))
		return;
	echo.probe.busy = busy;
	peer_frame_write(reply, frame_head(&echo, room), echo.body);
	if (probe->probe.lane != LANE_DATA || l->bulk_arrived != l->bulk_sent)
		return;
	echo.probe.lane = LANE_RETURN;
	(void)lanes_send(l, frame_head(&echo, room), echo.body);
}

void lanes_take_echo(struct lanes *l, uint64_t now, const struct frame *echo)
{
	if (echo->probe.busy)
		l->busy_ms = now;
	if (echo->probe.lane == LANE_BULK)
		l->bulk_arrived = echo->probe.mark;
	else if (echo->probe.lane < LANES)
		link_note_echo(&l->meter, now, (enum lane)echo->probe.lane,
			       echo->probe.mark);
}
