/*
 * quorum_sweep.c - see quorum_sweep.h: the passes and their fences.
 */
#include "coord/quorum/quorum_impl.h"

#include <assert.h>
#include <sys/param.h>

/* A mark is taken so often, and one that is older than that is a fence: by
 * then, members have reported what is still on its way. */
#define MARK_MS 500u
/* Between two passes, at least (the second if that was shorter, and in vain for
 * one, whose disk may be full for long); and so many times as long as the last
 * took, unless that brought something: then the next one brings what came after
 * its fence. */
#define REST_MS 1000u
#define REST_LONG_MS 10000u
#define REST_TIMES 3u
/* Without any reason, to find what nobody noticed. */
#define IDLE_MS 3600000u
/* Members have this long to save the fence of a pass. */
#define CLOSE_MS 5000u
/* An awaited pass waits this long for a stalled member, rather than start
 * again from the first key. Less than a range may be tried for. */
#define STALLED_MS 15000u
/* Passes take longer ranges and do not rest while there are more tombstones
 * than this, plus a share of the live keys. Else they would pile up under
 * steady deletion or expiry. */
#define BACKLOG_KEYS 16384u
#define BACKLOG_SHARE 4u

/* Many tombstones wait, and all members are there to purge them. */
static bool has_backlog(const struct quorum *q)
{
	return q->sweep.odd == 0 &&
	       q->sweep.members == quorum_everyone(&q->group) &&
	       store_register_deleted(q->store) >
		       (store_uses_reserve(q->store)
				? 0
				: BACKLOG_KEYS +
					  (store_register_live(q->store) /
					   BACKLOG_SHARE));
}

/* A membership change, such as a learner's promotion, waits for a pass. */
static bool is_awaited(const struct quorum *q)
{
	return q->now < q->sweep.awaited_ms;
}

/* Who takes part in a new pass. Taking a voter out needs one over the voters
 * only, and must not wait until a learner is filled. */
static unsigned participants(const struct quorum *q)
{
	return quorum_who_is_up(q) &
	       (q->now < q->sweep.voters_only_ms ? q->group.voters : ~0u);
}

bool quorum_sweep_is_urgent(const struct quorum *q)
{
	return has_backlog(q) || is_awaited(q);
}

/* ---- fences ---- */

/* All who took part in a write before the members changed have been heard
 * since, so its tag is known. */
static void take_mark(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	unsigned heard = quorum_who_is_up(q);

	/* The fence waits for slow writes, or it would never be behind all. */
	if (quorum_is_writing(q, s->marks[1]))
		s->marked_ms = MAX(s->marked_ms, q->now);
	if (q->now < s->marked_ms + MARK_MS)
		return;
	/* The reports of earlier writes need time to arrive. */
	s->marked_ms = q->now + 2 * quorum_rtt_ms(q, heard);
	s->marks[1] = s->marks[0];
	s->heard[1] = s->heard[0];
	/* No key has such a tag. */
	s->marks[0] = q->tags.highest | ((1u << QUORUM_COUNTER_SHIFT) - 1);
	s->heard[0] = heard;
}

/* ---- passes ---- */

/* A pass goes through its phases in order; only rest() cuts it short. */
static void advance(struct sweep *s, enum sweep_phase to)
{
	assert(to == s->phase + 1);
	s->phase = to;
}

static void rest(struct quorum *q, uint64_t for_ms)
{
	struct sweep *s = &q->sweep;

	s->phase = SWEEP_RESTS;
	s->rest_ms = s->soonest_ms = q->now + for_ms;
}

static void give_up(struct quorum *q)
{
	rest(q, MARK_MS);
	q->sweep.wanted = true;
}

/* Something can be brought somewhere, or forgotten. */
static bool has_work(struct quorum *q)
{
	bool any = quorum_count_missed(q) != 0 ||
		   store_register_deleted(q->store) != 0 ||
		   store_register_any(q->store, slice_str(QUORUM_BATCH_PREFIX));

	/* It was not there for the last pass, or that was in vain. */
	if ((quorum_who_is_up(q) & ~q->sweep.filled) != 0)
		return true;
	for (unsigned i = 0; i < q->group.members.n; i++)
		any = any || q->links.peers[i].missed != 0 ||
		      q->links.peers[i].deleted != 0;
	return any && quorum_who_is_up(q) == quorum_everyone(&q->group);
}

