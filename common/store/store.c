/*
 * store.c - what every layer needs of a store: clock, accounts, state.
 */
#include "base/clock.h"
#include "store/store_internal.h"

bool store_is_snapshot(const struct store *s)
{
	return !s->duties.writes && fs_is_beside(s->fs);
}

uint64_t store_now(const struct store *s)
{
	if (s->snapshot_ms != 0)
		return s->snapshot_ms;
	return s->options.now_ms != NULL ? s->options.now_ms(s->options.now_arg)
					 : clock_wall_ms();
}

uint64_t store_txn_now(const struct store *s)
{
	uint64_t *ms = s->commit.txn_ms;

	if (ms == NULL)
		return store_now(s);
	if (*ms == 0)
		*ms = store_now(s); /* as txn_now() has it */
	return *ms;
}

uint64_t store_expiry_clock(const struct store *s)
{
	uint64_t now = store_txn_now(s);

	if (s->commit.frozen_ms != 0)
		return s->commit.frozen_ms;
	return now > s->keys.expiry_floor ? now : s->keys.expiry_floor;
}

void store_freeze_expiry(struct store *s, bool frozen)
{
	s->commit.frozen_ms = frozen ? store_expiry_clock(s) : 0;
}

void store_account(struct store *s, location l, bool live)
{
	struct segment *seg = store_segment(s, l);

	seg->live += live ? location_size(l) : -location_size(l);
	if (location_is_deleted(l))
		s->keys.deleted += live ? 1 : -1ull;
	if (s->segs.live.tracked)
		segments_mark_live(&s->segs, l, live);
}

void liveness_forget(struct store *s)
{
	struct liveness *v = &s->segs.live;

	SEGMENTS_FOREACH (seg, &s->segs) {
		live_bits_release(seg->live_bits);
		seg->live_bits = NULL;
	}
	v->tracked = v->learning = v->sweeping = v->snapshot.valid = false;
	v->learns_system = v->is_narrow = false;
	buf_release(&v->narrowed);
	v->to_ms = 0;
	v->changes++;
	buf_release(&v->cursor);
	buf_release(&v->snapshot.extents);
}

uint64_t store_appended(const struct store *s)
{
	return s->commit.appended;
}

uint64_t store_durable(const struct store *s)
{
	return s->commit.durable;
}

bool store_is_flushing(const struct store *s)
{
	return s->commit.flush != NULL;
}

int store_failed(const struct store *s, const char **why)
{
	*why = s->health.why;
	return s->health.failed;
}

void store_watch(struct store *s, store_watch_fn *fn, void *arg)
{
	s->keys.watcher = fn;
	s->keys.watcher_arg = arg;
}
