/*
 * quorum_coverage.c - see quorum_coverage.h. Runs of one coordinator neither
 * overlap nor touch.
 */
#include "coord/quorum/quorum_coverage.h"

#include "coord/quorum/quorum_impl.h"

#include <sys/param.h>

static bool same_writer(struct tag_run a, struct tag_run b)
{
	return (a.last ^ b.last) % (UINT64_C(1) << QUORUM_COUNTER_SHIFT) == 0;
}

void coverage_raise_floor(struct coverage *c, uint64_t tag)
{
	c->floor = MAX(c->floor, tag);
}

static void drop_oldest(struct coverage *c)
{
	struct tag_run *oldest = c->runs;

	for (unsigned i = 1; i < c->n; i++)
		if (c->runs[i].last < oldest->last)
			oldest = &c->runs[i];
	coverage_raise_floor(c, oldest->last);
	*oldest = c->runs[--c->n];
}

void coverage_add(struct coverage *c, struct tag_run run)
{
	for (unsigned i = c->n; i-- > 0;) {
		const struct tag_run old = c->runs[i];

		if (!same_writer(old, run) || old.last < run.after ||
		    run.last < old.after)
			continue;
		run.after = MIN(run.after, old.after);
		run.last = MAX(run.last, old.last);
		c->runs[i] = c->runs[--c->n];
	}
	if (c->n == COVERAGE_RUNS)
		drop_oldest(c);
	c->runs[c->n++] = run;
}

bool coverage_has(const struct coverage *c, struct tag_run run)
{
	for (unsigned i = 0; i < c->n; i++)
		if (same_writer(c->runs[i], run) &&
		    c->runs[i].after <= run.after &&
		    run.last <= c->runs[i].last)
			return true;
	return false;
}

void coverage_write(const struct coverage *c, struct buf *out)
{
	quorum_put_u64(out, c->floor);
	for (unsigned i = 0; i < c->n; i++) {
		quorum_put_u64(out, c->runs[i].after);
		quorum_put_u64(out, c->runs[i].last);
	}
}

bool coverage_includes(const struct coverage *c, uint64_t base,
		       struct slice other)
{
	struct tag_run run;
	uint64_t floor;

	if (!quorum_take_u64(&other, &floor) || floor > base)
		return false;
	while (other.len != 0) {
		if (!quorum_take_u64(&other, &run.after) ||
		    !quorum_take_u64(&other, &run.last))
			return false;
		run.after = MAX(run.after, base);
		if (run.last > base && !coverage_has(c, run))
			return false;
	}
	return true;
}
