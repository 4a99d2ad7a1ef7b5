/*
 * lanes.c - see lanes.h.
 *
 * The log is cut into equal stretches. The caller reads the first, and then
 * joins the others in their order. A lane only saves time: if it has met an
 * error or damage, or did not begin where the one before it stopped, the caller
 * reads that stretch itself. So errors and reports of damage have one path.
 */
#include "search/query/lanes.h"

#include "base/thread.h"

#include <stdlib.h>
#include <sys/param.h>

#define LANES_MAX 16u
#define LANE_BYTES_MIN ((uint64_t)4 << 20) /* about a millisecond */

/* A cache is read this many times as fast as its part of the log. */
constexpr uint64_t CACHE_GAIN = 8;

struct lane {
	struct log_scan scan; /* its ranges are the stretch */
	const struct lane_ops *ops;
	struct log_view *view;
	struct scope scope;
	void *state;
	pthread_t thread;
	bool has_thread;
	int result;
	struct json_values json;
};

static struct scan_range *ranges_of(const struct log_scan *scan, size_t *n)
{
	*n = scan->ranges.len / sizeof(struct scan_range);
	return (void *)scan->ranges.data;
}

static uint64_t cost_of(struct scan_range range)
{
	return (range.to - range.from) / (range.is_cached ? CACHE_GAIN : 1);
}

static int visit_ranges(const struct scope *s, const struct log_scan *of,
			const struct lane_ops *ops, void *state)
{
	size_t n;
	const struct scan_range *ranges = ranges_of(of, &n);
	int r = 0;

	for (size_t i = 0; i < n && r == 0; i++)
		r = ranges[i].is_cached
			    ? ops->visit_cached(state, ranges[i])
			    : scan_range(s, ranges[i], ops->visit, state);
	return r;
}

/* Where a range ends whose cost is about that. */
static uint64_t end_of_share(const struct scope *s, struct scan_range range,
			     uint64_t cost)
{
	return range.is_cached ? range.from + (CACHE_GAIN * cost)
			       : view_guess_item(&s->view->segments[range.slot],
						 range.from + cost, range.to);
}

/* False: out of memory. */
static bool cut(const struct scope *s, uint64_t share, struct lane *lanes,
		unsigned nlanes)
{
	size_t n;
	const struct scan_range *ranges = ranges_of(s->scan, &n);
	struct lane *lane = lanes;
	uint64_t room = share;
	bool failed = false;

	for (size_t i = 0; i < n; i++)
		for (struct scan_range rest = ranges[i]; rest.from < rest.to;) {
			struct scan_range piece = rest;

			if (room == 0 && lane < lanes + nlanes - 1) {
				lane++;
				room = share;
			}
			if (lane < lanes + nlanes - 1 && cost_of(rest) > room)
				piece.to = end_of_share(s, rest, room);
			buf_append(&lane->scan.ranges, &piece, sizeof(piece));
			failed |= buf_failed(&lane->scan.ranges);
			room -= MIN(room, cost_of(piece));
			rest.from = piece.to;
			rest.is_inside = !rest.is_cached;
		}
	return !failed;
}

static void *run_lane(void *arg)
{
	struct lane *lane = arg;

	lane->result =
		visit_ranges(&lane->scope, &lane->scan, lane->ops, lane->state);
	return NULL;
}

static void start(struct lane *lane, const struct scope *s,
		  const struct lane_ops *ops, const void *state)
{
	lane->ops = ops;
	lane->view = log_view_fork(s->view);
	lane->scan.prefixes = s->scan->prefixes;
	lane->scan.columns = s->scan->columns;
	lane->scan.matches = s->scan->matches;
	lane->scope = (struct scope){.query = s->query,
				     .view = lane->view,
				     .scan = &lane->scan,
				     .json = &lane->json,
				     .docs = s->docs,
				     .budget = s->budget,
				     .parent = s};
	lane->state =
		lane->view != NULL ? ops->fork(state, &lane->scope) : NULL;
	lane->has_thread = lane->state != NULL &&
			   thread_start(&lane->thread, run_lane, lane) == 0;
}

/* Whether the lane has read its stretch as the caller would. */
static bool await(struct lane *lane)
{
	if (!lane->has_thread)
		return false;
	pthread_join(lane->thread, NULL);
	lane->has_thread = false;
	return lane->result == 0 && !lane->scan.has_skipped &&
	       !log_view_met_damage(lane->view);
}

static int finish(struct lane *lane, const struct scope *s,
		  const struct lane_ops *ops, void *state)
{
	struct buf *sample = &s->scan->sample;
	size_t n;
	struct scan_range *ranges = ranges_of(&lane->scan, &n);
	bool is_good = await(lane);

	if (n != 0 && ranges->is_inside &&
	    ranges->from != s->scan->stopped_at) {
		ranges->from = s->scan->stopped_at;
		is_good = false;
	}
	if (!is_good)
		return visit_ranges(s, &lane->scan, ops, state);
	s->scan->stopped_at = lane->scan.stopped_at;
	s->scan->count += lane->scan.count;
	buf_append(sample, lane->scan.sample.data,
		   MIN(lane->scan.sample.len,
		       (SCAN_SAMPLE * sizeof(uint64_t)) - sample->len));
	return ops->join(state, lane->state);
}

static void release(struct lane *lane)
{
	atomic_store(&lane->scope.cancelled, true);
	(void)await(lane);
	if (lane->state != NULL)
		lane->ops->free(lane->state);
	log_view_free_fork(lane->view);
	buf_release(&lane->scan.ranges);
	buf_release(&lane->scan.sample);
}

int lanes_scan(const struct scope *s, const struct lane_ops *ops, void *state)
{
	size_t nranges;
	const struct scan_range *ranges = ranges_of(s->scan, &nranges);
	struct lane *lanes;
	uint64_t bytes = 0;
	unsigned n;
	int r;

	for (size_t i = 0; i < nranges; i++)
		bytes += cost_of(ranges[i]);
	n = (unsigned)MIN(bytes / LANE_BYTES_MIN, LANES_MAX);
	buf_release(&s->scan->sample);
	if (n < 2 || (n = MIN(n, thread_processors())) < 2)
		return visit_ranges(s, s->scan, ops, state);
	lanes = calloc(n, sizeof(*lanes));
	if (lanes == NULL)
		return no_memory();
	r = cut(s, bytes / n, lanes, n) ? 0 : no_memory();
	for (unsigned i = 1; i < n && r == 0; i++)
		start(&lanes[i], s, ops, state);
	for (unsigned i = 0; i < n && r == 0; i++)
		r = finish(&lanes[i], s, ops, state);
	for (unsigned i = 0; i < n; i++)
		release(&lanes[i]);
	free(lanes);
	return r;
}
