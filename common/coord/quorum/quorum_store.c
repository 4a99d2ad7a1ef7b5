/*
 * quorum_store.c - stores a write, or a read repair, on a majority.
 *
 * It is sent to all members, and counts where it is durable. A member that has
 * a newer version acknowledges it too: the write is superseded there.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/algo/coroutine.h"
#include "base/bytes.h"

#include <assert.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/param.h>

#define SMALL_DELETION ((size_t)16 << 10)
#define PURGE_MS 15000u
/* Who has not confirmed a write by then may lack it for good. */
#define TAIL_MS 1000u
/* A pack of more bytes gets a frame of its own. */
#define LARGE_PACK ((size_t)1 << 20)

/* ---- tags ---- */

/* With the list of its keys, if it is a batch. */
static int tag_pack(struct quorum_op *op)
{
	struct slice rest = buf_slice(&op->pack);
	struct buf keys = {0};
	struct change c;
	size_t n = 0;

	while (rest.len != 0) {
		char *at = op->pack.data + (rest.data - op->pack.data);

		if (!quorum_take_change(&rest, &c))
			break;
		quorum_set_tag(at, op->tag);
		quorum_put_text(&keys, c.key);
		n++;
		(void)coroutine_spend(n % 4 == 0);
	}
	if (n > 1)
		quorum_put_batch(&op->pack, op->tag, buf_slice(&keys));
	op->items = n;
	op->store_len = op->pack.len;
	op->pack.failed = op->pack.failed || keys.failed;
	buf_release(&keys);
	return buf_failed(&op->pack)
		       ? err_set(KV_ENOMEM, "out of memory for a write")
		       : 0;
}

/* False: not before more tags are reserved. */
static bool give_tag(struct quorum *q, struct quorum_op *op)
{
	op->tag = quorum_issue(q, op->seen);
	if (op->tag == 0)
		return false;
	op->flags = QUORUM_FIRST_HAND;
	op->previous = q->requests.last_tag;
	q->requests.last_tag = op->tag;
	return true;
}

/* Whether all members are up, and have tombstones to purge. */
static bool will_purge(const struct quorum *q)
{
	return store_register_deleted(q->store) != 0 &&
	       quorum_who_is_up(q) == quorum_everyone(&q->group);
}

static void fail_for_now(struct quorum *q, struct quorum_op *op)
{
	quorum_reply(q, op,
		     &(struct reply){
			     .code = KV_EUNAVAILABLE,
			     .cause = CAUSE_MAKING_ROOM,
			     .message =
				     "the disk is full, and earlier deletions "
				     "have not freed it yet: try again",
		     });
}

/* Large deletions must not outrun compaction and purging, which need the rest
 * of the reserve. The purge may never come, so that wait is bounded. */
static bool awaits_room(struct quorum *q, const struct quorum_op *op)
{
	if (op->reply.op != OP_DELETE || op->pack.len <= SMALL_DELETION)
		return false;
	if (store_is_short(q->store) && store_awaits_room(q->store))
		return true;
	if (store_uses_reserve(q->store) && will_purge(q) &&
	    q->now < q->health.deleted_ms + PURGE_MS)
		return true;
	q->health.deleted_ms = q->now;
	return false;
}

/* A deadline that was computed from this node's own clock is valid only if the
 * majority turns out to agree with that clock. */
static enum clock_standing judge_deadlines(const struct quorum *q,
					   const struct quorum_op *op)
{
	return op->has_deadline && op->is_untimed
		       ? primary_clock_standing(q->group.primary)
		       : CLOCK_AGREES;
}

