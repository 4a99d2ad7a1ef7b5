/*
 * quorum_ask.c - rounds: what the operations of one turn want to know is asked
 * in one message.
 *
 * Each answer tells the node's highest tag, which is all that a write needs,
 * and for each key that is read whether the asker's tag is the newest there. No
 * answer leaves before what it tells is on the disk that tells it.
 *
 * Just as many nodes are asked as are needed. If they are silent, or cannot
 * decide, the others are asked as well.
 *
 * A read is done if a majority has the newest item on disk. If not, it has a
 * majority store that first: else the next reader might find an older one.
 *
 * A deadline has passed when it has by the clocks of a majority. Then that is
 * stored as well, as the same tag with QUORUM_ENDED: once anybody was told that
 * a key is gone, it stays gone.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/algo/coroutine.h"
#include "base/bytes.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* Round trips that differ by less count as equal. */
#define NEAR_MS 5u

/* ---- questions ---- */

/* Verifies the next few values of a large read. False: none was left. */
static bool verify_ahead(struct quorum *q, struct quorum_op *op)
{
	uint64_t bytes = 0;

	if (!quorum_values_are_large(q, op->item_bytes) ||
	    op->verified >= op->nreadings || q->store == NULL)
		return false;
	while (op->verified < op->nreadings &&
	       !quorum_values_are_large(q, bytes)) {
		struct reading *rd = &op->readings[op->verified++];
		struct register_item item;

		if (quorum_look(q, reading_key(op, rd), &item) != 0)
			continue;
		bytes += item.value.len;
		if (item.deleted || item.seq > store_durable(q->store))
			continue;
		rd->verified_tag = item.tag;
		rd->verified_expires_ms = item.expires_ms;
	}
	q->replica.coord.exec.due = true;
	return true;
}

/* As quorum_look(), but the item may lack its value. */
static int look_here(struct quorum *q, const struct quorum_op *op,
		     const struct reading *rd, struct register_item *item)
{
	struct slice key = reading_key(op, rd);

	if (rd->verified_tag == 0 ||
	    rd->verified_tag != store_register_peek(q->store, key))
		return quorum_look(q, key, item);
	*item = (struct register_item){.key = key,
				       .tag = rd->verified_tag,
				       .expires_ms = rd->verified_expires_ms};
	return 0;
}

static void put_question(struct quorum *q, struct quorum_op *op,
			 struct buf *out)
{
	for (size_t i = 0; i < op->nreadings; i++) {
		struct reading *rd = &op->readings[i];
		struct slice key = reading_key(op, rd);
		struct register_item item;

		rd->asked = look_here(q, op, rd, &item) == 0 ? item.tag : 0;
		rd->tag = 0;
		rd->answered = rd->agreed = rd->damaged = 0;
		quorum_put_u64(out, rd->asked);
		quorum_put_text(out, key);
	}
}

/* It is likely to answer about as soon as any member that was not asked. */
static bool is_prompt(const struct quorum *q, const struct round *r,
		      unsigned member)
{
	const struct link_meter *meter = quorum_meter(q, member);
	unsigned rtt_ms = link_rtt_ms(meter);
	unsigned others = q->group.voters & ~r->asked & ~(1u << q->group.self);

	for (unsigned i = 0; i < q->group.members.n && rtt_ms > NEAR_MS; i++)
		if (others >> i & 1 && q->links.peers[i].up &&
		    quorum_rtt_ms(q, 1u << i) + NEAR_MS < rtt_ms)
			return false;
	return q->links.peers[member].up &&
	       q->links.peers[member].silent_ms == 0 &&
	       !link_is_congested(meter, q->now);
}

/* Asks so many of those that were not asked yet; those behind this node in the
 * list first, so that all have as much to do. */
static void ask_more(struct quorum *q, struct round *r, unsigned wanted)
{
	unsigned n = q->group.members.n;

	if (buf_failed(&r->question))
		return;
	for (unsigned pass = 0; pass < 2; pass++) {
		/* If too few are prompt, any of the rest may answer first. */
		if (pass != 0 && wanted != 0)
			wanted = MEMBERS_MAX;
		for (unsigned i = 1; i < n && wanted != 0; i++) {
			unsigned member = (q->group.self + i) % n;

			if ((r->asked | ~q->group.voters) >> member & 1 ||
			    (pass == 0 && !is_prompt(q, r, member)))
				continue;
			buf_append_slice(quorum_to(q, member, 0),
					 buf_slice(&r->question));
			r->asked |= 1u << member;
			wanted--;
		}
	}
}

