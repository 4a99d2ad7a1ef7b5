/*
 * quorum.c - see quorum.h and quorum_impl.h: the life of a coordinator, its
 * turns, who takes part, and the frames that come in.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/err.h"
#include "coord/quorum/quorum_pages.h"
#include "store/log/store_log.h"
#include "store/secondary.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* So long it is waited for the others after the start: over a heartbeat. */
#define HEAR_OUT_MS 300u
/* A member that was not heard for so long does not count as reached. */
#define HEARD_MS 1000u
/* Links are made in so long a time after the start. */
#define START_MS 1000u
/* One that left a question unanswered is asked again after so long. */
#define SILENT_MS 1000u

/* ---- liveness ---- */

unsigned quorum_who_is_up(const struct quorum *q)
{
	unsigned up = 1u << q->group.self;

	for (unsigned i = 0; i < q->group.members.n; i++)
		up |= (unsigned)q->links.peers[i].up << i;
	return up;
}

unsigned quorum_reached(const struct quorum *q)
{
	unsigned others = q->group.voters & ~(1u << q->group.self);

	return quorum_counts(q) + quorum_count(quorum_who_is_up(q) & others);
}

bool quorum_is_hopeless(const struct quorum *q)
{
	return q->now >= q->group.started_ms + START_MS && quorum_counts(q) &&
	       quorum_reached(q) < quorum_majority(&q->group);
}

void quorum_be_patient(struct quorum *q, size_t bytes)
{
	uint64_t more_ms = quorum_takes_ms(bytes);

	if (more_ms != 0 && q->now + more_ms > q->links.busy_ms)
		q->links.busy_ms = q->now + more_ms;
}

/* A lost packet delays the next heartbeat by a round trip or two. */
static uint64_t jitter_ms(const struct quorum *q, unsigned member)
{
	return 2 * quorum_rtt_ms(q, 1u << member);
}

/* Until when a report that came with a heartbeat is valid. */
static uint64_t report_ends_ms(const struct quorum *q, unsigned member)
{
	return q->now + 5 * QUORUM_PING_MS / 2 + jitter_ms(q, member);
}

void quorum_note_busy(struct quorum *q, unsigned member)
{
	q->links.peers[member].busy_until = report_ends_ms(q, member);
}

void quorum_note_writing(struct quorum *q, unsigned member, uint64_t tag)
{
	q->links.peers[member].writing_until = report_ends_ms(q, member);
	q->links.peers[member].writing = tag;
}

uint64_t quorum_grace_ms(const struct quorum *q)
{
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (q->now < q->links.peers[i].busy_until)
			return QUORUM_BUSY_MS;
	return 0;
}

bool quorum_is_writing(const struct quorum *q, uint64_t tag)
{
	for (unsigned i = 0; i < q->group.members.n; i++) {
		const struct peer *peer = &q->links.peers[i];

		if (q->now < peer->writing_until && peer->writing != 0 &&
		    peer->writing <= tag)
			return true;
	}
	return false;
}

/* Marks members as down that have been silent for too long. */
static void quorum_tick_links(struct quorum *q)
{
	for (unsigned i = 0; i < q->group.members.n; i++) {
		struct peer *peer = &q->links.peers[i];

		if (peer->heard_ms + HEARD_MS < q->now && peer->heard_ms != 0 &&
		    MAX(q->links.busy_ms, peer->heard_ms + jitter_ms(q, i)) +
				    HEARD_MS <
			    q->now)
			peer->up = false;
		if (peer->silent_ms + SILENT_MS < q->now)
			peer->silent_ms = 0;
	}
}

/* ---- in ---- */

/* Only who is in the list of members, and of the same list, says what counts.
 */
static bool find_sender(const struct quorum_group *g, const struct frame *f,
			unsigned *from)
{
	for (unsigned i = 0; i < g->members.n; i++) {
		const struct member *m = &g->members.list[i];

		if (m->id == f->quorum.node &&
		    (m->dir_id == f->quorum.dir_id || !m->voter)) {
			*from = i;
			return f->quorum.list == g->list && i != g->self;
		}
	}
	return false;
}

