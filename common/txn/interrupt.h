/*
 * interrupt.h - stops the scans of a transaction that is out of time, such as a
 * script's, which cannot pause.
 *
 * Threads: each has its own flag.
 */
#ifndef TXN_INTERRUPT_H
#define TXN_INTERRUPT_H

#include "txn/txn.h"

#include <signal.h>

/* A signal handler may set it. Its owner clears it, and rolls the transaction
 * back if it has changed anything. */
extern _Thread_local volatile sig_atomic_t txn_interrupt;

/* Sets txn.failed to KV_ETOOBIG, and returns true. */
bool txn_fail_interrupted(struct txn *t);

static inline bool txn_is_interrupted(struct txn *t)
{
	return txn_interrupt && txn_fail_interrupted(t);
}

#endif
