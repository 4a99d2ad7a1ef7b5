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

#include <errno.h>

struct segment *const *store_segments(const struct store *s, unsigned *n)
{
	*n = s->segs.nslots;
	return s->segs.slots;
}

/* ---- which items are live ---- */

static void live_forget(struct store *s)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->live_words != 0)
			memset(seg->live_bits, 0,
			       seg->live_words * sizeof(uint64_t));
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

/* ---- reading ---- */

void store_read_items(const struct store *s, const struct segment *seg,
		      uint64_t from, struct item_run *run)
{
	const struct group *g;

	*run = (struct item_run){.offset = from, .format = seg->format};
	if (from < seg->durable) {
		run->begin = run->at = run->items = seg->base + from;
		run->end = seg->base + seg->durable;
		run->seg = seg;
		run->seed = seg->seed;
		return;
	}
	g = pipeline_find(&s->commit, seg, from);
	if (g == NULL)
		return;
	run->begin = run->at = run->items = g->bytes.data + (from - g->base);
	run->end = g->bytes.data + g->bytes.len;
}

/* To the first item of the next record. One that cannot be read is passed by:
 * the next one begins somewhere behind it, at a multiple of 8. */
static bool next_record(struct item_run *run)
{
	for (; run->end - run->at >= (ptrdiff_t)RECORD_HEADER;
	     run->at += RECORD_ALIGN) {
		struct record record = {.length = get_le32(run->at + 12)};
		uint64_t room = (uint64_t)(run->end - run->at);

		if (run->seed != 0 &&
		    !record_decode(run->at, room, run->seed, false, &record)) {
			run->damaged = true;
			continue;
		}
		run->last = run->offset + (uint64_t)(run->at - run->begin);
		run->at += RECORD_HEADER;
		run->items = run->at + record.length;
		return true;
	}
	run->at = run->items = run->end;
	return false;
}

bool item_run_next(struct item_run *run, struct stored_item *item,
		   uint64_t *offset)
{
	for (;;) {
		const char *at = run->at;

		if (at == run->items) {
			if (!next_record(run))
				return false;
			continue;
		}
		if (!codec_item(run->format, at, (uint64_t)(run->items - at),
				item)) {
			run->at = run->items;
			run->damaged = true;
			continue;
		}
		run->at += item->size;
		*offset = run->offset + (uint64_t)(at - run->begin);
		if (run->seg != NULL)
			segment_read_ahead(run->seg, *offset, item->size);
		if (run->seed == 0 || codec_item_sound(run->format, at, item))
			return true;
		run->damaged = true;
	}
}

int store_read_live(struct store *s, const struct segment *seg, uint64_t offset,
		    struct stored_item *item)
{
	location l = location_make(seg->slot, offset, false, 0);
	uint64_t seq;

	if (store_item(s, l, item, &seq) == 0)
		return 0;
	*item = (struct stored_item){
		.key = damage_key(s, store_segment(s, l), offset),
	};
	return err_set(
		KV_EDAMAGED,
		"a value is damaged; run 'kv-serve --check' to locate it");
}

int store_read_key(struct store *s, struct slice key, struct stored_item *item,
		   unsigned *slot, uint64_t *offset)
{
	char text[KEY_TEXT_MAX];
	uint64_t seq;
	location l;
	int r = store_look_up(s, key, &l, item, &seq);

	if (r == 0 && !segment_is_live(store_segment(s, l), location_offset(l)))
		r = KV_ENOTFOUND; /* it has expired */
	if (r == KV_ENOTFOUND)
		return err_set(r, "key '%s' not found", key_text(key, text));
	*slot = location_slot(l);
	*offset = location_offset(l);
	return r;
}

/* ---- a file of its own ---- */

uint64_t store_id(const struct store *s)
{
	return s->ident.id;
}

int store_may_keep(const struct store *s)
{
	int r = store_writable(s);

	return r != 0 || TAILQ_EMPTY(&s->commit.groups)
		       ? r
		       : err_set(KV_EUNAVAILABLE,
				 "'%s' has writes that are not synced to disk "
				 "yet",
				 s->dir);
}

int store_keep_file(struct store *s, const char *name, struct slice bytes)
{
	int r = store_may_keep(s);

	if (r != 0)
		return r;
	r = directory_replace(s->fs, s->dir, name, bytes.data, bytes.len);
	return r == 0 ? 0 : err_sys(-r, "cannot write '%s/%s'", s->dir, name);
}

int store_kept_file(const struct store *s, const char *name, size_t max,
		    struct buf *out)
{
	char *room;
	struct file *f;
	uint64_t size;
	int r = directory_open(s->fs, s->dir, name, FS_READ, &f);

	if (r == -ENOENT)
		return KV_ENOTFOUND;
	if (r != 0)
		return err_sys(-r, "cannot open '%s/%s'", s->dir, name);
	r = file_size(f, &size);
	room = r == 0 && size <= max ? buf_reserve(out, size) : NULL;
	if (r == 0 && room == NULL && size != 0)
		r = -ENOMEM;
	for (uint64_t at = 0; r == 0 && at < size;) {
		ssize_t n = file_pread(f, room + at, size - at, at);

		r = n < 0 ? (int)n : n == 0 ? -EIO : 0;
		at += n > 0 ? (uint64_t)n : 0;
	}
	file_close(f);
	if (r != 0)
		return err_sys(-r, "cannot read '%s/%s'", s->dir, name);
	buf_advance(out, size);
	return 0;
}

/* ---- asking ---- */

int txn_do_search(struct txn *t, const struct search_query *query,
		  struct search_result *result)
{
	struct store_txn *x = txn_of(t);
	struct secondary *index = x->s->secondary;

	*result = (struct search_result){0};
	if (index == NULL)
		return err_set(KV_EUSAGE, "search is disabled; start the "
					  "server with --search all");
	if (t->writes.n != 0)
		return err_set(
			KV_EUSAGE,
			"cannot search after a write in the same transaction; "
			"search before or after the transaction");
	/* What is not among the hits may be missing for any write. */
	txn_depends(x, x->s->commit.applied);
	return index->ops->search(index, query, result);
}
