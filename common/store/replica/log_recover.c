/*
 * log_recover.c - what opening makes of a replicated log.
 *
 * Sealed segments are committed; the merge has put them, and what compaction
 * made of them, into the index. The segments that are not sealed follow them:
 * their entries are pending, and it is for the coordinator to say which are
 * committed. Only those that compaction took for committed (the header of what
 * it wrote says up to where) take effect now.
 *
 * In a segment of this log each record is an entry and none is left out: so the
 * base version in its header and the number of records tell which it has.
 */
#include "segment/walk.h"
#include "store/replica/replica.h"

#include <stdlib.h>

static int damaged(const struct segment *seg, const char *what)
{
	char name[SEGMENT_NAME_MAX];

	segment_name(name, seg->header.number, SEGMENT_LOG);
	return err_set(KV_EDAMAGED, "'%s' is damaged: %s", name, what);
}

/* ---- segments that a truncation has put out of force ---- */

static int drop_replaced(struct store *s, unsigned slot)
{
	struct segment *seg = s->segs.slots[slot];
	int r = 0;

	if (segment_sealed(seg))
		return damaged(seg, "a later segment replaces committed "
				    "entries");
	if (s->duties.writes)
		r = segment_unlink(s->fs, s->dir, seg->header.number);
	if (r != 0)
		return err_sys(-r, "cannot remove a segment of '%s'", s->dir);
	segments_drop(&s->segs, seg);
	for (unsigned i = slot; i + 1 < s->segs.nslots; i++) {
		s->segs.slots[i] = s->segs.slots[i + 1];
		if (s->segs.slots[i] != NULL)
			s->segs.slots[i]->slot = i;
	}
	s->segs.slots[s->segs.nslots - 1] = NULL;
	return 0;
}

int log_drop_replaced(struct store *s)
{
	uint64_t base = UINT64_MAX;
	unsigned n = 0;

	while (n < s->segs.nslots && s->segs.slots[n] != NULL)
		n++;
	/* From the newest on: what does not begin before all that follow it. */
	while (n-- > 0) {
		const struct segment_header *h = &s->segs.slots[n]->header;
		int r;

		if (h->compacted)
			continue;
		if (h->base_version < base) {
			base = h->base_version;
			continue;
		}
		r = drop_replaced(s, n);
		if (r != 0)
			return r;
	}
	return 0;
}

/* ---- the chain ---- */

struct list {
	struct segment **segs; /* of the log, from the oldest */
	size_t n, sealed;
};

static int list_make(struct store *s, struct list *list)
{
	*list = (struct list){0};
	list->segs = calloc(s->segs.nslots + 1, sizeof(struct segment *));
	if (list->segs == NULL)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       s->dir);
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (seg->header.compacted)
			continue;
		list->segs[list->n++] = seg;
		if (!segment_sealed(seg))
			continue;
		if (++list->sealed != list->n)
			return damaged(
				seg,
				"it is sealed but an older segment is not");
	}
	return 0;
}

/* The newest seal may be in the page cache only: when an earlier owner's sync
 * failed, the kernel took its page for clean. Without it, once the next segment
 * is sealed, the log would have a hole. */
static int repeat_newest_seal(struct store *s, const struct list *list)
{
	int r;

	if (!s->duties.writes || list->sealed == 0)
		return 0;
	r = segment_repeat_seal(list->segs[list->sealed - 1]);
	return r == 0 ? 0
		      : err_sys(-r, "cannot seal a segment of '%s'", s->dir);
}

static uint64_t last_of(const struct segment *seg)
{
	return seg->header.base_version + seg->records;
}

/* The oldest of the sealed segments that can still be read: without a gap, and
 * at most retention_keep_from()'s measure. */
