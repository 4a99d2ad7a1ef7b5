/*
 * liveness.c - the liveness bitmaps of a store that has its keys in memory.
 *
 * Nothing is kept until an index wants them. Then the accounts start to change
 * bits as items come to life and die, and a walk through the key directory sets
 * those of the older items.
 *
 * An item that has expired has no bit, though its key may not be removed yet.
 * When the clock has moved, in either direction, a sweep through the expiry
 * index corrects the bits between the two times.
 *
 * Both run in steps as background work, and in place for a search that cannot
 * wait.
 */
#include "store/live/liveness.h"
#include "store/secondary.h"

#include <sys/param.h>

/* Times options.step: the keys of a step; the expiry entries that a search
 * sweeps itself; the uncommitted changes that a view examines. */
#define LEARN_KEYS 8u
#define SWEEP_IN_PLACE 2u
#define RETURNING_MAX 8u

/* A step of the sweep checks this often whether it is reading the disk. */
#define COLD_READS 16u

static int no_memory(struct store *s)
{
	liveness_forget(s);
	return err_set(KV_ENOMEM, "cannot search: out of memory");
}

static void learn_step(struct store *s)
{
	struct liveness *v = &s->segs.live;
	uint64_t left = (uint64_t)LEARN_KEYS * s->options.step;
	struct index_cursor cur;

	while (v->learning) {
		index_seek(v->learns_system ? s->keys.system : s->keys.index,
			   buf_slice(&v->cursor), &cur);
		for (; cur.valid && left != 0; left--, index_next(&cur))
			segments_mark_live(&s->segs,
					   index_cursor_location(&cur), true);
		if (cur.valid) {
			index_cursor_key(&cur, &v->cursor);
			return;
		}
		buf_clear(&v->cursor);
		v->learning = !v->learns_system;
		v->learns_system = true;
	}
}

/* ---- expiry ---- */

static uint64_t entry_ms(const struct buf *entry)
{
	uint64_t be;

	memcpy(&be, entry->data, sizeof(be));
	return be64toh(be);
}

/* Adds the times between to_ms and `to` to what has to be swept. */
static void sweep_aim(struct liveness *v, uint64_t to)
{
	uint64_t from = MIN(v->to_ms, to) + 1, be = htobe64(from);

	if (to == v->to_ms)
		return;
	if (!v->sweeping || from <= entry_ms(&v->cursor)) {
		buf_clear(&v->cursor);
		buf_append(&v->cursor, &be, sizeof(be));
	}
	v->sweep_ms = MAX(v->sweeping ? v->sweep_ms : 0, MAX(v->to_ms, to));
	v->to_ms = to;
	v->sweeping = !buf_failed(&v->cursor);
}

/* Corrects the bit of an entry's item. False: end the step. */
static bool sweep_entry(struct store *s, const struct expiry_entry *e,
			unsigned *reads)
{
	bool live = e->ms > s->segs.live.to_ms, cold;
	uint64_t at = location_offset(e->at);
	struct stored_item item;

	if (e->seg == NULL || segment_is_live(e->seg, at) == live)
		return true;
	cold = ++*reads % COLD_READS == 0 && at < e->seg->durable &&
	       !segment_is_resident(e->seg, at, 1);
	if (expiry_check(s, e, &item) == 0 && !key_is_system(item.key))
		segments_mark_live(&s->segs, e->at, live);
	return !cold;
}

static void sweep_step(struct store *s)
{
	struct liveness *v = &s->segs.live;
	unsigned left = s->options.step, reads = 0;
	struct index_cursor cur;

	index_seek(s->keys.expiries, buf_slice(&v->cursor), &cur);
	for (; cur.valid; index_next(&cur)) {
		struct expiry_entry e;

		if (!expiry_read(s, &cur, &v->cursor, &e) || e.ms > v->sweep_ms)
			break;
		if (left == 0)
			return;
		left = sweep_entry(s, &e, &reads) ? left - 1 : 0;
	}
	v->sweeping = false;
}

