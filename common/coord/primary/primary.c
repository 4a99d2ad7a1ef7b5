/*
 * primary.c - see primary.h and primary_impl.h: the life of a coordinator, and
 * the events that come in.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "base/random.h"
#include "store/directory.h"
#include "txn/txn.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* ---- from what is on disk to a core that runs ---- */

static int check_members(const struct primary *p, const struct members *m)
{
	if (m != NULL && members_find_name(m, p->options.node) == NULL)
		return err_set(KV_EUSAGE,
			       "--members does not include this node, '%s'",
			       p->options.node);
	return 0;
}

static uint64_t new_dir_id(const struct primary *p)
{
	return primary_mix(p->options.seed ^ member_id(p->options.node, 0)) | 1;
}

/* The first start in this directory. */
static int begin(struct primary *p)
{
	const struct members *first = p->options.members;
	uint64_t name = member_id(p->options.node, 0);

	if (store_appended(p->store) != 0 && first == NULL)
		return err_set(
			KV_EUSAGE,
			"'%s' holds a store but no kv.raft, so its cluster is "
			"unknown; give the node an empty directory",
			p->options.dir);
	p->state = (struct primary_state){
		.dir_id = new_dir_id(p),
		.protocol = PROTOCOL_LOWEST,
	};
	if (first == NULL)
		return 0;
	p->state.id = name;
	p->state.cluster_id = members_cluster_id(first);
	p->state.first = *first;
	for (unsigned i = 0; i < first->n; i++)
		p->state.first.list[i].dir_id =
			first->list[i].id == name ? p->state.dir_id : 0;
	if (first->n == 1) {
		p->state.began = true;
		p->state.cluster_id ^= p->state.dir_id & CLUSTER_ID_RANDOM_BITS;
		p->founding_ms = p->now + PRIMARY_FOUNDING_MS;
	}
	/* A node's store that has lost its kv.raft: it had promised something.
	 */
	if (store_appended(p->store) != 0) {
		p->state.loss = PRIMARY_LOST;
		return store_log_term(p->store, store_appended(p->store),
				      &p->state.term);
	}
	if (first->n == 1) {
		p->state.protocol = PROTOCOL_HIGHEST;
		p->state.founding = primary_draw_founding(p);
	}
	return 0;
}

static int check_state(const struct primary *p)
{
	if (p->state.id != 0 && !member_id_is_of(p->state.id, p->options.node))
		return err_set(KV_EUSAGE,
			       "'%s' belongs to a node other than '%s'",
			       p->options.dir, p->options.node);
	return 0;
}

/* Whether --members is not the list that the cluster was founded with. */
static bool has_later_list(const struct primary *p)
{
	return p->members.configured.n != 0 &&
	       !members_founded(&p->members.configured, p->state.cluster_id);
}

/* Such a list only supplies addresses. */
static int check_later_list(struct primary *p)
{
	const struct members *given = &p->members.configured;
	const struct members *list = primary_members(p);

	if (!has_later_list(p) || list->n == 0)
		return 0;
	/* After a disk loss it would found a second cluster. */
	if (given->n == 1 && list->n > 1 && p->state.first.n != 0)
		return err_set(
			KV_EUSAGE,
			"'%s' was initialised with a different --members list; "
			"list all current members, or use --join",
			p->options.dir);
	if (members_cluster_id(given) != members_cluster_id(list))
		primary_say(p,
			    "--members differs from the stored member list, "
			    "which only "
			    "'kv-cluster add', 'remove' and 'update' change");
	return 0;
}

static void say_loss(struct primary *p)
{
	static const char *const why[] = {
		[PRIMARY_LOST] = "this node's log or kv.raft is missing",
		[PRIMARY_COPIED] = "this node's files were copied, moved or "
				   "restored from a backup since it was "
				   "stopped, so its Raft state may be outdated",
		[PRIMARY_FORGOT] = "this node's disk was rolled back",
		[PRIMARY_DAMAGED] = "this node's data was damaged",
	};

	primary_say_loss(p, why[p->state.loss]);
	if (p->state.loss == PRIMARY_COPIED)
		primary_say(
			p,
			"if the node was moved while stopped and the original "
			"is gone, stop it and run 'kv-serve --moved -d DIR'");
}

