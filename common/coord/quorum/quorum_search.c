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

#include "exec/fetch.h"

#include <assert.h>
#include <sys/param.h>

/* A write is given this share of the node's patience to arrive, and more while
 * it may be in transit. */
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

/* ---- the proof ---- */

/* The executor runs it. Until then, and while it awaits healing, it is the
 * task.arg of an operation in OP_CHECKS. */
struct pending_search {
	struct pending pending;
	bool met_damage; /* it has failed once */
};

#define BEHIND                                                      \
	"this node is catching up with the others: try again, use " \
	"another node, or allow a stale read"

static void admit(struct quorum *q, struct quorum_op *op)
{
	struct pending *w = op->task.arg;

	assert(w->state == PENDING_RUNS);
	quorum_op_free(q, op);
	pending_make_due(w);
}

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
	    !op->transit.is_repeated ||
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
	const struct pending_search *search = op->task.arg;
	/* Any member may be sending the write that this node lacks. */
	bool is_overdue = quorum_is_overdue(q, &op->transit, q->group.voters,
					    QUORUM_STORE_MS / 2);

	if (search->met_damage) {
		if (store_damaged(q->store) == 0 ||
		    q->now >= op->began_ms + q->options.patience_ms / 2)
			admit(q, op);
	} else if (buf_failed(&op->kept)) {
		quorum_fail(q, op, KV_ENOMEM, "out of memory");
	} else if (includes_majority(q, &q->stored.coverage, op)) {
		admit(q, op);
	} else if (quorum_is_hopeless(q)) {
		quorum_fail_reach(q, op);
	} else if (is_behind(q, op)) {
		ask_for_pass(q);
		quorum_fail(q, op, KV_EUNAVAILABLE, BEHIND);
	} else if (op->sent_ms == 0 || is_overdue) {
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
			quorum_fail(q, op, KV_EUNAVAILABLE, BEHIND);
		else
			op->transit.is_delayed = false;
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

void quorum_submit_search(struct quorum *q, const struct request *req,
			  coord_reply_fn *fn, void *arg)
{
	struct executor *e = &q->replica.coord.exec;
	struct pending *w = pending_of_call(fn, arg);
	struct pending_search *admitted = (struct pending_search *)w;
	struct quorum_op *op;
	struct reply reply;

	if (admitted == NULL) {
		w = pending_new(e, sizeof(*admitted), req, PENDING_RUNS, fn,
				arg);
		if (w == NULL)
			return;
	} else if (!quorum_counts(q)) {
		request_refuse(req, fn, arg, KV_EUNAVAILABLE, BEHIND);
		return;
	} else {
		if (!executor_run(e, q->store, req, &reply, fn, arg))
			return;
		if (reply.code != KV_EDAMAGED || admitted->met_damage) {
			fn(arg, req, &reply);
			return;
		}
		progress_release(&w->progress);
		admitted->met_damage = true;
		q->health.heal_ms = q->now;
	}
	op = quorum_op_new(q);
	if (op == NULL) {
		request_refuse(req, pending_on_reply, w, KV_ENOMEM,
			       "out of memory");
		return;
	}
	op->task = (struct task){.fn = pending_on_reply, .arg = w};
	begin_check(q, op);
	quorum_move(q, op, OP_CHECKS);
}
