/*
 * io_wait.c - see io_wait.h. Each call in progress holds a slot with its start
 * time. One that finds no free slot is not timed: older calls fill them all.
 */
#include "fs/io_wait.h"

#include "base/clock.h"

#include <stdatomic.h>

#define SLOTS 16u

static _Atomic uint64_t started_ms[SLOTS]; /* 0: free */

unsigned io_wait_begin(void)
{
	uint64_t now = clock_monotonic_ms();
	unsigned slot;

	for (slot = 0; slot < SLOTS; slot++) {
		uint64_t unused = 0;

		if (atomic_compare_exchange_strong(&started_ms[slot], &unused,
						   now))
			break;
	}
	return slot;
}

void io_wait_end(unsigned slot)
{
	if (slot < SLOTS)
		atomic_store(&started_ms[slot], 0);
}

uint64_t io_wait_longest_ms(void)
{
	uint64_t now = clock_monotonic_ms(), oldest = now;

	for (unsigned slot = 0; slot < SLOTS; slot++) {
		uint64_t started = atomic_load(&started_ms[slot]);

		if (started != 0 && started < oldest)
			oldest = started;
	}
	return now - oldest;
}
