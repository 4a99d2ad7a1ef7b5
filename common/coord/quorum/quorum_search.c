/*
 * quorum_search.c - a search runs on one node, once that node has proved that
 * it holds every write that was acknowledged before the search arrived.
 *
 * Such a write was confirmed by a majority, and so by a member of any majority.
 * The node therefore asks the others what they have confirmed
 * (quorum_coverage.h), and runs the search when its own coverage includes that
 * of a majority. A link that merely seems to be up proves nothing.
 *
 * Anti-entropy closes the gaps. After a pass, its members have each other's
 * writes up to its fence, so only higher tags need to be compared.
 */
#include "coord/quorum/quorum_impl.h"

#include "exec/exec.h"
#include "exec/fetch.h"

#include <sys/param.h>

/* Work of all paused searches in one iteration, and the least that a run counts
 * as. */
#define RESUME_WORK (2 * PROGRESS_TURN)
#define RUN_WORK 16u

/* A write is given this share of the node's patience to arrive. */
#define ARRIVAL_SHARE 3u

/* ---- what this node has stored ---- */

/* A write that joins the coverage when `seq` is durable. */
struct unsynced {
	struct tag_run run;
	uint64_t seq;
};

static struct unsynced *list_unsynced(const struct quorum *q, size_t *n)
{
	*n = q->stored.unsynced.len / sizeof(struct unsynced);
	return (struct unsynced *)(void *)q->stored.unsynced.data;
}

void quorum_note_stored(struct quorum *q, struct slice pack, uint64_t previous,
			uint64_t seq)
{
	struct coverage *coverage = &q->stored.coverage;
	struct unsynced write;
	struct change c;

	if (!quorum_take_change(&pack, &c) || c.tag <= previous)
		return;
	write = (struct unsynced){{previous != 0 ? previous : c.tag - 1, c.tag},
				  seq};
	/* It may have come by read repair after a pass compared its key. Only
	 * a pass with a higher fence is sure to spread it. */
	if (c.tag <= q->marks.closed && !coverage_has(coverage, write.run)) {
		quorum_note_tag(&q->tags, q->marks.closed + 1);
		coverage_raise_floor(coverage, q->marks.closed + 1);
	}
	if (seq <= store_durable(q->store)) {
		coverage_add(coverage, write.run);
		return;
	}
	buf_append(&q->stored.unsynced, &write, sizeof(write));
	if (buf_failed(&q->stored.unsynced)) {
		coverage_raise_floor(coverage, q->tags.highest);
		buf_release(&q->stored.unsynced);
	}
}

void quorum_settle_stored(struct quorum *q)
{
	size_t n, kept = 0;
	struct unsynced *list = list_unsynced(q, &n);

	for (size_t i = 0; i < n; i++) {
		if (list[i].seq <= store_durable(q->store))
			coverage_add(&q->stored.coverage, list[i].run);
		else if (list[i].seq <= store_appended(q->store))
			list[kept++] = list[i]; /* else it was rolled back */
	}
	q->stored.unsynced.len = kept * sizeof(*list);
}

/* ---- messages ---- */

static void send_empty(struct buf *out, enum quorum_message kind, uint64_t id)
{
	quorum_end_message(out, quorum_begin_message(out, kind, id));
}

void quorum_check_asked(struct quorum *q, unsigned from, uint64_t id)
{
	struct buf *out = quorum_to(q, from, 0);
	size_t begun = quorum_begin_message(out, QUORUM_CHECKED, id);

	coverage_write(&q->stored.coverage, out);
	quorum_end_message(out, begun);
}

void quorum_checked(struct quorum *q, unsigned from, uint64_t id,
		    struct slice payload)
{
	struct quorum_op *op;

	TAILQ_FOREACH (op, &q->requests.ops[OP_CHECKS], next)
		if (op->id == id)
			break;
	if (op == NULL || op->checked >> from & 1)
		return;
	op->checked |= 1u << from;
	quorum_put_u8(&op->kept, from);
	quorum_put_text(&op->kept, payload);
}