static size_t first_kept(const struct store *s, const struct list *list)
{
	uint64_t keep = retention_keep_bytes(s), kept = 0;
	size_t first = list->sealed;

	if (first < list->n && first > 0 &&
	    last_of(list->segs[first - 1]) !=
		    list->segs[first]->header.base_version)
		return first;
	while (first > 0 && kept < keep) {
		const struct segment *seg = list->segs[first - 1];

		if (first != list->sealed &&
		    last_of(seg) != list->segs[first]->header.base_version)
			break;
		kept += seg->tail - SEGMENT_RECORDS_AT;
		first--;
	}
	return first;
}

static int item_seen(void *arg, const struct stored_item *item, uint64_t offset)
{
	(void)arg;
	(void)item;
	(void)offset;
	return 0;
}

/* Puts the segment's entries into the directory, and, if they are pending,
 * into that list. */
static int add_entries(struct store *s, struct segment *seg)
{
	uint64_t index = seg->header.base_version;
	struct walk w;
	int r;

	walk_begin(&w, seg, true);
	while ((r = walk_next(&w)) == 1) {
		if (w.record.version != ++index)
			return damaged(seg, "an entry is missing");
		r = segment_sealed(seg) ? 0 : walk_items(&w, item_seen, NULL);
		if (r == 0)
			r = log_reserve(s, seg, 0);
		if (r != 0)
			return r;
		if (segment_sealed(seg)) {
			log_note(s, seg, w.here, w.record.term);
			continue;
		}
		log_add(s, seg, w.here, w.record.term, 0);
		seg->records = index - seg->header.base_version;
		/* Others may count on this node's having it. */
		if (!codec_values_sound(seg->format, seg->base + w.here))
			(void)log_note_damage(s, seg, w.here, index);
	}
	return r;
}

/* Committed entries that cannot be read: they were kept for peers only, and the
 * log can begin behind them. */
static bool is_dispensable(const struct list *list, size_t i)
{
	return i < list->sealed && i + 1 < list->n &&
	       list->segs[i + 1]->tail != SEGMENT_RECORDS_AT;
}

static int add_all(struct store *s, const struct list *list)
{
	uint64_t next = s->ident.base_index;
	int r = 0;

	if (list->n != 0)
		next = list->sealed != 0 ? last_of(list->segs[list->sealed - 1])
					 : list->segs[0]->header.base_version;
	if (next < s->ident.base_index)
		return damaged(list->segs[0], "entries are missing before it");
	s->commit.agreed = next;
	for (size_t i = first_kept(s, list); i < list->n && r == 0; i++) {
		struct segment *seg = list->segs[i];

		if (i >= list->sealed && seg->header.base_version != next)
			return damaged(seg, "entries are missing before it");
		r = add_entries(s, seg);
		if (r == KV_EDAMAGED && is_dispensable(list, i)) {
			while (s->log->nparts != 0)
				log_chain_pop(s->log);
			r = 0;
		}
		next = last_of(seg);
	}
	s->commit.version = s->commit.appended = s->commit.durable = next;
	s->commit.applied = s->commit.revealed = s->commit.agreed;
	return r;
}

/* How far the log must be committed for what compaction has left to be true. */
static int commit_compacted(struct store *s)
{
	uint64_t to = s->commit.agreed;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->header.committed > to)
			to = seg->header.committed;
	if (to > s->commit.appended)
		return err_set(KV_EDAMAGED,
			       "'%s' is damaged: entries up to %llu were "
			       "committed, but the log ends at %llu",
			       s->dir, (unsigned long long)to,
			       (unsigned long long)s->commit.appended);
	return store_log_commit(s, to);
}

int log_recover(struct store *s)
{
	struct store_log *log = s->log;
	struct list list;
	int r = list_make(s, &list);

	log->before_term = log->last_term = s->ident.base_term;
	if (r == 0)
		r = repeat_newest_seal(s, &list);
	if (r == 0)
		r = add_all(s, &list);
	if (r == 0)
		r = commit_compacted(s);
	free(list.segs);
	return r;
}
