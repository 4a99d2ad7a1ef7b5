/*
 * unchanged.h - a bulk write that leaves out the values that the store has.
 */
#ifndef LOAD_UNCHANGED_H
#define LOAD_UNCHANGED_H

#include "kv.h"
#include "txn/request.h"

/* As client_ask() for an OP_BULK_SET of strings with different keys, which it
 * sorts. The result is the same, except that unchanged keys keep their
 * versions. With `is_atomic` that also holds beside other writers. */
int unchanged_write(kv *db, const struct request *req, bool is_atomic);

#endif
