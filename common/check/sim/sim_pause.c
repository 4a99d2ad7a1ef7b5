/*
 * sim_pause.c - see sim_pause.h. The node keeps all paused requests, as it does
 * for a peer. Requests share a few streams, so some wait for others.
 */
#include "check/sim/sim_pause.h"

#include "check/sim/sim_impl.h"

#define STREAMS 16u

void sim_pause_submit(struct sim_node *n, const struct request *req,
		      unsigned miss_every, coord_reply_fn *fn, void *arg)
{
	struct coord *c = &n->replica->coord;
	struct progress progress = {.fetcher = &c->fetcher, .hand_over = true};
	struct request pausing = *req;

	if (miss_every != 0 && n->quorum == NULL) {
		c->fetcher.miss_every = miss_every;
		pausing.progress = &progress;
		pausing.source.stream = (1 + sim_draw(n->net, STREAMS))
					<< STREAM_BITS;
	}
	coord_submit(c, &pausing, fn, arg);
}

void sim_pause_turn(struct sim_node *n)
{
	struct coord *c = &n->replica->coord;
	struct fetch *job;

	if (c->fetcher.miss_every == 0)
		return;
	if (sim_draw(n->net, 2) == 0)
		while ((job = fetch_begin(&c->fetcher)) != NULL)
			fetch_end(&c->fetcher, job);
	c->due = false;
	coord_resume(c);
}
