/*
 * primary_clock.c - see primary_clock.h.
 */
#include "coord/primary/primary_impl.h"

#include "base/clock.h"
#include "coord/info_lines.h"

#include <assert.h>
#include <bsd/string.h>
#include <stdlib.h>
#include <sys/param.h>

#define EVERY_MS 2000u
/* A question without an answer is repeated after this time. */
#define AGAIN_MS 10000u

/* An answer repeats only the question's time, so that names the peer too. */
#define SLOT_BITS 8

static int64_t own_origin(const struct primary *p)
{
	return (int64_t)(p->events.wall_ms(p->events.arg) - p->now);
}

static struct peer_clock *find(struct primary *p, const char *name)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (strcmp(p->clocks.peers[i].name, name) == 0)
			return &p->clocks.peers[i];
	return NULL;
}

/* A new peer takes the place of one that is none any more. */
static struct peer_clock *clock_of(struct primary *p, const struct member *m)
{
	struct peer_clock *c = find(p, m->name);

	if (c != NULL)
		return c;
	c = p->clocks.peers;
	while (members_find_name(primary_peers(p), c->name) != NULL) {
		c++;
		assert(c < p->clocks.peers + MEMBERS_MAX);
	}
	*c = (struct peer_clock){0};
	strlcpy(c->name, m->name, sizeof(c->name));
	return c;
}

static void ask(struct primary *p, const struct member *m, struct peer_clock *c)
{
	uint64_t slot = (uint64_t)(c - p->clocks.peers);
	const struct frame question = {
		.kind = FRAME_CLOCK,
		.clock = {p->state.id, p->now << SLOT_BITS | slot},
	};

	if (p->state.id == 0 || !primary_send(p, m->id, &question))
		return;
	c->asked_ms = p->now;
	c->ask_ms = p->now + (c->is_known ? AGAIN_MS : EVERY_MS);
}

static int latest_first(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x < y) - (x > y);
}

/* A clock that is behind the last entry is wrong, unless a majority is. */
static int64_t break_tie(struct primary *p, const int64_t *origins, unsigned n,
			 unsigned majority)
{
	int64_t least = (int64_t)(store_log_last_time(p->store) * 1000) -
			(int64_t)p->now - CLOCK_TOLERANCE_MS;
	unsigned plausible = 0;

	while (plausible < n && origins[plausible] >= least)
		plausible++;
	return plausible != 0 && n - plausible < majority
		       ? origins[MIN(plausible, majority) - 1]
		       : origins[majority - 1];
}

/* 0 if the node has no peers, or knows too few clocks. The unknown clocks could
 * make it later by *doubt_ms. */
static int64_t majority_origin(struct primary *p, uint64_t *doubt_ms)
{
	const struct members *list = primary_members(p);
	unsigned voters = 0, n = 0, majority;
	int64_t origins[MEMBERS_MAX], origin, latest;

	*doubt_ms = 0;
	for (const struct member *m = list->list; m < list->list + list->n;
	     m++) {
		const struct peer_clock *c = find(p, m->name);

		voters += m->voter;
		if (m->voter && strcmp(m->name, p->options.node) == 0)
			origins[n++] = p->clocks.own_origin_ms;
		else if (m->voter && c != NULL && c->is_known)
			origins[n++] = c->origin_ms;
	}
	/* Two voters are like three of which one was never heard. */
	voters += voters == 2;
	while (n < voters && p->clocks.settled_ms != 0)
		origins[n++] = p->clocks.settled_ms;
	majority = (voters / 2) + 1;
	if (list->n < 2 || n < majority)
		return 0;
	qsort(origins, n, sizeof(*origins), latest_first);
	if (p->store == NULL ||
	    origins[0] - origins[majority - 1] <= CLOCK_TOLERANCE_MS)
		return origins[majority - 1];
	origin = break_tie(p, origins, n, majority);
	/* Two other clocks outvote the latest one. */
	latest =
		origins[majority - 1 - MIN(voters - n, majority - 1 - (n > 2))];
	if (latest - origin > CLOCK_TOLERANCE_MS)
		*doubt_ms = (uint64_t)(latest - origin);
	return origin;
}

/* After a slow answer, a clock may only seem to agree. */
static bool are_precise(const struct peer_clocks *clocks)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (clocks->peers[i].doubt_ms > CLOCK_TOLERANCE_MS)
			return false;
	return true;
}

static void follow_majority(struct primary *p)
{
	uint64_t doubt_ms;
	int64_t origin = majority_origin(p, &doubt_ms);
	int64_t ahead = origin != 0 ? p->clocks.own_origin_ms - origin : 0;
	bool is_wrong = doubt_ms == 0 && llabs(ahead) > CLOCK_TOLERANCE_MS;

	if (doubt_ms == 0 && are_precise(&p->clocks))
		p->clocks.settled_ms = origin;
	p->events.follow_clock(origin, doubt_ms);
	if (doubt_ms != 0 && !p->clocks.is_in_doubt)
		primary_say(p,
			    "the known clocks differ by %.1f s, which is added "
			    "to new TTLs; synchronise the clocks",
			    (double)doubt_ms / 1000);
	p->clocks.is_in_doubt = doubt_ms != 0;
	p->clocks.has_time |= origin != 0 || primary_members(p)->n == 1;
	if (is_wrong && !p->clocks.is_wrong)
		primary_say(p,
			    "this node's clock is %.1f s %s the time of the "
			    "majority; synchronise the clocks",
			    (double)llabs(ahead) / 1000,
			    ahead < 0 ? "behind" : "ahead of");
	p->clocks.is_wrong = is_wrong;
}