/* False: this node's disk is an old copy, which has less than it once told. */
static bool take_head(struct quorum *q, unsigned from,
		      const struct quorum_head *head)
{
	struct peer *peer = &q->links.peers[from];

	if (head->told > q->disk.on_disk) {
		quorum_say(q,
			   "this node's disk is an outdated copy: '%s' has "
			   "seen writes on it that are now missing",
			   q->group.members.list[from].name);
		primary_give_up(q->group.primary);
		return false;
	}
	if (!peer->up) {
		quorum_sweep_want(&q->sweep);
		q->links.ping_ms = 0; /* it has something to hear, too */
	}
	peer->up = true;
	peer->heard_ms = q->now;
	peer->missed = head->missed;
	peer->deleted = head->deleted;
	if (head->durable > peer->durable)
		peer->durable = head->durable;
	quorum_note_tag(&q->tags, head->highest);
	quorum_note_equal(&q->marks, head->equal);
	peer->purged = head->purged;
	if (quorum_is_voter(&q->group) && !quorum_is_busy(q))
		quorum_note_purged(q, head->purged);
	return true;
}

/* Another member may know that this disk is an old copy. So after its start a
 * node is silent until it has heard them all, or has waited for them. */
static void quorum_hear_out(struct quorum *q)
{
	bool all = q->group.self != MEMBERS_MAX &&
		   !primary_is_founding(q->group.primary);

	for (unsigned i = 0; i < q->group.members.n; i++)
		all = all &&
		      (i == q->group.self || !(q->group.voters >> i & 1) ||
		       q->links.peers[i].heard_ms != 0 ||
		       q->now >= q->group.started_ms + HEAR_OUT_MS);
	q->links.heard_out = q->links.heard_out || all;
}

void quorum_receive(struct quorum *q, const struct frame *f,
		    struct request_owner *owner)
{
	struct slice rest = f->body;
	struct inbound m = {.owner = owner};

	if (q->group.self == MEMBERS_MAX || primary_is_lost(q->group.primary) ||
	    !find_sender(&q->group, f, &m.from) ||
	    !quorum_take_head(&rest, &m.head) || !take_head(q, m.from, &m.head))
		return;
	quorum_hear_out(q);
	if (!q->links.heard_out)
		return; /* what it wants is asked again */
	while (quorum_take_message(&rest, &m.kind, &m.id, &m.payload)) {
		if (m.kind == QUORUM_BUSY)
			quorum_note_busy(q, m.from);
		if (m.kind == QUORUM_BUSY || m.kind == QUORUM_WRITING)
			quorum_note_writing(q, m.from, m.id);
		else
			quorum_inbox_add(q, &m);
	}
}

/* ---- who takes part ---- */

/*
 * The Raft group agrees on that (quorum_group.c). All answers that are awaited
 * were asked of the members as of one entry of its log. When the next list is
 * committed, everything begins anew.
 */

/* Its directory id is known, so that no other one can speak in its name. */
static unsigned voters_of(const struct members *m)
{
	unsigned voters = 0;

	for (unsigned i = 0; i < m->n; i++)
		voters |= (unsigned)(m->list[i].voter && m->list[i].dir_id != 0)
			  << i;
	return voters;
}

/* A node must never go back to an older list. So it uses a list only once that
 * is on its disk. And it may crash before primary_save_commit(), so after a
 * start it uses none until it knows what became of the newest one. */
static bool may_use(struct quorum_group *g, uint64_t index)
{
	g->caught_up = g->caught_up || primary_list_is_committed(g->primary);
	return index == 0 || (g->caught_up && g->store != NULL &&
			      index <= store_durable(g->store));
}

/* The list has changed, or what this node is in it: begins anew.
 *
 * A node that is given a new id knows no list until one is committed that names
 * it. It must not go on with the old list: a member that was removed meanwhile
 * may still have that, and would take it for the voter that it was. */
