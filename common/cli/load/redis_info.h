/*
 * redis_info.h - what a Redis server reports about itself and its data.
 *
 * Functions return 0 or KV_E... with err_text(). The link's queue must be
 * empty.
 */
#ifndef LOAD_REDIS_INFO_H
#define LOAD_REDIS_INFO_H

#include "cli/load/redis_link.h"

/* What the server does not report is 0. */
struct redis_info {
	/* A bit for each database that has keys, and for each in which a hash
	 * may have a field with a TTL. */
	unsigned databases, with_field_ttls;
	/* Databases with keys whose numbers kv lacks: how many, and the first.
	 */
	int64_t beyond, first_beyond;
	uint64_t keys;
	int64_t libraries; /* of functions */
	bool counts_keys;  /* INFO can be trusted to name those databases */
	bool is_cluster, is_kvrocks, is_replica;
	bool is_stale;	 /* a replica that has lost its master */
	bool hides_keys; /* kv: SCAN may omit some of `keys` */

	/* For redis_info_writes(). */
	int64_t changes, saves, saved_at, calls;
	uint64_t history;
};

/* Waits until the server holds its data, at most for the link's timeout. Fails
 * for a Sentinel, and for a server that is still loading, has not synchronised
 * with its master, or is an empty node of a cluster that is down. */
int redis_info_read(struct redis_link *l, struct redis_info *info);

/* Adds the databases that have keys although INFO does not say so. */
int redis_info_probe(struct redis_link *l, struct redis_info *info);

enum redis_writes {
	REDIS_NOT_WRITTEN,
	REDIS_MAYBE_WRITTEN,
	REDIS_WRITTEN,
};

/* Whether the data changed between two readings. */
enum redis_writes redis_info_writes(const struct redis_info *before,
				    const struct redis_info *after);

#endif
