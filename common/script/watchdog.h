/*
 * watchdog.h - interrupts the calling thread after a time, but not before it
 * has used 10 ms of CPU time: short work does not fail because the machine is
 * busy. It takes over SIGVTALRM.
 *
 * Threads: any; each has a timer of its own.
 */
#ifndef SCRIPT_WATCHDOG_H
#define SCRIPT_WATCHDOG_H

#include <stdint.h>

/* Runs in a signal handler, which it may leave with siglongjmp(); perhaps
 * repeatedly. */
typedef void watchdog_fn(void *arg);

/* 0, or KV_E... with err_text(). */
int watchdog_start(uint64_t ns, watchdog_fn *fn, void *arg);

/* Returns the nanoseconds that have passed; of short work, about its CPU time.
 */
uint64_t watchdog_stop(void);

#endif
