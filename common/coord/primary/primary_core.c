/*
 * primary_core.c - see primary_core.h.
 */
#include "coord/primary/primary_impl.h"

#include "base/bytes.h"
#include "base/err.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define SAVE_MAX_MS 30000u

void primary_tell_progress(struct primary *p)
{
	if (p->replica.coord.revealed == p->core.told_revealed &&
	    p->replica.coord.confirmed == p->core.told_confirmed)
		return;
	p->core.told_revealed = p->replica.coord.revealed;
	p->core.told_confirmed = p->replica.coord.confirmed;
	p->events.progress(p->events.arg);
}

/* What a follower shows is on its disk: compaction waits for that, and on a
 * full disk the other way round as well. */
static uint64_t may_take_effect(const struct primary *p)
{
	uint64_t durable = store_durable(p->store);

	return p->core.leads || p->core.commit_to < durable ? p->core.commit_to
							    : durable;
}

void primary_begin_log(struct primary *p)
{
	p->core.trimmed = store_log_first(p->store);
	p->core.commit_to = store_log_committed(p->store);
	p->replica.coord.revealed = p->core.commit_to;
}

void primary_trim(struct primary *p, uint64_t first)
{
	if (p->store_failed || p->core.held || first <= p->core.trimmed)
		return;
	p->core.trimmed = first;
	primary_note_durable(p);
	raft_trimmed(p->core.raft, first);
	primary_pump(p);
}

void primary_commit(struct primary *p)
{
	uint64_t committed, to;

	p->steps.behind = false;
	if (p->store_failed)
		return;
	committed = store_log_committed(p->store);
	to = may_take_effect(p);
	if (committed < to) {
		int r = store_log_commit_some(p->store, to, &p->steps.work);

		/* A damaged entry may heal, and then this is tried again. */
		if (r != 0 && r != KV_EDAMAGED)
			primary_say(p, "cannot apply committed log entries: %s",
				    err_text());
		p->steps.behind = r == 0 && p->steps.work == 0;
		committed = store_log_committed(p->store);
		membership_commit(&p->members, committed);
	}
	if (committed > p->replica.coord.revealed)
		p->replica.coord.revealed = committed;
	if (committed >= p->core.old_index) {
		p->core.old_bytes = p->core.new_bytes;
		p->core.new_bytes = 0;
		p->core.old_index = store_appended(p->store);
	}
}

uint64_t primary_note_read(struct primary *p)
{
	p->core.has_reads = true;
	return p->core.round + 1;
}

void primary_begin_round(struct primary *p)
{
	/* If it fails, the node is about to be told that it leads no more. */
	if (p->core.has_reads && p->core.leads)
		(void)raft_read(p->core.raft, p->now, &p->core.round);
	p->core.has_reads = false;
}

void primary_note_growth(struct primary *p)
{
	uint64_t last;

	if (!p->core.leads || !primary_takes_part(p))
		return;
	last = store_appended(p->store);
	if (last <= p->core.reported)
		return;
	p->core.reported = last;
	raft_appended(p->core.raft, p->now, last, NULL);
}

int primary_propose_members(struct primary *p, const struct members *list,
			    struct raft_members *next)
{
	struct change change = {.key = slice_str(PRIMARY_MEMBERS_KEY)};
	struct buf value;
	int r;

	if (primary_is_busy(p))
		return err_set(KV_EUNAVAILABLE, "a long write is under way");
	primary_note_growth(p);
	buf_init(&value);
	members_at_encode(list, p->core.reported + 1, &value);
	change.value = buf_slice(&value);
	r = buf_failed(&value) ? err_set(KV_ENOMEM, "out of memory")
			       : store_log_propose(p->store, &change, 1);
	buf_release(&value);
	if (r != 0)
		return r;
	next->index = store_appended(p->store);
	p->core.reported = next->index;
	membership_know(&p->members, next->index, list);
	raft_appended(p->core.raft, p->now, next->index, next);
	return 0;
}

/* ---- roles ---- */

/* Nothing that waits for this node's leadership will happen. */
static void step_down(struct primary *p)
{
	primary_tell_progress(p);
	p->core.leads = false;
	p->core.rising = false;
	p->core.old_bytes = p->core.new_bytes = 0;
	primary_admin_lost(p);
	p->events.lost(p->events.arg);
	p->replica.coord.confirmed = p->core.round; /* nobody waits for it */
	pieces_forget(&p->pieces);
	primary_steps_step_down(p);
	primary_say(p, "no longer the leader");
}

