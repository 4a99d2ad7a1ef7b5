/*
 * keydir.h - the key directory: the location of each live key, in memory.
 *
 * A key is in `index` or in `system`, never in both. A key with a TTL also has
 * an entry in `expiries`. Whoever changes a location also calls
 * store_account().
 */
#ifndef STORE_KEYDIR_H
#define STORE_KEYDIR_H

#include "base/err.h"
#include "btree/index.h"
#include "segment/location.h"
#include "store/store.h"

/* Where the keys of the last store_hint() were, then. */
struct hints {
	uint64_t changes; /* of the index when they were looked up */
	unsigned next, n;
	struct slice keys[STORE_HINTS_MAX]; /* not to be looked into */
	struct index_place places[STORE_HINTS_MAX];
};

struct keydir {
	struct index *removed;	  /* see demand/demand_keys.c; or NULL */
	struct index *index;	  /* key -> location */
	struct index *system;	  /* the same of system keys */
	struct index *expiries;	  /* see expiries.h */
	uint64_t system_expiries; /* of them, those of system keys */
	uint64_t deleted;	  /* of the index: registers without a value */
	uint64_t next_expiry_ms;  /* none is earlier; UINT64_MAX: no TTLs */
	uint64_t reported_ms;	  /* the latest expiry that a subscriber got */
	uint64_t expiry_floor;	  /* see expiry_floor.c; 0: none */
	uint64_t *created;	  /* versions; see keydir.c */
	/* While loading: expiry times that are not in `expiries` yet, and about
	 * how many bytes they will take there. See load.c. */
	struct buf deferred;
	size_t deferred_need;
	struct hints hints;
	store_watch_fn *watcher; /* may be NULL */
	void *watcher_arg;
};

static inline void keydir_notify(const struct keydir *k, struct slice key)
{
	if (k->watcher != NULL)
		k->watcher(k->watcher_arg, key);
}

/* Replaces the indexes by empty ones. False: out of memory, no change. */
bool keydir_clear(struct keydir *k);
void keydir_release(struct keydir *k);

/* The index that a key belongs into. */
static inline struct index *keydir_index(const struct keydir *k,
					 struct slice key)
{
	return key_is_system(key) ? k->system : k->index;
}

static inline bool keydir_get(const struct keydir *k, struct slice key,
			      location *l)
{
	return index_get(keydir_index(k, key), key, l);
}

/* How many clients' keys there are for readers, those included that have
 * expired. */
static inline uint64_t keydir_count(const struct keydir *k)
{
	return index_count(k->index) - k->deleted;
}

/* Bytes of the three indexes, without their free nodes. */
static inline size_t keydir_memory_used(const struct keydir *k)
{
	return index_memory_used(k->index) + index_memory_used(k->system) +
	       index_memory_used(k->expiries);
}

/* index_put() of the index that the key belongs into, with the hint's help. */
[[nodiscard]] int keydir_put(struct keydir *k, struct slice key, location l,
			     bool *existed, location *old);

/* A key that was not there is written; and a number that is another
 * one after that. `version` is the newest of the store. */
void keydir_note_created(struct keydir *k, struct slice key, uint64_t version);
uint64_t store_created(struct store *s, struct slice key);

#endif
