/*
 * lanes.h - the connections that this node dials to one peer, and the probes
 * that measure them (peer/link_meter.h).
 *
 *	data	 all frames, in order
 *	control	 copies of small frames that must not wait behind data
 *	bulk	 large frames; dialled for the first one
 *
 * Threads: that of the loop.
 */
#ifndef SERVE_LANES_H
#define SERVE_LANES_H

#include "peer/link_meter.h"
#include "serve/node/peer_link.h"

struct lanes {
	struct peer_link *data;
	struct peer_link *control, *bulk; /* or NULL */
	uint64_t bulk_sent, bulk_arrived; /* frames */
	struct link_meter meter;
	uint64_t busy_ms; /* when the peer last reported work in progress */
};

void lanes_close(struct lanes *l);
/* For peer_link_events.lost. False: only copies were lost. */
bool lanes_lose(struct lanes *l, const struct peer_link *link);

/* As peer_link_send() and peer_link_send_large(). */
bool lanes_send(struct lanes *l, struct slice head, struct slice body);
void lanes_send_control(struct lanes *l, struct slice head, struct slice body);
bool lanes_send_large(struct lanes *l, struct slice head, struct slice body,
		      struct request_owner *owner);
void lanes_flush(struct lanes *l);

uint64_t lanes_next_probe_ms(const struct lanes *l, uint64_t now);
/* `replies_stall`: on a connection that the peer has dialled. */
void lanes_probe(struct lanes *l, uint64_t now, bool replies_stall);
/* Appends the echo of the peer's probe to `reply`. */
void lanes_echo(struct lanes *l, const struct frame *probe, bool busy,
		struct buf *reply);
void lanes_take_echo(struct lanes *l, uint64_t now, const struct frame *echo);

#endif
