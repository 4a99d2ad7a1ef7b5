/*
 * mget.h - OP_MGET, for the table in ops.c.
 */
#ifndef OPS_MGET_H
#define OPS_MGET_H

#include "txn/txn.h"

int op_mget(struct txn *t, const struct request *req, struct reply *reply);

#endif