static void note_swept(struct quorum *q, unsigned members, uint64_t fence)
{
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (members >> i & 1 && fence > q->links.peers[i].swept)
			q->links.peers[i].swept = fence;
}

void quorum_announce_pass(struct quorum *q, unsigned members, uint64_t fence)
{
	note_swept(q, members, fence);
	for (unsigned i = 0; i < q->group.members.n; i++) {
		struct buf *out = &q->links.peers[i].out;
		size_t begun;

		if (i == q->group.self || !(members >> i & 1))
			continue;
		begun = quorum_begin_message(out, QUORUM_SWEPT, 0);
		quorum_put_u32(out, members);
		quorum_put_u64(out, fence);
		quorum_end_message(out, begun);
	}
}

void quorum_swept(struct quorum *q, struct slice payload)
{
	uint32_t members;
	uint64_t fence;

	if (quorum_take_u32(&payload, &members) &&
	    quorum_take_u64(&payload, &fence))
		note_swept(q, members, fence);
}

/* ---- running ---- */

static void refuse_behind(struct quorum *q, struct quorum_op *op)
{
	quorum_fail(q, op, KV_EUNAVAILABLE,
		    "this node is catching up with the others: try again, use "
		    "another node, or allow a stale read");
}

/* Returns the work done. */
static uint64_t run_search(struct quorum *q, struct quorum_op *op)
{
	struct request *req = op->task.req;
	struct reply reply;
	uint64_t work;

	if (task_cancel_if_abandoned(&op->task)) {
		quorum_op_free(q, op);
		return 0;
	}
	if (!quorum_counts(q)) {
		refuse_behind(q, op);
		return 0;
	}
	op->progress.spent = 0;
	store_execute(q->store, task_request(&op->task), &reply);
	work = op->progress.spent;
	if (reply.stage == REPLY_PAUSED) {
		quorum_move(q, op, OP_SEARCHES);
		q->replica.coord.exec.due = true;
		if (op->progress.done != 0)
			task_progress(&op->task, op->progress.done, q->now);
		return work;
	}
	if (reply.code == KV_EDAMAGED && !op->met_damage &&
	    (req->op != OP_COMMAND || req->call->again)) {
		progress_release(&op->progress);
		op->met_damage = true;
		op->began_ms = q->health.heal_ms = q->now;
		quorum_move(q, op, OP_CHECKS);
		return work;
	}
	reply.stale = req->stale_ok;
	reply.lag_ms = UINT64_MAX;
	task_reply(&op->task, &reply);
	quorum_op_free(q, op);
	return work;
}

void quorum_run_search(struct quorum *q, struct quorum_op *op)
{
	(void)run_search(q, op);
}

void quorum_resume_searches(struct quorum *q)
{
	struct op_list *paused = &q->requests.ops[OP_SEARCHES];
	const struct quorum_op *last = TAILQ_LAST(paused, op_list);
	struct quorum_op *op = TAILQ_FIRST(paused), *after;

	/* One that pauses again goes to the end of the list. */
	for (uint64_t work = 0; op != NULL; op = after) {
		after = op != last ? TAILQ_NEXT(op, next) : NULL;
		if (!progress_is_ready(&op->progress))
			continue;
		if (work >= RESUME_WORK) {
			q->replica.coord.exec.due = true;
			return;
		}
		work += RUN_WORK + run_search(q, op);
	}
}

void quorum_hang_up(struct coord *c, uint64_t stream)
{
	struct quorum *q = (struct quorum *)c;
	struct quorum_op *op, *after;

	executor_hang_up(&c->exec, stream);
	for (op = TAILQ_FIRST(&q->requests.ops[OP_SEARCHES]); op != NULL;
	     op = after) {
		after = TAILQ_NEXT(op, next);
		if (stream_is_within(op->task.req->source.stream, stream))
			quorum_fail(q, op, KV_ETIMEOUT,
				    "the client has disconnected");
	}
}