static void put_close(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	s->transit = (struct transit){.since_ms = q->now};
	for (unsigned i = 0; i < q->group.members.n; i++) {
		struct buf *out = &q->links.peers[i].out;
		size_t begun;

		if (i == q->group.self ||
		    !((s->members & ~s->answered) >> i & 1))
			continue;
		begun = quorum_begin_message(out, QUORUM_CLOSE, s->id);
		quorum_put_u64(out, s->last_pass);
		quorum_put_u64(out, s->fence);
		quorum_put_u64(out, s->sealed);
		quorum_end_message(out, begun);
	}
}

/* It is on this disk when what is appended now is. */
static bool close_here(struct quorum *q, uint64_t pass, uint64_t fence,
		       uint64_t sealed)
{
	if (pass <= q->marks.pass)
		return false;
	q->marks.pass = pass;
	if (fence > q->marks.closed)
		q->marks.closed = fence;
	if (sealed > q->marks.sealed)
		q->marks.sealed = sealed;
	quorum_note_tag(&q->tags, fence);
	if (quorum_remember(q) != 0)
		return false;
	q->sweep.own_seq = store_appended(q->store);
	return true;
}

static void begin_pass(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	struct raft_status core;

	s->members = participants(q);
	assert((s->members & ~s->heard[1]) == 0);
	if (!quorum_is_majority(&q->group, s->members)) {
		rest(q, MARK_MS);
		return;
	}
	assert(s->members >> q->group.self & 1);
	raft_status(primary_core(q->group.primary), &core);
	/* A term has one leader. */
	s->last_pass = (s->last_pass >> 32 == core.term ? s->last_pass
							: core.term << 32) +
		       1;
	s->fence = s->marks[1];
	s->sealed = q->marks.equal;
	if (s->wanted && s->up_to == 0)
		s->up_to = q->tags.highest;
	s->wanted = false;
	s->began_ms = q->now;
	s->odd = s->answered = 0;
	s->id = quorum_new_id(&q->requests);
	if (!close_here(q, s->last_pass, s->fence, s->sealed)) {
		give_up(q);
		return;
	}
	advance(s, SWEEP_CLOSES);
	put_close(q);
}

/* What all have is what the next pass seals, and what this one had sealed can
 * be forgotten. */
static void end_pass(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	uint64_t least = s->odd != 0 && q->now < s->began_ms + REST_LONG_MS
				 ? REST_LONG_MS
				 : REST_MS;
	uint64_t wait = s->ranges.brought || has_backlog(q)
				? 0
				: (q->now - s->began_ms) * REST_TIMES;

	assert(s->phase == SWEEP_ENDS && (s->odd & ~s->members) == 0);
	s->filled = s->members & ~s->odd;
	quorum_announce_pass(q, s->filled, s->fence);
	/* Who wrote last may have died since, and told nobody who lacks it. */
	if (s->up_to <= s->fence)
		s->up_to = 0;
	s->wanted = s->wanted || s->odd != 0 || s->up_to != 0;
	if (s->filled == quorum_everyone(&q->group)) {
		quorum_note_equal(&q->marks, s->fence);
		quorum_note_purged(q, s->sealed);
	}
	s->passes++;
	rest(q, least);
	s->rest_ms = q->now + MAX(wait, least);
}

/* ---- ranges ---- */

static void first_range(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	/* The fence is on this disk before any range is compared. */
	assert(s->own_seq <= store_durable(q->store));
	assert(q->marks.closed >= s->fence && q->marks.sealed >= s->sealed);
	advance(s, SWEEP_COMPARES);
	quorum_ranges_begin(&s->ranges);
}

static void step_ranges(struct quorum *q)
{
	if (quorum_ranges_step(q))
		return;
	/* What came from others is to be on this disk, too. */
	advance(&q->sweep, SWEEP_ENDS);
	q->sweep.own_seq = store_appended(q->store);
}

/* ---- turns ---- */

/* One of its members is gone, or it is not over the right learners. */
static bool is_futile(const struct quorum *q)
{
	const struct sweep *s = &q->sweep;
	unsigned up = quorum_who_is_up(q), down = s->members & ~up;

	if ((participants(q) & s->heard[1] & ~q->group.voters & ~s->members) ||
	    (s->members & up & ~participants(q)))
		return true;
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (down >> i & 1 &&
		    (!is_awaited(q) ||
		     q->now > q->links.peers[i].heard_ms + STALLED_MS))
			return true;
	return false;
}

void quorum_sweep_link_lost(struct quorum *q, unsigned member)
{
	if (q->sweep.phase != SWEEP_RESTS && q->sweep.members >> member & 1)
		give_up(q);
}

