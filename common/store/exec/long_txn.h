/*
 * long_txn.h - a transaction of much work, such as a union of large sets, run
 * in steps (write/steps.h).
 *
 * How long an operation takes shows only while it runs. So it starts in place,
 * and is paused without effect when it exceeds a limit. A clone of the request
 * then runs from the beginning, as a coroutine that yields after each step.
 * Nothing else changes the store until it ends, so it is atomic; lookups go on,
 * and see the state before it.
 */
#ifndef STORE_LONG_TXN_H
#define STORE_LONG_TXN_H

#include "store/exec/txn_internal.h"

/* txn_ops.pace of a transaction in place; it may set store_txn.is_long. */
bool long_txn_detect(struct txn *t);

/* For a request with progress.is_long: whether it may skip the run in place. */
bool long_txn_is_known(const struct store_txn *x);

/* Whether a request that is long has to pause before it begins. */
bool long_txn_waits(const struct store *s, struct progress *p);

/* The reply is `unfinished` and `detached`; store_step() returns the result. */
MUST_CHECK int long_txn_begin(struct store *s, const struct request *req,
			      struct reply *reply);

#endif
