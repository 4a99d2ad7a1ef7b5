/*
 * pace.h - lets a back end bound the work of an operation that cannot keep its
 * own position (txn_suspend()), such as a write of many elements.
 *
 * The back end may pause the transaction to run it again as a coroutine, yield
 * if it is one (coroutine.h), or fail it. Whatever the transaction has
 * read stays valid and current across a yield.
 */
#ifndef TXN_PACE_H
#define TXN_PACE_H

#include "txn/txn.h"

#define PACE_UNITS 64u /* between two calls of txn_ops.pace */

/* Counts the work of visiting or changing one key. True: it has ended the
 * transaction, with txn.failed. */
static inline bool txn_pace(struct txn *t)
{
	return (++t->effort % PACE_UNITS == 0 || t->paces_each) &&
	       t->ops->pace != NULL && t->ops->pace(t);
}

#endif
