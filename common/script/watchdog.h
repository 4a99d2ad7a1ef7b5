/*
 * watchdog.h - interrupts the calling thread every few milliseconds of CPU
 * time. A limit does not expire before the work has used 10 ms: short work does
 * not fail because the machine is busy. It takes over SIGVTALRM.
 *
 * Threads: any; each has a timer of its own.
 */
#ifndef SCRIPT_WATCHDOG_H
#define SCRIPT_WATCHDOG_H

#include <stdint.h>

/* Runs in a signal handler, which it may leave with siglongjmp(). */
typedef void watchdog_fn(void *arg, bool expired);

struct watchdog_limit {
	uint64_t ns;
	bool of_thread; /* all its CPU time counts, not the time from now on */
};

/* 0, or KV_E... with err_text(). */
int watchdog_start(struct watchdog_limit limit, watchdog_fn *fn, void *arg);

/* Returns the nanoseconds that have passed; of short work, about its CPU time.
 */
uint64_t watchdog_stop(void);

#endif