/* What kv.pulse is to say now. */
static struct primary_holdings primary_holdings(const struct primary *p)
{
	struct primary_holdings held = {.node = p->state.id};

	if (p->store == NULL || p->state.emptying)
		return (struct primary_holdings){0};
	if (p->options.holdings != NULL) {
		held.version =
			p->options.holdings(p->options.arg, &held.origin);
		return held;
	}
	held.version =
		MIN(store_durable(p->store), store_log_committed(p->store));
	(void)store_log_term(p->store, held.version, &held.origin);
	return held;
}

/* Then no leader can truncate these entries, and damage in them does not keep
 * this node from leading. */
static void recall_commit(struct primary *p)
{
	const struct primary_holdings *was = &p->state.held;
	uint64_t term;

	if (store_log_term(p->store, was->version, &term) == 0 &&
	    term == was->origin)
		(void)store_log_commit(p->store, was->version);
}

/* The files of the store may be older than the node's others, or another
 * node's. */
static void check_holdings(struct primary *p)
{
	struct primary_holdings was = p->state.held, is = primary_holdings(p);

	if (p->state.loss != 0 || was.node == 0 || was.node != is.node)
		return;
	if (p->options.holdings != NULL) {
		if (was.origin != is.origin || was.version > is.version)
			p->state.loss = PRIMARY_DAMAGED;
	} else if (was.version > store_appended(p->store)) {
		p->state.loss = PRIMARY_FORGOT;
	} else {
		recall_commit(p);
	}
}

static int primary_open_state(struct primary *p)
{
	int r = check_members(p, p->options.members);
	struct fs_identity store;

	if (r != 0)
		return r;
	if (directory_stat(p->fs, p->options.dir, "kv.format", &store) == 0)
		p->rivalry.created_ms = store.made_ns / 1000000;
	r = primary_state_load(&p->state, p->fs, p->options.dir);
	if (r == KV_EDAMAGED && p->options.members != NULL) {
		primary_say(p, "%s", err_text());
		r = KV_ENOTFOUND;
	}
	if (r == 0 && p->state.half_damaged)
		primary_say(p,
			    "'%s/kv.raft' was damaged at offset %zu: restoring "
			    "it from its second copy",
			    p->options.dir, p->state.damaged_at);
	if (r == 0)
		r = check_state(p);
	else if (r == KV_ENOTFOUND)
		r = begin(p);
	if (r != 0)
		return r;
	/* It was to join, or to found another cluster, but has not yet. */
	if (has_later_list(p) &&
	    (p->state.cluster_id == 0 || primary_is_new(p)))
		r = begin(p);
	/* Who was never addressed has promised nothing, and may be copied. But
	 * the original may have been addressed since. */
	if (p->state.id == 0 && p->state.loss != 0) {
		p->state.loss = PRIMARY_SOUND;
		p->state.dir_id = new_dir_id(p);
	}
	if (p->state.loss == 0 && p->state.stored &&
	    store_appended(p->store) == 0)
		p->state.loss = PRIMARY_LOST;
	check_holdings(p);
	/* Of a copy it goes on to say how the copied node had ended. */
	p->state.stopped = p->state.stopped && p->state.loss != 0;
	if (r == 0)
		r = primary_state_save(&p->state, p->fs, p->options.dir);
	if (r != 0 && primary_passes(r)) {
		(void)primary_save(p); /* it starts, and keeps silent so long */
		r = 0;
	}
	if (r == 0) /* what it had to say stands in kv.raft */
		primary_state_pulse(p->fs, p->options.dir, &p->state.held);
	p->options.members = NULL; /* the caller's */
	if (p->state.loss != 0)
		say_loss(p);
	return r;
}

