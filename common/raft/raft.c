/*
 * raft.c - events in, actions out. See raft.h for the use, raft_internal.h for
 * the parts.
 */
#include "raft/raft_internal.h"

#include "base/err.h"

#include <assert.h>
#include <stdlib.h>

/* ---- from what was on disk to a follower ---- */

static uint64_t fit_all(void *arg, uint64_t from, uint64_t to)
{
	(void)arg;
	(void)from;
	return to;
}

static void set_options(struct raft *r, const struct raft_options *options)
{
	struct raft_options *o = &r->options;

	*o = *options;
	if (o->heartbeat_ms == 0)
		o->heartbeat_ms = 50;
	if (o->election_ms == 0)
		o->election_ms = RAFT_ELECTION_MS;
	if (o->inflight_max == 0)
		o->inflight_max = 32;
	if (o->inflight_max > INFLIGHT_MAX)
		o->inflight_max = INFLIGHT_MAX;
	if (o->fit == NULL)
		o->fit = fit_all;
	/* Nodes that are given one seed must not act in step, and the
	 * generator must not start with 0. */
	r->random = (o->seed ^ (o->id * UINT64_C(0x9E3779B97F4A7C15))) | 1;
}

static int check_members(const struct raft_state *state)
{
	for (size_t i = 0; i < state->nmembers; i++) {
		const struct raft_members *m = &state->members[i];

		if (!members_valid(m) || m->index > state->last ||
		    (i > 0 && m->index <= m[-1].index))
			return err_set(KV_EDAMAGED,
				       "the Raft log has an invalid membership "
				       "configuration");
	}
	return 0;
}

static int set_members(struct raft *r, const struct raft_state *state)
{
	int e = check_members(state);

	if (e != 0)
		return e;
	r->configs_cap = state->nmembers + CONFIGS_KEPT;
	r->configs = calloc(r->configs_cap, sizeof(*r->configs));
	if (r->configs == NULL)
		return err_set(KV_ENOMEM, "out of memory for memberships");
	for (size_t i = 0; i < state->nmembers; i++)
		configs_push(r, &state->members[i]);
	configs_trim(r, log_base(&r->log));
	peers_update(r);
	r->tell_members = false;
	return 0;
}

static int set_state(struct raft *r, const struct raft_state *state)
{
	int e = log_init(&r->log, state);

	if (e != 0)
		return e;
	if (log_last_term(&r->log) > state->term)
		return err_set(KV_EDAMAGED, "the Raft log has a later term "
					    "than the node's saved term");
	if (state->commit < log_base(&r->log) || state->commit > state->last)
		return err_set(KV_EDAMAGED,
			       "the commit index is outside the Raft log");
	r->term = r->saved.term = r->told.term = state->term;
	r->vote = r->saved.vote = state->vote;
	r->vote_dir_id = state->vote_dir_id;
	r->commit = r->told.commit = state->commit;
	r->persisted = state->last;
	return set_members(r, state);
}

int raft_new(struct raft **out, const struct raft_options *options,
	     const struct raft_state *state, uint64_t now_ms)
{
	struct raft *r = calloc(1, sizeof(*r));
	int e;

	if (r == NULL)
		return err_set(KV_ENOMEM, "out of memory for the Raft state");
	set_options(r, options);
	r->now = r->created_ms = now_ms;
	r->round = r->confirmed = r->told.round = options->round;
	e = set_state(r, state);
	if (e != 0) {
		raft_free(r);
		return e;
	}
	election_rearm(r);
	*out = r;
	return 0;
}

void raft_free(struct raft *r)
{
	if (r == NULL)
		return;
	log_release(&r->log);
	free(r->configs);
	free(r);
}

void raft_name(struct raft *r, uint64_t id)
{
	assert(id != 0 && (r->options.id == 0 || r->options.id == id));
	r->options.id = id;
}

/* ---- time ---- */

/* Time never goes back, whatever the caller's clock does. */
void raft_clock(struct raft *r, uint64_t now_ms)
{
	if (now_ms > r->now)
		r->now = now_ms;
}

/* What was asked of the caller for the event before this one is done. */
static void begin_event(struct raft *r, uint64_t now_ms)
{
	assert(r->truncate == 0 && r->store == 0);
	raft_clock(r, now_ms);
}

