/*
 * unchanged.h - a bulk write that leaves out the values that the store has.
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef LOAD_UNCHANGED_H
#define LOAD_UNCHANGED_H

#include "kv.h"
#include "txn/request.h"

/* 1 if the store has no key with the prefix, and 0 if it may. */
int unchanged_prefix_is_vacant(kv *db, struct slice prefix);

/* The same for the keys from the least to the greatest of the changes. */
int unchanged_span_is_vacant(kv *db, const struct change *changes, size_t n);

struct unchanged_options {
	bool is_atomic; /* the result is the same beside other writers too */
	bool is_fenced; /* the server has to see it even if nothing has changed
			 */
};

/* As client_ask() for an OP_BULK_SET. The result is the same, except that
 * unchanged keys keep their versions. Records with a TTL are always written,
 * and so is all of a request that has a condition. */
int unchanged_write(kv *db, const struct request *req,
		    struct unchanged_options options, struct reply *reply);

#endif
