/*
 * primary_snapshot_in.c - a snapshot comes in, and the store is replaced.
 *
 * The pieces go into a store beside ours (store_import_*), while this node goes
 * on taking part; they are written, synced and indexed on another thread. When
 * it is complete, the owner of the store is asked to close it, let the new one
 * take its place, and open that. An empty store takes the place in the same way
 * when the node starts again under a new id.
 *
 * If the snapshot does not fit beside the old store, see primary_cramped.h.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "store/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define AGAIN_MS 500u
#define REPEATS_MAX 4u
#define PAUSE_MS 3000u
#define MISFITS_MAX 3u
#define PIECE_MS 8u /* at 1 Gbit/s */

/* A piece on its way to the disk. */
struct import_job {
	struct primary *primary; /* not for the other thread */
	bool wanted;		 /* the fetch has not ended since */
	struct fs *fs;
	struct memory_budget *memory; /* or NULL */
	const char *dir;
	struct store_import *import; /* NULL: it is the first piece */
	struct buf items;
	bool last;
	uint64_t index, term;
	int result;
	char why[ERR_TEXT_MAX];
};

/* Asks for enough pieces to fill the link. */
static bool ask(struct primary *p)
{
	struct snapshot_in *f = &p->fetch;
	unsigned more = link_rtt_ms(primary_meter(p, f->source)) / PIECE_MS;
	uint32_t last =
		f->piece + MIN(MIN(more, f->piece), SNAPSHOT_WINDOW - 1);
	bool sent = true;

	f->asked_ms = p->now;
	for (; f->unasked <= last; f->unasked++) {
		const struct frame frame = {
			.kind = FRAME_FETCH,
			.fetch = {p->state.id, f->snapshot, f->unasked},
		};

		if (f->unasked >= f->piece &&
		    !f->window[f->unasked % SNAPSHOT_WINDOW].has_arrived)
			sent = primary_send(p, f->source, &frame);
	}
	return sent;
}

void snapshot_in_end(struct snapshot_in *s)
{
	for (unsigned i = 0; i < SNAPSHOT_WINDOW; i++)
		buf_release(&s->window[i].items);
	if (s->import != NULL)
		store_import_free(s->import);
	if (s->job != NULL)
		s->job->wanted = false;
	*s = (struct snapshot_in){.pause_ms = s->pause_ms,
				  .repeats = s->repeats,
				  .misfits = s->misfits,
				  .job = s->job};
}

void snapshot_in_link_lost(struct snapshot_in *s, uint64_t source)
{
	if (s->source == source)
		s->asked_ms = s->repeats = 0;
}

void primary_fetch_begin(struct primary *p, uint64_t source)
{
	struct snapshot_in *f = &p->fetch;

	if (p->store_failed || p->core.leads || p->now < f->pause_ms ||
	    f->job != NULL)
		return;
	/* The source retains the log after a snapshot that is under way. */
	if (f->phase == FETCH_COMPLETE ||
	    (f->phase == FETCH_ASKS && f->source == source))
		return;
	snapshot_in_end(f);
	f->phase = FETCH_ASKS;
	f->source = source;
	(void)ask(p);
}

/* Each try writes a part of it. */
static void give_up(struct primary *p, int code)
{
	struct snapshot_in *f = &p->fetch;

	primary_say(p, "cannot receive a snapshot, will retry: %s", err_text());
	f->misfits = code == KV_EFULL ? f->misfits + 1 : 0;
	if (f->misfits >= MISFITS_MAX)
		primary_ask_erasure(p, f->source);
	snapshot_in_end(f);
	f->pause_ms = p->now + PAUSE_MS;
}