void quorum_give_tags(struct quorum *q)
{
	struct quorum_op *op;

	while (quorum_counts(q) &&
	       (op = TAILQ_FIRST(&q->requests.ops[OP_IS_READY])) != NULL) {
		op->store_len = 0;
		/* Begun so late it could not be said to have happened. */
		if (q->now > op->began_ms + q->options.patience_ms / 2 +
				     quorum_takes_ms(op->pack.len) +
				     quorum_verifies_ms(op->item_bytes) +
				     quorum_grace_ms(q))
			quorum_fail_reach(q, op);
		else if (judge_deadlines(q, op) == CLOCK_UNCHECKED)
			break;
		else if (judge_deadlines(q, op) == CLOCK_OVERRULED)
			quorum_fail(q, op, KV_EUNAVAILABLE,
				    "this node has only now learnt the "
				    "cluster's time: try again");
		else if (awaits_room(q, op))
			fail_for_now(q, op);
		else if (quorum_pack_is_large(q, buf_slice(&op->pack)))
			quorum_move(q, op, OP_IS_LARGE);
		else if (!give_tag(q, op))
			return;
		else if (tag_pack(op) != 0)
			quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
		else
			quorum_begin_store(op, q);
	}
}

/* ---- out ---- */

/* What precedes the pack in its message. */
static struct slice head_of(const struct quorum_op *op,
			    char head[QUORUM_STORE_HEAD_MAX])
{
	if (op->previous == 0) {
		quorum_store_head(head, op->id, op->flags, op->store_len);
		return slice_of(head, QUORUM_STORE_HEAD);
	}
	quorum_store_head(head, op->id, op->flags | QUORUM_CHAINED,
			  8 + op->store_len);
	put_le64(head + QUORUM_STORE_HEAD, op->previous);
	return slice_of(head, QUORUM_STORE_HEAD_MAX);
}

static void put_store(const struct quorum_op *op, struct buf *out)
{
	char head[QUORUM_STORE_HEAD_MAX];

	buf_append_slice(out, head_of(op, head));
	buf_append(out, op->pack.data, op->store_len);
}

static void finish(struct quorum *q, struct quorum_op *op)
{
	quorum_excuse(q, op, &op->transit);
	if (op->flags & QUORUM_FIRST_HAND) {
		assert(op->tag != 0);
		op->reply.version = op->tag;
		quorum_reply(q, op, &op->reply);
	} else if (op->is_outdated) {
		quorum_move(q, op, OP_IS_NEW);
	} else {
		quorum_resume(q, op);
	}
}

static const char *why_refused(const struct quorum_op *op)
{
	return op->refusal == QUORUM_IS_FULL
		       ? "the disks of too many nodes are full, damaged or "
			 "read-only: the write may or may not have been applied"
		       : "timed out, and the write may or may not have been "
			 "applied: try again";
}

/* Whether the write is known to have had no effect, once all have answered. */
static bool may_be_nowhere(const struct quorum *q, const struct quorum_op *op)
{
	return op->found_full && !op->is_resent && op->stored == 0 &&
	       (quorum_everyone(&q->group) & ~op->refused &
		~quorum_who_is_up(q)) == 0;
}

/* Clients repeat a deletion while compaction or purging may make room for it.
 */
static void fail_full(struct quorum *q, struct quorum_op *op)
{
	if (op->reply.op == OP_DELETE &&
	    (store_awaits_room(q->store) || will_purge(q)))
		fail_for_now(q, op);
	else
		quorum_fail(q, op, KV_EFULL, "%s", q->health.full_why);
}

static void fail_unknown(struct quorum *q, struct quorum_op *op)
{
	bool may_fit = op->reply.op == OP_DELETE &&
		       op->refusal == QUORUM_IS_FULL &&
		       quorum_who_is_up(q) == quorum_everyone(&q->group);

	quorum_reply(q, op,
		     &(struct reply){
			     .code = KV_EUNKNOWN,
			     .cause = may_fit ? CAUSE_MAKING_ROOM : CAUSE_NONE,
			     .message = why_refused(op),
			     .final = true,
		     });
}

static void check_end(struct quorum *q, struct quorum_op *op)
{
	unsigned rest = q->group.voters & ~op->refused;

	assert(op->state == OP_STORES);
	if (quorum_is_majority(&q->group, op->stored))
		finish(q, op);
	else if (quorum_count(rest) >= quorum_majority(&q->group))
		return;
	else if (!(op->flags & QUORUM_FIRST_HAND))
		quorum_move(q, op, OP_IS_NEW); /* it reads again */
	else if (!may_be_nowhere(q, op))
		fail_unknown(q, op);
	else if (op->refused == quorum_everyone(&q->group))
		fail_full(q, op);
}