static void free_round(struct quorum_requests *requests, struct round *r)
{
	assert(TAILQ_EMPTY(&r->ops));
	TAILQ_REMOVE(&requests->rounds, r, next);
	buf_release(&r->question);
	free(r);
}

/* ---- answers to others ---- */

static int answer_one(struct quorum *q, struct slice *questions,
		      struct packed *packed, struct buf *out, uint64_t *seq,
		      size_t *verified)
{
	struct register_item item;
	struct slice key;
	uint64_t asked;
	size_t at;
	int r;

	if (!quorum_take_u64(questions, &asked) ||
	    !quorum_take_text(questions, &key))
		return KV_EDATA;
	if (quorum_look(q, key, &item) != 0) {
		quorum_put_u8(out, QUORUM_DAMAGED);
		return 0;
	}
	*verified += item.value.len;
	if (item.seq > *seq)
		*seq = item.seq;
	if (item.tag == asked) {
		quorum_put_u8(out, QUORUM_SAME);
		return 0;
	}
	quorum_put_u8(out, item.tag < asked ? QUORUM_OLDER : QUORUM_NEWER);
	quorum_put_u64(out, item.tag);
	if (item.tag < asked)
		return 0;
	quorum_put_u32(out, 0);
	at = out->len;
	r = quorum_pack(q, key, packed, out, seq);
	if (r == 0)
		put_le32(out->data + at - 4, (uint32_t)(out->len - at));
	return r;
}

bool quorum_asked(struct quorum *q, unsigned from, uint64_t id,
		  struct slice questions)
{
	struct packed packed = {0};
	struct buf out = {0};
	uint64_t seq = 0;
	size_t begun = quorum_begin_message(&out, QUORUM_ANSWER, id);
	size_t verified = 0;
	int r = 0;

	while (questions.len != 0 && r == 0) {
		size_t before = out.len + verified;

		r = !quorum_is_busy(q) && quorum_values_are_large(q, verified)
			    ? KV_ETOOBIG
			    : answer_one(q, &questions, &packed, &out, &seq,
					 &verified);
		if (r == 0)
			r = coroutine_spend(1 + (out.len + verified - before) /
							COROUTINE_UNIT_BYTES);
	}
	quorum_end_message(&out, begun);
	if (r == 0) /* else it asks another node */
		quorum_post(quorum_to(q, from, seq), &out);
	packed_release(&packed);
	buf_release(&out);
	return r != KV_ETOOBIG;
}

/* ---- answers from others ---- */

/* What a member has of the key. */
static void note(struct reading *rd, unsigned member, uint64_t tag,
		 bool on_disk)
{
	rd->answered |= 1u << member;
	if (tag > rd->tag) {
		rd->tag = tag;
		rd->agreed = 0;
	}
	if (tag == rd->tag && on_disk)
		rd->agreed |= 1u << member;
}

/* For want of room on this disk. */
static int keep(struct quorum_op *op, struct reading *rd, uint64_t tag,
		struct slice pack)
{
	if (tag <= rd->kept_tag)
		return 0;
	rd->kept_tag = tag;
	rd->kept_at = op->kept.len;
	rd->kept_len = pack.len;
	buf_append_slice(&op->kept, pack);
	return buf_failed(&op->kept) ? KV_ENOMEM : 0;
}

static struct slice kept_pack(const struct quorum_op *op,
			      const struct reading *rd)
{
	return slice_of(op->kept.data + rd->kept_at, rd->kept_len);
}

/* It is read from this node's store in the end, if that takes it. What follows
 * a pack that it did not take may lack a batch that was in that one. */
static int take_newer(struct quorum *q, struct quorum_op *op,
		      struct reading *rd, uint64_t tag, struct slice pack,
		      bool *full)
{
	uint64_t seq = 0;
	int r = *full ? QUORUM_IS_FULL : quorum_take(q, pack, 0, &seq);

	*full = r == QUORUM_IS_FULL;
	return *full ? keep(op, rd, tag, pack) : r;
}

