/*
 * relay.h - a front end's thread for the change log. It publishes what this
 * front end has written, and what a dead one has left; it trims the journal;
 * and it answers the requests that visit every bucket.
 *
 * Threads: the functions are for the thread that has started it. `wake` and
 * `log` are called on its own.
 */
#ifndef RADOS_RELAY_H
#define RADOS_RELAY_H

#include "coord/ceph/pool/hints.h"
#include "coord/ceph/pool/journal.h"
#include "coord/ceph/rados.h"

struct relay;

enum relay_order {
	/* Waits until all writes acknowledged so far are in the journal.
	 * reply.version is its position, and reply.count its ID; both are 0 if
	 * the store has no change log. */
	RELAY_BARRIER,
	RELAY_FLOOR, /* as OP_FLOOR */
	RELAY_RAISE_FLOOR,
};

struct relay_status {
	struct journal journal; /* about a second old */
	bool is_cut_off;	/* the last attempt to read it failed */
	uint64_t backlog; /* batches of writes that have not been published */
	uint64_t conflicts;
};

/* Opens the journal, which may take a write to each bucket. The hints must
 * outlive it. */
int relay_start(struct relay **out, struct ceph *ceph, struct hints *hints,
		const struct journal_options *options,
		const struct rados_events *events);

/* Publishes what is left, if Ceph answers, and fails the open orders. NULL is
 * allowed. */
void relay_stop(struct relay *r);

/* Changes were logged in the bucket that has this hash. `is_unsure`: the write
 * may still happen later. */
void relay_note(struct relay *r, uint64_t hash, bool is_unsure);

/* KV_EUNAVAILABLE, with the text: too much is unpublished to accept a write. */
int relay_check_backlog(const struct relay *r);

/* `fn` is called from relay_turn(), or at once if memory is short. */
void relay_order(struct relay *r, enum relay_order order, uint64_t floor,
		 coord_reply_fn *fn, void *arg);
void relay_turn(struct relay *r);

struct relay_status relay_status(struct relay *r);

#endif