static int damaged_members(const struct primary *p, uint64_t index)
{
	return err_set(KV_EDAMAGED,
		       "the member list in entry %llu of '%s' is damaged",
		       (unsigned long long)index, p->options.dir);
}

/* The members as of the commit index. */
static int load_committed(struct primary *p)
{
	struct members_at known;
	struct slice value;
	int r = store_system_get(p->store, slice_str(PRIMARY_MEMBERS_KEY),
				 &value);

	if (r == KV_ENOTFOUND) {
		if (p->state.first.n != 0)
			membership_know(&p->members, 0, &p->state.first);
		if (p->options.masterless)
			members_number_writers(&p->members.known[0].list);
		return 0;
	}
	if (r != 0)
		return r;
	if (members_at_decode(value, &known) != 0)
		return damaged_members(p, store_log_committed(p->store));
	membership_know(&p->members, known.index, &known.list);
	return 0;
}

/* And those behind it. */
static int load_uncommitted(void *arg, uint64_t index, struct slice value)
{
	struct primary *p = arg;
	struct members_at known;

	if (members_at_decode(value, &known) != 0 || known.index != index)
		return damaged_members(p, index);
	membership_know(&p->members, index, &known.list);
	return 0;
}

static int load_members(struct primary *p)
{
	int r;

	membership_begin(&p->members);
	r = load_committed(p);
	return r != 0 ? r
		      : store_log_search(p->store,
					 store_log_committed(p->store) + 1,
					 slice_str(PRIMARY_MEMBERS_KEY),
					 load_uncommitted, p);
}

static void add_span(void *arg, uint64_t first, uint64_t term)
{
	const struct raft_span span = {first, term};

	buf_append(arg, &span, sizeof(span));
}

static uint64_t fit(void *arg, uint64_t from, uint64_t to)
{
	struct primary *p = arg;

	return store_log_fit(p->store, from, to,
			     MIN(PRIMARY_MESSAGE_MAX, primary_whole_max(p)));
}

/* All initial members of a new cluster choose the same one. A node with a
 * raised election timeout declines: that is how users keep it from leading. */
static bool campaigns_first(const struct primary *p)
{
	const struct members *first = &p->state.first;

	return p->options.election_ms <= RAFT_ELECTION_MS && p->state.began &&
	       first->n != 0 &&
	       first->list[p->state.cluster_id % first->n].id == p->state.id;
}

static int start_core(struct primary *p, struct raft_state *state)
{
	struct raft_members members[MEMBERS_AT_MAX];
	struct raft_options options = {
		.id = p->state.id,
		.dir_id = p->state.dir_id,
		.seed = primary_mix(p->options.seed + p->state.id),
		.round = p->core.round,
		.heartbeat_ms = p->options.heartbeat_ms,
		.election_ms = p->options.election_ms,
		.campaigns_first = campaigns_first(p),
		.fit = fit,
		.ready = primary_may_send,
		.fit_arg = p,
	};

	state->term = p->state.term;
	state->vote = p->state.vote;
	state->vote_dir_id = p->state.vote_dir_id;
	state->members = members;
	state->nmembers = p->members.nknown;
	for (unsigned i = 0; i < p->members.nknown; i++)
		primary_to_raft(&p->members.known[i].list,
				p->members.known[i].index, &members[i]);
	return raft_new(&p->core.raft, &options, state, p->now);
}

/* What it has is what is committed, there being nobody else to agree. The lists
 * of members in it count no more, so it is not sent to others entry by entry.
 */
static void be_alone(struct primary *p, struct raft_state *state)
{
	struct members list = {.founding = p->state.founding,
			       .n = 1,
			       .writers = primary_members(p)->writers};
	struct member *self = &list.list[0];

	/* What it wrote as one of several stays different from what follows. */
	self->writer = list.writers != 0 ? ++list.writers : 0;
	self->id = p->state.id;
	self->dir_id = p->state.dir_id;
	self->voter = true;
	snprintf(self->name, sizeof(self->name), "%s", p->options.node);
	snprintf(self->address, sizeof(self->address), "%s",
		 p->options.address);
	membership_begin(&p->members);
	membership_know(&p->members, state->last, &list);
	state->commit = state->last;
}

