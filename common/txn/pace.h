/*
 * pace.h - lets a back end bound the work that an operation does in one
 * iteration of the event loop.
 *
 * The back end may pause the transaction to run it again as a coroutine, yield
 * if it is one (coroutine.h), or fail it. What the transaction has read stays
 * valid across a yield.
 */
#ifndef TXN_PACE_H
#define TXN_PACE_H

#include "base/algo/coroutine.h"
#include "txn/txn.h"

#include <signal.h>

/* A unit is the work of visiting or changing one key, or this many bytes. */
#define PACE_UNIT_BYTES 512u
#define PACE_UNITS 64u	     /* between two calls of txn_ops.pace */
#define PACE_LONG (1u << 20) /* more than may be done in place */

bool txn_pace_slow(struct txn *t);

/* Counts work. True: it has ended the transaction, with txn.failed. */
static inline bool txn_pace(struct txn *t, uint64_t units)
{
	t->work += units;
	return t->work - t->paced >= PACE_UNITS && txn_pace_slow(t);
}

/* ---- the time limit of a script, which also stops scans ---- */

/* A signal handler may set it. Its owner clears it, and rolls the transaction
 * back if it has changed anything. */
extern thread_local volatile sig_atomic_t txn_interrupt;

/* Sets txn.failed to KV_ETOOBIG, and returns true. */
bool txn_fail_interrupted(struct txn *t);

static inline bool txn_is_interrupted(struct txn *t)
{
	return txn_interrupt && txn_fail_interrupted(t);
}

/* ---- requests that may be long ---- */

/* Whether it can run again as a coroutine. */
static inline bool request_may_detach(const struct request *req)
{
	const struct txn_call *call = req->call;

	return req->op != OP_COMMAND ||
	       (call->again && call->may_detach != NULL &&
		call->may_detach(call));
}

static inline bool request_may_page(const struct request *req)
{
	return req->op == OP_COMMAND && req->call->traits.reads_only &&
	       request_may_detach(req);
}

#endif