static bool has_one_voter(const struct members *list)
{
	unsigned voters = 0;

	for (unsigned i = 0; i < list->n; i++)
		voters += list->list[i].voter;
	return voters == 1;
}

void primary_mind_clocks(struct primary *p)
{
	const struct members *peers = primary_peers(p);
	int64_t origin;
	bool has_stepped;

	if (p->now < p->clocks.due_ms && p->now >= p->clocks.eager_ms)
		return;
	p->clocks.due_ms = p->now + PRIMARY_RETRY_MS;
	origin = own_origin(p);
	/* The others may have stepped with it, as after a suspension. */
	has_stepped =
		llabs(origin - p->clocks.own_origin_ms) > CLOCK_TOLERANCE_MS;
	p->clocks.own_origin_ms = origin;
	for (unsigned i = 0; i < peers->n; i++) {
		const struct member *m = &peers->list[i];
		struct peer_clock *c;

		if (strcmp(m->name, p->options.node) == 0)
			continue;
		c = clock_of(p, m);
		if (has_stepped || p->now >= c->ask_ms)
			ask(p, m, c);
	}
	/* Then it needs no answer to know the time. */
	if (peers->n < 2 || has_one_voter(primary_members(p)))
		follow_majority(p);
}

enum clock_standing primary_clock_standing(const struct primary *p)
{
	if (!p->clocks.has_time)
		return CLOCK_UNCHECKED;
	return p->clocks.is_wrong || p->clocks.is_in_doubt ? CLOCK_OVERRULED
							   : CLOCK_AGREES;
}

void primary_clock_met(struct primary *p, const char *name)
{
	struct peer_clock *c = find(p, name);

	if (c != NULL)
		c->ask_ms = 0;
	p->clocks.eager_ms = p->now + EVERY_MS; /* its link is not up yet */
}

void primary_clock_answer(struct primary *p, const struct frame *question)
{
	const struct frame answer = {
		.kind = FRAME_TIME,
		.time = {question->clock.asked_ms,
			 p->events.wall_ms(p->events.arg)},
	};

	(void)primary_send(p, question->clock.node, &answer);
}

static bool agree(int64_t a_ms, int64_t b_ms)
{
	return llabs(a_ms - b_ms) <= CLOCK_TOLERANCE_MS;
}

/* The settled time tells which clock has stepped. It cannot tell which one
 * drifts, because it is measured by this node's monotonic clock. */
static void move_origin(struct peer_clocks *clocks, struct peer_clock *c,
			int64_t origin)
{
	if (agree(c->origin_ms, origin) &&
	    agree(c->origin_ms, clocks->own_origin_ms) &&
	    !agree(origin, clocks->own_origin_ms))
		clocks->settled_ms = 0;
	c->origin_ms = origin;
}

void primary_clock_told(struct primary *p, const struct frame *answer)
{
	uint64_t slot = answer->time.asked_ms & ((1u << SLOT_BITS) - 1);
	uint64_t asked_ms = answer->time.asked_ms >> SLOT_BITS;
	struct peer_clock *c = &p->clocks.peers[slot % MEMBERS_MAX];
	int64_t doubt = (int64_t)(p->now - asked_ms + 1) / 2;
	int64_t origin = (int64_t)(answer->time.wall_ms - p->now) + doubt;

	if (asked_ms > c->asked_ms || (c->is_known && asked_ms != c->asked_ms))
		return;
	c->ask_ms = p->now + EVERY_MS;
	/* A slow answer says little: what it cannot rule out stays. */
	if (!c->is_known)
		c->origin_ms = p->clocks.own_origin_ms;
	if (llabs(c->origin_ms - origin) > doubt)
		move_origin(&p->clocks, c, origin);
	c->doubt_ms = doubt;
	c->is_known = true;
	follow_majority(p);
}

bool primary_awaits_clock(struct primary *p, const struct raft_message *m)
{
	const struct member *from = members_find(primary_peers(p), m->from);
	struct peer_clock *c;

	if (m->kind != RAFT_VOTE_REPLY && m->kind != RAFT_PREVOTE_REPLY)
		return false;
	if (from == NULL)
		return false;
	c = clock_of(p, from);
	if (!c->is_known)
		ask(p, from, c);
	return !c->is_known && m->kind == RAFT_VOTE_REPLY && !m->refused;
}

void primary_clock_note_election(struct primary *p,
				 const struct raft_message *m)
{
	if (m->kind == RAFT_TIMEOUT_NOW)
		p->clocks.handover_term = m->term + 1;
	if (m->kind == RAFT_VOTE_REPLY && !m->refused)
		p->clocks.voter = m->from;
}

const struct member *primary_clock_heir(struct primary *p)
{
	if (!p->clocks.is_in_doubt || p->clocks.handover_term == p->core.term)
		return NULL;
	return members_find(primary_members(p), p->clocks.voter);
}

void primary_add_clock(struct primary *p, struct info_lines *l)
{
	const struct member *leader =
		members_find(primary_peers(p), p->core.leader);
	const struct peer_clock *c =
		leader != NULL ? find(p, leader->name) : NULL;
	int64_t ahead;

	if (p->core.leads || c == NULL || !c->is_known)
		return;
	ahead = p->clocks.own_origin_ms - c->origin_ms;
	ahead -= MAX(MIN(ahead, c->doubt_ms + 1), -c->doubt_ms - 1);
	info_add_signed(l, "clock_ahead_ms", ahead);
}
