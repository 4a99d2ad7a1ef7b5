/*
 * stream.h - the change streams of a front end; see struct subscription.
 *
 * Threads: that of the coordinator.
 */
#ifndef RADOS_STREAM_H
#define RADOS_STREAM_H

#include "coord/ceph/pool/journal_cache.h"
#include "coord/ceph/relay.h"
#include "coord/ceph/scheduler.h"

struct streams {
	struct scheduler *scheduler;
	struct relay *relay;
	const struct hints *hints;
	struct journal_cache cache;
	LIST_HEAD(, stream) all;
	uint64_t position; /* when they were last woken */
};

void streams_init(struct streams *s, struct ceph *ceph,
		  struct scheduler *scheduler, struct relay *relay,
		  const struct hints *hints);

/* After all streams are closed, and the scheduler is freed. */
void streams_release(struct streams *s);

/* As coord_ops.subscribe. */
int streams_open(struct streams *s, const struct request *req,
		 const struct subscriber *who, struct subscription **out);

void streams_turn(struct streams *s);
void streams_tick(struct streams *s, uint64_t now_ms);

#endif
