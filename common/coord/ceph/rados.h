/*
 * rados.h - a coordinator without a store: the keys are in a Ceph pool, which
 * any number of such front ends serve at once.
 *
 * It keeps nothing that it could not read again. Keys that share a tag
 * (coord/ceph/pool/layout.h) are read and changed at one moment. A request that
 * writes keys of several tags is refused, unless it says request.per_tag.
 *
 * Replies come in coord_turn(), and wait for nothing.
 *
 * Threads: one, but see `wake`, and coord/ceph/keeper.h for `log`.
 */
#ifndef REPLICA_RADOS_H
#define REPLICA_RADOS_H

#include "coord/ceph/pool/broadcast.h"
#include "coord/coord.h"

struct rados_options {
	struct ceph_options ceph;
	uint64_t buckets, bucket_keys; /* see layout_open() */
	uint64_t sweep_ms;	       /* 0: ten minutes */
	bool change_log;	       /* turn it on, if it is not */
	/* Bytes that the log retains. It replaces the stored number only with
	 * `sets_history`. */
	uint64_t history;
	bool sets_history;
};

struct memory_budget;

struct rados_events {
	/* Whether whoever has submitted with `fn_arg` can take a large reply
	 * now; with `is_next`, only if no other comes before it. It is asked
	 * only about requests with a request_source.stream. */
	bool (*has_room)(const void *fn_arg, bool is_next);
	/* On any thread: coord_turn() has work. */
	void (*wake)(void *arg);
	void (*log)(void *arg, const char *line);
	void *arg;
	struct memory_budget *memory; /* for transactions; NULL: no limit */
	/* From coord_turn(): another front end has published. May be NULL. */
	broadcast_fn *published;
};

/* Connects, and makes a store if the pool has none; it waits for that, as
 * coord_free() does for what is under way. The options' texts must stay. 0 or
 * KV_E... with err_text(). */
int rados_new(struct coord **out, const struct rados_options *options,
	      const struct rados_events *events);

extern const struct capabilities rados_capabilities;

#endif
