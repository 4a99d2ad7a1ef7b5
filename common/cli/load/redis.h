/*
 * redis.h - the keys of a running Redis as records, from all of its databases.
 */
#ifndef LOAD_REDIS_H
#define LOAD_REDIS_H

#include "cli/load/source.h"

/* Its input is the server that the options name. */
extern const struct format format_redis;

/* After the last record. Warnings have named what is missing: KV_EPERM or
 * KV_EUNAVAILABLE if keys could not be read, else KV_EDATA if kv cannot hold
 * something. */
int redis_result(const void *state);

#endif
