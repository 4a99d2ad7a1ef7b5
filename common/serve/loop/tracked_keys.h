/*
 * tracked_keys.h - which clients may have cached which keys.
 */
#ifndef SERVE_TRACKED_KEYS_H
#define SERVE_TRACKED_KEYS_H

#include "base/slice.h"

#include <bsd/sys/tree.h>
#include <stdint.h>
#include <sys/queue.h>

struct key_holder {
	uint64_t id;			/* unique, and not 0 */
	TAILQ_HEAD(, tracked_key) keys; /* in the order of their last reads */
	size_t bytes;
};

struct tracked_key {
	RB_ENTRY(tracked_key) node;
	TAILQ_ENTRY(tracked_key) link;
	struct key_holder *holder;
	struct slice key;
	uint64_t read_at; /* the highest that it was added with */
};

/* Starts as zeros. */
struct tracked_keys {
	RB_HEAD(tracked_tree, tracked_key) tree;
	size_t bytes;
	_Atomic size_t nkeys, nentries; /* for any thread */
};

/* False: out of memory. */
bool tracked_add(struct tracked_keys *t, struct key_holder *h, struct slice key,
		 uint64_t read_at);
/* One of the entries for that key; or NULL. */
struct tracked_key *tracked_find(struct tracked_keys *t, struct slice key);
/* That of this holder; or NULL. */
struct tracked_key *tracked_find_of(struct tracked_keys *t,
				    struct key_holder *h, struct slice key);
void tracked_remove(struct tracked_keys *t, struct tracked_key *k);

#endif
