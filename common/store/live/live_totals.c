/*
 * live_totals.c - counts and statistics from the liveness file, for a reader
 * that would otherwise have to pass over all keys.
 */
#include "store/demand/demand.h"
#include "store/live/liveness.h"
#include "store/secondary.h"

uint64_t liveness_estimate(struct store *s, struct slice from, struct slice to)
{
	uint64_t n = 0;

	SEGMENTS_FOREACH (seg, &s->segs) {
		struct segment_index *ix = live_index_of(seg);

		if (ix != nullptr && segment_need_map(seg) == 0 &&
		    segment_index_map(ix, seg) == 0)
			n += segment_index_estimate(ix, from, to);
	}
	return n;
}

static bool is_large_reader(const struct store *s)
{
	return store_is_partial(s) && !s->duties.writes && !s->serves &&
	       store_is_large(s);
}

/* A pass that is saved spares the next reader its own. */
static bool know(struct store *s, enum totals_state least)
{
	const struct live_totals *t = &s->segs.live.snapshot.totals;

	if (!is_large_reader(s))
		return false;
	if (liveness_restore(s) && t->state >= least)
		return true;
	return s->duties.saves_index && liveness_rebuild(s);
}

bool liveness_count(struct store *s, uint64_t *keys, uint64_t *until_ms)
{
	const struct live_snapshot *snap = &s->segs.live.snapshot;

	if (!know(s, TOTALS_OF_KEYS))
		return false;
	*keys = snap->totals.keys;
	*until_ms = snap->next_expiry_ms;
	return true;
}

/* The census is of the keys that are not loaded. */
void liveness_take_census(struct store *s)
{
	const struct live_totals *t = &s->segs.live.snapshot.totals;
	struct census *c = &s->demand->census;

	if (c->is_done || c->next.len != 0 || keydir_count(&s->keys) != 0 ||
	    index_count(s->keys.expiries) != 0 || !know(s, TOTALS_EXACT))
		return;
	*c = (struct census){
		.is_done = true,
		.clock_ms = store_expiry_clock(s),
		.keys = t->keys,
		.ttls = t->ttls,
		.live_bytes = t->live_bytes - segments_live_bytes(&s->segs),
		.tombstone_bytes = t->tombstone_bytes,
	};
	SEGMENTS_FOREACH (seg, &s->segs)
		c->tombstone_bytes -= seg->tombstones;
}

bool liveness_nothing_expires(struct store *s, uint64_t from_ms)
{
	const struct live_snapshot *snap = &s->segs.live.snapshot;

	return is_large_reader(s) && liveness_restore(s) &&
	       snap->last_expiry_ms < from_ms &&
	       snap->next_expiry_ms == UINT64_MAX;
}