void quorum_adopt_members(struct quorum *q)
{
	static const struct members none;
	struct quorum_group *g = &q->group;
	uint64_t index, dir_id;
	const struct members *list =
		primary_committed_members(g->primary, &index);
	uint64_t id = primary_id(g->primary, &dir_id);
	bool usable = may_use(g, index);
	struct peer_disks known;

	if ((index == g->list || !usable) && id == g->id && dir_id == g->dir_id)
		return;
	if (!usable)
		index = 0;
	if (index == 0) /* those that the node was started with */
		list = &none;
	else
		primary_save_commit(g->primary, index);
	known = quorum_peer_disks(q);
	quorum_job_cancel(q);
	quorum_inbox_clear(&q->inbox);
	quorum_forget_peers(&q->links);
	quorum_drop_tails(&q->requests);
	g->members = *list;
	g->list = index;
	g->id = id;
	g->dir_id = dir_id;
	g->voters = voters_of(list);
	g->self = MEMBERS_MAX;
	for (unsigned i = 0; i < list->n; i++)
		if (list->list[i].id == id &&
		    (!list->list[i].voter || list->list[i].dir_id == dir_id))
			g->self = i;
	q->links.ping_ms = 0;
	g->started_ms = q->now;
	q->requests.last_tag = 0; /* it may write under another number */
	quorum_mind_purged(q);
	quorum_recall_peers(q, &known);
	quorum_sweep_restart(q);
	quorum_restart_rounds(q);
	quorum_restart_stores(q);
	quorum_restart_pages(q);
	quorum_restart_searches(q);
}

/* ---- turns ---- */

/* As of the other mode: longer than a node needs to come back from a pause, and
 * shorter than clients wait for one node of several. */
#define PATIENCE_MS 900u
/* What is damaged should have come from others by then. */
#define DAMAGED_MS 10000u
/* It is asked for so often, and so many keys at a time. */
#define HEAL_MS 1000u
#define HEAL_MAX 256u
#define TICK_MS 10u
/* If so long nothing happened here, this node was busy, or stood still. */
#define STALL_MS 400u
/* What others have told of their disks is written down this often. */
#define TOLD_MS 1000u

/* The store is open and writable. */
static bool has_store(const struct quorum *q)
{
	return q->store != NULL && !q->health.failed;
}

static void receive(struct replica *r, uint64_t now_ms, struct slice frame,
		    struct request_owner *owner)
{
	struct quorum *q = (struct quorum *)r;
	struct frame f;

	q->now = now_ms;
	if (frame.len == 0 || frame.data[0] != FRAME_QUORUM) {
		replica_receive(primary_replica(q->group.primary), now_ms,
				frame, owner);
		quorum_adopt_members(q); /* before the next frame */
	} else if (has_store(q) && frame_read(frame, &f)) {
		quorum_receive(q, &f, owner);
	}
}

/* ---- time ---- */

/* Nobody gains if a write that is on its way is given up soon: it is asked for
 * nowhere else. */
static uint64_t patience(const struct quorum *q, const struct quorum_op *op,
			 bool writes)
{
	uint64_t ms = (writes ? 4 : 1) * (uint64_t)q->options.patience_ms;

	if (quorum_is_hopeless(q))
		return ms;
	return ms + quorum_takes_ms(op->pack.len + op->text.len) +
	       quorum_verifies_ms(op->item_bytes) + quorum_grace_ms(q);
}

bool quorum_has_timed_out(const struct quorum *q, const struct quorum_op *op,
			  const struct transit *t)
{
	bool moves_on = q->replica.is_bypassed && op->state == OP_ASKS &&
			op->client != 0;

	return (!t->is_delayed || moves_on) &&
	       q->now >= op->began_ms + t->took_ms +
				 patience(q, op, op->flags & QUORUM_FIRST_HAND);
}

static void expire(struct quorum *q, enum op_state state)
{
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[state]); op != NULL;
	     op = after) {
		bool writes = op->flags & QUORUM_FIRST_HAND;

		after = TAILQ_NEXT(op, next);
		if (!quorum_has_timed_out(q, op, &op->transit))
			continue;
		if (writes)
			quorum_fail(q, op, KV_EUNKNOWN,
				    "timed out waiting for a quorum: the write "
				    "may or may not have been applied");
		else
			quorum_fail_reach(q, op);
	}
}

static void fail_hopeless(struct quorum *q)
{
	struct quorum_op *op;

	if (!quorum_is_hopeless(q))
		return;
	while ((op = TAILQ_FIRST(&q->requests.ops[OP_IS_NEW])) != NULL)
		quorum_fail_reach(q, op);
}

/* So that an old copy of another's disk is known as one even if this node was
 * restarted, too. */