/* The first leader of all writes down who the members are, and so does the last
 * one that is left; any other begins with an empty entry. */
static int begin_term(struct primary *p)
{
	struct members first = *primary_members(p);
	struct raft_members same;
	struct slice value;
	int r;

	if (p->state.alone ||
	    store_system_get(p->store, slice_str(PRIMARY_MEMBERS_KEY),
			     &value) == KV_ENOTFOUND) {
		first.founding = p->state.alone || p->state.founding.id != 0
					 ? p->state.founding
					 : primary_draw_founding(p);
		primary_to_raft(&first, 0, &same);
		r = p->state.alone ? primary_record_survival(p) : 0;
		return r != 0 ? r : primary_propose_members(p, &first, &same);
	}
	r = store_log_propose(p->store, NULL, 0);
	primary_note_growth(p);
	return r;
}

void primary_rise(struct primary *p)
{
	int r = store_log_lead_some(p->store, p->core.term, &p->steps.work);

	if (r == 0 && !store_log_is_settled(p->store))
		return;
	p->core.rising = false;
	if (r == 0)
		r = begin_term(p);
	if (r == KV_EDAMAGED || primary_passes(r))
		primary_step_back(p, err_text());
	else if (r != 0)
		primary_retire(p, true, err_text());
}

static void step_up(struct primary *p)
{
	primary_say(p, "elected leader in term %llu",
		    (unsigned long long)p->core.term);
	p->core.leads = p->core.rising = true;
	p->core.reported = store_appended(p->store);
	p->heal.vain_items = 0; /* its voters may have been unreachable then */
	primary_forget_strangers(p);
	snapshot_in_end(&p->fetch);
	primary_yield_in_doubt(p);
	primary_rise(p);
}

static void change_role(struct primary *p, const struct raft_action *action)
{
	uint64_t before = p->core.leader;

	if (p->core.leads &&
	    (action->role != RAFT_LEADER || action->term != p->core.term))
		step_down(p);
	p->core.role = action->role;
	p->core.term = action->term;
	p->core.leader = action->leader;
	if (action->leader != 0)
		p->members.removed = p->members.expelled;
	if (action->role == RAFT_LEADER && !p->core.leads && !p->store_failed)
		step_up(p);
	if (p->core.leader != before) {
		requests_retry(&p->requests);
		if (before != 0)
			primary_orphan(p, before, false);
		if (p->core.leader != 0)
			primary_give_up_orphans(p);
	}
}

uint64_t primary_heir(const struct primary *p, bool with_room)
{
	const struct raft_peer_status *best = NULL;
	struct raft_status status;

	raft_status(p->core.raft, &status);
	for (unsigned i = 0; i < status.npeers; i++) {
		const struct raft_peer_status *peer = &status.peers[i];

		if (peer->id != p->state.id && peer->voter && peer->active &&
		    !(with_room && peer->full) &&
		    (best == NULL || peer->match > best->match))
			best = peer;
	}
	return best != NULL ? best->id : 0;
}

/* Whoever has most of the log is asked to lead at once, so that the others need
 * not find out for themselves. It is a hint: an election decides. */
static void hand_over(struct primary *p)
{
	struct raft_status status;
	struct raft_message m = {
		.kind = RAFT_TIMEOUT_NOW,
		.from = p->state.id,
		.dir_id = p->state.dir_id,
		.to = primary_heir(p, false),
	};

	raft_status(p->core.raft, &status);
	m.term = status.term;
	if (status.role == RAFT_LEADER && m.to != 0)
		primary_send_message(p, &m);
}

void primary_step_back(struct primary *p, const char *why)
{
	primary_say(p, "stepping down as leader: %s", why);
	hand_over(p);
	raft_yield(p->core.raft, p->now);
}

/* Before the core says who leads now. */
static void forget_own_lead(struct primary *p)
{
	if (p->core.leader != p->state.id)
		return;
	p->core.leader = 0;
	requests_retry(&p->requests);
}

