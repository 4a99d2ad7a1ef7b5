/*
 * lookup.h - reads some keys of the upstream, with all rights.
 *
 * It runs as a command in the upstream's transaction. Unlike an OP_MGET it
 * copies no value, and can leave large ones unread.
 */
#ifndef COORD_MIRROR_LOOKUP_H
#define COORD_MIRROR_LOOKUP_H

#include "coord/coord.h"
#include "txn/txn.h"

#define LOOKUP_KEYS 256u

struct lookup {
	struct txn_call call;
	/* The caller's, until `done`: */
	struct slice keys[LOOKUP_KEYS];
	size_t nkeys;
	bool wants_values;
	/* `item` is NULL if key number i is missing, expired or damaged. It may
	 * be called several times for a key; the last call counts. */
	void (*seen)(void *arg, size_t i, const struct item *item);
	/* Once, perhaps before lookup_start() returns. */
	void (*done)(void *arg, const struct reply *reply);
	void *arg;
};

void lookup_start(struct lookup *l, struct coord *upstream);

#endif
