/*
 * cache.h - the texts of scripts by their SHA-1 digest, for EVALSHA.
 *
 * Scripts from SCRIPT LOAD and from EVAL have an LRU list each, so that a
 * client that generates scripts does not evict the loaded ones.
 */
#ifndef PROTO_RESP_SCRIPT_CACHE_H
#define PROTO_RESP_SCRIPT_CACHE_H

#include "base/slice.h"

#include <stdint.h>
#include <sys/queue.h>

#define SCRIPT_SHA_LEN 40U
#define SCRIPT_CACHE_BUCKETS 4096U

struct script_sha {
	char hex[SCRIPT_SHA_LEN + 1];
};

enum script_origin { SCRIPT_EVALUATED, SCRIPT_LOADED, SCRIPT_ORIGINS };

struct script_cache {
	LIST_HEAD(script_bucket, cached_script) buckets[SCRIPT_CACHE_BUCKETS];
	struct script_lru {
		TAILQ_HEAD(, cached_script) oldest_first;
		size_t bytes;
	} lru[SCRIPT_ORIGINS];
	size_t count;
};

struct script_sha script_sha_of(struct slice text);

void script_cache_init(struct script_cache *cache);
void script_cache_clear(struct script_cache *cache);

/* `sha` may have any case and length. *text lasts until the cache changes. */
bool script_cache_find(struct script_cache *cache, struct slice sha,
		       struct slice *text);

/* Evicts older scripts of that origin beyond `max` bytes. False: out of
 * memory. */
bool script_cache_add(struct script_cache *cache, const struct script_sha *sha,
		      struct slice text, enum script_origin origin, size_t max);

#endif