static void remember_peers(struct quorum *q)
{
	uint64_t sum = 0;

	if (q->now < q->links.told_ms + TOLD_MS || !has_store(q))
		return;
	for (unsigned i = 0; i < q->group.members.n; i++)
		sum += q->links.peers[i].durable;
	q->links.told_ms = q->now;
	/* It may be just that what is damaged. */
	if ((sum != q->links.told_sum || store_damaged(q->store) != 0) &&
	    quorum_remember(q) == 0)
		q->links.told_sum = sum;
}

/* A read brings what the others have of a key, and shows them if theirs is
 * damaged, too. Of a deletion whose tag is known there is no more to learn. */
static void heal(struct quorum *q, struct slice key)
{
	struct quorum_op *op = key_can_exist(key) ? quorum_op_new(q) : NULL;
	struct change gone = {.kind = CHANGE_DELETE};
	struct register_item item;

	if (op == NULL)
		return;
	if (quorum_op_reads(op, key) == 0) {
		gone.key = reading_key(op, op->readings);
		if (store_register_get(q->store, key, &item) != 0 ||
		    !item.deleted) {
			quorum_move(q, op, OP_IS_NEW);
			return;
		}
		gone.tag = item.tag;
		(void)store_register_put(q->store, &gone, 1); /* or next time */
	}
	quorum_op_free(q, op);
}

/* The keys take turns, because some may be damaged on every node. */
static void ask_for_damaged(struct quorum *q)
{
	size_t n;

	if (q->health.heal_at >= store_damaged(q->store)) {
		q->health.heal_at = 0;
		store_rotate_damaged(q->store);
	}
	n = store_damaged(q->store);
	q->health.heal_ms = q->now + HEAL_MS;
	for (size_t i = 0; i < n && i < HEAL_MAX; i++)
		heal(q, store_damaged_key(q->store, q->health.heal_at++ % n));
}

bool quorum_others_are_damaged(const struct quorum *q)
{
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (q->links.peers[i].damaged_ms != 0 &&
		    q->now < q->links.peers[i].damaged_ms + 3 * HEAL_MS)
			return true;
	return false;
}

/* What is damaged here, others have. If none brings it although all are there,
 * they never had it; then this node is filled anew, and counts until then. Not
 * while it is damaged there, too: one bad value would cost the cluster all its
 * nodes.
 *
 * While a member is away the timer runs backwards. Were it reset, an absence of
 * a moment every few seconds would leave the node damaged for ever.
 */
static void mind_damage(struct quorum *q, uint64_t elapsed_ms)
{
	size_t damaged = has_store(q) ? store_damaged(q->store) : 0;
	unsigned n = quorum_count(q->group.voters);

	if (damaged != 0)
		quorum_note_damage(q);
	if (damaged != 0 && q->now >= q->health.heal_ms && quorum_counts(q))
		ask_for_damaged(q);
	if (damaged == 0 || n < 2 || quorum_others_are_damaged(q))
		q->health.whole_ms = q->now;
	else if (quorum_reached(q) < n)
		q->health.whole_ms =
			MIN(q->health.whole_ms + 2 * elapsed_ms, q->now);
}

static void forgive(struct op_list *ops, uint64_t now, uint64_t stall_ms)
{
	struct quorum_op *op;

	TAILQ_FOREACH (op, ops, next)
		op->began_ms = MIN(op->began_ms + stall_ms, now);
}

/* Nobody could be heard meanwhile, and nothing could get on. */
static void forgive_stall(struct quorum *q, uint64_t stall_ms)
{
	struct round *r;

	for (unsigned i = 0; i < q->group.members.n; i++) {
		struct peer *peer = &q->links.peers[i];

		if (peer->up)
			peer->heard_ms = MIN(peer->heard_ms + stall_ms, q->now);
	}
	for (unsigned state = 0; state < OP_STATES; state++)
		forgive(&q->requests.ops[state], q->now, stall_ms);
	TAILQ_FOREACH (r, &q->requests.rounds, next)
		forgive(&r->ops, q->now, stall_ms);
}

