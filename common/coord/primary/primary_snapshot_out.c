/*
 * primary_snapshot_out.c - a snapshot goes out, piece by piece.
 *
 * The reader asks for one piece after the other. The last one is kept, so that
 * it can be asked for again when a link was lost. Nobody has to say that he is
 * done: a snapshot that nobody asked about for a while ends. But with the last
 * piece the store is free to remove what it had kept for it.
 *
 * What is damaged is not sent. The piece then waits until it has healed, and
 * goes out by itself.
 */
#include "coord/primary/primary_impl.h"

/* One piece of a snapshot. */
#define PIECE_MAX ((size_t)1 << 20)
#define IDLE_MS 30000u

static void end(struct primary *p, struct snapshot_reader *r)
{
	if (r->snapshot == 0)
		return;
	store_snapshot_end(p->store, r->snap);
	r->snap = NULL;
	r->snapshot = 0;
	buf_clear(&r->last);
	buf_trim(&r->last, 0);
}

void primary_readers_end(struct primary *p)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		end(p, &p->snapshots.readers[i]);
}

void primary_readers_expire(struct primary *p)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		if (p->snapshots.readers[i].used_ms + IDLE_MS <= p->now)
			end(p, &p->snapshots.readers[i]);
}

static struct snapshot_reader *find(struct primary *p, uint64_t snapshot)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		if (p->snapshots.readers[i].snapshot == snapshot)
			return &p->snapshots.readers[i];
	return NULL;
}

/* What the reader had before is of no use to it any more. */
static struct snapshot_reader *begin(struct primary *p, uint64_t id)
{
	struct snapshot_reader *r;

	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		if (p->snapshots.readers[i].id == id)
			end(p, &p->snapshots.readers[i]);
	r = find(p, 0);
	if (r == NULL ||
	    store_snapshot_begin(p->store, &r->snap, &r->index, &r->term) != 0)
		return NULL;
	/* Such that no other node, and not this one after a restart, gives out
	 * the same name. */
	r->snapshot = primary_mix(p->options.seed + ++p->snapshots.begun) | 1;
	r->id = id;
	r->piece = 0;
	r->done = false;
	r->lacking = true;
	return r;
}

/* Makes the piece that is lacking; false: it is still, or (NULL in *r) never
 * will be there. */
static bool make_piece(struct primary *p, struct snapshot_reader **r)
{
	struct snapshot_reader *reader = *r;
	int e;

	buf_clear(&reader->last);
	e = store_snapshot_next(p->store, reader->snap, PIECE_MAX,
				&reader->last, &reader->done);
	/* Damage that has no name cannot heal before its segment has a new
	 * index, and that may be waiting for the snapshot to end. */
	reader->lacking =
		e == KV_EDAMAGED &&
		(primary_lacks_values(p) || store_log_damaged(p->store) != 0);
	if (e == 0 && reader->done) {
		store_snapshot_end(p->store, reader->snap);
		reader->snap = NULL;
	}
	if (e != 0 && !reader->lacking) {
		end(p, reader);
		*r = NULL;
	}
	return e == 0;
}

static void send_piece(struct primary *p, const struct snapshot_reader *r)
{
	const struct frame frame = {
		.kind = FRAME_CHUNK,
		.chunk = {r->snapshot, r->piece, r->done ? CHUNK_DONE : 0,
			  r->index, r->term},
		.body = buf_slice(&r->last),
	};

	(void)primary_send(p, r->id, &frame);
}

static void refuse(struct primary *p, const struct frame *f)
{
	const struct frame frame = {
		.kind = FRAME_CHUNK,
		.chunk = {f->fetch.snapshot, f->fetch.piece, CHUNK_REFUSED, 0,
			  0},
	};

	(void)primary_send(p, f->fetch.node, &frame);
}

/* If too many wait, it asks again. */
static void put_off(struct snapshots_out *s, uint64_t id)
{
	for (unsigned i = 0; i < s->nwaiting; i++)
		if (s->waiting[i] == id)
			return;
	if (s->nwaiting < SNAPSHOT_READERS)
		s->waiting[s->nwaiting++] = id;
}

void primary_serve_fetch(struct primary *p, const struct frame *f)
{
	uint64_t id = f->fetch.node, snapshot = f->fetch.snapshot;
	uint64_t piece = f->fetch.piece;
	struct snapshot_reader *r;

	if (!primary_takes_part(p))
		return;
	if (snapshot == 0 && primary_is_busy(p)) {
		put_off(&p->snapshots, id);
		return;
	}
	r = snapshot == 0 ? begin(p, id) : find(p, snapshot);
	if (r != NULL && r->piece + 1 == piece && !r->lacking && !r->done) {
		r->piece++;
		r->lacking = true;
	}
	if (r != NULL && r->piece != piece)
		r = NULL;
	if (r != NULL)
		r->used_ms = p->now;
	if (r != NULL && (!r->lacking || make_piece(p, &r)))
		send_piece(p, r);
	else if (r == NULL)
		refuse(p, f);
}

void primary_readers_begin(struct primary *p)
{
	struct snapshots_out *s = &p->snapshots;

	while (s->nwaiting != 0 && !primary_is_busy(p)) {
		const struct frame f = {
			.kind = FRAME_FETCH,
			.fetch.node = s->waiting[--s->nwaiting],
		};

		primary_serve_fetch(p, &f);
	}
}

void primary_readers_go_on(struct primary *p)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++) {
		struct snapshot_reader *r = &p->snapshots.readers[i];

		if (r->snapshot != 0 && r->lacking && make_piece(p, &r))
			send_piece(p, r);
	}
}

bool snapshots_out_lack(const struct snapshots_out *s, uint64_t id)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		if (s->readers[i].snapshot != 0 && s->readers[i].id == id)
			return s->readers[i].lacking;
	return false;
}