static int start_from_log(struct primary *p)
{
	struct buf spans = {0}; /* struct raft_span */
	struct raft_state state = {
		.first = store_log_first(p->store),
		.last = store_appended(p->store),
	};
	int r;

	state.base_term = store_log_spans(p->store, add_span, &spans);
	state.spans = (const struct raft_span *)(const void *)spans.data;
	state.nspans = spans.len / sizeof(struct raft_span);
	/* A snapshot was put in place before this node had noted its term; so
	 * it has not voted in that. */
	if (state.base_term > p->state.term) {
		p->state.term = state.base_term;
		p->state.vote = p->state.vote_dir_id = 0;
	}
	r = buf_failed(&spans) ? err_set(KV_ENOMEM, "out of memory")
			       : load_members(p);
	if (r == KV_EDAMAGED) {
		primary_say(p, "%s", err_text());
		primary_state_damaged(&p->state);
		r = primary_save(p);
	}
	primary_read_markers(p);
	state.commit = store_log_committed(p->store);
	if (r == 0 && p->state.alone)
		be_alone(p, &state);
	if (r == 0)
		r = start_core(p, &state);
	buf_release(&spans);
	return r;
}

/* The log is that of a former identity, and about to be emptied: a crash came
 * in between. The core knows nothing of it, and is not asked until then. */
static int start_blank(struct primary *p)
{
	struct raft_state state = {.first = 1};

	membership_begin(&p->members);
	return start_core(p, &state);
}

/* Makes the core anew from the store and the state. */
static int primary_open_core(struct primary *p)
{
	int r;

	raft_free(p->core.raft);
	p->core.raft = NULL;
	primary_steps_end(p);
	store_log_follow(p->store);
	p->steps.work = store_step_size(p->store);
	r = p->state.emptying ? start_blank(p) : start_from_log(p);
	if (r != 0)
		return r;
	p->core.role = RAFT_FOLLOWER;
	p->core.term = p->state.term;
	p->core.leader = 0;
	primary_begin_log(p);
	primary_forget_strangers(p);
	if (p->state.loss != 0)
		raft_retire(p->core.raft, p->now);
	primary_check_dir_id(p);
	primary_pump(p);
	return 0;
}

/* ---- life and events ---- */

/* Longer than an election, and shorter than clients wait for one node of
 * several before they try the next (client/remote.c): a request must not be
 * given up by its asker while it still waits here. */
#define PATIENCE_MS 900u
#define UNCOMMITTED_MAX ((size_t)64 << 20)
/* A node that writes makes kv.pulse anew this often; that takes 0.1 ms. */
#define PULSE_MS 1000u

uint64_t primary_mix(uint64_t x)
{
	return random_next(&x);
}

void primary_die(struct primary *p, const char *reason)
{
	char why[ERR_TEXT_MAX];

	if (p->phase == PRIMARY_DEAD)
		return;
	snprintf(why, sizeof(why), "%s", reason);
	primary_say(p,
		    "this node has stopped participating in the cluster: %s; "
		    "fix the cause and restart the server",
		    why);
	primary_retire(p, false, NULL);
	primary_steps_end(p);
	p->phase = PRIMARY_DEAD;
	primary_end_locks(p);
	primary_admin_end(p, why); /* it may be one of those that waited */
	primary_fail_pending(p, KV_EIO, why);
}

static int save_state(struct primary *p)
{
	int r = primary_state_save(&p->state, p->fs, p->options.dir);

	/* What the store keeps back is worth less than a promise. */
	while (r == KV_EFULL && p->store != NULL && store_give_room(p->store))
		r = primary_state_save(&p->state, p->fs, p->options.dir);
	return r;
}