static struct slice pack_to_store(const struct quorum_op *op)
{
	return slice_of(op->pack.data, op->store_len);
}

static void send_apart(struct quorum *q, struct quorum_op *op, unsigned members)
{
	char head[QUORUM_STORE_HEAD_MAX];

	if (op->copy.len == 0 && op->store_len > q->limits.parcel_bytes)
		buf_append_slice(&op->copy, pack_to_store(op)); /* a retry */
	if (op->copy.len == op->store_len)
		quorum_send_now(q, members, head_of(op, head),
				buf_slice(&op->copy), &op->copy);
	else
		quorum_send_now(q, members, head_of(op, head),
				pack_to_store(op), NULL);
	buf_release(&op->copy);
}

static void send_store(struct quorum *q, struct quorum_op *op)
{
	op->id = quorum_new_id(&q->requests);
	op->stored = op->refused = 0;
	op->own_seq = 0;
	quorum_be_patient(q, op->store_len);
	if (op->store_len > LARGE_PACK || op->copy.len != 0)
		send_apart(q, op, quorum_everyone(&q->group));
	else
		put_store(op, &q->links.broadcast);
}

static int take_own(struct quorum *q, void *arg)
{
	struct quorum_op *op = arg;
	int r = quorum_take(q, pack_to_store(op), op->flags, &op->own_seq);

	op->found_full = q->health.has_found_full;
	if (r == 0 && op->flags & QUORUM_FIRST_HAND)
		quorum_note_stored(q, pack_to_store(op), op->previous,
				   op->own_seq);
	return r;
}

static void await_majority(struct quorum *q, void *arg, int taken)
{
	struct quorum_op *op = arg;

	if (taken == 0 && op->own_seq <= store_durable(q->store)) {
		op->stored |= 1u << q->group.self;
	} else if (taken != 0) {
		op->own_seq = UINT64_MAX;
		op->refused |= 1u << q->group.self;
		op->refusal = (unsigned)taken;
	}
	quorum_move(q, op, OP_STORES);
	check_end(q, op);
}

void quorum_begin_store(struct quorum_op *op, struct quorum *q)
{
	if (quorum_pack_is_large(q, pack_to_store(op))) {
		quorum_move(q, op, OP_IS_LARGE);
		return;
	}
	send_store(q, op);
	await_majority(q, op, take_own(q, op));
}

/* ---- the same in two jobs, between which the pack is sent ---- */

static int prepare_large(struct quorum *q, void *arg)
{
	struct quorum_op *op = arg;
	int r = 0;

	if (op->store_len == 0)
		r = op->writes ? tag_pack(op) : quorum_put_values(q, op);
	if (r != 0) {
		op->store_len = 0;
		return r;
	}
	/* The links may need it for longer than the operation lasts. */
	buf_clear(&op->copy);
	while (op->store_len > q->limits.parcel_bytes && !op->copy.failed &&
	       op->copy.len < op->store_len) {
		size_t n = MIN(op->store_len - op->copy.len, LARGE_PACK / 4);

		buf_append(&op->copy, op->pack.data + op->copy.len, n);
		(void)coroutine_spend(n / COROUTINE_UNIT_NEW_BYTES);
	}
	return coroutine_spend(0);
}

static void send_large(struct quorum *q, void *arg, int prepared)
{
	struct quorum_op *op = arg;

	if (prepared == 0) {
		send_store(q, op);
		quorum_job_start(q, take_own, await_majority, op);
		return;
	}
	buf_release(&op->copy);
	if (prepared != KV_EUNAVAILABLE)
		quorum_fail(q, op, prepared, "%s", err_text());
	else if (!op->writes) /* a cancelled write begins again */
		quorum_move(q, op, OP_BACKS_OFF);
}

