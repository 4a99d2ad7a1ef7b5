/*
 * primary_snapshot_out.c - a snapshot goes out, piece by piece.
 *
 * The reader asks for the pieces in order. The last few are kept, so that
 * they can be asked for again when a link was lost.
 *
 * The log after the snapshot is retained until the reader has caught up, or it
 * would need another snapshot as soon as it had this one. Retention ends early
 * if for IDLE_MS the reader is silent or does not gain on the writers.
 *
 * What is damaged is not sent. The piece then waits until it has healed, and
 * goes out by itself.
 */
#include "coord/primary/primary_impl.h"

#include <sys/param.h>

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
	for (unsigned i = 0; i < SNAPSHOT_WINDOW; i++)
		buf_release(&r->last[i]);
}

void primary_readers_end(struct primary *p)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		end(p, &p->snapshots.readers[i]);
}

static const struct raft_peer_status *find_peer(const struct raft_status *s,
						uint64_t id)
{
	for (unsigned i = 0; i < s->npeers; i++)
		if (s->peers[i].id == id)
			return &s->peers[i];
	return NULL;
}

/* The first entry that the reader still needs; 0: it needs nothing more. */
static uint64_t track(struct primary *p, struct snapshot_reader *r)
{
	const struct raft_peer_status *peer;
	struct raft_status status;
	uint64_t lag;

	raft_status(p->core.raft, &status);
	peer = find_peer(&status, r->id);
	if (peer == NULL || peer->current)
		return 0;
	lag = status.last - peer->match;
	if (peer->match < r->index) {
		if (p->core.leads && peer->active && !peer->full)
			r->used_ms = p->now;
	} else if (lag < r->least_lag) {
		r->least_lag = lag;
		r->used_ms = p->now;
	}
	return p->now < r->used_ms + IDLE_MS ? MAX(r->index, peer->match) + 1
					     : 0;
}

void primary_readers_tick(struct primary *p)
{
	uint64_t first = 0;

	if (p->store == NULL || p->phase == PRIMARY_DEAD)
		return;
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++) {
		struct snapshot_reader *r = &p->snapshots.readers[i];
		uint64_t needs = r->snapshot != 0 ? track(p, r) : 0;

		if (needs == 0)
			end(p, r);
		else if (first == 0 || needs < first)
			first = needs;
	}
	store_log_retain(p->store, first);
}

static struct snapshot_reader *find(struct primary *p, uint64_t snapshot)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		if (p->snapshots.readers[i].snapshot == snapshot)
			return &p->snapshots.readers[i];
	return NULL;
}

/* An offer may reach a node after it has installed an earlier snapshot. */
static bool log_suffices(const struct primary *p, uint64_t id)
{
	const struct raft_peer_status *peer;
	struct raft_status status;

	raft_status(p->core.raft, &status);
	peer = find_peer(&status, id);
	return p->core.leads && peer != NULL && !peer->needs_snapshot;
}

/* What the reader had before is of no use to it any more. */
static struct snapshot_reader *begin(struct primary *p, uint64_t id)
{
	struct snapshot_reader *r;

	if (log_suffices(p, id))
		return NULL;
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
	r->made = r->wanted = 0;
	r->least_lag = UINT64_MAX;
	r->done = r->lacking = false;
	return r;
}

/* False: it is lacking, or the reader has ended. */
static bool make_piece(struct primary *p, struct snapshot_reader *reader)
{
	struct buf *piece = &reader->last[reader->made % SNAPSHOT_WINDOW];
	size_t max = p->options.piece_bytes != 0 ? p->options.piece_bytes
						 : PIECE_MAX;
	int e;

	buf_clear(piece);
	e = store_snapshot_next(p->store, reader->snap, max, piece,
				&reader->done);
	/* Damage that has no name cannot heal before its segment has a new
	 * index, and that may be waiting for the snapshot to end. */
	reader->lacking =
		e == KV_EDAMAGED &&
		(primary_lacks_values(p) || store_log_damaged(p->store) != 0);
	if (e == 0 && reader->done) {
		store_snapshot_end(p->store, reader->snap);
		reader->snap = NULL;
	}
	if (e != 0 && !reader->lacking)
		end(p, reader);
	return e == 0;
}

static void send_piece(struct primary *p, const struct snapshot_reader *r,
		       uint64_t piece)
{
	const struct frame frame = {
		.kind = FRAME_CHUNK,
		.chunk = {r->snapshot, piece,
			  r->done && piece + 1 == r->made ? CHUNK_DONE : 0,
			  r->index, r->term},
		.body = buf_slice(&r->last[piece % SNAPSHOT_WINDOW]),
	};

	(void)primary_send(p, r->id, &frame);
}

static void send_wanted(struct primary *p, struct snapshot_reader *r)
{
	while (r->snapshot != 0 && !r->done && r->made < r->wanted &&
	       make_piece(p, r))
		send_piece(p, r, r->made++);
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
	if (r == NULL || piece + SNAPSHOT_WINDOW < r->wanted ||
	    piece >= r->made + SNAPSHOT_WINDOW) {
		refuse(p, f);
		return;
	}
	r->used_ms = p->now;
	r->wanted = MAX(r->wanted, piece + 1);
	if (piece < r->made)
		send_piece(p, r, piece);
	send_wanted(p, r);
	if (r->snapshot == 0)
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
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		send_wanted(p, &p->snapshots.readers[i]);
}

bool snapshots_out_lack(const struct snapshots_out *s, uint64_t id)
{
	for (unsigned i = 0; i < SNAPSHOT_READERS; i++)
		if (s->readers[i].snapshot != 0 && s->readers[i].id == id)
			return s->readers[i].lacking;
	return false;
}