int primary_save(struct primary *p)
{
	int r = primary_is_stalled(p)
			? err_set(KV_EUNAVAILABLE, "its disk is stalled")
			: save_state(p);
	char why[ERR_TEXT_MAX];

	if (r == 0) {
		if (p->phase == PRIMARY_SILENT)
			p->phase = PRIMARY_ACTIVE;
		return 0;
	}
	snprintf(why, sizeof(why), "%s", err_text());
	if (!primary_passes(r) && !primary_is_stalled(p)) {
		primary_die(p, why);
	} else if (p->phase != PRIMARY_DEAD) {
		if (p->phase != PRIMARY_SILENT) {
			primary_say(p,
				    "this node is suspended until it can save "
				    "its Raft state: %s",
				    why);
			primary_fall_silent(p);
		}
		p->phase = PRIMARY_SILENT;
		p->save_ms = p->now + PRIMARY_RETRY_MS;
	}
	return err_set(r, "%s", why);
}

void primary_begin_anew(struct primary *p)
{
	p->anew = true;
	if (primary_save(p) != 0)
		return;
	p->anew = false;
	if (primary_open_core(p) != 0)
		primary_die(p, err_text());
}

/* ---- what happens ---- */

static bool is_ticked(const struct primary *p)
{
	/* Without ticks it does not campaign; one that is retired or no voter
	 * does not in any case. */
	return primary_takes_part(p) && !p->core.held &&
	       (p->core.leads || primary_may_stand(p) || p->state.loss != 0 ||
		p->store_failed ||
		members_find(primary_members(p), p->state.id) == NULL);
}

static void tick(struct replica *r, uint64_t now_ms)
{
	struct primary *p = (struct primary *)r;

	p->now = now_ms;
	primary_mind_links(p);
	primary_mind_disk(p);
	if (is_ticked(p) && raft_deadline(p->core.raft) <= now_ms) {
		if (!p->core.leads)
			primary_suspend(p);
		primary_note_growth(p);
		primary_pump(p);
		raft_tick(p->core.raft, now_ms);
		primary_pump(p);
	}
	primary_mind_room(p);
	primary_expire_pending(p);
	primary_readers_tick(p);
	primary_expire_stage(p);
	primary_fetch_retry(p);
	primary_heal(p);
	primary_ask_repair(p);
	primary_mind_clocks(p);
	primary_probe_peers(p);
	primary_report_health(p);
	primary_mind_locks(p);
	if (p->requests.retry_ms <= now_ms)
		primary_drain(p);
	primary_admin_step(p);
}

static void take_earlier(uint64_t *at, uint64_t other)
{
	if (other < *at)
		*at = other;
}

static uint64_t deadline(const struct replica *r)
{
	const struct primary *p = (const struct primary *)r;
	uint64_t at = UINT64_MAX;

	if (primary_has_steps(p) || primary_has_to_send(p) ||
	    p->requests.long_has_more)
		return p->now;
	if (is_ticked(p))
		at = raft_deadline(p->core.raft);
	if (p->members.peers.n > 1)
		take_earlier(&at, p->members.probe_ms);
	take_earlier(&at, MAX(p->health.due_ms, p->now));
	if (primary_has_pending(p, PENDING_WAITS) ||
	    primary_has_pending(p, PENDING_ORPHANED))
		take_earlier(&at, p->now + PRIMARY_RETRY_MS);
	if (p->fetch.phase != FETCH_NONE || admin_is_busy(&p->admin) ||
	    p->phase == PRIMARY_SILENT || p->core.held)
		take_earlier(&at, p->now + PRIMARY_RETRY_MS);
	if (p->heal.busy && primary_takes_part(p) && !p->store_failed)
		take_earlier(&at, p->heal.next_ms);
	if ((locks_have_work(&p->locks) && primary_takes_part(p)) ||
	    primary_has_pending(p, PENDING_LONG))
		take_earlier(&at, p->now + 1);
	return at;
}

