/*
 * access.h - looking keys up, and loading them into the key directory.
 */
#ifndef STORE_ACCESS_H
#define STORE_ACCESS_H

#include "store/write/write.h"

/* The live item of a system key; KV_ENOTFOUND (without a text)
 * if there is none or it has expired; KV_EDAMAGED. *seq as in store_item(). */
MUST_CHECK int store_find_system(struct store *s, struct slice key, location *l,
				 struct stored_item *item, uint64_t *seq);
/* The same for a client's key, whether it has expired or not. */
MUST_CHECK int store_look_up(struct store *s, struct slice key, location *l,
			     struct stored_item *item, uint64_t *seq);

/* chunked.c: the value that a chunked string had with that head, which has been
 * applied. KV_ENOTFOUND: later writes have made it unknown. KV_EDAMAGED. */
MUST_CHECK int store_chunked_value(struct store *s, struct slice head,
				   struct buf *out);

/* hint.c: store_hint() into `h`; and where the key was then and therefore still
 * is, if it is one of those. */
void hints_fill(struct hints *h, const struct store *s,
		const struct slice *keys, size_t n, bool values);
MUST_CHECK bool hints_find(struct hints *h, const struct store *s,
			   struct slice key, location *l);

/* Loads what the segments' indexes tell of into an empty key directory. */
MUST_CHECK int store_build_index(struct store *s);

/* demand.c, with store_options.on_demand. */
MUST_CHECK int demand_begin(struct store *s);
MUST_CHECK int demand_all(struct store *s);
void demand_end(struct store *s);

/* secondary.c: frees the results of the last search. */
void store_forget_search(struct store *s);

/* Replaces the floor by tombstones, syncing in place. */
MUST_CHECK int expiry_floor_apply(struct store *s);

#endif
