/*
 * store_ask_long.h - for tests of a store: one request at a time that may
 * become a long transaction.
 */
#ifndef UNIT_STORE_ASK_LONG_H
#define UNIT_STORE_ASK_LONG_H

#include "exec/long_txn.h"
#include "store/log/store_log.h"
#include "store_ask.h"

static struct long_txn *long_one; /* NULL: none is under way */
static bool long_applies;

/* False: it was short, and *reply is its reply. The request is not copied. */
static inline bool long_begin(const struct request *req, struct reply *reply)
{
	static struct long_txns txns;

	if (store_execute_short(s, req, reply))
		return false;
	long_txns_init(&txns);
	long_one = long_txn_new(&txns, req, NULL);
	long_applies = false;
	*reply = (struct reply){.code = long_one != NULL ? 0 : KV_ENOMEM};
	return long_one != NULL;
}

static inline void long_end(void)
{
	long_txn_free(long_one);
	long_one = NULL;
}

/* True: it is over, without waiting for a commit. The reply has no slices. */
static inline bool long_step(struct reply *reply)
{
	enum long_step next = long_txn_step(long_one, s, reply);

	long_applies |= next == LONG_STEP_APPLIES;
	if (long_applies && next != LONG_STEP_DONE && store_log_hides(s))
		long_txn_end_apply(long_one, reply);
	else if (next != LONG_STEP_DONE)
		return false;
	long_end();
	return true;
}

static inline struct reply long_execute(const struct request *req)
{
	struct reply reply;

	if (long_begin(req, &reply))
		while (!long_step(&reply))
			continue;
	return reply;
}

#endif