static void receive(struct replica *r, uint64_t now_ms, struct slice frame,
		    struct request_owner *owner)
{
	static void (*const takers[])(struct primary *p,
				      const struct frame *f) = {
		[FRAME_FETCH] = primary_serve_fetch,
		[FRAME_CHUNK] = primary_fetch_chunk,
		[FRAME_FORWARDED] = primary_forwarded,
		[FRAME_FORGOT] = primary_forgot,
		[FRAME_CLOCK] = primary_clock_answer,
		[FRAME_TIME] = primary_clock_told,
		[FRAME_HEALTH] = primary_take_health,
		[FRAME_LACK] = primary_serve_lack,
		[FRAME_WHOLE] = primary_take_whole,
		[FRAME_REPAIR] = primary_serve_repair,
		[FRAME_PIECE] = primary_take_piece,
		[FRAME_PIECE_ACK] = primary_take_piece_ack,
		[FRAME_PROTOCOL] = primary_take_protocol,
		[FRAME_CRAMPED] = primary_serve_repair,
		[FRAME_SURVIVOR] = primary_take_survivor,
	};
	struct primary *p = (struct primary *)r;
	struct frame f;

	(void)owner;
	p->now = now_ms;
	if (p->phase == PRIMARY_DEAD || !frame_read(frame, &f))
		return;
	if (f.kind == FRAME_RAFT && p->phase == PRIMARY_SWAPPING)
		primary_send_sign_of_life(p);
	else if (f.kind == FRAME_RAFT)
		primary_receive_message(p, frame);
	else if (f.kind < countof(takers) && takers[f.kind] != NULL)
		takers[f.kind](p, &f);
}

static void hear(struct replica *r, uint64_t now_ms, uint64_t id)
{
	struct primary *p = (struct primary *)r;

	p->now = now_ms;
	if (primary_takes_part(p))
		raft_hear(p->core.raft, now_ms, id);
	primary_pieces_hear(p, id);
	primary_fetch_hear(p, id);
	primary_heal_hear(p, id);
}

static void link_lost(struct replica *r, uint64_t now_ms, uint64_t id)
{
	struct primary *p = (struct primary *)r;

	p->now = now_ms;
	health_forget(&p->health, id);
	primary_orphan(p, id, true);
	snapshot_in_link_lost(&p->fetch, id);
	primary_admin_link_lost(p, id);
}

void primary_note_gone(struct primary *p, uint64_t now_ms, uint64_t id)
{
	if (primary_takes_part(p) && !p->core.held)
		raft_peer_gone(p->core.raft, now_ms, id);
}

/* On another thread, because a hung disk blocks it. */
static void run_pulse(void *arg)
{
	const struct primary *p = arg;

	primary_state_pulse(p->fs, p->options.dir, &p->pulse_held);
}

static void end_pulse(void *arg)
{
	((struct primary *)arg)->pulsing = false;
}

/* Soon after each write, so that no copy from before it names the same file. */
static void pulse(struct primary *p)
{
	struct primary_holdings held;

	if (p->now < p->pulse_ms || p->pulsing)
		return;
	held = primary_holdings(p);
	if (store_appended(p->store) == p->pulse_index &&
	    held.version == p->state.held.version)
		return;
	p->state.held = p->pulse_held = held;
	p->pulse_ms = p->now + PULSE_MS;
	p->pulse_index = store_appended(p->store);
	p->pulsing = true;
	p->events.start_side_job(p->events.arg, run_pulse, end_pulse, p);
	/* Somebody has deleted it, or put another in its place. */
	if (!primary_state_stands(&p->state, p->fs, p->options.dir))
		(void)primary_save(p);
}

static bool has_news(const struct primary *p)
{
	return p->core.leads && (p->core.has_reads ||
				 store_appended(p->store) > p->core.reported);
}

