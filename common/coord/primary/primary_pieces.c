/*
 * primary_pieces.c - see primary_pieces.h.
 */
#include "coord/primary/primary_impl.h"

#include <string.h>

#define PIECE_BYTES ((size_t)256 << 10)
#define WINDOW_PIECES 8u
#define WHOLE_PIECES 16u

/* Whole entries sent in one iteration, to all peers together. */
#define ITERATION_BYTES ((size_t)4 << 20)

#define PROBE_MS 200u
#define SIGN_OF_LIFE_MS 50u
#define STAGE_IDLE_MS 30000u

static size_t piece_bytes(const struct primary *p)
{
	return p->options.piece_bytes != 0 ? p->options.piece_bytes
					   : PIECE_BYTES;
}

size_t primary_whole_max(const struct primary *p)
{
	return WHOLE_PIECES * piece_bytes(p);
}

/* ---- out ---- */

static struct transfer *find(struct pieces *x, uint64_t to)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if (x->transfers[i].to == to)
			return &x->transfers[i];
	return NULL;
}

static bool is_complete(const struct transfer *t)
{
	return t->acked != 0 && t->acked == t->cursor.size;
}

static bool send_piece(struct primary *p, const struct transfer *t,
		       uint64_t offset, struct slice bytes)
{
	const struct frame frame = {
		.kind = FRAME_PIECE,
		.piece = {p->state.id, p->core.term, t->number, offset},
		.body = bytes,
	};

	return primary_send(p, t->to, &frame);
}

/* After a failure, the next heartbeat begins a new transfer. */
static void fill_window(struct primary *p, struct transfer *t)
{
	struct store_log_cursor *c = &t->cursor;
	struct buf piece = {0};

	while (t->to != 0 && (c->offset == 0 || c->offset < c->size) &&
	       c->offset - t->acked < WINDOW_PIECES * piece_bytes(p)) {
		uint64_t offset = c->offset;

		buf_clear(&piece);
		if (store_log_piece(p->store, c, piece_bytes(p), &piece) != 0 ||
		    !send_piece(p, t, offset, buf_slice(&piece)))
			t->to = 0;
	}
	t->probe_ms = p->now + PROBE_MS;
	buf_release(&piece);
}

static void begin(struct primary *p, uint64_t id, uint64_t index)
{
	struct pieces *x = &p->pieces;
	struct transfer *t = find(x, id);

	for (unsigned i = 0; i < MEMBERS_MAX && t == NULL; i++)
		if (x->transfers[i].to == 0 ||
		    members_find(primary_peers(p), x->transfers[i].to) == NULL)
			t = &x->transfers[i];
	if (t == NULL)
		return;
	*t = (struct transfer){
		.to = id, .number = ++x->begun, .cursor.index = index};
	fill_window(p, t);
}

bool primary_may_send(void *arg, uint64_t id, uint64_t index)
{
	struct primary *p = arg;
	struct transfer *t;

	if (store_log_size(p->store, index) <= primary_whole_max(p))
		return !primary_has_to_send(p);
	t = find(&p->pieces, id);
	if (t == NULL || t->cursor.index != index) {
		begin(p, id, index);
		return false;
	}
	/* An empty piece reveals a gap, and adds nothing to a slow link. */
	if (!is_complete(t) && t->probe_ms <= p->now) {
		t->probe_ms = p->now + PROBE_MS;
		(void)send_piece(p, t, t->cursor.offset, slice_of(NULL, 0));
	}
	return is_complete(t);
}

bool primary_take_transfer(struct primary *p, uint64_t id, uint64_t index)
{
	struct transfer *t = find(&p->pieces, id);

	if (t == NULL || t->cursor.index != index || !is_complete(t))
		return false;
	t->to = 0;
	return true;
}

void primary_take_piece_ack(struct primary *p, const struct frame *f)
{
	uint64_t node = f->piece_ack.node, offset = f->piece_ack.offset;
	struct transfer *t = node != 0 ? find(&p->pieces, node) : NULL;

	if (!p->core.leads || !primary_takes_part(p))
		return;
	raft_hear(p->core.raft, p->now, node);
	if (t == NULL || t->number != f->piece_ack.transfer)
		return;
	if (offset == 0 || offset > t->cursor.offset) {
		t->to = 0;
		return;
	}
	if (offset <= t->acked)
		return;
	t->acked = offset;
	p->steps.moved_ms = p->now;
	fill_window(p, t);
	if (is_complete(t)) {
		raft_release(p->core.raft);
		primary_pump(p);
	}
}

bool primary_has_to_send(const struct primary *p)
{
	return p->pieces.sent >= ITERATION_BYTES;
}

void primary_send_more(struct primary *p)
{
	if (primary_has_to_send(p))
		raft_release(p->core.raft);
	p->pieces.sent = 0;
}

void pieces_forget(struct pieces *x)
{
	memset(x->transfers, 0, sizeof(x->transfers));
}

/* ---- in ---- */

static void acknowledge(struct primary *p, uint64_t to, uint64_t transfer,
			uint64_t offset)
{
	const struct frame frame = {
		.kind = FRAME_PIECE_ACK,
		.piece_ack = {p->state.id, transfer, offset},
	};

	(void)primary_send(p, to, &frame);
}

void primary_take_piece(struct primary *p, const struct frame *f)
{
	struct pieces *x = &p->pieces;
	bool follows;

	/* A message that is held up may refer to the staged entry. */
	if (!primary_takes_part(p) || p->core.held ||
	    f->piece.term < p->core.term)
		return;
	if (f->piece.offset == 0) {
		store_log_stage_release(&x->stage);
		x->from = f->piece.node;
		x->number = f->piece.transfer;
	}
	follows = x->from == f->piece.node && x->number == f->piece.transfer;
	if (follows && (f->piece.offset != x->stage.offset ||
			store_log_stage_add(&x->stage, f->body) != 0))
		store_log_stage_release(&x->stage);
	if (follows)
		x->staged_ms = p->now;
	if (follows && f->body.len != 0)
		p->steps.moved_ms = p->now;
	acknowledge(p, f->piece.node, f->piece.transfer,
		    follows ? x->stage.offset : 0);
}

void primary_send_sign_of_life(struct primary *p)
{
	if (p->core.leader != 0)
		acknowledge(p, p->core.leader, 0, 0);
}

/* A leader that hears nothing for an election timeout sends its entries again,
 * which on a slow link would queue them faster than they arrive. */
void primary_pieces_hear(struct primary *p, uint64_t id)
{
	if (id != p->core.leader || p->now < p->pieces.sign_ms ||
	    !primary_takes_part(p) || primary_is_stalled(p) ||
	    p->store_failed || p->state.loss != 0)
		return;
	p->pieces.sign_ms = p->now + SIGN_OF_LIFE_MS;
	primary_send_sign_of_life(p);
}

void primary_expire_stage(struct primary *p)
{
	struct pieces *x = &p->pieces;

	if (x->stage.offset != 0 && x->staged_ms + STAGE_IDLE_MS <= p->now &&
	    primary_takes_part(p) && !p->core.held)
		store_log_stage_release(&x->stage);
}
