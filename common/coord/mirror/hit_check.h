/*
 * hit_check.h - checks the hits of a local search against the upstream, a batch
 * at a time, and makes the result from those that pass.
 *
 * A hit whose key is deleted or has expired never passes. If the copy was
 * current when the search began, its value was the key's value at some time
 * during the search, and that is enough: a key that is overwritten all the time
 * must still be found. Otherwise the values are compared as well.
 */
#ifndef COORD_MIRROR_HIT_CHECK_H
#define COORD_MIRROR_HIT_CHECK_H

#include "base/arena.h"
#include "coord/mirror/lookup.h"
#include "fs/fs.h"

/* Zeroed at first. */
struct hit_check {
	const struct search_query *query; /* the client's */
	bool compares;
	bool is_damaged; /* the local value of a hit is; the check has ended */
	/* The hits that have passed are moved to the front. */
	struct search_result result;
	size_t nfound, next; /* of the local search's hits */
	size_t bytes;	     /* of those that have passed */
	bool passes[LOOKUP_KEYS];
	struct buf encoded;
	struct arena texts;
};

/* `found` is the reply to the local search, and its hits must stay. With
 * `compares` they have values, whatever the query says. */
void hit_check_begin(struct hit_check *c, const struct search_query *query,
		     const struct reply *found, bool compares);
void hit_check_release(struct hit_check *c);

/* Fills in the keys of the next batch. False: the check is complete. */
bool hit_check_next(struct hit_check *c, struct lookup *l);
/* For lookup.seen. */
void hit_check_see(struct hit_check *c, size_t i, const struct item *item);
/* After the lookup of `n` keys. 0, KV_ETOOBIG or KV_ENOMEM. */
[[nodiscard]] int hit_check_take(struct hit_check *c, size_t n);

#endif
