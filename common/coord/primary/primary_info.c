/*
 * primary_info.c - what a node says of itself.
 */
#include "coord/info_lines.h"
#include "coord/primary/primary_impl.h"

#include "base/err.h"

uint64_t primary_lag(const struct primary *p)
{
	uint64_t known = p->core.heard_commit, applied;

	if (p->store == NULL)
		return 0;
	applied = store_log_committed(p->store);
	return !p->core.leads && known > applied ? known - applied : 0;
}

uint64_t primary_lag_ms(const struct primary *p)
{
	if (p->core.leads)
		return 0;
	return p->core.heard_ms != 0 ? p->now - p->core.heard_ms : UINT64_MAX;
}

enum health_state primary_loss_state(enum primary_loss loss)
{
	static const enum health_state states[] = {
		[PRIMARY_SOUND] = HEALTH_OK,
		[PRIMARY_LOST] = HEALTH_LOST,
		[PRIMARY_COPIED] = HEALTH_COPIED,
		[PRIMARY_FORGOT] = HEALTH_ROLLED_BACK,
		[PRIMARY_DAMAGED] = HEALTH_DAMAGED,
	};

	return states[loss];
}

/* An erased node has a later ID, and no member list that has it yet. */
static bool is_learner(const struct primary *p)
{
	const struct member *self =
		members_find(primary_members(p), p->state.id);

	return self != NULL ? !self->voter
			    : member_incarnation(p->state.id) != 0 &&
				      !p->members.removed;
}

enum health_state primary_health(const struct primary *p)
{
	const char *why;
	bool for_good;

	if (p->phase == PRIMARY_DEAD)
		return HEALTH_FAILED;
	if (p->phase == PRIMARY_SILENT)
		return HEALTH_SILENT;
	if (p->store_failed)
		return HEALTH_STORE_FAILED;
	if (p->phase == PRIMARY_SWAPPING || p->state.emptying)
		return HEALTH_REPLACING;
	if (primary_is_contested(p))
		return p->rivalry.elder[0] != '\0' ? HEALTH_SUPERSEDED
						   : HEALTH_CONTESTED;
	if (p->members.has_newer_writes)
		return HEALTH_NEWER;
	if (p->members.removed)
		return HEALTH_REMOVED;
	if (p->state.loss != 0)
		return primary_loss_state(p->state.loss);
	if (p->disk.state == DISK_SUSPENDED)
		return HEALTH_STALLED;
	if (p->members.nknown == 0 && !is_learner(p))
		return HEALTH_UNADDED;
	if (p->fetch.phase != FETCH_NONE)
		return HEALTH_FETCHING;
	if (primary_lacks_entries(p) ||
	    (store_log_damaged(p->store) != 0 && primary_heals_in_vain(p)))
		return HEALTH_LACKS_ENTRIES;
	if (primary_lacks_values(p) && primary_heals_in_vain(p))
		return HEALTH_LACKS_VALUES;
	if (primary_is_crippled(p))
		return HEALTH_CRIPPLED;
	if (!primary_may_stand(p) && !is_learner(p))
		return HEALTH_WAITING;
	if (p->core.conflict_term != 0 && p->core.conflict_term == p->core.term)
		return p->core.leads ? HEALTH_LACKS_COMMITTED : HEALTH_AHEAD;
	if (store_is_full(p->store, &why))
		return HEALTH_FULL;
	if (store_may_not_open(p->store, &for_good))
		return HEALTH_REWRITING;
	return primary_is_voter(p) ? HEALTH_OK : HEALTH_LEARNING;
}

static const char *role_text(const struct primary *p)
{
	if (p->core.leads)
		return "leader";
	if (is_learner(p))
		return "learner";
	return p->core.role == RAFT_CANDIDATE ? "candidate" : "follower";
}

static const struct members *known_members(const struct primary *p)
{
	return primary_members(p)->n != 0 && p->state.loss == 0
		       ? primary_members(p)
		       : primary_peers(p);
}

static void add_members(struct primary *p, struct info_lines *l)
{
	size_t before = l->text.len;

	members_text(known_members(p), &l->text);
	info_add_since(l, "members", before);
}

bool primary_has_lost(struct primary *p, uint64_t id)
{
	const struct member *m = members_find(primary_members(p), id);
	const struct handshake *met =
		m != NULL ? primary_handshake(p, m->name) : NULL;

	return id != p->state.id && met != NULL && m->dir_id != 0 &&
	       met->member.dir_id != m->dir_id;
}

