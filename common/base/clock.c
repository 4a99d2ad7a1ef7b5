/*
 * clock.c - see clock.h.
 */
#include "base/clock.h"

#include <stdatomic.h>
#include <time.h>

static _Atomic int64_t followed_origin_ms;
static _Atomic uint64_t followed_doubt_ms;

static uint64_t read_ns(clockid_t id)
{
	struct timespec t;

	clock_gettime(id, &t);
	return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

void clock_follow(int64_t origin_ms, uint64_t doubt_ms)
{
	followed_origin_ms = origin_ms;
	followed_doubt_ms = doubt_ms;
}

uint64_t clock_doubt_ms(void)
{
	return followed_doubt_ms;
}

uint64_t clock_system_ms(void)
{
	return read_ns(CLOCK_REALTIME) / 1000000u;
}

uint64_t clock_wall_ms(void)
{
	int64_t origin_ms = followed_origin_ms;

	if (origin_ms == 0)
		return clock_system_ms();
	return clock_choose(clock_system_ms(),
			    clock_monotonic_ms() + (uint64_t)origin_ms);
}

/* The coarse clock lags by a few timer ticks at most, which matters only near
 * the end of a second. */
uint64_t clock_wall_seconds(void)
{
	struct timespec t;

	if (followed_origin_ms != 0)
		return clock_wall_ms() / 1000;
	clock_gettime(CLOCK_REALTIME_COARSE, &t);
	if (t.tv_nsec >= 800000000)
		clock_gettime(CLOCK_REALTIME, &t);
	return (uint64_t)t.tv_sec;
}

uint64_t clock_monotonic_ms(void)
{
	return read_ns(CLOCK_MONOTONIC) / 1000000u;
}

uint64_t clock_monotonic_ns(void)
{
	return read_ns(CLOCK_MONOTONIC);
}
