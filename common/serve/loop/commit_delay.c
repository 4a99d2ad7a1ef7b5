/*
 * commit_delay.c - see commit_delay.h.
 */
#include "serve/loop/commit_delay.h"

#include <sys/param.h>

/* After so many groups that waited in vain, one in so many tries again. */
#define VAIN_MAX 4u
#define TRY_EVERY 32u
/* Clients that do not pause come back at least this often. */
#define ARRIVAL_NS 100000u

void commit_delay_init(struct commit_delay *g)
{
	*g = (struct commit_delay){.group = 3};
}

void commit_delay_join(struct commit_delay *g, uint64_t *last)
{
	if (*last == g->group)
		return;
	if (*last == g->group - 1)
		g->missing[0]--;
	else if (*last == g->group - 2)
		g->missing[1]--;
	g->joined++;
	*last = g->group;
}

static size_t missing(const struct commit_delay *g)
{
	return g->missing[0] + g->missing[1];
}

bool commit_delay_hopes(const struct commit_delay *g)
{
	return g->joined != 0 && missing(g) != 0 &&
	       (g->in_vain < VAIN_MAX || g->group % TRY_EVERY == 0);
}

bool commit_delay_waits(struct commit_delay *g, uint64_t now_ns,
			uint64_t sync_ns)
{
	if (!commit_delay_hopes(g))
		return false;
	if (g->since_ns == 0) {
		g->since_ns = now_ns;
		g->enough = missing(g) -
			    MIN(missing(g), MAX(1, sync_ns / 2 / ARRIVAL_NS));
	}
	return now_ns - g->since_ns < sync_ns / 2;
}

void commit_delay_next(struct commit_delay *g)
{
	if (g->since_ns != 0)
		g->in_vain = missing(g) <= MAX(g->enough, g->joined / 4)
				     ? 0
				     : g->in_vain + 1;
	g->missing[1] = g->missing[0];
	g->missing[0] = g->joined;
	g->joined = 0;
	g->since_ns = 0;
	g->group++;
}