/* Of the unfinished writes of more than so many bytes. */
static uint64_t lowest_tag(const struct quorum *q, size_t bytes)
{
	static const enum op_state states[] = {OP_IS_LARGE, OP_STORES};
	const struct quorum_op *op;
	uint64_t lowest = 0;

	for (size_t i = 0; i < countof(states); i++)
		TAILQ_FOREACH (op, &q->requests.ops[states[i]], next)
			if (op->flags & QUORUM_FIRST_HAND &&
			    op->pack.len > bytes &&
			    (lowest == 0 || op->tag < lowest))
				lowest = op->tag;
	return lowest;
}

uint64_t quorum_large_write(const struct quorum *q)
{
	return lowest_tag(q, MIN(LARGE_PACK, q->limits.parcel_bytes));
}

uint64_t quorum_oldest_write(const struct quorum *q)
{
	return lowest_tag(q, 0);
}

/* A write gets its tag only now: while it waited, anti-entropy might have
 * closed an earlier one. */
bool quorum_begin_large(struct quorum *q)
{
	struct quorum_op *op = TAILQ_FIRST(&q->requests.ops[OP_IS_LARGE]);

	if (op == NULL || (op->writes && op->tag == 0 &&
			   (!quorum_counts(q) || !give_tag(q, op))))
		return false;
	quorum_job_start(q, prepare_large, send_large, op);
	return true;
}

/* ---- tails ---- */

static void drop_tail(struct quorum_requests *requests, struct tail *t)
{
	TAILQ_REMOVE(&requests->tails, t, next);
	free(t);
}

void quorum_drop_tails(struct quorum_requests *requests)
{
	struct tail *t = TAILQ_FIRST(&requests->tails), *after;

	for (; t != NULL; t = after) {
		after = TAILQ_NEXT(t, next);
		drop_tail(requests, t);
	}
}

/* The operation goes on without those who have not stored it yet. Whoever
 * refuses, or cannot be reached, will lack it for longer. */
void quorum_leave_tail(struct quorum *q, const struct quorum_op *op)
{
	unsigned missing = quorum_everyone(&q->group) & ~op->stored;
	unsigned lacks = missing & (op->refused | ~quorum_who_is_up(q));
	struct tail *t = NULL;

	if (lacks == 0 && missing != 0)
		t = malloc(sizeof(*t));
	if (t == NULL) {
		if (missing != 0)
			quorum_note_missed(q, op->items);
		return;
	}
	*t = (struct tail){
		.id = op->id,
		.since_ms = q->now,
		.items = op->items,
		.own_seq = op->own_seq,
		.missing = missing,
	};
	TAILQ_INSERT_TAIL(&q->requests.tails, t, next);
}

/* A near member confirms one of the last, and a distant one the first. */
static struct tail *find_tail(struct tail_list *tails, uint64_t id)
{
	struct tail *a = TAILQ_FIRST(tails), *z = TAILQ_LAST(tails, tail_list);

	while (a != NULL && z != NULL && a->id != id && z->id != id) {
		if (a == z || TAILQ_NEXT(a, next) == z)
			return NULL;
		a = TAILQ_NEXT(a, next);
		z = TAILQ_PREV(z, tail_list, next);
	}
	return a != NULL && a->id == id ? a : z;
}

static void shorten_tail(struct quorum_requests *requests, uint64_t id,
			 unsigned from)
{
	struct tail *t = find_tail(&requests->tails, id);

	if (t == NULL)
		return;
	t->missing &= ~(1u << from);
	if (t->missing == 0)
		drop_tail(requests, t);
}

/* Some may lack for good what they have not confirmed by now. */
static void tick_tails(struct quorum *q)
{
	struct tail *t;

	while ((t = TAILQ_FIRST(&q->requests.tails)) != NULL &&
	       q->now >= t->since_ms + TAIL_MS) {
		assert(t->missing != 0);
		quorum_note_missed(q, t->items);
		drop_tail(&q->requests, t);
	}
}

/* This node's disk has got further, or has taken writes back. */
static void note_own_tails(struct quorum *q)
{
	uint64_t durable = store_durable(q->store);
	struct tail *t, *after;

	for (t = TAILQ_FIRST(&q->requests.tails); t != NULL; t = after) {
		after = TAILQ_NEXT(t, next);
		if (t->own_seq <= durable)
			t->missing &= ~(1u << q->group.self);
		else if (t->own_seq > store_appended(q->store))
			t->own_seq = UINT64_MAX;
		if (t->missing == 0)
			drop_tail(&q->requests, t);
	}
}