void primary_fall_silent(struct primary *p)
{
	struct raft_status status;

	if (!p->core.leads)
		return;
	raft_status(p->core.raft, &status);
	if (status.role == RAFT_LEADER)
		primary_note_growth(p);
	step_down(p);
	forget_own_lead(p);
	raft_yield(p->core.raft, p->now);
}

void primary_retire(struct primary *p, bool failed, const char *why)
{
	bool led = p->core.leads;

	if (failed && p->store_failed)
		return;
	if (failed) {
		primary_say(p, "this node's store failed: %s", why);
		p->store_failed = true;
	}
	if (led && primary_takes_part(p))
		hand_over(p);
	if (led)
		step_down(p);
	forget_own_lead(p);
	p->core.held = false;
	if (p->core.raft != NULL && p->store != NULL)
		raft_retire(p->core.raft, p->now);
}

/* ---- the log ---- */

/* Or it has to wait: for a flush, or for memory. */
static void truncate_log(struct primary *p)
{
	int r;

	p->core.held = store_is_flushing(p->store);
	if (p->core.held)
		return;
	messages_forget(&p->messages);
	r = store_log_truncate(p->store, p->core.held_index);
	if (r == 0)
		return;
	p->core.held = primary_passes(r);
	if (r == KV_EDAMAGED)
		primary_give_up(p);
	else if (!p->core.held)
		primary_retire(p, true, err_text());
}

/* False: it and those behind it are not there. */
static bool store_entry(struct primary *p, uint64_t index)
{
	uint64_t at = index - p->messages.incoming.index - 1;
	int r;

	assert(at < p->messages.nentries);
	assert(store_appended(p->store) + 1 == index);
	r = store_log_append(p->store, &p->messages.entries[at]);
	if (r != 0 && primary_passes(r)) {
		raft_not_stored(p->core.raft, index);
		return false;
	}
	if (r != 0) {
		primary_retire(p, true, err_text());
		return false;
	}
	(void)primary_know_received(p, index);
	return true;
}

static void store_entries(struct primary *p, uint64_t first, uint64_t count)
{
	for (uint64_t i = 0;
	     i < count && !p->store_failed && p->state.loss == 0; i++)
		if (!store_entry(p, first + i))
			break;
}

static void save(struct primary *p, const struct raft_action *action)
{
	/* p->now stands still during an event, and the wall clock may jump. */
	uint64_t began = p->events.wall_ms(p->events.arg), took;

	p->state.term = action->term;
	p->state.vote = action->vote;
	p->state.vote_dir_id = action->vote_dir_id;
	(void)primary_save(
		p); /* or it takes no part, for a while or for good */
	took = p->events.wall_ms(p->events.arg) - began;
	if (took <= SAVE_MAX_MS)
		raft_saved(p->core.raft, took);
}

/* Who is right is for people to say: both go on with what they have, and
 * nothing is lost meanwhile that was not lost before. */
static void disagree(struct primary *p, uint64_t index, uint64_t with)
{
	const struct member *m = members_find(primary_peers(p), with);
	const char *other = m != NULL ? m->name : "?";

	p->core.conflict_term = p->core.term;
	primary_say(p,
		    "leader '%s' lacks entry %llu, which is committed on '%s': "
		    "acknowledged writes are missing because a majority of the "
		    "disks were rolled back; see kv-troubleshooting(7)",
		    p->core.leads ? p->options.node : other,
		    (unsigned long long)index,
		    p->core.leads ? other : p->options.node);
}

static void perform(struct primary *p, const struct raft_action *action)
{
	switch (action->kind) {
	case RAFT_SAVE:
		save(p, action);
		break;
	case RAFT_TRUNCATE:
		if (p->store_failed)
			break;
		p->core.held_index = action->index;
		truncate_log(p);
		break;
	case RAFT_STORE:
		store_entries(p, action->index, action->count);
		break;
	case RAFT_SEND:
		primary_send_message(p, action->message);
		break;
	case RAFT_COMMIT:
		p->core.commit_to = action->index;
		primary_commit(p);
		break;
	case RAFT_CONFIRM:
		p->replica.coord.confirmed = action->round;
		break;
	case RAFT_ROLE:
		change_role(p, action);
		break;
	case RAFT_FETCH:
		primary_fetch_begin(p, action->leader);
		break;
	case RAFT_MEMBERS:
		primary_adopt(p, action->members->index);
		break;
	case RAFT_CONFLICT:
		disagree(p, action->index, action->leader);
		break;
	}
}