/* The entries that a sweep to that time has left to examine, or a few more. */
static uint64_t sweep_backlog(const struct store *s, uint64_t to)
{
	const struct liveness *v = &s->segs.live;
	uint64_t first = htobe64(MIN(v->to_ms, to) + 1);
	uint64_t end = htobe64(
		MAX(v->sweeping ? v->sweep_ms : 0, MAX(v->to_ms, to)) + 1);
	struct slice from = slice_of(&first, sizeof(first));

	if (v->sweeping &&
	    (to == v->to_ms || slice_cmp(buf_slice(&v->cursor), from) < 0))
		from = buf_slice(&v->cursor);
	return index_count_range(s->keys.expiries, from,
				 slice_of(&end, sizeof(end)));
}

/* ---- steps ---- */

bool liveness_lags(const struct store *s)
{
	const struct liveness *v = &s->segs.live;

	if (!v->tracked)
		return index_count(s->keys.index) +
			       index_count(s->keys.system) >
		       s->options.step;
	return v->learning ||
	       sweep_backlog(s, store_expired_to(s)) >
		       (uint64_t)SWEEP_IN_PLACE * s->options.step;
}

static int step_to(struct store *s, uint64_t to)
{
	struct liveness *v = &s->segs.live;

	if (!v->tracked) {
		liveness_forget(s);
		v->tracked = v->learning = true;
	}
	if (v->learning)
		learn_step(s);
	if (!v->learning)
		sweep_aim(v, to);
	if (v->sweeping)
		sweep_step(s);
	return v->tracked && !buf_failed(&v->cursor) ? 0 : no_memory(s);
}

int liveness_step(struct store *s)
{
	return step_to(s, store_expired_to(s));
}

bool store_prepare_live(struct store *s)
{
	s->segs.live.wanted = true;
	if (liveness_lags(s))
		return false;
	/* Few keys are learned now, before there are many. A search reports
	 * the lack of memory. */
	if (!s->segs.live.tracked)
		(void)liveness_step(s);
	return true;
}

/* For a search that could not wait for reclaim_step() to do this. */
static void hide_deleted_ranges(struct store *s)
{
	struct deleted_range *range;

	TAILQ_FOREACH (range, &s->history.ranges, next) {
		struct index_cursor cur = {0};

		if (range->state == RANGE_ACCOUNTS && !range->hidden &&
		    range->keys != NULL)
			index_seek(range->keys, buf_slice(&range->done), &cur);
		for (; cur.valid; index_next(&cur))
			segments_mark_live(&s->segs,
					   index_cursor_location(&cur), false);
		range->hidden = true;
	}
}

int store_know_live(struct store *s)
{
	const struct liveness *v = &s->segs.live;
	uint64_t to = store_expired_to(s);
	int r;

	if (store_is_partial(s)) /* demand_request() has restored them */
		return 0;
	if (v->tracked)
		hide_deleted_ranges(s);
	do
		r = step_to(s, to);
	while (r == 0 && (v->learning || v->sweeping));
	return r;
}

/* ---- rollback ---- */

static void mark_returning(struct store *s, const struct undo *undo, size_t n,
			   bool live)
{
	for (size_t i = 0; i < n; i++)
		if (undo[i].before != UNDO_ABSENT)
			segments_mark_live(&s->segs, undo[i].before, live);
}

bool liveness_keep_returning(struct store *s, bool keep)
{
	uint64_t n = commit_is_local(s) ? 0 : s->log->nundo;
	const struct group *g;

	TAILQ_FOREACH (g, &s->commit.groups, next)
		n += g->nundo;
	if (n > (uint64_t)RETURNING_MAX * s->options.step ||
	    history_is_unsettled(&s->history))
		return false;
	TAILQ_FOREACH (g, &s->commit.groups, next)
		mark_returning(s, g->undo, g->nundo, keep);
	if (!commit_is_local(s))
		mark_returning(s, s->log->undo + s->log->undo_head,
			       s->log->nundo, keep);
	return true;
}