static void run_job(void *arg)
{
	struct import_job *job = arg;
	struct store_options options = {.fs = job->fs, .memory = job->memory};
	int r = 0;

	if (buf_failed(&job->items))
		r = err_set(KV_ENOMEM, "out of memory");
	if (r == 0 && job->import == NULL)
		r = store_import_begin(&job->import, job->dir, &options);
	if (r == 0)
		r = store_import_add(job->import, buf_slice(&job->items));
	if (r == 0 && job->last)
		r = store_import_finish(job->import, job->index, job->term);
	job->result = r;
	if (r == 0)
		return;
	snprintf(job->why, sizeof(job->why), "%s", err_text());
	store_import_free(job->import);
	job->import = NULL;
	store_import_discard(job->dir, job->fs);
}

static void end_job(void *arg)
{
	struct import_job *job = arg;
	struct primary *p = job->primary;
	struct snapshot_in *f = &p->fetch;

	f->job = NULL;
	if (!job->wanted) {
		store_import_free(job->import);
	} else if (job->result != 0) {
		give_up(p, err_set(job->result, "%s", job->why));
	} else {
		f->import = job->import;
		f->window[f->piece++ % SNAPSHOT_WINDOW].has_arrived = false;
		if (job->last)
			f->phase = FETCH_COMPLETE;
		else
			(void)ask(p);
	}
	buf_release(&job->items);
	free(job);
}

static void store_piece(struct primary *p)
{
	struct snapshot_in *f = &p->fetch;
	struct snapshot_piece *piece = &f->window[f->piece % SNAPSHOT_WINDOW];
	struct import_job *job;

	if (f->phase != FETCH_ASKS || f->job != NULL || !piece->has_arrived ||
	    (job = malloc(sizeof(*job))) == NULL)
		return;
	*job = (struct import_job){
		.primary = p,
		.wanted = true,
		.fs = p->fs,
		.memory = store_memory_budget(p->store),
		.dir = p->options.dir,
		.import = f->import,
		.items = piece->items,
		.last = piece->is_last,
		.index = f->index,
		.term = f->term,
	};
	/* An index can be as large as its items. */
	store_import_claim(p->store, piece->items.len + f->bytes);
	piece->items = (struct buf){0};
	f->import = NULL;
	f->job = job;
	if (p->events.start_job != NULL) {
		p->events.start_job(p->events.arg, run_job, end_job, job);
		return;
	}
	run_job(job);
	end_job(job);
}

void primary_fetch_chunk(struct primary *p, const struct frame *chunk)
{
	struct snapshot_in *f = &p->fetch;
	struct snapshot_piece *piece =
		&f->window[chunk->chunk.piece % SNAPSHOT_WINDOW];

	if (f->phase != FETCH_ASKS || piece->has_arrived ||
	    chunk->chunk.piece - f->piece >=
		    (f->snapshot != 0 ? SNAPSHOT_WINDOW : 1) ||
	    (f->snapshot != 0 && chunk->chunk.snapshot != f->snapshot))
		return;
	if (chunk->chunk.flags & CHUNK_REFUSED) {
		/* The next offer begins it anew. */
		snapshot_in_end(f);
		return;
	}
	if (f->snapshot == 0) {
		f->snapshot = chunk->chunk.snapshot;
		f->index = chunk->chunk.index;
		f->term = chunk->chunk.term;
		primary_say(p, "fetching a snapshot as of entry %llu",
			    (unsigned long long)f->index);
	}
	buf_append_slice(&piece->items, chunk->body);
	f->bytes += chunk->body.len;
	piece->has_arrived = true;
	piece->is_last = chunk->chunk.flags & CHUNK_DONE;
	store_piece(p);
}

void primary_fetch_hear(struct primary *p, uint64_t id)
{
	if (p->fetch.phase == FETCH_ASKS && p->fetch.source == id)
		p->fetch.asked_ms = p->now;
}

/* On a slow link, each repetition would add a piece to its queue, and one for
 * the first piece would replace the snapshot that is on its way. */
void primary_fetch_retry(struct primary *p)
{
	struct snapshot_in *f = &p->fetch;

	store_piece(p);
	if (f->phase != FETCH_ASKS || f->job != NULL ||
	    p->now < f->asked_ms + ((uint64_t)AGAIN_MS << f->repeats) ||
	    link_in_transit(primary_meter(p, f->source), p->now, f->asked_ms))
		return;
	f->unasked = f->piece;
	if (ask(p) && f->repeats < REPEATS_MAX)
		f->repeats++;
}