/* "n1=17 n2=17 n3=9/away": up to where their logs are known to be the same. */
static bool add_matches(struct primary *p, struct info_lines *l)
{
	size_t before = l->text.len;
	struct raft_status status;
	unsigned voters = 0, there = 0;

	raft_status(p->core.raft, &status);
	for (unsigned i = 0; i < status.npeers; i++) {
		const struct raft_peer_status *peer = &status.peers[i];
		const struct member *m =
			members_find(primary_members(p), peer->id);
		bool self = peer->id == p->state.id;

		voters += peer->voter;
		there += peer->voter && (self || peer->active);
		buf_printf(&l->text, "%s%s=%llu%s%s", i != 0 ? " " : "",
			   m != NULL ? m->name : "?",
			   (unsigned long long)(self ? status.persisted
						     : peer->match),
			   self || peer->active ? "" : "/away",
			   primary_has_lost(p, peer->id) ? "/lost its data"
							 : "");
	}
	if (p->core.leads) {
		info_add_since(l, "matches", before);
		l->list[l->n - 1].each = "node";
		return there > voters / 2;
	}
	l->text.len = before;
	return p->core.leader != 0;
}

/* ---- the health of the members ---- */

static enum health_state own_health(const struct primary *p)
{
	enum health_state state;

	if (p->options.health != NULL)
		return p->options.health(p->options.arg);
	state = primary_health(p);
	if (state != HEALTH_OK)
		return state;
	if (primary_is_stalled(p))
		return HEALTH_STALLED;
	return p->core.leads || p->core.leader != 0 ? state : HEALTH_NO_QUORUM;
}

/* A healthy node examines itself once per interval. Any other does in each
 * iteration, so that its recovery is known at once. */
void primary_report_health(struct primary *p)
{
	const struct members *peers = primary_peers(p);
	struct health_reports *h = &p->health;
	bool due = p->now >= h->due_ms;
	enum health_state state =
		due || h->sent != HEALTH_OK ? own_health(p) : h->sent;
	char room[HEALTH_TEXT_MAX];

	if (due || state != h->sent) {
		h->sent = state;
		h->due_ms = p->now + HEALTH_INTERVAL_MS;
		h->unsent = (1u << peers->n) - 1;
	}
	for (unsigned i = 0; h->unsent != 0 && i < peers->n; i++) {
		struct frame report = {.kind = FRAME_HEALTH,
				       .health = {p->state.id},
				       .body = health_encode(state, room)};

		if (!(h->unsent >> i & 1))
			continue;
		if (p->state.id == 0)
			report.health.node = member_id(p->options.node, 0);
		if (strcmp(peers->list[i].name, p->options.node) == 0 ||
		    primary_send(p, peers->list[i].id, &report))
			h->unsent &= ~(1u << i);
	}
}

void primary_take_health(struct primary *p, const struct frame *f)
{
	health_take(&p->health, f, p->now);
}

enum health_state primary_member_health(struct primary *p,
					const struct member *m)
{
	const struct health_report *report =
		health_find(&p->health, m->name, p->now);

	if (strcmp(m->name, p->options.node) == 0)
		return own_health(p);
	if (report == NULL)
		return HEALTH_UNREACHABLE;
	/* It has not heard yet that it is being repaired. */
	if (member_incarnation(report->id) < member_incarnation(m->id) &&
	    report->state == HEALTH_OK)
		return HEALTH_LEARNING;
	return report->state;
}

/* Only the member itself can describe a state that is unknown here. */
static const char *member_text(struct primary *p, const struct member *m,
			       enum health_state state)
{
	return state == HEALTH_OTHER
		       ? health_find(&p->health, m->name, p->now)->text
		       : health_text(state);
}

bool primary_needs_repair(struct primary *p, const struct member *m)
{
	const struct health_report *r =
		health_find(&p->health, m->name, p->now);

	return primary_has_lost(p, m->id) ||
	       (r != NULL && r->id == m->id && health_is_loss(r->state));
}

/* What kv-cluster needs after --survivor. */
static void add_last_writes(struct primary *p, struct info_lines *l)
{
	struct last_write w;

	if (p->store == NULL)
		return;
	if (p->members.removed) {
		w = primary_last_write(p);
		info_add_number(l, "last_write_term", w.term);
		info_add_number(l, "last_write_index", w.index);
	}
	w = primary_survivor(p);
	if (w.index != 0) {
		info_add_number(l, "survivor_term", w.term);
		info_add_number(l, "survivor_index", w.index);
	}
}

