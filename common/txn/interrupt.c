/*
 * interrupt.c - see interrupt.h.
 */
#include "txn/interrupt.h"

#include "base/err.h"

_Thread_local volatile sig_atomic_t txn_interrupt;

bool txn_fail_interrupted(struct txn *t)
{
	t->failed = err_set(KV_ETOOBIG, "the transaction ran out of time and "
					"was rolled back");
	return true;
}
