/*
 * relocate.c - after a failed sync: the waiting records move to a fresh
 * segment.
 *
 * When fdatasync fails, the kernel may already have dropped the dirty pages and
 * marked them clean, so that a second fdatasync of the same file would succeed
 * without writing anything (Rebello et al., "Can Applications Recover from
 * fsync Failures?", 2020). The file is never written again: it ends at its
 * last synced byte, which the header of the next segment records, and the
 * records get new places behind it. A replicated log is sealed in order, so
 * there a sealed copy later replaces the file.
 *
 * Two phases: first all bytes are copied to new groups, which may run out of
 * memory and is then undone; then the index follows, which cannot fail,
 * because only locations of keys change that are already there.
 */
#include "store/write/write.h"

#include <assert.h>
#include <stdlib.h>

struct relocation {
	struct index *map;     /* old locations to new ones */
	struct buf moved;      /* the old locations */
	uint64_t seq;	       /* of the last record that was copied */
	uint64_t first_number; /* of the new segments */
	bool grows;	       /* see struct group */
};

static int map_put(struct index *map, location from, location to)
{
	char key[8];
	uint64_t old;
	bool existed;

	put_le64(key, from);
	return index_put(map, slice_of(key, sizeof(key)), to, &existed, &old);
}

static location map_get(const struct index *map, location from)
{
	char key[8];
	uint64_t to;

	put_le64(key, from);
	return index_get(map, slice_of(key, sizeof(key)), &to) ? to : from;
}

/* Notes where the items of a copied record went. */
static int map_items(struct relocation *x, const char *record,
		     const struct segment *from, uint64_t from_at,
		     const struct segment *to)
{
	uint64_t size = RECORD_HEADER + get_le32(record + 12);
	struct stored_item item;

	for (uint64_t at = RECORD_HEADER; at < size; at += item.size) {
		location old;

		(void)item_decode(record + at, size - at, &item);
		old = item_location(from, from_at + at, item.flags,
				    item.expires_ms, item.size);
		buf_append(&x->moved, &old, sizeof(old));
		if (buf_failed(&x->moved) ||
		    map_put(x->map, old,
			    item_location(to, to->tail + at, item.flags,
					  item.expires_ms, item.size)) != 0)
			return err_no_memory("a rewritten record");
	}
	return 0;
}

static void map_undo(const struct index *map, struct undo *u)
{
	u->now = map_get(map, u->now);
	if (u->before != UNDO_ABSENT)
		u->before = map_get(map, u->before);
}

/* Enters the next record of a new segment in its directory, which is not yet in
 * the log's chain. */
static int note_entry(struct store *s, struct segment *seg, uint64_t index)
{
	int r = store_log_term(s, index, &s->log->last_term);

	if (r != 0)
		return r;
	if (seg->part == NULL)
		seg->part = log_part_new(seg);
	if (seg->part == NULL || log_part_reserve(seg->part) != 0)
		return err_no_memory("a rewritten record");
	log_part_add(seg->part, seg->tail, s->log->last_term);
	return 0;
}

/* Copies one record behind everything else in s->commit.groups. *undo moves
 * past the record's undo entries, if the group has them. */
static int copy_record(struct store *s, struct relocation *x,
		       const struct group *old, size_t at, size_t *undo)
{
	const char *bytes = old->bytes.data + at;
	uint64_t size = RECORD_HEADER + get_le32(bytes + 12), seq = ++x->seq;
	uint32_t nundo = commit_is_local(s) ? get_le32(bytes + 36) : 0;
	struct group *g;
	char *to;
	int r = store_group_for(s, size, size, &g);

	if (r != 0)
		return r;
	to = group_reserve(g, size, nundo);
	if (to == NULL)
		return err_no_memory("a rewritten record");
	memcpy(to, bytes, size);
	record_unseal(to);
	/* Nothing refers to the items of an entry that is not applied. */
	if (commit_is_local(s) || seq <= s->commit.applied)
		r = map_items(x, to, old->seg, old->base + at, g->seg);
	if (r == 0 && !commit_is_local(s))
		r = note_entry(s, g->seg, seq);
	if (r != 0)
		return r;
	for (uint32_t i = 0; i < nundo; i++) {
		g->undo[g->nundo] = old->undo[(*undo)++];
		map_undo(x->map, &g->undo[g->nundo++]);
	}
	group_commit(g, size, seq);
	g->last_version = get_le64(bytes + 16);
	if (nundo != 0)
		g->last_change = g->last_version;
	/* For the base of a segment that the next record may begin. */
	s->commit.relocating = g->last_version + 1;
	return 0;
}

static int copy_group(struct store *s, struct relocation *x,
		      const struct group *old)
{
	size_t undo = 0;
	int r = 0;

	for (size_t at = 0; at < old->bytes.len && r == 0;
	     at += RECORD_HEADER + get_le32(old->bytes.data + at + 12))
		r = copy_record(s, x, old, at, &undo);
	return r;
}

static bool move_in(struct index *ix, struct slice key, location from,
		    location to)
{
	struct index_place place;
	location old;

	index_get_many(ix, &key, 1, &place);
	return place.leaf != NULL && place.location == from &&
	       index_replace(ix, &place, key, to, &old);
}

/* A waiting record may have deleted the key with a range. */
static bool move_key(struct store *s, struct slice key, location from,
		     location to)
{
	struct deleted_range *range;

	if (move_in(keydir_index(&s->keys, key), key, from, to))
		return true;
	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (range->seq > s->commit.durable && range->keys != NULL &&
		    move_in(range->keys, key, from, to))
			return true;
	return false;
}

