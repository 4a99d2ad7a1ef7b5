/*
 * exec.h - looking keys up, and loading them into the key directory.
 */
#ifndef STORE_EXEC_H
#define STORE_EXEC_H

#include "store/write/write.h"

/* The live item of a system key; KV_ENOTFOUND (without a text)
 * if there is none or it has expired; KV_EDAMAGED. *seq as in store_item(). */
MUST_CHECK int store_find_system(struct store *s, struct slice key, location *l,
				 struct stored_item *item, uint64_t *seq);
/* With the hint's help, the item that a client's key has, whether it
 * has expired or not. Otherwise as store_find_system(). */
MUST_CHECK int store_look_up(struct store *s, struct slice key, location *l,
			     struct stored_item *item, uint64_t *seq);

/* execute.c: KV_EPROTO unless all members of the cluster can read typed items
 * and keys of numbered databases. */
MUST_CHECK int store_admit_types(const struct store *s);

/* batch.c: whether the request, which may have steps, is a long list of changes
 * or has a large value. Then it is only begun: its reply is `unfinished`. */
bool batch_is_long(const struct store *s, const struct request *req);
MUST_CHECK int batch_begin(struct store *s, const struct request *req,
			   struct reply *reply);

/* Loads what the segments' indexes tell of into an empty key directory. */
MUST_CHECK int store_build_index(struct store *s);

/* demand.c, with store_options.on_demand: brings what a request needs into the
 * index. */
MUST_CHECK int demand_begin(struct store *s);
MUST_CHECK int demand_request(struct store *s, const struct request *req);
MUST_CHECK int demand_all(struct store *s);
void demand_end(struct store *s);

/* search_job.c: frees the results of the last search. */
void store_forget_search(struct store *s);

/* Replaces the floor by tombstones, syncing in place. */
MUST_CHECK int expiry_floor_apply(struct store *s);

#endif
