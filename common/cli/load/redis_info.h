/*
 * redis_info.h - what a Redis server's INFO says about the data to be copied.
 */
#ifndef LOAD_REDIS_INFO_H
#define LOAD_REDIS_INFO_H

#include "cli/load/redis_link.h"

struct redis_info {
	/* A bit for each database that has keys, and for each in which a hash
	 * has a field with a TTL. */
	unsigned databases, with_field_ttls;
	/* Databases with keys whose numbers kv lacks: how many, and the first.
	 */
	int64_t beyond, first_beyond;
	int64_t changes;   /* since the last save */
	int64_t libraries; /* of functions */
	int64_t is_cluster;
};

/* What the server does not report is 0. Returns 0 or KV_E... */
int redis_info_read(struct redis_link *l, struct redis_info *info);

#endif