static bool take_answer(struct quorum *q, unsigned from, struct quorum_op *op,
			struct reading *rd, struct slice *answers, bool *full)
{
	uint64_t tag = rd->asked;
	struct slice pack;
	unsigned what;

	if (!quorum_take_u8(answers, &what) || what > QUORUM_DAMAGED)
		return false;
	if (what == QUORUM_DAMAGED) {
		rd->damaged |= 1u << from;
		q->links.peers[from].damaged_ms = q->now;
		return true;
	}
	if (what != QUORUM_SAME && !quorum_take_u64(answers, &tag))
		return false;
	if (what == QUORUM_NEWER &&
	    (!quorum_take_text(answers, &pack) ||
	     take_newer(q, op, rd, tag, pack, full) != 0))
		return false;
	note(rd, from, tag, true);
	return true;
}

enum verdict { KNOWN, IN_DOUBT, UNDECIDED };

/* The newest item has a deadline: by the clocks of how many has it passed? */
static unsigned count_past(const struct quorum_group *g, const struct round *r,
			   uint64_t expires_ms)
{
	unsigned past = 0;

	for (unsigned i = 0; i < g->members.n; i++)
		past |= (unsigned)((r->from >> i & 1) != 0 &&
				   r->clocks[i] >= expires_ms)
			<< i;
	return past;
}

/* The key has come to its end: that is stored here, and then by a majority. */
static bool end_key(struct quorum *q, const struct register_item *item)
{
	struct buf pack = {0};
	uint64_t seq = 0;
	int r;

	quorum_put_change(&pack, &(struct change){
					 .key = item->key,
					 .tag = item->tag | QUORUM_ENDED,
					 .kind = CHANGE_DELETE,
				 });
	r = buf_failed(&pack) ? KV_ENOMEM
			      : quorum_take(q, buf_slice(&pack), 0, &seq);
	buf_release(&pack);
	if (r == 0)
		q->expiry.in_vain = 0;
	return r == 0;
}

/* The newest item of the key that this node knows of. */
static void look(struct quorum *q, const struct quorum_op *op,
		 struct reading *rd, struct register_item *item)
{
	struct slice pack = kept_pack(op, rd);
	struct change c;

	if (look_here(q, op, rd, item) == 0) {
		note(rd, q->group.self, item->tag,
		     item->seq <= store_durable(q->store));
	} else {
		rd->damaged |= 1u << q->group.self;
		item->tag = 0;
	}
	if (rd->kept_tag > item->tag && quorum_take_change(&pack, &c))
		*item = (struct register_item){
			.key = c.key,
			.tag = c.tag,
			.expires_ms = c.expires_ms,
			.deleted = c.kind != CHANGE_SET,
		};
}

static enum verdict judge(struct quorum *q, const struct round *r,
			  const struct quorum_op *op, struct reading *rd)
{
	struct register_item item;
	unsigned past;

	look(q, op, rd, &item);
	rd->is_live = !item.deleted;
	rd->is_bare = quorum_is_majority(&q->group, rd->agreed);
	assert((rd->agreed & ~rd->answered) == 0);
	rd->is_lost = !quorum_is_majority(&q->group, ~rd->damaged);
	/* Clients give the nodes a moment to heal each other. */
	if (rd->is_lost)
		return r->all && q->now >= op->began_ms +
						       q->options.patience_ms /
							       4
			       ? KNOWN
			       : UNDECIDED;
	if (!quorum_is_majority(&q->group, rd->answered) || item.tag != rd->tag)
		return UNDECIDED;
	if (!item.deleted && item.expires_ms != 0) {
		past = count_past(&q->group, r, item.expires_ms);
		if (quorum_is_majority(&q->group, past))
			return end_key(q, &item) ? IN_DOUBT : UNDECIDED;
		/* Those that were not asked may decide. */
		if (past != 0 && !r->all)
			return UNDECIDED;
	}
	if (quorum_is_majority(&q->group, rd->agreed))
		return KNOWN;
	return rd->kept_tag != 0 && rd->kept_tag == item.tag ? UNDECIDED
							     : IN_DOUBT;
}