/* ---- the proof ---- */

static bool includes_majority(const struct quorum *q,
			      const struct coverage *coverage,
			      const struct quorum_op *op)
{
	struct slice answers = buf_slice(&op->kept), other;
	unsigned included = 1u << q->group.self, from;

	while (quorum_take_u8(&answers, &from) &&
	       quorum_take_text(&answers, &other)) {
		uint64_t base = MAX(q->marks.equal, q->links.peers[from].swept);

		if (coverage_includes(coverage, base, other))
			included |= 1u << from;
	}
	return quorum_is_majority(&q->group, included);
}

/* A majority has answered, and this node lacks more than a sync. */
static bool is_behind(const struct quorum *q, const struct quorum_op *op)
{
	struct coverage received;
	size_t n;
	const struct unsynced *list = list_unsynced(q, &n);

	if (q->now < op->began_ms + q->options.patience_ms / ARRIVAL_SHARE ||
	    !quorum_is_majority(&q->group, op->checked | 1u << q->group.self))
		return false;
	received = q->stored.coverage;
	for (size_t i = 0; i < n; i++)
		coverage_add(&received, list[i].run);
	return !includes_majority(q, &received, op);
}

static void ask_others(struct quorum *q, struct quorum_op *op)
{
	op->sent_ms = q->now;
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (i != q->group.self &&
		    (q->group.voters & ~op->checked) >> i & 1)
			send_empty(quorum_to(q, i, 0), QUORUM_CHECK, op->id);
}

/* Nobody else may know of the gap if the coordinator of the write is down. */
static void ask_for_pass(struct quorum *q)
{
	quorum_sweep_want(&q->sweep);
	send_empty(&q->links.broadcast, QUORUM_BEHIND, 0);
}

static void check(struct quorum *q, struct quorum_op *op)
{
	if (op->met_damage) {
		if (store_damaged(q->store) == 0 ||
		    q->now >= op->began_ms + q->options.patience_ms / 2)
			quorum_run_search(q, op);
	} else if (buf_failed(&op->kept)) {
		quorum_fail(q, op, KV_ENOMEM, "out of memory");
	} else if (includes_majority(q, &q->stored.coverage, op)) {
		quorum_run_search(q, op);
	} else if (quorum_is_hopeless(q)) {
		quorum_fail_reach(q, op);
	} else if (is_behind(q, op)) {
		ask_for_pass(q);
		refuse_behind(q, op);
	} else if (op->sent_ms == 0 ||
		   q->now >= op->sent_ms + QUORUM_STORE_MS) {
		ask_others(q, op);
	}
}

void quorum_check_searches(struct quorum *q)
{
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[OP_CHECKS]); op != NULL;
	     op = after) {
		after = TAILQ_NEXT(op, next);
		if (quorum_counts(q))
			check(q, op);
		else if (q->group.voters != 0 && !quorum_is_voter(&q->group))
			refuse_behind(q, op);
	}
}

static void begin_check(struct quorum *q, struct quorum_op *op)
{
	op->id = quorum_new_id(&q->requests);
	op->sent_ms = 0;
	op->checked = 0;
	buf_clear(&op->kept);
}

void quorum_restart_searches(struct quorum *q)
{
	struct quorum_op *op;

	/* Earlier majorities need not overlap those of the new members. But a
	 * pass has brought their writes to a majority before the change. */
	coverage_raise_floor(&q->stored.coverage, q->marks.closed);
	TAILQ_FOREACH (op, &q->requests.ops[OP_CHECKS], next)
		begin_check(q, op);
}

void quorum_submit_search(struct quorum *q, struct quorum_op *op,
			  const struct request *req)
{
	if (task_keep(&op->task, req) != 0) {
		quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
		return;
	}
	op->progress.fetcher = &q->replica.coord.exec.fetcher;
	if (req->progress != NULL)
		op->task.req->progress = &op->progress;
	begin_check(q, op);
	quorum_move(q, op, OP_CHECKS);
}
