/*
 * quorum_ranges.c - see quorum_ranges.h.
 */
#include "coord/quorum/quorum_impl.h"

#include "exec/fetch.h"

#include <assert.h>
#include <sys/param.h>

/* A range that differs after this many exchanges waits for the next pass. */
#define TRIES_MAX 24u
/* The window shrinks when an answer takes this many round trips. */
#define SLOW_TRIPS 5u

static void free_slot(struct sweep_range *r)
{
	buf_release(&r->after);
	buf_release(&r->to);
	buf_release(&r->end);
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		buf_release(&r->pushes[i]);
		packed_release(&r->packed[i]);
	}
	*r = (struct sweep_range){0};
}

void quorum_ranges_release(struct sweep_ranges *all)
{
	for (unsigned i = 0; i < SWEEP_SLOTS; i++)
		free_slot(&all->slots[i]);
	progress_release(&all->cold);
	buf_release(&all->last);
}

void quorum_ranges_begin(struct sweep_ranges *all)
{
	quorum_ranges_release(all);
	*all = (struct sweep_ranges){.window = 1, .has_more = true};
}

static unsigned others_of(const struct quorum *q)
{
	return q->sweep.members & ~(1u << q->group.self);
}

/* Without memory a range may be missed, so the pass must prove nothing. */
static void set_key(struct quorum *q, struct buf *to, struct slice key)
{
	buf_clear(to);
	buf_append_slice(to, key);
	if (buf_failed(to))
		q->sweep.odd = others_of(q);
}

static unsigned count_open(const struct sweep_ranges *all)
{
	unsigned n = 0;

	for (unsigned i = 0; i < SWEEP_SLOTS; i++)
		n += all->slots[i].is_open;
	return n;
}

static bool is_first(const struct sweep_ranges *all,
		     const struct sweep_range *r)
{
	for (unsigned i = 0; i < SWEEP_SLOTS; i++)
		if (all->slots[i].is_open &&
		    slice_cmp(buf_slice(&all->slots[i].after),
			      buf_slice(&r->after)) < 0)
			return false;
	return true;
}

static size_t range_keys(const struct quorum *q)
{
	bool catches_up = q->sweep.ranges.differs && q->sweep.ranges.brought;

	return q->limits.range_keys *
	       (quorum_sweep_is_urgent(q) || catches_up ? SWEEP_LONG_RANGE : 1);
}

/* The keys after that one are still being fetched from disk. */
static bool is_cold(struct quorum *q, const struct buf *after)
{
	struct progress *cold = &q->sweep.ranges.cold;
	const struct quorum_span span = {.after = buf_slice(after),
					 .keys = range_keys(q),
					 .bytes = SWEEP_RANGE_BYTES};

	if (cold->fetch == NULL)
		return quorum_fetch_range(q, &span, cold);
	if (!progress_is_ready(cold))
		return true;
	progress_release(cold);
	return false;
}

/* Asks the next question of a slot. A free one gets the next range. */
static void ask(struct quorum *q, struct sweep_range *r)
{
	struct sweep_ranges *all = &q->sweep.ranges;

	if (!r->is_open) {
		set_key(q, &r->after, buf_slice(&all->last));
		r->differs = all->differs;
	}
	quorum_compare(q, r, range_keys(q), is_first(all, r));
	if (!r->is_open) {
		set_key(q, &r->end, buf_slice(&r->to));
		set_key(q, &all->last, buf_slice(&r->to));
		all->has_more = r->to.len != 0;
		r->is_open = true;
	}
	all->turn = (all->turn + 1) % SWEEP_SLOTS;
	all->is_due = true;
}

static void adjust_window(struct quorum *q, const struct sweep_range *r,
			  uint64_t rtt_ms)
{
	unsigned *window = &q->sweep.ranges.window;

	if (r->has_pulled || r->answered != others_of(q))
		*window = 1;
	else if (r->took_ms >= SLOW_TRIPS * rtt_ms)
		*window = MAX(*window - 1, 1);
	else if (r->same == r->answered)
		*window = MIN(*window + 1, SWEEP_SLOTS);
}