/* ---- answers ---- */

void quorum_store_asked(struct quorum *q, unsigned from, uint64_t id,
			struct slice payload)
{
	uint64_t seq = 0, previous;
	struct buf *out;
	unsigned flags;
	size_t begun;
	int r;

	if (!quorum_take_store(&payload, &flags, &previous))
		return;
	quorum_be_patient(q, payload.len);
	r = quorum_take(q, payload, flags & QUORUM_FIRST_HAND, &seq);
	if (r < 0)
		return; /* it makes no sense */
	if (r == 0 && flags & QUORUM_FIRST_HAND)
		quorum_note_stored(q, payload, previous, seq);
	out = quorum_to(q, from, r == 0 ? seq : 0);
	begun = quorum_begin_message(
		out, r == 0 ? QUORUM_STORED : QUORUM_REFUSED, id);
	if (r != 0)
		quorum_put_u8(out, (unsigned)r);
	quorum_end_message(out, begun);
}

void quorum_stored(struct quorum *q, unsigned from, uint64_t id,
		   unsigned refusal)
{
	struct quorum_op *op;

	/* Answers come about in the order of the questions. */
	TAILQ_FOREACH (op, &q->requests.ops[OP_STORES], next)
		if (op->id == id)
			break;
	if (op == NULL) {
		if (refusal == 0)
			shorten_tail(&q->requests, id, from);
		return;
	}
	if (refusal == 0) {
		op->stored |= 1u << from;
	} else {
		op->refused |= 1u << from;
		op->refusal = refusal;
	}
	check_end(q, op);
}

void quorum_stored_here(struct quorum *q)
{
	uint64_t durable = store_durable(q->store);
	uint64_t last = store_appended(q->store);
	unsigned self = 1u << q->group.self;
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[OP_STORES]); op != NULL;
	     op = after) {
		after = TAILQ_NEXT(op, next);
		if ((op->stored | op->refused) & self ||
		    (op->own_seq > durable && op->own_seq <= last))
			continue;
		if (op->own_seq <= durable) {
			op->stored |= self;
		} else { /* it was taken back: the disk is full */
			op->refused |= self;
			op->refusal = QUORUM_IS_FULL;
		}
		check_end(q, op);
	}
	note_own_tails(q);
}

void quorum_restart_stores(struct quorum *q)
{
	struct op_list old;
	struct quorum_op *op;

	TAILQ_INIT(&old);
	TAILQ_CONCAT(&old, &q->requests.ops[OP_STORES], next);
	while ((op = TAILQ_FIRST(&old)) != NULL) {
		TAILQ_REMOVE(&old, op, next);
		op->state = OP_STATES;
		op->is_resent = true;
		quorum_begin_store(op, q);
	}
}

static void resend(struct quorum *q, struct quorum_op *op, unsigned members)
{
	op->is_resent = true;
	if (op->store_len > LARGE_PACK) {
		send_apart(q, op, members);
		return;
	}
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (members >> i & 1 && i != q->group.self)
			put_store(op, quorum_to(q, i, 0));
}

void quorum_tick_stores(struct quorum *q)
{
	struct quorum_op *op, *after;

	tick_tails(q);
	for (op = TAILQ_FIRST(&q->requests.ops[OP_STORES]); op != NULL;
	     op = after) {
		unsigned rest = q->group.voters & ~op->stored & ~op->refused;

		after = TAILQ_NEXT(op, next);
		/* A large range delete may outlast its client's timeout. */
		if (op->listed != 0)
			task_progress(&op->task, op->listed, q->now);
		if (!quorum_is_overdue(q, &op->transit, rest,
				       QUORUM_STORE_MS +
					       quorum_takes_ms(op->store_len)))
			continue;
		resend(q, op, rest);
		check_end(q, op); /* it may have waited for a last refusal */
	}
}
