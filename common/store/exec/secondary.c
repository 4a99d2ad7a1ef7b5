/*
 * secondary.c - what a secondary index is told; see secondary.h.
 *
 * Nothing is kept before the first search: then one walk through the index sets
 * a bit for each live item, at its place in the segment, and from there on the
 * accounts (store_account()) change bits as items come to life and die. Should
 * memory run out for them, they are made again by the next search.
 */
#include "store/secondary.h"
#include "store/exec/txn_internal.h"

struct segment *const *store_segments(const struct store *s, unsigned *n)
{
	*n = s->segs.nslots;
	return s->segs.slots;
}

/* ---- which items are live ---- */

static void live_forget(struct store *s)
{
	SEGMENTS_FOREACH (seg, &s->segs) {
		live_bits_release(seg->live_bits);
		seg->live_bits = NULL;
	}
	s->segs.live_to_ms = 0;
}

static int live_learn(struct store *s)
{
	struct index_cursor cur;

	live_forget(s);
	s->segs.live_known = true;
	index_seek(s->keys.index, slice_of(NULL, 0), &cur);
	for (; cur.valid && s->segs.live_known; index_next(&cur))
		segments_mark_live(&s->segs, index_cursor_location(&cur), true);
	return s->segs.live_known
		       ? 0
		       : err_set(KV_ENOMEM, "cannot search: out of memory");
}

/* Of what has expired and was not removed yet, the bits go. */
static int live_expire(struct store *s, uint64_t to)
{
	uint64_t be = htobe64(s->segs.live_to_ms), seq;
	struct buf entry = {0};
	struct index_cursor cur;

	index_seek(s->keys.expiries, slice_of(&be, sizeof(be)), &cur);
	for (; cur.valid; index_next(&cur)) {
		struct stored_item item;
		struct slice key;
		location l;

		index_cursor_key(&cur, &entry);
		if (buf_failed(&entry))
			break;
		memcpy(&be, entry.data, sizeof(be));
		if (be64toh(be) > to)
			break;
		key = slice_of(entry.data + sizeof(be), entry.len - sizeof(be));
		if (!key_is_system(key) && index_get(s->keys.index, key, &l) &&
		    store_item(s, l, &item, &seq) == 0 &&
		    item.expires_ms == be64toh(be))
			segments_mark_live(&s->segs, l, false);
	}
	if (buf_failed(&entry)) {
		buf_release(&entry);
		return err_set(KV_ENOMEM, "cannot search: out of memory");
	}
	buf_release(&entry);
	s->segs.live_to_ms = to;
	return 0;
}

static void mark_range(struct store *s, const struct deleted_range *range,
		       bool live)
{
	struct index_cursor cur = {0};

	if (range->keys != NULL)
		index_seek(range->keys, buf_slice(&range->done), &cur);
	for (; cur.valid; index_next(&cur))
		segments_mark_live(&s->segs, index_cursor_location(&cur), live);
}

/* For a search that could not wait for reclaim_step() to do this. */
static void hide_deleted_ranges(struct store *s)
{
	struct deleted_range *range;

	TAILQ_FOREACH (range, &s->history.ranges, next) {
		if (range->state == RANGE_ACCOUNTS && !range->hidden)
			mark_range(s, range, false);
		range->hidden = true;
	}
}

int store_know_live(struct store *s)
{
	uint64_t to = store_expired_to(s);
	int r = 0;

	/* A clock that was put back brings some to life again. */
	if (!s->segs.live_known || to < s->segs.live_to_ms)
		r = live_learn(s);
	hide_deleted_ranges(s);
	return r == 0 ? live_expire(s, to) : r;
}

uint64_t store_live_changes(const struct store *s)
{
	return s->segs.live_changes;
}

static void note_returning(struct store *s, const struct undo *undo, size_t n,
			   bool live)
{
	for (size_t i = 0; i < n; i++)
		if (undo[i].before != UNDO_ABSENT)
			segments_mark_live(&s->segs, undo[i].before, live);
}

void store_keep_returning(struct store *s, bool keep)
{
	const struct deleted_range *range;
	const struct group *g;

	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (range->seq > s->commit.revealed)
			mark_range(s, range, keep);
	TAILQ_FOREACH (g, &s->commit.groups, next)
		note_returning(s, g->undo, g->nundo, keep);
	if (!commit_is_local(s))
		note_returning(s, s->log->undo + s->log->undo_head,
			       s->log->nundo, keep);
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
		.writable =
			!codec_is_old(s->ident.format) && !s->options.unlocked,
	};
}