/* The answers are in, or overdue. Then the question is to be asked again, or
 * for the rest of the range, or the slot is free. */
static void settle(struct quorum *q, struct sweep_range *r)
{
	struct sweep *s = &q->sweep;
	uint64_t rtt_ms = quorum_rtt_ms(q, others_of(q));

	adjust_window(q, r, rtt_ms);
	r->id = 0;
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (r->pushes[i].len == 0)
			packed_release(&r->packed[i]);
	if (r->same != others_of(q)) {
		r->tries = is_first(&s->ranges, r) ? r->tries + 1 : 1;
		if (r->tries <= TRIES_MAX)
			return;
		s->odd |= others_of(q) & ~r->same;
	}
	s->ranges.differs = r->differs = r->differs && r->tries != 0;
	/* The members get as much time for other work as this has taken. */
	if (r->tries == 0 && !quorum_sweep_is_urgent(q))
		s->next_ms = q->now + 1 + r->took_ms - MIN(r->took_ms, rtt_ms);
	if (slice_eq(buf_slice(&r->to), buf_slice(&r->end))) {
		free_slot(r);
		return;
	}
	r->tries = 0;
	set_key(q, &r->after, buf_slice(&r->to));
	set_key(q, &r->to, buf_slice(&r->end));
}

bool quorum_ranges_step(struct quorum *q)
{
	struct sweep_ranges *all = &q->sweep.ranges;

	all->is_due = false;
	for (unsigned n = 0; n < SWEEP_SLOTS; n++) {
		struct sweep_range *r = &all->slots[all->turn];
		unsigned silent = others_of(q) & ~r->answered;

		if (r->id != 0 && silent != 0 &&
		    !quorum_is_overdue(q, &r->transit, silent,
				       SWEEP_QUESTION_MS + quorum_grace_ms(q)))
			return true;
		if (r->id != 0)
			settle(q, r);
		if (r->is_open ||
		    (all->has_more && count_open(all) < all->window)) {
			all->is_due = q->now < q->sweep.next_ms;
			if (!all->is_due &&
			    (r->tries != 0 ||
			     !is_cold(q, r->is_open ? &r->after : &all->last)))
				ask(q, r);
			return true;
		}
		all->turn = (all->turn + 1) % SWEEP_SLOTS;
	}
	assert(!all->has_more && count_open(all) == 0);
	return false;
}

static struct sweep_range *find_range(struct sweep *s, uint64_t id)
{
	for (unsigned i = 0; i < SWEEP_SLOTS && s->phase == SWEEP_COMPARES; i++)
		if (id != 0 && s->ranges.slots[i].id == id)
			return &s->ranges.slots[i];
	return NULL;
}

void quorum_compared(struct quorum *q, unsigned from, uint64_t id,
		     struct slice payload)
{
	struct sweep_range *r = find_range(&q->sweep, id);
	struct slice key;
	unsigned how;

	if (r == NULL || !((others_of(q) & ~r->answered) >> from & 1) ||
	    !quorum_take_u8(&payload, &how))
		return;
	r->answered |= 1u << from;
	r->took_ms = q->now - r->sent_ms;
	packed_release(&r->packed[from]);
	if (how == RANGE_IS_SAME) {
		r->same |= 1u << from;
	} else if (how == RANGE_DIFFERS) {
		q->sweep.ranges.differs = r->differs = true;
	} else if (how == RANGE_IS_TOO_LONG) {
		if (quorum_take_text(&payload, &key) &&
		    (r->to.len == 0 || slice_cmp(key, buf_slice(&r->to)) < 0)) {
			set_key(q, &r->to, key);
			r->tries = 0;
		}
	} else if (how == RANGE_LACKS && quorum_exchange(q, r, from, payload)) {
		r->tries = 1;
		q->sweep.ranges.brought = true;
	}
}
