/*
 * keeper.h - a front end's background work: it splits buckets, and sweeps out
 * expired keys, tombstones, the state of deleted jobs, and large values that
 * nothing refers to.
 *
 * Locks of librados see to it that one front end at a time sweeps, and one
 * works on a bucket. They only save work: two at once would do no harm.
 *
 * Threads: it has its own, on which `log` is called. The functions are for the
 * thread that has started it.
 */
#ifndef RADOS_KEEPER_H
#define RADOS_KEEPER_H

#include "coord/ceph/pool/layout.h"

#define KEEPER_LOCK "kv"

struct keeper;

struct keeper_options {
	uint64_t sweep_ms; /* between two sweeps */
	void (*log)(void *arg, const char *line);
	void *log_arg;
};

/* What this one has done. */
struct keeper_stats {
	uint64_t splits, sweeps, swept;
};

/* The store must exist. */
int keeper_start(struct keeper **out, struct ceph *ceph,
		 const struct keeper_options *options);

/* Waits for the calls under way. NULL is allowed. */
void keeper_stop(struct keeper *k);

/* The bucket that has this hash may be too large, or its split may be stuck.
 * Returns a ticket, or 0 if too many alerts wait. The keeper leaves a bucket
 * that another is working on, so repeat the alert while its cause holds. */
uint64_t keeper_alert(struct keeper *k, uint64_t hash);

/* Whether the keeper has not finished with that alert yet. */
bool keeper_is_pending(struct keeper *k, uint64_t ticket);

/* Raises the store to LAYOUT_FORMAT soon, so that no older front end starts.
 * One that still runs only leaves such jobs alone: see ops/job.c. */
void keeper_upgrade(struct keeper *k);

struct keeper_stats keeper_stats(struct keeper *k);

#endif
