/*
 * survey.c - when a store without a key directory compacts.
 *
 * Such a store does not know how much of each segment is live. A survey finds
 * out by merging all indexes, which costs time in proportion to the store, so
 * it is due once per so many bytes of new garbage. No process lives long enough
 * to count those, and no file does. Instead a process that made g bytes of
 * garbage surveys with the probability g / period.
 *
 * Merging small segments needs no survey, and drops their garbage as well.
 */
#include "base/random.h"
#include "store/compact/compact.h"
#include "store/demand/demand.h"

/* A survey reads this many bytes of indexes per byte of garbage. Mapping a
 * segment counts as so many bytes of index. */
#define INDEX_PER_GARBAGE 4u
#define SEGMENT_COST (64u << 10)

/* And the period is at least this many of the smallest segments. */
#define PERIOD_MIN 4u

static uint64_t survey_period(const struct store *s)
{
	uint64_t cost = 0, least = PERIOD_MIN * s->options.segment_min;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->index != NULL)
			cost += SEGMENT_COST + segment_index_bytes(seg->index);
	cost /= INDEX_PER_GARBAGE;
	return cost > least ? cost : least;
}

static bool survey_is_due(const struct store *s)
{
	uint64_t seed = s->commit.version;

	return s->space.full ||
	       random_below(&seed, survey_period(s)) < demand_garbage(s);
}

int survey_begin(struct store *s)
{
	bool exact = survey_is_due(s);
	int r;

	if ((!exact && !compact_wants_merge(s)) ||
	    !LIST_EMPTY(&s->history.views))
		return 0;
	r = demand_account(s, exact);
	s->demand->compacting = r == 0;
	return r;
}

void survey_end(struct store *s)
{
	compact_abandon(s);
	s->demand->compacting = false;
}
