/*
 * link_meter.h - the round-trip time and progress of the link to one peer.
 * Coordinators derive their deadlines from it.
 *
 * A probe carries the time at which it was sent, and the peer echoes it.
 * Connections keep order, so an echo proves that all earlier frames have
 * arrived. Each probe is also sent on a connection without data, which tells a
 * congested link from a dead peer. Probes are frequent only while much data
 * flows or somebody waits for the result.
 *
 * A link is congested only while its data is being acknowledged. If a
 * connection stalls, as when all large packets are lost, the link is dead even
 * though the probes get through.
 *
 * With a NULL meter nothing is ever in transit, so deadlines are fixed.
 */
#ifndef PEER_LINK_METER_H
#define PEER_LINK_METER_H

#include <stddef.h>
#include <stdint.h>

/* The path of an echo; these numbers are part of the protocol. */
enum lane {
	LANE_CONTROL,
	LANE_DATA,
	LANE_RETURN, /* out on this node's data connection, back on the peer's
		      */
	LANE_BULK,
	LANES
};

#define LINK_SAMPLES 3u

/* Starts as zeros. Times are monotonic. */
struct link_meter {
	uint64_t probed_ms;
	uint64_t echoed_ms[LANES]; /* when the last echoed probes were sent */
	uint64_t silent_ms;  /* since when an echo is awaited; 0: none is */
	uint64_t behind_ms;  /* since when data lags behind control; or 0 */
	uint64_t stalled_ms; /* since when a connection is stalled; or 0 */
	uint64_t sampled_ms;
	unsigned samples[LINK_SAMPLES], nsamples;
	size_t bytes; /* sent or received since the last probe */
	bool is_awaited;
};

uint64_t link_next_probe_ms(const struct link_meter *m, uint64_t now);
/* `stalled`: a connection to the peer is INET_STALLED. */
void link_note_probe(struct link_meter *m, uint64_t now, bool stalled);
void link_note_echo(struct link_meter *m, uint64_t now, enum lane lane,
		    uint64_t probed_ms);

/* Without the time behind data; 0 until it is known. */
unsigned link_rtt_ms(const struct link_meter *m);
/* For longer than random loss explains, not counting the time before that. */
bool link_is_stalled(const struct link_meter *m, uint64_t since_ms);
/* It is not stalled, and the peer echoes probes in time. */
bool link_is_alive(const struct link_meter *m, uint64_t now);
/* It is alive, but frames queue behind data in either direction. */
bool link_is_congested(const struct link_meter *m, uint64_t now);
/* It is alive, but a frame of that time or its immediate answer may still be
 * on the way. */
bool link_in_transit(struct link_meter *m, uint64_t now, uint64_t sent_ms);

#endif
