/*
 * clock.h - the two clocks. Wall time decides when a time to live ends and
 * nothing else; everything that waits uses the monotonic one.
 */
#ifndef BASE_CLOCK_H
#define BASE_CLOCK_H

#include <stdint.h>

uint64_t clock_wall_ms(void);	   /* since 1970 */
uint64_t clock_wall_seconds(void); /* the same, and cheaper */
uint64_t clock_monotonic_ms(void); /* since some fixed point */
uint64_t clock_monotonic_ns(void);

/* Wall clocks that differ by no more than this agree. */
#define CLOCK_TOLERANCE_MS 1000

/* From now on, wall time is the monotonic clock plus `origin_ms` whenever the
 * system's clock disagrees with that. 0: it is always the system's. The true
 * time may be later by `doubt_ms`, which new TTLs and delays add. */
void clock_follow(int64_t origin_ms, uint64_t doubt_ms);
uint64_t clock_doubt_ms(void);
uint64_t clock_system_ms(void);

/* The wall time under clock_follow(). */
static inline uint64_t clock_choose(uint64_t system_ms, uint64_t followed_ms)
{
	return system_ms > followed_ms + CLOCK_TOLERANCE_MS ||
			       system_ms + CLOCK_TOLERANCE_MS < followed_ms
		       ? followed_ms
		       : system_ms;
}

#endif