/* The index and the accounts follow one item from u->now of the old group. */
static void follow(struct store *s, location from, location to)
{
	struct segment *old = store_segment(s, from);
	struct segment *new = store_segment(s, to);
	struct stored_item item;
	struct view *v;
	uint64_t seq;
	int r = store_item(s, to, &item, &seq);

	assert(r == 0); /* it still waits in memory */
	/* A leader's snapshot may have committed items that were not synced. */
	LIST_FOREACH (v, &s->history.views, next)
		if (v->before != NULL)
			(void)move_in(v->before, item.key, from, to);
	if (item.flags & ITEM_TOMBSTONE) {
		old->tombstones -= location_size(from);
		segment_add_tombstone(new, location_size(to), item.version);
	} else if (move_key(s, item.key, from, to)) {
		store_account(s, from, false);
		store_account(s, to, true);
		segments_mark_expiry(&s->segs, to, item.expires_ms);
		if (!location_has_ttl(to))
			return;
		expiry_delete(s, from, item.expires_ms);
		s->health.incomplete |=
			expiry_put(s, item.key, to, item.expires_ms) != 0;
	}
}

static void free_groups(struct store *s, struct group_queue *queue,
			bool with_segments)
{
	struct group *g;

	while ((g = TAILQ_FIRST(queue)) != NULL) {
		TAILQ_REMOVE(queue, g, next);
		spares_give_back(s, &g->spare);
		if (g->opens && with_segments)
			segments_drop(&s->segs, g->seg);
		group_free(g);
	}
}

/* Ends the segment whose sync failed; appends go on behind it. */
static void end_failed_segment(struct store *s, const struct group *head)
{
	struct segment *seg = head->seg;

	if (head->opens) { /* it never came to be */
		s->segs.active =
			segments_numbered(&s->segs, seg->header.prev_number);
		return;
	}
	if (commit_is_local(s))
		seg->failed = true;
	else
		seg->needs_copy = true;
	segment_set_full(seg);
	seg->tail = head->base;
	s->segs.active = seg;
}

/* The first phase. `old` has all groups that were waiting. */
static int copy_groups(struct store *s, struct relocation *x,
		       const struct group_queue *old)
{
	const struct group *g;
	int r = 0;

	s->commit.relocating = get_le64(TAILQ_FIRST(old)->bytes.data + 16);
	if (!commit_is_local(s))
		r = store_log_term(s, s->commit.durable, &s->log->last_term);
	for (g = TAILQ_FIRST(old); g != NULL && r == 0;
	     g = TAILQ_NEXT(g, next)) {
		x->grows = x->grows || g->grows;
		r = copy_group(s, x, g);
	}
	s->commit.relocating = 0;
	if (r != 0 || commit_is_local(s))
		return r;
	return log_chain_reserve(s->log, s->segs.next_number - x->first_number);
}

/* A replicated log's chain, pending entries and undo follow the records. */
static void follow_log(struct store *s, const struct index *map,
		       struct segment *ended)
{
	struct store_log *log = s->log;
	uint64_t index = s->commit.durable;
	const struct group *g;

	log_forget_readers(log);
	while (log->parts[log->nparts - 1] != ended->part)
		log_chain_pop(log);
	log_part_cut(ended->part, index);
	ended->records = index - ended->header.base_version;
	TAILQ_FOREACH (g, &s->commit.groups, next) {
		if (g->opens)
			log_chain_add(log, g->seg->part);
		for (size_t at = 0; at < g->bytes.len;
		     at += RECORD_HEADER + get_le32(g->bytes.data + at + 12)) {
			if (++index <= s->commit.agreed)
				continue;
			log_pending(s, index)->seg = g->seg;
			log_pending(s, index)->at = g->base + at;
		}
	}
	assert(index == s->commit.appended);
	for (size_t i = 0; i < log->nundo; i++)
		map_undo(map, &log->undo[log->undo_head + i]);
}

/* The second phase. `head` is the group whose sync failed. */
static void follow_all(struct store *s, const struct relocation *x,
		       const struct group *head)
{
	const location *moved = (void *)x->moved.data;
	struct group *g;

	for (size_t i = 0; i < x->moved.len / sizeof(*moved); i++)
		follow(s, moved[i], map_get(x->map, moved[i]));
	if (!commit_is_local(s)) {
		follow_log(s, x->map, head->seg);
		return;
	}
	if (!head->opens)
		head->seg->records -= head->records;
	TAILQ_FOREACH (g, &s->commit.groups, next) {
		g->attempts = 1;
		g->grows = x->grows;
	}
}

int store_relocate(struct store *s)
{
	struct group_queue old = TAILQ_HEAD_INITIALIZER(old);
	struct relocation x = {
		.map = index_new(),
		.seq = s->commit.durable,
		.first_number = s->segs.next_number,
	};
	struct segment *active = s->segs.active;
	struct group *head = TAILQ_FIRST(&s->commit.groups);
	uint64_t tail = head->seg->tail, last_term = commit_base_term(s);
	int r;

	/* It would be moved while it is applied or rolled back. */
	assert(s->commit.steps == NULL);
	assert(commit_is_local(s) || (store_log_is_settled(s) && !head->opens));
	if (x.map == NULL)
		return err_no_memory("a rewritten record");
	TAILQ_CONCAT(&old, &s->commit.groups, next);
	end_failed_segment(s, head);
	r = copy_groups(s, &x, &old);
	if (r == 0) {
		follow_all(s, &x, head);
		free_groups(s, &old, true);
	} else {
		free_groups(s, &s->commit.groups, true);
		TAILQ_CONCAT(&s->commit.groups, &old, next);
		head->seg->tail = tail;
		s->segs.active = active;
		if (!commit_is_local(s))
			s->log->last_term = last_term;
	}
	index_free(x.map);
	buf_release(&x.moved);
	return r;
}