void primary_pump(struct primary *p)
{
	struct raft_action action;

	while (primary_takes_part(p) && !p->core.held &&
	       raft_next(p->core.raft, &action))
		perform(p, &action);
}

/* ---- what comes in ---- */

/* What could make this node vote, for itself or another, who may not. */
static bool asks_too_much(const struct primary *p, const struct raft_message *m)
{
	if (primary_is_stalled(p))
		return m->kind != RAFT_APPEND && m->kind != RAFT_APPEND_REPLY &&
		       m->kind != RAFT_SNAPSHOT;
	if (m->kind == RAFT_PREVOTE || m->kind == RAFT_VOTE)
		return !primary_may_vote_for(p, m) || primary_hears_out(p);
	return m->kind == RAFT_TIMEOUT_NOW && !primary_may_stand(p);
}

/* Whether appending entries would force a long rollback to complete at once. */
static bool has_to_unwind(const struct primary *p)
{
	return (p->core.leads || !store_log_is_settled(p->store)) &&
	       !store_log_unwinds_at_once(p->store);
}

void primary_receive_message(struct primary *p, struct slice frame)
{
	const struct raft_message *m = &p->messages.incoming;

	if (!primary_takes_part(p))
		return;
	if (p->core.held) {
		messages_queue(&p->messages, frame);
		return;
	}
	if (!messages_parse(&p->messages, frame, &p->pieces.stage) ||
	    !primary_is_addressed(p, m) || p->members.expelled)
		return;
	/* The leader sends them again. */
	if (m->count != 0 && has_to_unwind(p))
		messages_drop_entries(&p->messages);
	primary_remember(p, m);
	if (asks_too_much(p, m) || primary_awaits_clock(p, m))
		return;
	primary_note_sender(p, m->from);
	primary_clock_note_election(p, m);
	/* It may end this node's leadership: until now it led. */
	if (m->term > p->core.term) {
		primary_note_growth(p);
		primary_pump(p);
		primary_suspend(p);
	}
	if (m->kind == RAFT_APPEND && m->term >= p->core.term) {
		p->core.heard_ms = p->now;
		if (m->commit > p->core.heard_commit)
			p->core.heard_commit = m->commit;
	}
	raft_receive(p->core.raft, p->now, m);
	primary_pump(p);
	/* The entries stand in the frame: a truncation waits, or the term of
	 * the message could not be saved yet. */
	if (!p->core.held && p->phase != PRIMARY_SILENT)
		messages_done(&p->messages);
	else if (!messages_keep(&p->messages, frame, &p->pieces.stage))
		primary_die(p, "out of memory");
}

/* Frames that waited for the truncation. */
static void receive_queue(struct primary *p)
{
	struct buf frames = p->messages.queue;
	struct slice frame;
	size_t at = 0;

	buf_init(&p->messages.queue);
	while (at < frames.len) {
		frame.len = get_le32(frames.data + at);
		frame.data = frames.data + at + 4;
		primary_receive_message(p, frame);
		at += 4 + frame.len;
	}
	buf_release(&frames);
}

void primary_drop_frame(struct primary *p)
{
	if (!p->core.held && p->phase != PRIMARY_SILENT)
		messages_done(&p->messages);
}

void primary_note_durable(struct primary *p)
{
	/* Nobody is to count on entries that it could not give. */
	raft_lacks(p->core.raft, p->now,
		   primary_lacks_entries(p) ? store_log_lacks(p->store) : 0);
	raft_persisted(p->core.raft, p->now, store_durable(p->store));
}

void primary_resume(struct primary *p)
{
	if (!primary_takes_part(p))
		return;
	if (p->core.held) {
		truncate_log(p);
		if (p->core.held)
			return;
		primary_pump(p);
		primary_drop_frame(p);
	}
	if (store_durable(p->store) != 0 && !p->state.stored) {
		p->state.stored = true;
		if (primary_save(p) != 0)
			return; /* to be told when it is */
	}
	if (p->store_failed)
		return;
	primary_note_durable(p);
	primary_pump(p);
	receive_queue(p);
}