/* ---- events ---- */

/* Called long after it was due, this node was held up itself, and what others
 * sent meanwhile may still wait to be received: it is too early to judge that
 * they are silent. But only once in a row. */
static bool is_excused(struct raft *r)
{
	bool late = r->now > raft_deadline(r) + r->options.heartbeat_ms;

	r->excused = late && !r->excused;
	return r->excused;
}

void raft_tick(struct raft *r, uint64_t now_ms)
{
	bool excused;

	raft_clock(r, now_ms);
	if (r->now < raft_deadline(r))
		return;
	excused = is_excused(r);
	if (r->role != RAFT_LEADER) {
		election_tick(r, excused);
		return;
	}
	transfer_tick(r);
	if (r->now < r->heartbeat_ms)
		return;
	if (excused || quorum_is_heard(r))
		heartbeat(r);
	else
		resign(r);
}

void raft_hear(struct raft *r, uint64_t now_ms, uint64_t id)
{
	struct peer *p = peer_find(r, id);

	raft_clock(r, now_ms);
	if (r->role == RAFT_LEADER && p != NULL) {
		p->heard_ms = r->now;
	} else if (id != 0 && id == r->leader) {
		r->leader_ms = r->now;
		election_rearm(r);
	}
}

uint64_t raft_silence_ms(struct raft *r, uint64_t id)
{
	const struct peer *p = peer_find(r, id);

	return r->role == RAFT_LEADER && p != NULL ? r->now - p->heard_ms : 0;
}

void raft_set_timing(struct raft *r, unsigned election_ms, unsigned rtt_ms)
{
	r->options.election_ms = election_ms;
	r->rtt_ms = rtt_ms;
}

uint64_t raft_deadline(const struct raft *r)
{
	if (r->role != RAFT_LEADER)
		return r->election_ms;
	if (r->transferee != 0 && r->transfer_ms < r->heartbeat_ms)
		return r->transfer_ms;
	return r->heartbeat_ms;
}

static bool is_reply(const struct raft_message *m)
{
	return m->kind == RAFT_PREVOTE_REPLY || m->kind == RAFT_VOTE_REPLY ||
	       m->kind == RAFT_APPEND_REPLY;
}

/* Whether a reply is that of the member who was asked. */
static bool counts(const struct peer *p, const struct raft_message *m)
{
	return p != NULL && (!p->voter || m->dir_id == p->dir_id);
}

/* A term that somebody has reached, not one that he asks about. */
static bool is_later_term(const struct raft *r, const struct raft_message *m)
{
	if (m->term <= r->term || m->kind == RAFT_PREVOTE ||
	    (m->kind == RAFT_PREVOTE_REPLY && !m->refused))
		return false;
	return m->kind != RAFT_VOTE || m->handover || !leader_is_live(r);
}

static void receive_request(struct raft *r, const struct raft_message *m)
{
	switch (m->kind) {
	case RAFT_PREVOTE:
		on_prevote(r, m);
		break;
	case RAFT_VOTE:
		on_vote(r, m);
		break;
	case RAFT_APPEND:
	case RAFT_SNAPSHOT:
		if (m->term < r->term)
			refuse_append(r, m);
		else if (m->kind == RAFT_APPEND)
			on_append(r, m);
		else
			on_snapshot(r, m);
		break;
	case RAFT_TIMEOUT_NOW:
		on_timeout_now(r, m);
		break;
	default:
		break;
	}
}

void raft_receive(struct raft *r, uint64_t now_ms, const struct raft_message *m)
{
	struct peer *p;

	begin_event(r, now_ms);
	if (!raft_message_valid(m) || r->options.id == 0 ||
	    m->to != r->options.id)
		return;
	if (r->retired) {
		hear_retired(r, m);
		return;
	}
	p = peer_find(r, m->from);
	if (is_reply(m) && !counts(p, m))
		return;
	if (is_later_term(r, m))
		become_follower(r, m->term, 0);
	if (!is_reply(m))
		receive_request(r, m);
	else if (m->kind != RAFT_APPEND_REPLY)
		on_vote_reply(r, p, m);
	else if (m->term == r->term)
		on_append_reply(r, p, m);
}

