/*
 * broadcast.h - the messages of Redis's PUBLISH, from one front end to all
 * others through RADOS watch/notify. Nothing is stored.
 *
 * Batches (proto/resp/channels.h) that are added in one event-loop iteration,
 * or while Ceph is busy, travel as one. Those are numbered, so that a receiver
 * notices a loss. While Ceph is away, they are dropped.
 *
 * Threads: that of the struct ceph, except for broadcast_hear().
 */
#ifndef RADOS_BROADCAST_H
#define RADOS_BROADCAST_H

#include "coord/ceph/pool/ceph.h"

#include <pthread.h>

/* For broadcast.c */
struct broadcast {
	void (*wake)(void *arg);
	void *arg;
	uint64_t id, sent;
	struct buf unsent;
	uint64_t busy_ms; /* since when Ceph has taken nothing; 0: it has */
	pthread_mutex_t lock;
	struct buf heard; /* messages, each after its length (4) */
};

/* `wake` is called on any thread when there is something to send or receive.
 * Release it after the connection has been closed. */
void broadcast_init(struct broadcast *b, void (*wake)(void *arg), void *arg);
void broadcast_release(struct broadcast *b);

/* False: too much is unsent; try again after `wake`. */
bool broadcast_add(struct broadcast *b, struct slice batch);
void broadcast_send(struct broadcast *b, struct ceph *ceph);

/* For each message to LAYOUT_ROOT, on any thread. */
void broadcast_hear(struct broadcast *b, struct slice message);

typedef void broadcast_fn(void *arg, uint64_t sender, uint64_t number,
			  struct slice batch);

/* Passes on what has been heard. `fn` may be NULL. */
void broadcast_receive(struct broadcast *b, broadcast_fn *fn, void *arg);

#endif
