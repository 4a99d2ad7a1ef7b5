/*
 * sim_host.c - what a simulated server gets from its machine: time, random
 * numbers and the cluster secret. See sim_wrap.h.
 *
 * Without a current node, clocks and random numbers are the real ones, for the
 * rest of the program.
 */
#include "check/sim/sim_wrap.h"

#include "base/clock.h"
#include "peer/peer_secret.h"
#include "script/watchdog.h"

#include <bsd/stdlib.h>
#include <unistd.h>

struct sim_node *sim_current;

WRAP(int, clock_gettime, clockid_t id, struct timespec *t)
{
	bool wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
	uint64_t us;

	if (sim_current == NULL || (!wall && id != CLOCK_MONOTONIC))
		return __real_clock_gettime(id, t);
	us = wall ? sim_wall_ms(sim_current) * 1000 : sim_node_us(sim_current);
	t->tv_sec = (time_t)(us / 1000000);
	t->tv_nsec = (long)(us % 1000000 * 1000);
	return 0;
}

WRAP(void, clock_follow, int64_t origin_ms, uint64_t doubt_ms)
{
	if (sim_current == NULL) {
		__real_clock_follow(origin_ms, doubt_ms);
		return;
	}
	sim_current->followed_ms = origin_ms;
	sim_current->doubt_ms = doubt_ms;
}

WRAP(uint64_t, clock_doubt_ms, void)
{
	return sim_current != NULL ? sim_current->doubt_ms
				   : __real_clock_doubt_ms();
}

uint64_t sim_server_ms(void *node)
{
	const struct sim_node *n = node;

	if (n->followed_ms == 0)
		return sim_wall_ms(node);
	return clock_choose(sim_wall_ms(node),
			    sim_node_ms(n) + (uint64_t)n->followed_ms);
}

WRAP(uint64_t, clock_wall_ms, void)
{
	return sim_current != NULL ? sim_server_ms(sim_current)
				   : __real_clock_wall_ms();
}

WRAP(void, arc4random_buf, void *bytes, size_t n)
{
	if (sim_current == NULL) {
		__real_arc4random_buf(bytes, n);
		return;
	}
	for (unsigned char *at = bytes; n != 0; n--)
		*at++ = (unsigned char)sim_draw(sim_current->net, 256);
}

WRAP(uint32_t, arc4random_uniform, uint32_t n)
{
	return sim_current != NULL ? (uint32_t)sim_draw(sim_current->net, n)
				   : __real_arc4random_uniform(n);
}

/* With more processors, a solo server would busy-wait for larger groups. */
WRAP(long, sysconf, int name)
{
	return sim_current != NULL && name == _SC_NPROCESSORS_ONLN
		       ? 1
		       : __real_sysconf(name);
}

/* Scripts take no time. */
WRAP(int, watchdog_start, struct watchdog_limit limit, watchdog_fn *fn,
     void *arg)
{
	(void)limit;
	(void)fn;
	(void)arg;
	return 0;
}

WRAP(uint64_t, watchdog_stop, void)
{
	return 0;
}

WRAP(int, peer_secret_read, struct peer_secret *secret, const char *path)
{
	if (sim_current == NULL)
		return __real_peer_secret_read(secret, path);
	*secret = (struct peer_secret){.len = PEER_SECRET_MIN};
	return 0;
}
