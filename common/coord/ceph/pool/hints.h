/*
 * hints.h - messages between front ends, through RADOS watch/notify. They only
 * shorten waits: every receiver also polls.
 *
 * Threads: any for hints_position(); that of the struct ceph for the others.
 */
#ifndef RADOS_HINTS_H
#define RADOS_HINTS_H

#include "coord/ceph/pool/broadcast.h"

#include <pthread.h>
#include <stdatomic.h>

struct hints {
	/* It shares the watch, and gets the other messages. May be NULL. */
	struct broadcast *broadcast;
	/* For hints.c */
	struct ceph *ceph;
	void (*wake)(void *arg);
	void *arg;
	uint64_t id; /* of this front end */
	_Atomic uint64_t position;
	struct buf said; /* names that have not been sent */
	pthread_mutex_t lock;
	struct buf heard; /* and that have not been taken */
};

/* `wake` is called on any thread when something has arrived. Release it after
 * the connection has been closed. */
void hints_init(struct hints *h, void (*wake)(void *arg), void *arg);
void hints_release(struct hints *h);

/* Starts or keeps listening; call it on each tick. */
void hints_listen(struct hints *h, struct ceph *ceph);

/* The journal has reached this position: for all front ends, or for this one.
 */
void hints_send_position(struct ceph *ceph, uint64_t position);
void hints_note_position(struct hints *h, uint64_t position);

/* The highest that is known. */
static inline uint64_t hints_position(const struct hints *h)
{
	return h->position;
}

/* The lock or job of this name may be free. */
void hints_add_name(struct hints *h, struct slice name);

/* Sends those names to the other front ends, and passes theirs to `fn`. An
 * empty name stands for any number of names. */
void hints_exchange(struct hints *h, void (*fn)(void *arg, struct slice name),
		    void *arg);

#endif
