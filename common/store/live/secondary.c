/*
 * secondary.c - see secondary.h. The liveness bitmaps are in liveness.c.
 */
#include "store/secondary.h"
#include "store/access/access.h"
#include "store/live/liveness.h"

struct segment *const *store_segments(const struct store *s, unsigned *n)
{
	*n = s->segs.nslots;
	return s->segs.slots;
}

uint64_t store_live_changes(const struct store *s)
{
	return s->segs.live.changes;
}

bool store_is_large(const struct store *s)
{
	return segments_used_bytes(&s->segs) >= SECONDARY_LARGE;
}

uint64_t store_written_bytes(const struct store *s)
{
	return s->stats.written_bytes;
}

bool store_has_word_index(const struct store *s)
{
	return directory_stat(s->fs, s->dir, STORE_SEARCH_FILE,
			      &(struct fs_identity){}) == 0;
}

bool store_is_narrowed(const struct store *s)
{
	return s->segs.live.is_narrow;
}

bool store_narrowed_item(const struct store *s, size_t i, unsigned *slot,
			 uint64_t *offset)
{
	const location *all = (const void *)s->segs.live.narrowed.data;

	if (i >= s->segs.live.narrowed.len / sizeof(*all))
		return false;
	*slot = location_slot(all[i]);
	*offset = location_offset(all[i]);
	return true;
}

bool store_awaits_items(const struct store *s, const struct segment *seg)
{
	return seg->has_copies ||
	       (seg->part != NULL && seg->part->last > s->commit.applied);
}

bool store_search_lags(struct store *s, bool only_filters)
{
	struct secondary *x = s->secondary;

	return x != NULL && !store_is_partial(s) && s->health.failed == 0 &&
	       s->duties.writes &&
	       s->work.task_failed_ms[TASK_SECONDARY] == 0 &&
	       (history_is_unsettled(&s->history) ||
		(!only_filters && x->ops->lags(x)) || !store_prepare_live(s) ||
		views_lag(s));
}

int store_locate(struct store *s, struct slice key, unsigned *slot,
		 uint64_t *offset)
{
	char text[KEY_TEXT_MAX];
	struct stored_item item;
	uint64_t seq;
	location l;
	int r = store_look_up(s, key, &l, &item, &seq);

	if (r == 0 && !segment_is_live(store_segment(s, l), location_offset(l)))
		r = KV_ENOTFOUND; /* it has expired */
	if (r == KV_ENOTFOUND)
		return err_set(r, "key '%s' not found", key_text(key, text));
	if (r != 0)
		return r;
	*slot = location_slot(l);
	*offset = location_offset(l);
	return 0;
}

uint64_t store_id(const struct store *s)
{
	return s->ident.id;
}

struct secondary_home store_secondary_home(const struct store *s)
{
	return (struct secondary_home){
		.fs = s->fs,
		.dir = s->dir,
		.store_id = s->ident.id,
		.reserve = 2 * s->options.segment_max,
		.need = &s->space.need,
		.is_snapshot = store_is_snapshot(s),
		.files = (const void *)s->search_files.data,
		.nfiles = s->search_files.len / sizeof(struct search_file),
		.writable =
			s->duties.saves_index && !codec_is_old(s->ident.format),
	};
}

void store_forget_search(struct store *s)
{
	if (s->search != NULL)
		s->secondary->ops->search_free(s->search);
	s->search = NULL;
}

int store_search(struct store *s, const struct search_query *query,
		 struct search_result *result)
{
	const struct secondary_ops *ops = s->secondary->ops;
	int r = SECONDARY_AGAIN;

	while (r == SECONDARY_AGAIN) {
		store_forget_search(s);
		r = ops->search_begin(s->secondary, query, &s->search);
		if (r != 0)
			return r;
		ops->search_run(s->search);
		r = ops->search_end(s->search, result);
	}
	return r;
}

struct secondary *store_secondary(const struct store *s)
{
	return s->secondary;
}

void store_set_searches(struct store *s, struct search_queue *q)
{
	s->searches = q;
}

struct search_queue *store_searches(const struct store *s)
{
	return s->searches;
}