/* Everything that the events so far have made possible. */
static void primary_settle(struct primary *p)
{
	if (p->phase == PRIMARY_DEAD)
		return;
	if (primary_takes_part(p)) {
		if (!p->core.held && !p->store_failed)
			primary_note_durable(p);
		primary_commit(p);
		primary_end_alone(p);
		primary_trim(p, store_log_first(p->store));
		pulse(p);
		primary_raise_protocol(p);
		primary_announce_protocol(p);
		primary_record_founding(p);
		/* Replies that are released can bring further requests. */
		do {
			primary_note_growth(p);
			primary_begin_round(p);
			primary_pump(p);
			primary_tell_progress(p);
		} while (has_news(p));
		primary_promote(p);
	}
	primary_admin_step(p);
	primary_heal(p);
	if (p->requests.at_once || p->requests.retry_ms <= p->now)
		primary_drain(p);
	primary_catch_up(p);
	primary_note_growth(p); /* of what has just been carried out */
	primary_pump(p);
	primary_tell_members(p);
}

static void turn(struct coord *c)
{
	struct primary *p = (struct primary *)c;

	primary_steps_turn(p);
	primary_share_room(p);
	primary_send_more(p);
	primary_settle(p);
	primary_swap(p);
}

static void flushed(struct coord *c, int failed)
{
	struct primary *p = (struct primary *)c;
	const char *why = "";

	if (p->phase == PRIMARY_DEAD || p->phase == PRIMARY_SWAPPING)
		return;
	primary_mind_disk(p);
	if (failed != 0 && !p->store_failed) {
		store_failed(p->store, &why);
		primary_retire(p, true, why);
	} else if (!p->store_failed) {
		primary_heal_resume(p);
		primary_resume(p);
		primary_mind_queues(p);
	}
	primary_settle(p);
}

/* RESP commands are parsed and copied on the event loop. Beyond this, that
 * alone takes about as long as the default election timeout. */
#define LIST_WORDS_MAX 2000000u

static void submit(struct coord *c, const struct request *req,
		   coord_reply_fn *fn, void *arg)
{
	if (req->op == OP_COMMAND && req->call->bulk_words > LIST_WORDS_MAX &&
	    primary_members((struct primary *)c)->n > 1)
		request_refuse(req, fn, arg, KV_ETOOBIG,
			       "too many arguments for a cluster: the limit is "
			       "%u; split the command, or use 'kv-set --chunk' "
			       "or 'kv-del --chunk'",
			       LIST_WORDS_MAX);
	else
		primary_dispatch((struct primary *)c,
				 req->source.from_peer ? FROM_QUEUE
						       : FROM_CLIENT,
				 req, fn, arg);
}

static void end_waits(struct coord *c)
{
	struct primary *p = (struct primary *)c;

	p->locks.closed = true;
	primary_end_locks(p);
	primary_end_lock_waits(p);
}

static void hint(struct coord *c, const struct slice *keys, size_t n,
		 bool values)
{
	struct primary *p = (struct primary *)c;

	if (p->store != NULL)
		store_hint(p->store, keys, n, values);
}

/* ---- life ---- */

static void release(struct primary *p)
{
	primary_readers_end(p);
	snapshot_in_end(&p->fetch);
	raft_free(p->core.raft);
	messages_release(&p->messages);
	store_log_stage_release(&p->pieces.stage);
	buf_release(&p->heal.answer);
	free((void *)(uintptr_t)p->options.dir);
	free((void *)(uintptr_t)p->options.node);
	free((void *)(uintptr_t)p->options.address);
	free(p);
}

static void coord_is_freed(struct coord *c)
{
	struct primary *p = (struct primary *)c;

	static const char why[] = "the server is stopping";

	if (p->store != NULL)
		store_watch(p->store, NULL, NULL);
	primary_steps_end(p);
	primary_end_locks(p);
	primary_admin_end(p, why);
	primary_fail_pending(p, KV_EUNAVAILABLE, why);
	if (p->phase != PRIMARY_DEAD && p->state.loss == 0) {
		p->state.stopped = true;
		p->state.held = primary_holdings(p);
		primary_state_pulse(p->fs, p->options.dir, &p->state.held);
		(void)save_state(p); /* if not, this counts as a crash */
	}
	release(p);
}

