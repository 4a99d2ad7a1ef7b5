/*
 * barrier.h - asks the upstream for a position that covers all writes
 * acknowledged so far.
 *
 * In Ceph that reads every bucket. One request therefore serves all searches
 * that arrived before it, and a pause follows it. The load on the upstream is
 * bounded, whatever the rate of searches.
 */
#ifndef COORD_MIRROR_BARRIER_H
#define COORD_MIRROR_BARRIER_H

#include "coord/mirror/mirror.h"

/* The outcome of request number `ticket`. The position is reply->version. */
typedef void barrier_fn(void *arg, uint64_t ticket, const struct reply *reply);

/* Zeroed, but for the first four. */
struct barrier {
	struct coord *upstream;
	const struct mirror_events *events;
	barrier_fn *fn;
	void *arg;
	uint64_t sent, wanted; /* tickets */
	bool is_out;	       /* the last that was sent has no reply yet */
	uint64_t sent_ns;
	uint64_t next_ns; /* the earliest for the next one */
};

/* Returns the ticket of the next request, and sees that it is sent. */
uint64_t barrier_want(struct barrier *b);

/* Sends a request if one is due. */
void barrier_resume(struct barrier *b);

#endif