static bool is_due(struct quorum *q)
{
	const struct sweep *s = &q->sweep;
	unsigned up = quorum_who_is_up(q);
	bool is_needed = is_awaited(q) || (up & ~s->members) != 0;

	if (q->now < (is_needed ? s->soonest_ms : s->rest_ms))
		return false;
	/* The fence must cover all that a returning member has missed, and no
	 * write in transit, which it would refuse. */
	if ((up & ~s->heard[1]) != 0 || quorum_is_writing(q, s->marks[1]))
		return false;
	return s->wanted || has_work(q) || q->now > s->rest_ms + IDLE_MS;
}

static void step(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	unsigned others = s->members & ~(1u << q->group.self);
	bool on_disk = s->own_seq <= store_durable(q->store);

	if (s->phase == SWEEP_RESTS) {
		if (is_due(q))
			begin_pass(q);
	} else if (is_futile(q)) {
		give_up(q);
	} else if (s->phase == SWEEP_COMPARES) {
		step_ranges(q);
	} else if (s->phase == SWEEP_ENDS) {
		if (on_disk)
			end_pass(q);
	} else if ((s->answered & others) == others && on_disk) {
		first_range(q);
		step_ranges(q);
	} else if (quorum_is_overdue(q, &s->transit, others & ~s->answered,
				     SWEEP_QUESTION_MS)) {
		if (q->now > s->began_ms + CLOSE_MS)
			give_up(q); /* one could not write it down */
		else
			put_close(q);
	}
}

void quorum_sweep_turn(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	if (!quorum_leads(q)) {
		s->phase = SWEEP_RESTS;
		quorum_sweep_want(s);
		s->filled = 0;
		return;
	}
	take_mark(q);
	if (q->now >= s->next_ms)
		step(q);
}

void quorum_sweep_flushed(struct quorum *q)
{
	/* A full disk: what was closed may be open again after a restart. */
	if (q->sweep.own_seq > store_appended(q->store))
		quorum_sweep_restart(q);
}

uint64_t quorum_sweep_deadline(const struct quorum *q)
{
	const struct sweep *s = &q->sweep;
	uint64_t at = s->marked_ms + MARK_MS;

	if (!quorum_leads(q))
		return UINT64_MAX;
	if (s->phase != SWEEP_RESTS && s->next_ms > q->now && s->next_ms < at)
		at = s->next_ms;
	if (s->phase == SWEEP_COMPARES && s->next_ms <= q->now &&
	    s->ranges.is_due)
		at = q->now;
	return at;
}

void quorum_sweep_want(struct sweep *s)
{
	s->wanted = true;
	s->up_to = 0;
}

void quorum_sweep_restart(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	rest(q, 0);
	quorum_sweep_want(s);
	s->filled = 0;
	s->joined = s->own_seq = 0;
	s->marks[0] = s->marks[1] = 0;
	s->heard[0] = s->heard[1] = 0;
	s->marked_ms = q->now;
}

/* Two majorities of lists that follow each other have a member in common. Those
 * of the one after that need not: so all that was acknowledged before the last
 * change must be everywhere before the next. */
bool quorum_sweep_may_change(void *arg, uint64_t id)
{
	struct quorum *q = arg;
	unsigned filled = q->sweep.filled;
	bool is_filled = id == 0;
	uint64_t committed;

	(void)primary_committed_members(q->group.primary, &committed);
	if (committed != q->group.list) /* the sweep was of an older list */
		return false;
	for (unsigned i = 0; i < q->group.members.n; i++)
		is_filled = is_filled || (q->group.members.list[i].id == id &&
					  (filled >> i & 1) != 0);
	if (is_filled && quorum_is_majority(&q->group, filled))
		return true;
	q->sweep.awaited_ms = q->now + REST_MS;
	if (id == 0)
		q->sweep.voters_only_ms = q->sweep.awaited_ms;
	return false;
}

/* ---- messages ---- */

void quorum_close_asked(struct quorum *q, unsigned from, uint64_t id,
			struct slice payload)
{
	struct sweep *s = &q->sweep;
	uint64_t pass, fence, sealed;
	struct buf *out;

	if (!quorum_take_u64(&payload, &pass) ||
	    !quorum_take_u64(&payload, &fence) ||
	    !quorum_take_u64(&payload, &sealed))
		return;
	if (close_here(q, pass, fence, sealed)) {
		s->joined = pass;
		memset(s->compared, 0, sizeof(s->compared));
	} else if (pass != s->joined) {
		return;
	}
	out = quorum_to(q, from, store_appended(q->store));
	quorum_end_message(out, quorum_begin_message(out, QUORUM_CLOSED, id));
}

void quorum_closed(struct sweep *s, unsigned from, uint64_t id)
{
	if (s->phase == SWEEP_CLOSES && id == s->id)
		s->answered |= 1u << from;
}
