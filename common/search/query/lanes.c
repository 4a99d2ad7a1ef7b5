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
			if (lane < lanes + nlanes - 1 &&
			    rest.to - rest.from > room)
				piece.to = view_guess_item(
					&s->view->segments[rest.slot],
					rest.from + room, rest.to);
			buf_append(&lane->scan.ranges, &piece, sizeof(piece));
			failed |= buf_failed(&lane->scan.ranges);
			room -= MIN(room, piece.to - piece.from);
			rest.from = piece.to;
			rest.is_inside = true;
		}
	return !failed;
}

static void *run_lane(void *arg)
{
	struct lane *lane = arg;

	lane->result = scan_documents(&lane->scope, NULL, lane->ops->visit,
				      lane->state);
	return NULL;
}

static void start(struct lane *lane, const struct scope *s,
		  const struct lane_ops *ops, const void *state)
{
	lane->ops = ops;
	lane->view = log_view_fork(s->view);
	lane->scan.prefixes = s->scan->prefixes;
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
	int r = 0;

	if (n != 0 && ranges->is_inside &&
	    ranges->from != s->scan->stopped_at) {
		ranges->from = s->scan->stopped_at;
		is_good = false;
	}
	if (!is_good) {
		for (size_t i = 0; i < n && r == 0; i++)
			r = scan_range(s, ranges[i], ops->visit, state);
		return r;
	}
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
		bytes += ranges[i].to - ranges[i].from;
	n = (unsigned)MIN(bytes / LANE_BYTES_MIN, LANES_MAX);
	if (n < 2 || (n = MIN(n, thread_processors())) < 2)
		return scan_documents(s, NULL, ops->visit, state);
	lanes = calloc(n, sizeof(*lanes));
	if (lanes == NULL)
		return no_memory();
	r = cut(s, bytes / n, lanes, n) ? 0 : no_memory();
	buf_release(&s->scan->sample);
	for (unsigned i = 1; i < n && r == 0; i++)
		start(&lanes[i], s, ops, state);
	for (unsigned i = 0; i < n && r == 0; i++)
		r = finish(&lanes[i], s, ops, state);
	for (unsigned i = 0; i < n; i++)
		release(&lanes[i]);
	free(lanes);
	return r;
}