static void tick(struct replica *r, uint64_t now_ms)
{
	struct quorum *q = (struct quorum *)r;
	uint64_t elapsed_ms = now_ms - q->ticked_ms;

	replica_tick(primary_replica(q->group.primary), now_ms);
	q->now = now_ms;
	if (quorum_is_busy(q))
		return;
	if (now_ms > q->ticked_ms + STALL_MS)
		forgive_stall(q, elapsed_ms);
	q->ticked_ms = now_ms;
	if (quorum_grace_ms(q) == 0)
		q->job.fresh = 0;
	quorum_tick_links(q);
	remember_peers(q);
	mind_damage(q, elapsed_ms);
	quorum_hear_out(q);
	quorum_tick_rounds(q);
	quorum_tick_stores(q);
	quorum_tick_pages(q);
	for (unsigned state = 0; state < OP_STATES; state++)
		if (state != OP_ASKS && state != OP_NEXT_PAGE &&
		    state != OP_IS_QUEUED)
			expire(q, (enum op_state)state);
}

static bool step(struct replica *r)
{
	struct quorum *q = (struct quorum *)r;

	return replica_step(primary_replica(q->group.primary));
}

static uint64_t deadline(const struct replica *r)
{
	const struct quorum *q = (const struct quorum *)r;
	uint64_t at = quorum_group_deadline(q);
	bool busy = !TAILQ_EMPTY(&q->requests.rounds);

	for (unsigned state = 0; state < OP_STATES; state++)
		busy = busy || !TAILQ_EMPTY(&q->requests.ops[state]);
	if (!TAILQ_EMPTY(&q->requests.ops[OP_NEXT_PAGE]) || quorum_is_busy(q) ||
	    q->job.has_ended || q->inbox.backlog.bytes != 0)
		return q->now;
	if (quorum_expiry_deadline(q) < at)
		at = quorum_expiry_deadline(q);
	if (q->links.ping_ms < at)
		at = q->links.ping_ms;
	if (busy && q->now + TICK_MS < at)
		at = q->now + TICK_MS;
	return quorum_sweep_deadline(q) < at ? quorum_sweep_deadline(q) : at;
}

void quorum_end_wait(struct quorum *q)
{
	forgive_stall(q, q->now - q->ticked_ms);
	q->ticked_ms = q->now;
	q->replica.coord.exec.due = true;
	executor_unblock(&q->replica.coord.exec);
	q->events.progress(q->events.arg);
}

static void turn(struct coord *c)
{
	struct quorum *q = (struct quorum *)c;

	quorum_group_turn(q);
	if (!quorum_is_busy(q)) {
		quorum_inbox_turn(q);
		quorum_check_searches(q);
		quorum_start_queued(q);
		fail_hopeless(q);
		quorum_sweep_turn(q);
		quorum_expiry_turn(q);
		quorum_turn_pages(q);
		quorum_begin_round(q);
		quorum_give_tags(q);
	}
	quorum_job_turn(q);
	quorum_send_all(q);
}

static void flushed(struct coord *c, int failed)
{
	struct quorum *q = (struct quorum *)c;

	if (failed != 0 && !q->health.failed) {
		q->health.failed = true;
		quorum_say(q,
			   "this node's store is read-only: the node will not "
			   "participate in the cluster until it is restarted");
	}
	/* It may have relied on items that are rolled back. */
	if (failed != 0 || store_appended(q->store) < q->job.appended)
		quorum_job_cancel(q);
	if (failed == 0 && store_appended(q->store) < q->disk.written_seq)
		quorum_note_refused(q);
	c->revealed = store_durable(q->store);
	quorum_count_durable(&q->disk, q->store);
	quorum_settle_stored(q);
	quorum_release_held(q);
	quorum_tags_stored(&q->tags, q->store);
	quorum_sweep_flushed(q);
	quorum_stored_here(q);
	if (!quorum_is_busy(q)) {
		quorum_check_searches(q);
		quorum_give_tags(q);
	}
	quorum_send_all(q);
}

/* ---- the rest is for the members' coordinator ---- */

static struct replica *inner(const struct replica *r)
{
	return primary_replica(((const struct quorum *)r)->group.primary);
}

/* A member stays up while its pings wait behind a large frame that is moving.
 */
