/*
 * survey.c - when a store without a key directory compacts.
 *
 * Such a store does not know how much of each segment is live. A survey finds
 * out by merging all indexes, which costs time in proportion to the store, so
 * it is due once per so many bytes of new garbage. No process lives long enough
 * to count those, and no file does. Instead a process that made g bytes of
 * garbage surveys with the probability g / period.
 *
 * A key with a TTL becomes garbage later, when nobody is writing it. So a
 * process leaves a marker with an expiry time for about each period of such
 * bytes that it knows, and the first writer after that time surveys.
 *
 * Merging small segments needs no survey, and drops their garbage as well.
 *
 * Expired strings are freed without a write to the log. Subscribers find them
 * by themselves; see stream/follow_expiry.c.
 */
#include "base/random.h"
#include "store/compact/compact.h"
#include "store/demand/demand.h"
#include "store/write/expire.h"

/* A survey reads this many bytes of indexes per byte of garbage. Mapping a
 * segment counts as so many bytes of index. */
#define INDEX_PER_GARBAGE 4u
#define SEGMENT_COST (64u << 10)

/* And the period is at least this many of the smallest segments. */
#define PERIOD_MIN 4u

/* A marker is late by at most this part of the time that a key has left. */
#define MARKERS_PER_TTL 8u

static uint64_t survey_period(const struct store *s)
{
	uint64_t cost = 0, least = PERIOD_MIN * s->options.segment_min;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->index != NULL)
			cost += SEGMENT_COST + segment_index_bytes(seg->index);
	cost /= INDEX_PER_GARBAGE;
	return cost > least ? cost : least;
}

static bool keys_have_expired(const struct store *s)
{
	return s->work.survey_ms <= store_now(s);
}

static void remove_due_markers(struct store *s)
{
	if (keys_have_expired(s) &&
	    directory_remove_markers(s, SURVEY_PREFIX, store_now(s) + 1) == 0)
		s->work.survey_ms = UINT64_MAX;
}

static bool survey_is_due(const struct store *s)
{
	uint64_t seed = s->commit.version;

	return space_is_wanted(s) || s->space.is_short ||
	       keys_have_expired(s) ||
	       random_below(&seed, survey_period(s)) < demand_garbage(s);
}

int survey_begin(struct store *s)
{
	bool exact = survey_is_due(s);
	int r;

	if ((!exact && !compact_wants_merge(s)) ||
	    !LIST_EMPTY(&s->history.views))
		return 0;
	s->work.drops_until_ms = store_expiry_clock(s);
	r = demand_account(s, exact);
	if (r == 0 && s->demand->has_unlogged) {
		/* A full disk must be freed all the same. That may make room
		 * for the collections' tombstones in the next try. */
		exact = demand_log_expired(s) == 0;
		r = demand_account(s, true);
	}
	if (r == 0 && exact)
		remove_due_markers(s);
	s->is_surveyed = r == 0;
	s->space.checked_ms = 0;
	return r;
}

void survey_end(struct store *s)
{
	compact_abandon(s);
	s->is_surveyed = false;
}

/* Rounded up, so that there are few markers. */
static uint64_t marker_time(uint64_t expires_ms, uint64_t now_ms)
{
	uint64_t step = 1;

	while (expires_ms > now_ms &&
	       step <= (expires_ms - now_ms) / (2 * MARKERS_PER_TTL))
		step *= 2;
	return expires_ms | (step - 1);
}

void survey_schedule(struct store *s)
{
	uint64_t seed = ~s->commit.version, period, left, marked = 0;
	struct index_cursor cur;
	struct expiry_entry e;
	struct buf key = {0};

	if (!store_is_plain_directory(s))
		return;
	if (!store_is_partial(s) && !store_has_expired(s))
		remove_due_markers(s);
	period = survey_period(s);
	left = random_below(&seed, period);
	for (index_seek(s->keys.expiries, slice_of(NULL, 0), &cur);
	     cur.valid && expiry_read(s, &cur, &key, &e); index_next(&cur)) {
		/* A collection may have any size. */
		uint64_t size =
			location_is_typed(e.at) ? period : location_size(e.at);

		if (size <= left) {
			left -= size;
			continue;
		}
		left = period - 1 - (size - left - 1) % period;
		if (e.ms <= marked)
			continue;
		marked = marker_time(e.ms, store_now(s));
		(void)directory_add_marker(s, SURVEY_PREFIX, marked);
	}
	buf_release(&key);
}