/* ---- the store is replaced ---- */

static int switch_store(void *arg)
{
	struct primary *p = arg;

	return store_import_switch(p->options.dir, p->fs);
}

/* Whether the snapshot has anything that the log has not. */
static bool is_wanted(const struct primary *p)
{
	const struct snapshot_in *f = &p->fetch;

	return !p->core.leads && !p->store_failed &&
	       raft_wants(p->core.raft, f->index, f->term);
}

static int make_empty(struct primary *p)
{
	struct store_options options = {.fs = p->fs};
	int r;

	snapshot_in_end(&p->fetch);
	store_import_claim(p->store, 0);
	r = store_import_begin(&p->fetch.import, p->options.dir, &options);
	if (r == 0)
		r = store_import_finish(p->fetch.import, 0, 0);
	return r;
}

void primary_swap(struct primary *p)
{
	if (p->phase != PRIMARY_ACTIVE || p->now < p->fetch.pause_ms ||
	    p->fetch.job != NULL || primary_is_busy(p))
		return;
	if (p->state.emptying) {
		int r;

		if (p->options.empty != NULL &&
		    !p->options.empty(p->options.arg))
			return;
		r = make_empty(p);
		if (r != 0 && primary_passes(r)) {
			give_up(p, r);
			return;
		}
		if (r != 0) {
			primary_die(p, err_text());
			return;
		}
	} else if (p->fetch.phase != FETCH_COMPLETE || p->core.held) {
		return;
	} else if (!is_wanted(p)) {
		snapshot_in_end(&p->fetch);
		return;
	}
	primary_readers_end(p);
	store_import_free(p->fetch.import);
	p->fetch.import = NULL;
	p->phase = PRIMARY_SWAPPING;
	store_watch(p->store, NULL, NULL);
	p->store = NULL;
	messages_forget(&p->messages);
	buf_clear(&p->messages.queue);
	p->events.replace_store(p->events.arg, switch_store, p);
}

static void install(struct primary *p)
{
	struct raft_members members;
	struct members_at known;
	struct slice value;

	if (store_system_get(p->store, slice_str(PRIMARY_MEMBERS_KEY),
			     &value) != 0 ||
	    members_at_decode(value, &known) != 0) {
		primary_die(p, "received a snapshot without a member list");
		return;
	}
	membership_begin(&p->members);
	membership_know(&p->members, known.index, &known.list);
	primary_to_raft(&known.list, known.index, &members);
	primary_begin_log(p);
	primary_forget_strangers(p);
	raft_installed(p->core.raft, p->now, p->fetch.index, p->fetch.term,
		       &members);
	snapshot_in_end(&p->fetch);
	primary_check_dir_id(p);
	p->state.stored = true;
	if (primary_save(p) == 0)
		primary_pump(p);
}

static void start_again(struct primary *p)
{
	snapshot_in_end(&p->fetch);
	p->state.emptying = false;
	p->store_failed = false;
	primary_begin_anew(p);
}

void primary_set_store(struct replica *r, struct store *store)
{
	struct primary *p = (struct primary *)r;

	p->store = store;
	p->fetch.repeats = 0;
	/* An emptied node stays full, so that it is not sent the whole log. */
	p->fetch.misfits = p->state.emptying && p->fetch.misfits != 0;
	p->steps.behind = false;
	buf_release(&p->heal.answer);
	p->heal = (struct heal){.questions = p->heal.questions};
	if (store == NULL) {
		primary_die(p, "cannot reopen the store");
		return;
	}
	p->phase = PRIMARY_ACTIVE;
	store_watch(store, primary_key_changed, p);
	store_log_follow(p->store);
	if (p->state.emptying)
		start_again(p);
	else
		install(p);
}