void raft_appended(struct raft *r, uint64_t now_ms, uint64_t last,
		   const struct raft_members *members)
{
	struct raft_members m;
	bool room;

	raft_clock(r, now_ms);
	assert(r->role == RAFT_LEADER && last > r->log.last);
	log_extend(&r->log, last, r->term);
	if (members == NULL)
		return;
	m = *members;
	m.index = last;
	assert(members_valid(&m) && raft_membership(r)->index <= r->commit);
	room = configs_room(r, 1);
	assert(room);
	configs_push(r, &m);
	peers_update(r);
	leader_commit(r);
}

uint64_t on_own_disk(const struct raft *r)
{
	return r->lacks != 0 && r->lacks <= r->persisted ? r->lacks - 1
							 : r->persisted;
}

static void count_own_disk(struct raft *r)
{
	if (r->role == RAFT_LEADER)
		leader_commit(r);
	else if (!r->retired)
		follower_persisted(r);
}

void raft_persisted(struct raft *r, uint64_t now_ms, uint64_t index)
{
	raft_clock(r, now_ms);
	if (index > r->log.last)
		index = r->log.last;
	if (index <= r->persisted)
		return;
	r->persisted = index;
	count_own_disk(r);
}

void raft_lacks(struct raft *r, uint64_t now_ms, uint64_t index)
{
	raft_clock(r, now_ms);
	if (index == r->lacks)
		return;
	r->lacks = index;
	count_own_disk(r);
}

void raft_prefer_snapshot(struct raft *r, uint64_t index)
{
	r->snapshot_below = index;
}

void raft_set_full(struct raft *r, bool full)
{
	r->full = full;
}

void raft_trimmed(struct raft *r, uint64_t first)
{
	assert(first > log_base(&r->log) && first - 1 <= r->commit &&
	       first - 1 <= r->persisted);
	log_trim(&r->log, first - 1);
	configs_trim(r, first - 1);
	if (r->lacks < first)
		r->lacks = 0;
}

bool raft_wants(const struct raft *r, uint64_t index, uint64_t term)
{
	uint64_t ours;

	if (r->full && r->role == RAFT_FOLLOWER && index > r->persisted &&
	    index >= r->commit)
		return true;
	return index > r->commit &&
	       !(log_term(&r->log, index, &ours) && ours == term);
}

void raft_installed(struct raft *r, uint64_t now_ms, uint64_t index,
		    uint64_t term, const struct raft_members *members)
{
	begin_event(r, now_ms);
	assert(raft_wants(r, index, term) && members_valid(members));
	if (term > r->term)
		become_follower(r, term, 0);
	log_reset(&r->log, index, term);
	r->persisted = index;
	r->lacks = 0;
	r->commit = index;
	r->told.commit = index;
	r->matched = index;
	configs_reset(r, members);
	if (!r->retired)
		follower_persisted(r);
}

void raft_yield(struct raft *r, uint64_t now_ms)
{
	raft_clock(r, now_ms);
	if (r->role != RAFT_FOLLOWER)
		become_follower(r, r->term, 0);
}

void raft_retire(struct raft *r, uint64_t now_ms)
{
	raft_yield(r, now_ms);
	r->retired = true;
	r->reply.to = 0;
	r->vote_reply.to = 0;
}

void raft_rejoin(struct raft *r, uint64_t now_ms)
{
	assert(r->role == RAFT_FOLLOWER);
	raft_clock(r, now_ms);
	r->retired = false;
	election_rearm(r);
}

/* ---- actions ---- */

void begin_message(struct raft *r, enum raft_kind kind, uint64_t to,
		   struct raft_action *action)
{
	struct raft_message *m = &r->out;

	m->kind = kind;
	m->from = r->options.id;
	m->dir_id = r->options.dir_id;
	m->to = to;
	m->term = r->term;
	m->durable = acknowledged(r);
	m->index = m->index_term = 0;
	m->count = 0;
	m->commit = 0;
	m->round = 0;
	m->refused = m->handover = m->learner = m->full = false;
	m->asked = 0;
	m->nspans = m->nchanges = 0;
	action->kind = RAFT_SEND;
	action->message = m;
}