static void hear(struct replica *r, uint64_t now_ms, uint64_t id)
{
	struct quorum *q = (struct quorum *)r;

	for (unsigned i = 0; i < q->group.members.n; i++)
		if (q->group.members.list[i].id == id && q->links.peers[i].up)
			q->links.peers[i].heard_ms = now_ms;
	replica_hear(inner(r), now_ms, id);
}

static void link_lost(struct replica *r, uint64_t now_ms, uint64_t id)
{
	struct quorum *q = (struct quorum *)r;

	q->now = now_ms;
	for (unsigned i = 0; i < q->group.members.n; i++) {
		if (q->group.members.list[i].id != id)
			continue;
		q->links.peers[i].up = false;
		quorum_sweep_link_lost(q, i);
	}
	replica_link_lost(inner(r), now_ms, id);
	quorum_widen_rounds(q);
}

static void set_store(struct replica *r, struct store *store)
{
	((struct quorum *)r)->store = store;
}

static void hello(const struct replica *r, const char *to,
		  struct peer_hello *own)
{
	replica_hello(inner(r), to, own);
}

static int accept(struct replica *r, const struct peer_hello *other)
{
	return replica_accept(inner(r), other);
}

static const struct members *peers(const struct replica *r)
{
	return replica_peers(inner(r));
}

static const struct members *status(const struct replica *r,
				    struct raft_status *out)
{
	return replica_status(inner(r), out);
}

static void resign(struct replica *r)
{
	replica_resign(inner(r));
}

static bool resigns(const struct replica *r)
{
	return replica_resigns(inner(r));
}

static void end_waits(struct coord *c)
{
	coord_end_waits(&inner((struct replica *)c)->coord);
}

static void hang_up(struct coord *c, uint64_t stream)
{
	executor_hang_up(&c->exec, stream);
}

static void hint(struct coord *c, const struct slice *keys, size_t n,
		 bool values)
{
	struct quorum *q = (struct quorum *)c;

	if (q->store != NULL)
		store_hint(q->store, keys, n, values);
}

/* ---- life ---- */

static void end_all(struct quorum *q)
{
	struct quorum_op *op;

	quorum_job_cancel(q);
	quorum_restart_rounds(q);
	for (unsigned state = 0; state < OP_STATES; state++)
		while ((op = TAILQ_FIRST(&q->requests.ops[state])) != NULL)
			quorum_fail(q, op,
				    state == OP_STORES ||
						    op->flags &
							    QUORUM_FIRST_HAND
					    ? KV_EUNKNOWN
					    : KV_EUNAVAILABLE,
				    "the server is stopping");
}

static void release(struct quorum *q)
{
	quorum_inbox_clear(&q->inbox);
	quorum_forget_peers(&q->links);
	quorum_drop_tails(&q->requests);
	quorum_group_close(&q->group);
	quorum_fail_lock_replies(q);
	quorum_ranges_release(&q->sweep.ranges);
	buf_release(&q->expiry.cursor);
	buf_release(&q->stored.unsynced);
	driver_release(&q->requests.driver);
	free((void *)(uintptr_t)q->options.dir);
	free((void *)(uintptr_t)q->options.node);
	free(q);
}

static void coord_is_freed(struct coord *c)
{
	struct quorum *q = (struct quorum *)c;

	end_all(q);
	executor_stop(&c->exec);
	release(q);
}

static const struct coord_ops coord_ops = {
	.capabilities = &quorum_capabilities,
	.submit = quorum_submit,
	.hint = hint,
	.turn = turn,
	.end_waits = end_waits,
	.flushed = flushed,
	.hang_up = hang_up,
	.resume = quorum_resume_cold,
	.free = coord_is_freed,
};

/* For requests that this node answers alone. */
static const struct executor_ops executor_ops = {
	.keep = pending_keep,
	.start = coord_resubmit,
	.replied = pending_finish,
};

static const struct replica_ops replica_ops = {
	.tick = tick,
	.step = step,
	.deadline = deadline,
	.receive = receive,
	.hear = hear,
	.link_lost = link_lost,
	.set_store = set_store,
	.hello = hello,
	.accept = accept,
	.peers = peers,
	.status = status,
	.resign = resign,
	.resigns = resigns,
};

/* What is damaged does not heal, as of the last mind_damage(). */
static bool is_crippled(void *arg)
{
	const struct quorum *q = arg;
	bool all = quorum_reached(q) == quorum_count(q->group.voters);

	return all && q->ticked_ms > q->health.whole_ms + DAMAGED_MS;
}