/* The values that are in doubt, or the others, into op.pack. */
static int put_some_values(struct quorum *q, struct quorum_op *op,
			   bool in_doubt)
{
	struct packed packed = {0};
	uint64_t seq = 0;
	int r = 0;

	for (size_t i = 0; i < op->nreadings && r == 0; i++) {
		struct reading *rd = &op->readings[i];
		struct slice key = reading_key(op, rd);

		if (rd->in_doubt != in_doubt || rd->is_lost)
			continue;
		rd->value_at = op->pack.len;
		op->items += in_doubt;
		if (rd->kept_tag == rd->tag && rd->kept_tag != 0)
			buf_append_slice(&op->pack, kept_pack(op, rd));
		else if (rd->is_bare)
			r = quorum_pack_bare(q, key, &op->pack, &seq);
		else
			r = quorum_pack(q, key, &packed, &op->pack, &seq);
	}
	packed_release(&packed);
	return r;
}

int quorum_put_values(struct quorum *q, struct quorum_op *op)
{
	int r;

	buf_clear(&op->pack);
	op->items = 0;
	r = put_some_values(q, op, true);
	op->store_len = op->pack.len;
	if (r == 0)
		r = put_some_values(q, op, false);
	op->is_read = true;
	return r == 0 && buf_failed(&op->pack)
		       ? err_set(KV_ENOMEM, "out of memory for values")
		       : r;
}

/* For a majority to store. */
static void write_back(struct quorum *q, struct quorum_op *op)
{
	int r = quorum_put_values(q, op);

	/* What only this node has, and not on its disk yet, may come too late
	 * for the others. But that a key has ended is true at any time. */
	op->flags = 0;
	op->sent_ms = q->now;
	op->is_outdated = r == KV_ETOOBIG;
	if (r != 0)
		op->store_len = 0;
	if (r == 0)
		quorum_begin_store(op, q);
	else if (op->is_outdated)
		quorum_move(q, op, OP_IS_LARGE);
	else if (r == KV_EUNAVAILABLE)
		quorum_move(q, op, OP_BACKS_OFF);
	else
		quorum_fail(q, op, r, "%s", err_text());
}

void quorum_begin_read(struct quorum *q, struct quorum_op *op, uint64_t stream)
{
	op->stream = stream;
	if (stream != 0)
		TAILQ_INSERT_TAIL(&q->requests.reads, op, next_read);
}

static bool are_ordered(const struct quorum_op *a, const struct quorum_op *b)
{
	return a->stream == b->stream &&
	       (a->nreadings != 1 || b->nreadings != 1 ||
		slice_eq(reading_key(a, a->readings),
			 reading_key(b, b->readings)));
}

/* Later reads find its values in the store, unless that had no room. */
void quorum_end_read(struct quorum *q, struct quorum_op *op)
{
	struct quorum_op *later = op;

	if (op->stream == 0)
		return;
	while (op->kept.len != 0 && (later = TAILQ_NEXT(later, next_read)))
		later->asks_again |= are_ordered(op, later);
	TAILQ_REMOVE(&q->requests.reads, op, next_read);
}

static bool would_overtake(const struct quorum *q, const struct quorum_op *op)
{
	const struct quorum_op *first = TAILQ_FIRST(&q->requests.reads);

	if (op->stream == 0)
		return false;
	while (first != op && !are_ordered(first, op))
		first = TAILQ_NEXT(first, next_read);
	return first != op || op->asks_again;
}

static void decide(struct quorum *q, const struct round *r,
		   struct quorum_op *op)
{
	enum verdict worst = KNOWN, v;

	if (would_overtake(q, op)) {
		op->asks_again = false;
		op->began_ms = q->now;
		quorum_move(q, op, OP_IS_NEW);
		return;
	}
	for (size_t i = 0; i < op->nreadings; i++) {
		v = judge(q, r, op, &op->readings[i]);
		op->readings[i].in_doubt = v == IN_DOUBT;
		if (v > worst)
			worst = v;
	}
	op->seen = r->seen;
	if (worst != UNDECIDED || !op->ask_all)
		quorum_excuse(q, op, &r->transit);
	if (worst == UNDECIDED && op->task.fn == NULL && r->all) {
		quorum_op_free(q, op);
	} else if (worst == UNDECIDED) {
		op->ask_all = true;
		quorum_move(q, op, OP_IS_NEW);
	} else if (worst == IN_DOUBT) {
		write_back(q, op);
	} else if (op->writes) {
		quorum_move(q, op, OP_IS_READY);
	} else if (op->kept.len != 0 && quorum_put_values(q, op) != 0) {
		quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
	} else {
		quorum_resume(q, op);
	}
}

