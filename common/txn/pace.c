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

_Thread_local volatile sig_atomic_t txn_interrupt;

bool txn_fail_interrupted(struct txn *t)
{
	t->failed = err_set(KV_ETOOBIG, "the transaction ran out of time and "
					"was rolled back");
	return true;
}

int txn_pace_paged(struct txn *t, uint64_t units)
{
	if (coroutine_running != NULL)
		return coroutine_spend(units);
	if (t->may_detach && !t->paused && t->work >= PROGRESS_STEP)
		t->detached = true;
	return t->detached ? txn_pause(t) : 0;
}

bool txn_await(struct txn *t)
{
	if (!txn_may_await(t))
		return false;
	t->failed = coroutine_yield();
	t->paused = false;
	return t->failed == 0;
}