static uint64_t holdings(void *arg, uint64_t *id)
{
	const struct quorum *q = arg;

	*id = store_id(q->store);
	return q->disk.on_disk;
}

static struct store *data(void *arg)
{
	return ((const struct quorum *)arg)->store;
}

int quorum_new(struct quorum **out, struct store *store,
	       const struct primary_options *options,
	       const struct replica_events *events, uint64_t now_ms)
{
	struct quorum *q = calloc(1, sizeof(*q));
	char *dir = NULL;
	int r = 0;

	if (q == NULL ||
	    asprintf(&dir, "%s/" QUORUM_MEMBERS_DIR, options->dir) < 0) {
		free(q);
		return err_set(KV_ENOMEM, "out of memory");
	}
	q->replica = (struct replica){
		.coord = {.ops = &coord_ops, .unordered = true},
		.ops = &replica_ops};
	executor_init(&q->replica.coord.exec, &executor_ops);
	q->options = *options;
	q->options.dir = dir;
	q->options.node = strdup(options->node);
	q->options.masterless = true;
	q->options.may_change = quorum_sweep_may_change;
	q->options.is_crippled = is_crippled;
	q->options.holdings = holdings;
	q->options.health = quorum_health;
	q->options.data = data;
	q->options.empty = quorum_empty;
	q->options.arg = q;
	if (q->options.fs == NULL)
		q->options.fs = fs_posix();
	if (q->options.patience_ms == 0)
		q->options.patience_ms = PATIENCE_MS;
	q->limits = (struct quorum_limits){
		QUORUM_PAGE_BYTES, .parcel_bytes = QUORUM_PARCEL_BYTES,
		QUORUM_DELETE_KEYS, QUORUM_EXPIRY_KEYS, QUORUM_RANGE_KEYS};
	q->events = *events;
	q->store = store;
	q->disk.written = q->disk.half = q->disk.on_disk =
		store_register_version(store);
	q->now = q->group.started_ms = now_ms;
	q->group.self = MEMBERS_MAX;
	/* No late answer to an earlier run is taken for one to this. */
	q->requests.last_id = options->seed;
	q->requests.driver.ops = &quorum_driver_ops;
	for (unsigned state = 0; state < OP_STATES; state++)
		TAILQ_INIT(&q->requests.ops[state]);
	TAILQ_INIT(&q->requests.reads);
	TAILQ_INIT(&q->requests.rounds);
	TAILQ_INIT(&q->links.held);
	quorum_inbox_init(&q->inbox);
	TAILQ_INIT(&q->requests.tails);
	TAILQ_INIT(&q->lock_replies.list);
	r = q->options.node != NULL ? quorum_group_open(q)
				    : err_set(KV_ENOMEM, "out of memory");
	if (r == 0) {
		quorum_adopt_members(q);
		r = quorum_open_tags(q);
		coverage_raise_floor(&q->stored.coverage, q->tags.highest);
	}
	if (r != 0) {
		release(q);
		return r;
	}
	*out = q;
	return 0;
}

struct replica *quorum_replica(struct quorum *q)
{
	return &q->replica;
}

bool quorum_is_lost(const struct quorum *q)
{
	return primary_is_lost(q->group.primary);
}

struct primary *quorum_members(struct quorum *q)
{
	return q->group.primary;
}

void quorum_status(const struct quorum *q, struct quorum_status *status)
{
	uint64_t keys = store_register_live(q->store);
	uint64_t missed = quorum_count_missed(q);

	for (unsigned i = 0; i < q->group.members.n; i++)
		missed += q->links.peers[i].missed;
	*status = (struct quorum_status){
		.members = quorum_count(q->group.voters),
		.majority = quorum_majority(&q->group),
		.reached = primary_is_founding(q->group.primary)
				   ? quorum_is_voter(&q->group)
				   : quorum_reached(q),
		.keys = keys,
		.deleted = store_register_deleted(q->store),
		.to_repair = missed < keys ? missed : keys,
		.sweeps = q->sweep.passes,
		.highest = q->tags.highest,
		.purged = q->marks.purged,
	};
}