static void end_round(struct quorum *q, struct round *r)
{
	struct quorum_op *op;

	TAILQ_REMOVE(&q->requests.rounds, r, next);
	r->clocks[q->group.self] = q->events.wall_ms(q->events.arg);
	r->from |= 1u << q->group.self;
	assert(quorum_is_majority(&q->group, r->from));
	if (q->tags.highest > r->seen)
		r->seen = q->tags.highest;
	while ((op = TAILQ_FIRST(&r->ops)) != NULL) {
		assert(op->state == OP_ASKS);
		TAILQ_REMOVE(&r->ops, op, next);
		op->state = OP_STATES; /* in no list */
		decide(q, r, op);
	}
	buf_release(&r->question);
	free(r);
}

/* Without congestion, those who were asked would have answered. */
static bool is_late(const struct quorum *q, const struct round *r)
{
	uint64_t due_ms = r->sent_ms + QUORUM_ASK_MS;

	return q->now >= due_ms &&
	       q->now >= due_ms + quorum_rtt_ms(q, r->asked & ~r->from);
}

static bool is_enough(const struct quorum *q, const struct round *r)
{
	unsigned from = r->from | 1u << q->group.self;

	if (r->all && !is_late(q, r))
		return (from & q->group.voters) == q->group.voters;
	return quorum_is_majority(&q->group, from);
}

/* A large batch takes longer than its round, and would never arrive if late
 * answers were ignored. */
static void take_late(struct quorum *q, struct slice answers)
{
	struct slice pack;
	uint64_t tag, seq = 0;
	unsigned what;

	while (quorum_take_u8(&answers, &what))
		if ((what == QUORUM_OLDER || what == QUORUM_NEWER) &&
		    (!quorum_take_u64(&answers, &tag) ||
		     (what == QUORUM_NEWER &&
		      (!quorum_take_text(&answers, &pack) ||
		       quorum_take(q, pack, 0, &seq) != 0))))
			return;
}

void quorum_answered(struct quorum *q, unsigned from, uint64_t id,
		     const struct quorum_head *head, struct slice answers)
{
	struct quorum_op *op;
	struct round *r;
	bool full = false;

	TAILQ_FOREACH (r, &q->requests.rounds, next)
		if (r->id == id)
			break;
	if (r == NULL && quorum_is_busy(q))
		take_late(q, answers);
	if (r == NULL || r->from >> from & 1)
		return;
	TAILQ_FOREACH (op, &r->ops, next)
		for (size_t i = 0; i < op->nreadings; i++)
			if (!take_answer(q, from, op, &op->readings[i],
					 &answers, &full) ||
			    coroutine_spend(1) != 0)
				return; /* asked anew in time */
	q->links.peers[from].silent_ms = 0;
	r->from |= 1u << from;
	r->clocks[from] = head->wall_ms;
	if (head->highest > r->seen)
		r->seen = head->highest;
	if (is_enough(q, r) && !quorum_is_busy(q)) /* else the next tick */
		end_round(q, r);
}

/* ---- rounds ---- */

static void set_cold_aside(struct quorum *q)
{
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[OP_IS_NEW]); op != NULL;
	     op = after) {
		after = TAILQ_NEXT(op, next);
		if (quorum_op_is_cold(q, op) || verify_ahead(q, op))
			quorum_move(q, op, OP_FETCHES);
	}
}

