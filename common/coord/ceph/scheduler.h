/*
 * scheduler.h - runs a front end's requests against the buckets, with group
 * commit and retries after conflicts. It runs a lock request once: waiting and
 * expiry are in contenders.h.
 *
 * Threads: that of the layout.
 */
#ifndef RADOS_SCHEDULER_H
#define RADOS_SCHEDULER_H

#include "coord/ceph/keeper.h"
#include "coord/ceph/listing.h"
#include "coord/ceph/pool/probe.h"
#include "coord/ceph/rados.h"

struct scheduler;

/* A batch has ended, and its requests are about to be answered. If the view has
 * a bucket, `hash` leads to it. */
typedef void scheduler_round_fn(void *arg, struct view *v,
				const struct listing *listings, uint64_t hash);

/* The scheduler owns none of these. */
struct scheduler_options {
	struct layout *layout;
	struct keeper *keeper;
	const struct probe *probe;
	struct rados_events events;
	scheduler_round_fn *round_ended;
	void *arg;
};

struct scheduler_stats {
	uint64_t waiting_bytes, rounds, retries, failures;
};

/* NULL: out of memory. */
struct scheduler *scheduler_new(const struct scheduler_options *options);

/* Waits for the calls under way, and refuses the other requests. NULL is
 * allowed. */
void scheduler_free(struct scheduler *r);

/* As coord_submit(). The request waits for scheduler_start(). */
void scheduler_submit(struct scheduler *r, const struct request *req,
		      coord_reply_fn *fn, void *arg);

/* Starts the requests that can run now. */
void scheduler_start(struct scheduler *r);

/* Handles the calls that have ended, and then does the same. */
void scheduler_turn(struct scheduler *r);

/* On each tick: ends throttling, and looks at the reads that wait for buffer
 * space. */
void scheduler_resume(struct scheduler *r);

struct scheduler_stats scheduler_stats(const struct scheduler *r);

#endif