static bool next_save(struct raft *r, struct raft_action *action)
{
	if (r->retired ||
	    (r->saved.term == r->term && r->saved.vote == r->vote))
		return false;
	r->saved.term = r->term;
	r->saved.vote = r->vote;
	action->kind = RAFT_SAVE;
	action->term = r->term;
	action->vote = r->vote;
	action->vote_dir_id = r->vote_dir_id;
	return true;
}

static bool next_role(struct raft *r, struct raft_action *action)
{
	if (r->told.role == r->role && r->told.term == r->term &&
	    r->told.leader == r->leader)
		return false;
	r->told.role = r->role;
	r->told.term = r->term;
	r->told.leader = r->leader;
	action->kind = RAFT_ROLE;
	action->role = r->role;
	action->term = r->term;
	action->vote = r->vote;
	action->leader = r->leader;
	return true;
}

static bool next_log(struct raft *r, struct raft_action *action)
{
	if (r->truncate != 0) {
		action->kind = RAFT_TRUNCATE;
		action->index = r->truncate;
		r->truncate = 0;
		return true;
	}
	if (r->store != 0) {
		action->kind = RAFT_STORE;
		action->index = r->store;
		action->count = r->store_count;
		r->store = 0;
		return true;
	}
	return false;
}

static bool next_fact(struct raft *r, struct raft_action *action)
{
	if (r->tell_members) {
		r->tell_members = false;
		action->kind = RAFT_MEMBERS;
		action->members = raft_membership(r);
		return true;
	}
	if (r->told.commit < r->commit) {
		r->told.commit = r->commit;
		action->kind = RAFT_COMMIT;
		action->index = r->commit;
		return true;
	}
	return false;
}

static bool next_fetch(struct raft *r, struct raft_action *action)
{
	if (r->fetch == 0)
		return false;
	action->kind = RAFT_FETCH;
	action->index = r->fetch;
	action->leader = r->fetch_from;
	r->fetch = 0;
	return true;
}

static bool next_conflict(struct raft *r, struct raft_action *action)
{
	uint64_t index = r->conflict;

	r->conflict = 0;
	if (index == 0 || r->told.conflict == r->term)
		return false;
	r->told.conflict = r->term;
	action->kind = RAFT_CONFLICT;
	action->index = index;
	action->leader = r->conflict_with;
	return true;
}

/* In this order: first what a message vouches for, then the message. */
bool raft_next(struct raft *r, struct raft_action *action)
{
	*action = (struct raft_action){0};
	return next_save(r, action) || next_role(r, action) ||
	       next_log(r, action) || next_fact(r, action) ||
	       next_conflict(r, action) || next_confirm(r, action) ||
	       next_fetch(r, action) || next_append_reply(r, action) ||
	       next_vote_reply(r, action) || next_vote_request(r, action) ||
	       next_timeout_now(r, action) || next_append(r, action);
}

/* ---- what others may know of the core ---- */

static void peer_status(const struct raft *r, const struct peer *p,
			struct raft_peer_status *s)
{
	bool self = p->id == r->options.id;

	s->id = p->id;
	s->voter = p->voter;
	s->active = self || (p->id == r->leader && leader_is_live(r)) ||
		    (r->role == RAFT_LEADER && is_active(r, p));
	s->match = 0;
	s->current = r->role == RAFT_LEADER && is_current(r, p);
	s->needs_snapshot = r->role == RAFT_LEADER && p->mode == PEER_OFFER;
	s->full = self && r->full;
	if (r->role != RAFT_LEADER)
		return;
	s->match = self ? r->persisted : p->match;
	s->full = self ? r->full : p->full;
}

void raft_status(const struct raft *r, struct raft_status *status)
{
	*status = (struct raft_status){
		.role = r->role,
		.id = r->options.id,
		.term = r->term,
		.vote = r->vote,
		.leader = r->leader,
		.first = log_base(&r->log) + 1,
		.last = r->log.last,
		.commit = r->commit,
		.persisted = r->persisted,
		.can_read = r->role == RAFT_LEADER && r->commit >= r->floor,
		.retired = r->retired,
		.active_ms = r->options.election_ms,
		.npeers = r->npeers,
	};
	for (unsigned i = 0; i < r->npeers; i++)
		peer_status(r, &r->peers[i], &status->peers[i]);
}

bool raft_term_at(const struct raft *r, uint64_t index, uint64_t *term)
{
	return log_term(&r->log, index, term);
}