void quorum_begin_round(struct quorum *q)
{
	struct quorum_op *op;
	struct round *r;
	size_t begun;

	if (!quorum_counts(q))
		return;
	set_cold_aside(q);
	if (TAILQ_EMPTY(&q->requests.ops[OP_IS_NEW]))
		return;
	r = calloc(1, sizeof(*r));
	if (r == NULL)
		return; /* in the next turn */
	r->id = quorum_new_id(&q->requests);
	r->sent_ms = r->transit.since_ms = q->now;
	TAILQ_INIT(&r->ops);
	begun = quorum_begin_message(&r->question, QUORUM_ASK, r->id);
	while ((op = TAILQ_FIRST(&q->requests.ops[OP_IS_NEW])) != NULL) {
		TAILQ_REMOVE(&q->requests.ops[OP_IS_NEW], op, next);
		TAILQ_INSERT_TAIL(&r->ops, op, next);
		op->state = OP_ASKS;
		r->all = r->all || op->ask_all;
		r->wait_ms += quorum_verifies_ms(op->item_bytes);
		put_question(q, op, &r->question);
	}
	quorum_end_message(&r->question, begun);
	r->wait_ms += QUORUM_ASK_MS + quorum_takes_ms(r->question.len);
	TAILQ_INSERT_TAIL(&q->requests.rounds, r, next);
	if (is_enough(q, r))
		end_round(q, r); /* there are no others */
	else
		ask_more(q, r,
			 r->all ? MEMBERS_MAX : quorum_majority(&q->group) - 1);
}

/* Its questions are asked again in the next round. */
static void restart(struct quorum *q, struct round *r)
{
	struct quorum_op *op;

	while ((op = TAILQ_FIRST(&r->ops)) != NULL) {
		TAILQ_REMOVE(&r->ops, op, next);
		op->state = OP_STATES;
		quorum_move(q, op, OP_IS_NEW);
	}
	free_round(&q->requests, r);
}

void quorum_restart_rounds(struct quorum *q)
{
	struct round *r;

	while ((r = TAILQ_FIRST(&q->requests.rounds)) != NULL)
		restart(q, r);
}

static void note_silent(struct quorum *q, const struct round *r)
{
	for (unsigned i = 0; i < q->group.members.n; i++)
		if ((r->asked & ~r->from) >> i & 1 &&
		    q->links.peers[i].silent_ms == 0)
			q->links.peers[i].silent_ms = q->now;
}

void quorum_widen_rounds(struct quorum *q)
{
	struct round *r;

	TAILQ_FOREACH (r, &q->requests.rounds, next)
		ask_more(q, r, MEMBERS_MAX);
}

static bool has_timed_out(const struct quorum *q, const struct round *r)
{
	const struct quorum_op *op;

	TAILQ_FOREACH (op, &r->ops, next)
		if (quorum_has_timed_out(q, op, &r->transit))
			return true;
	return false;
}

/* It asks for a large batch that has arrived since. */
static bool is_obsolete(const struct quorum *q, const struct round *r)
{
	const struct quorum_op *op;

	if (quorum_grace_ms(q) == 0)
		return false;
	TAILQ_FOREACH (op, &r->ops, next)
		for (size_t i = 0; i < op->nreadings; i++)
			if (store_register_peek(
				    q->store,
				    reading_key(op, &op->readings[i])) >
			    op->readings[i].asked)
				return true;
	return false;
}

/* A question is repeated under its number, so that late answers count. */
static void insist(struct quorum *q, struct round *r)
{
	bool is_overdue = quorum_is_overdue(
		q, &r->transit, q->group.voters & ~r->from, r->wait_ms);

	note_silent(q, r);
	if (has_timed_out(q, r) || (is_overdue && is_obsolete(q, r))) {
		restart(q, r); /* and expire() fails those that timed out */
		return;
	}
	if (is_overdue) {
		r->asked = r->from;
		r->wait_ms += QUORUM_ASK_MS;
	}
	ask_more(q, r, MEMBERS_MAX);
}

void quorum_tick_rounds(struct quorum *q)
{
	struct round *r, *after;
	struct quorum_op *op;

	while ((op = TAILQ_FIRST(&q->requests.ops[OP_BACKS_OFF])) != NULL &&
	       q->now >= op->sent_ms + QUORUM_ASK_MS)
		quorum_move(q, op, OP_IS_NEW);
	for (r = TAILQ_FIRST(&q->requests.rounds); r != NULL; r = after) {
		after = TAILQ_NEXT(r, next);
		if (is_enough(q, r))
			end_round(q, r);
		else if (quorum_is_hopeless(q))
			restart(q, r);
		else if (is_late(q, r))
			insist(q, r);
	}
}
