/*
 * slowest.h - the slowest requests of the last minutes, for kv-stat(1).
 *
 * Threads: any.
 */
#ifndef SERVE_SLOWEST_H
#define SERVE_SLOWEST_H

#include "base/slice.h"

#include <pthread.h>
#include <stdint.h>
#include <sys/param.h>

#define SLOWEST_MAX 10u
#define SLOWEST_MIN_NS UINT64_C(10000000)
#define SLOWEST_AGE_NS UINT64_C(300000000000)
/* More than key_text() shows, so that it marks a key that was cut. */
#define KEY_START_BYTES 63u

struct key_start {
	char bytes[KEY_START_BYTES];
	unsigned char len;
};

static inline void key_start_set(struct key_start *k, struct slice key)
{
	k->len = (unsigned char)MIN(key.len, KEY_START_BYTES);
	if (key.len != 0)
		memcpy(k->bytes, key.data, k->len);
}

struct slow_entry {
	uint64_t id; /* slowest_add() counts up */
	uint64_t ended_ns, took_ns;
	unsigned kind; /* see request_kind_name() */
	struct key_start key;
	char client[64];
};

struct slowest {
	pthread_mutex_t mutex;
	struct slow_entry entries[SLOWEST_MAX]; /* the slowest first */
	size_t n;
	uint64_t next_id;
};

void slowest_init(struct slowest *s);
void slowest_add(struct slowest *s, const struct slow_entry *e);
void slowest_clear(struct slowest *s);
/* Copies the entries, and returns their number. */
size_t slowest_read(struct slowest *s, uint64_t now_ns,
		    struct slow_entry out[SLOWEST_MAX]);

#endif