static bool copy_options(struct primary *p, const struct primary_options *o)
{
	p->options = *o;
	if (o->members != NULL)
		p->members.configured = *o->members;
	p->options.dir = strdup(o->dir);
	p->options.node = strdup(o->node);
	p->options.address = strdup(o->address != NULL ? o->address : "");
	if (o->patience_ms == 0)
		p->options.patience_ms = PATIENCE_MS;
	if (o->uncommitted_max == 0)
		p->options.uncommitted_max = UNCOMMITTED_MAX;
	return p->options.dir != NULL && p->options.node != NULL &&
	       p->options.address != NULL;
}

static const struct members *peers(const struct replica *r)
{
	return primary_peers((const struct primary *)r);
}

static const struct members *status(const struct replica *r,
				    struct raft_status *out)
{
	const struct primary *p = (const struct primary *)r;

	raft_status(p->core.raft, out);
	return primary_members(p);
}

const struct capabilities primary_capabilities = {{
	[CAN_INJECT] = REFUSE_INJECT,
	[CAN_USE_THREADS] = REFUSE_NODE_THREADS,
}};

static const struct coord_ops coord_ops = {
	.capabilities = &primary_capabilities,
	.submit = submit,
	.hint = hint,
	.turn = turn,
	.end_waits = end_waits,
	.flushed = flushed,
	.resume = primary_resume_paused,
	.hang_up = primary_hang_up,
	.free = coord_is_freed,
};

static const struct replica_ops replica_ops = {
	.tick = tick,
	.step = primary_step,
	.deadline = deadline,
	.receive = receive,
	.hear = hear,
	.link_lost = link_lost,
	.set_store = primary_set_store,
	.hello = primary_hello,
	.accept = primary_accept,
	.peers = peers,
	.status = status,
	.resign = primary_resign,
	.resigns = primary_resigns,
};

int primary_new(struct primary **out, struct store *store,
		const struct primary_options *options,
		const struct replica_events *events, uint64_t now_ms)
{
	struct primary *p = calloc(1, sizeof(*p));
	int r;

	if (p == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	p->replica =
		(struct replica){.coord.ops = &coord_ops, .ops = &replica_ops};
	p->events = *events;
	p->fs = options->fs != NULL ? options->fs : fs_posix();
	p->store = store;
	p->now = p->started_ms = now_ms;
	executor_init(&p->replica.coord.exec, &primary_executor_ops);
	locks_init(&p->locks, primary_run_lock, p);
	r = copy_options(p, options) ? primary_open_state(p)
				     : err_set(KV_ENOMEM, "out of memory");
	if (r == 0)
		r = primary_open_core(p);
	if (r == 0)
		r = check_later_list(p);
	if (r != 0) {
		release(p);
		return r;
	}
	store_watch(store, primary_key_changed, p);
	*out = p;
	return 0;
}

struct replica *primary_replica(struct primary *p)
{
	return &p->replica;
}

bool primary_leads(const struct primary *p)
{
	return p->core.leads;
}

unsigned primary_protocol(const struct primary *p)
{
	return p->state.protocol;
}

uint64_t primary_id(const struct primary *p, uint64_t *dir_id)
{
	*dir_id = p->state.dir_id;
	return p->state.id;
}

uint64_t primary_lock_waiters(const struct primary *p)
{
	return p->locks.waiters.count;
}

bool primary_is_founding(const struct primary *p)
{
	return p->now < p->founding_ms && p->state.loss == 0;
}

bool primary_is_lost(const struct primary *p)
{
	return p->state.loss != 0;
}

const struct raft *primary_core(const struct primary *p)
{
	return p->core.raft;
}
