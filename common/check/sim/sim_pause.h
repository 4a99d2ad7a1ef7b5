/*
 * sim_pause.h - requests that pause on a node of a Raft cluster, as if values
 * were not in the page cache.
 */
#ifndef CHECK_SIM_PAUSE_H
#define CHECK_SIM_PAUSE_H

#include "coord/primary/primary.h"

struct sim_node;

/* As coord_submit(). With `miss_every`, every Nth residency check fails. */
void sim_pause_submit(struct sim_node *n, const struct request *req,
		      unsigned miss_every, coord_reply_fn *fn, void *arg);

/* Once per turn: some fetches end, and paused requests run again. */
void sim_pause_turn(struct sim_node *n);

#endif
