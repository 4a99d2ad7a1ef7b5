/*
 * pace.c - see pace.h.
 */
#include "txn/pace.h"

/* After a failure every call comes here, so that the operation ends soon. */
bool txn_pace_slow(struct txn *t)
{
	int r = t->ops->pace != NULL ? t->ops->pace(t, t->work - t->paced) : 0;

	if (r != 0)
		t->failed = r;
	else
		t->paced = t->work;
	return r != 0;
}

thread_local volatile sig_atomic_t txn_interrupt;

bool txn_fail_interrupted(struct txn *t)
{
	t->failed = err_set(KV_ETOOBIG, "the transaction ran out of time and "
					"was rolled back");
	return true;
}
