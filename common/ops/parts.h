/*
 * parts.h - collections in the replies to get, mget and scan.
 */
#ifndef OPS_PARTS_H
#define OPS_PARTS_H

#include "txn/txn.h"

/* Unless the request wants parts, this sets txn.failed to KV_EDATA. */
bool parts_are_wanted(struct txn *t, const struct request *req,
		      const struct item *head);

/* Replaces a head by a part: all of a packed collection, or none of the
 * elements of a larger one. A chunked string is loaded. False: txn.failed. */
bool parts_replace_head(struct txn *t, const struct request *req,
			struct slice key, struct item *item);

/* As txn_get(), with a part for a collection. */
static inline bool parts_get(struct txn *t, const struct request *req,
			     struct slice key, struct item *item)
{
	return txn_get_any(t, key, item) &&
	       (!item->typed || parts_replace_head(t, req, key, item));
}

#endif