void primary_add_health(struct primary *p, struct info_lines *l)
{
	const struct members *list = known_members(p);
	enum health_state states[MEMBERS_MAX];
	unsigned voters = 0, healthy = 0, majority;
	size_t before = l->text.len;

	for (unsigned i = 0; i < list->n; i++) {
		const struct member *m = &list->list[i];

		states[i] = primary_member_health(p, m);
		voters += m->voter;
		healthy += m->voter && states[i] == HEALTH_OK;
		buf_printf(&l->text, "%s%s=%s", i != 0 ? "|" : "", m->name,
			   member_text(p, m, states[i]));
	}
	info_add_since(l, "member_states", before);
	before = l->text.len;
	for (unsigned i = 0; i < list->n; i++)
		buf_printf(&l->text, "%s%s=%s", i != 0 ? "|" : "",
			   list->list[i].name, health_name(states[i]));
	info_add_since(l, "member_codes", before);
	majority = voters / 2 + 1;
	info_add_number(l, "cluster_size", list->n);
	info_add_number(l, "failures_tolerated",
			healthy > majority ? healthy - majority : 0);
	add_last_writes(p, l);
}

/* ---- replies ---- */

static bool is_synchronised(const struct primary *p)
{
	return p->phase != PRIMARY_SWAPPING && !p->state.emptying &&
	       !p->members.removed && p->fetch.phase == FETCH_NONE &&
	       primary_may_stand(p) && primary_is_voter(p);
}

static void add_log(struct primary *p, struct info_lines *l)
{
	info_add_number(l, "last_index", store_appended(p->store));
	info_add_number(l, "commit_index",
			p->core.commit_to > p->core.heard_commit ||
					p->core.leads
				? p->core.commit_to
				: p->core.heard_commit);
	info_add_number(l, "applied_index", store_log_committed(p->store));
	info_add_number(l, "durable_index", store_durable(p->store));
	info_add_number(l, "first_index", store_log_first(p->store));
	info_add_number(l, "lag", primary_lag(p));
	if (primary_lag_ms(p) != UINT64_MAX)
		info_add_number(l, "lag_ms", primary_lag_ms(p));
	info_add_number(l, "incoming_bytes",
			p->fetch.bytes + p->pieces.stage.bytes.len +
				p->replica.partial_bytes);
	primary_add_clock(p, l);
}

static void add_lines(struct primary *p, struct info_lines *l)
{
	const struct member *leader =
		members_find(primary_peers(p), p->core.leader);

	info_add_text(l, "mode", "primary");
	info_add_text(l, "node", "%s", p->options.node);
	info_add_text(l, "node_id", "%016llx", (unsigned long long)p->state.id);
	info_add_text(l, "cluster_id", "%016llx",
		      (unsigned long long)primary_cluster_id(p));
	info_add_number(l, "protocol", p->state.protocol);
	info_add_state(l, primary_health(p));
	info_add_text(l, "role", "%s", role_text(p));
	info_add_number(l, "term", p->core.term);
	info_add_text(l, "leader", "%s", leader != NULL ? leader->name : "");
	info_add_text(l, "leader_address", "%s",
		      leader != NULL ? leader->address : "");
	info_add_number(l, "quorum",
			add_matches(p, l) && !primary_is_contested(p));
	add_log(p, l);
	add_members(p, l);
	info_add_number(l, "lock_waiters", p->locks.waiters.count);
	info_add_number(l, "long_transactions",
			p->replica.coord.exec.long_txns.count);
	info_add_number(l, "synchronised", is_synchronised(p));
	primary_add_obstacle(p, l);
	primary_add_health(p, l);
}

void primary_reply_ping(struct primary *p, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	const struct member *leader =
		members_find(primary_peers(p), p->core.leader);
	struct info_lines l = {.n = 0};

	if (req->wants_identity && p->state.loss == 0 &&
	    !primary_is_contested(p)) {
		info_add_text(&l, "cluster_id", "%016llx",
			      (unsigned long long)primary_cluster_id(p));
		info_add_text(&l, "node", "%s", p->options.node);
		info_add_text(&l, "leader", "%s",
			      leader != NULL ? leader->name : "");
		add_members(p, &l);
	}
	info_reply(&l, req, &(struct reply){.op = OP_PING}, fn, arg);
}

void primary_reply_info(struct primary *p, const struct request *req,
			const struct reply *reply, coord_reply_fn *fn,
			void *arg)
{
	struct info_lines l = {.n = 0};

	add_lines(p, &l);
	info_reply(&l, req, reply, fn, arg);
}
