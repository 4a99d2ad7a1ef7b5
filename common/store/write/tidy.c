/*
 * tidy.c - see tidy.h.
 *
 * A segment is sealed only when the next has a record, and a replicated log
 * keeps its newest sealed one. That takes it more rounds. A follower cannot
 * append, so each round has two halves: all nodes end their segment, and then
 * the leader appends an empty entry.
 */
#include "store/write/tidy.h"

#include "store/write/collect.h"
#include "store/write/compression.h"

#define HALF_MS 2000u
#define SWEEP_HALF_MS 150u
#define HALVES 6u

/* Less is not worth it: so many of the smallest segments, and this part of what
 * is live. */
#define GAIN_MIN 8u
#define GAIN_PART 32u

static bool is_retained(const struct store *s, const struct segment *seg,
			uint64_t keep_from)
{
	return !seg->header.compacted &&
	       (!segment_full(seg) || !retention_may_go(s, seg, keep_from));
}

bool tidy_is_worth(const struct store *s, uint64_t gain, uint64_t live)
{
	/* A node that is down will need a snapshot. */
	return gain >= GAIN_MIN * s->options.segment_min &&
	       gain >= (commit_is_local(s) ? live / GAIN_PART : live);
}

static bool is_worth_it(struct store *s)
{
	uint64_t live = segments_live_bytes(&s->segs);
	uint64_t keep_from = retention_keep_from(s), gain = 0;
	uint64_t unused = spares_bytes(&s->spares), unconverted = 0;

	SEGMENTS_FOREACH (seg, &s->segs) {
		bool converts = segment_needs_converting(s, seg);

		if (!is_retained(s, seg, keep_from))
			continue;
		if (seg->outdated && !s->options.keeps_history)
			return true;
		unconverted += converts ? seg->tail : 0;
		/* The user has asked for that, so less will do. */
		gain += converts ? GAIN_MIN * seg->tail : seg->tail - seg->live;
		unused += seg->header.size - seg->tail;
	}
	if (s->options.keeps_history)
		return unconverted / 2 > s->options.log_keep;
	/* The next writes have to make those files again. */
	if (unused > live || unused <= s->work.tidy.bytes)
		gain += unused;
	return tidy_is_worth(s, gain, live);
}

static void begin(struct store *s)
{
	uint64_t keep_from = retention_keep_from(s);

	SEGMENTS_FOREACH (seg, &s->segs)
		if (is_retained(s, seg, keep_from) &&
		    seg->live < seg->header.size / 4 * 3)
			seg->outdated = true;
	spares_shed(s, 0);
	s->work.tidy.bytes = 0;
	s->work.tidy.is_on = true;
}

static void take_half(struct store *s, unsigned half)
{
	if (half % 2 == 0)
		segment_set_full(s->segs.active);
	else if (segment_full(s->segs.active) && collect_may_write(s))
		(void)store_append(s, NULL, 0);
}

/* Whether a sweep would compact the segment, if only the log went on in
 * another. It does all else first. */
static bool is_wasted(const struct store *s, const struct segment *seg)
{
	return space_is_wanted(s) && s->work.compaction == NULL &&
	       (!segment_sealed(seg) ||
		(!commit_is_local(s) && retention_needs(s, seg))) &&
	       space_gains_by_ending(s, seg);
}

bool tidy_end_wasted(struct store *s)
{
	if (s->segs.active == NULL || !is_wasted(s, s->segs.active))
		return false;
	take_half(s, 0);
	take_half(s, 1);
	return true;
}

static void purge_step(struct store *s, uint64_t now)
{
	struct purge_state *p = &s->work.purge;
	bool decompresses = !s->compression.setting.on &&
			    s->compression.setting.version != 0;

	if ((!decompresses && !space_is_wanted(s) && p->halves_left == 0) ||
	    now - p->since_ms <
		    (space_is_wanted(s) ? SWEEP_HALF_MS : HALF_MS) ||
	    s->segs.active == NULL || !s->duties.writes || store_is_in_steps(s))
		return;
	p->since_ms = now;
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (seg->header.compacted)
			continue;
		if (decompresses && !seg->unwanted &&
		    (seg->outdated || segment_needs_converting(s, seg)))
			seg->unwanted = true;
		else if (!is_wasted(s, seg))
			continue;
		if (p->halves_left == 0)
			p->halves_left = commit_is_local(s) ? 2 : HALVES;
	}
	if (p->halves_left != 0)
		take_half(s, p->halves_left--);
}

void tidy_step(struct store *s)
{
	struct tidy_state *t = &s->work.tidy;
	uint64_t now = store_now(s);

	purge_step(s, now);
	if (t->was_written || now < t->since_ms || t->since_ms == 0)
		*t = (struct tidy_state){.since_ms = now,
					 .bytes = t->bytes,
					 .is_busy = t->was_written};
	if (now - t->since_ms >= HALF_MS)
		t->is_busy = false;
	if (!t->is_busy && !s->space.tight && s->duties.writes)
		spares_shed(s, 1);
	if (t->halves == HALVES || now - t->since_ms < HALF_MS ||
	    s->segs.active == NULL || s->history.has_readers ||
	    s->history.backed_up != 0 || s->space.tight || !s->duties.writes ||
	    store_is_in_steps(s))
		return;
	t->since_ms = now;
	if (t->halves == 0 && is_worth_it(s) && !store_finds_new_readers(s))
		begin(s);
	if (t->is_on)
		take_half(s, t->halves);
	if (!t->is_on || (++t->halves == 2 && commit_is_local(s)))
		t->halves = HALVES;
}
