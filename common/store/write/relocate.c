/*
 * relocate.c - after a failed sync: the waiting records move to a fresh
 * segment.
 *
 * When fdatasync fails, the kernel may already have dropped the dirty pages and
 * marked them clean, so that a second fdatasync of the same file would succeed
 * without writing anything (Rebello et al., "Can Applications Recover from
 * fsync Failures?", 2020). The file is never written again: it ends at its
 * last synced byte, which the header of the next segment records, and the
 * records get new places behind it.
 *
 * Two phases: first all bytes are copied to new groups, which may run out of
 * memory and is then undone; then the index follows, which cannot fail,
 * because only locations of keys change that are already there.
 */
#include "store/write/write.h"

#include <assert.h>
#include <stdlib.h>

/* Old locations to new ones, as an index with numbers for keys. */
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

/* Copies one record behind everything else in s->commit.groups. */
static int copy_record(struct store *s, const char *bytes, uint64_t seq,
		       const struct undo *undo, size_t *used, struct index *map)
{
	uint64_t size = RECORD_HEADER + get_le32(bytes + 12);
	uint32_t count = get_le32(bytes + 36);
	uint64_t at = RECORD_HEADER;
	struct group *g;
	char *to;
	int r = store_group_for(s, size, SPACE_ENTRIES, &g);

	if (r != 0)
		return r;
	to = group_reserve(g, size, count);
	if (to == NULL)
		return err_set(KV_ENOMEM,
			       "cannot rewrite a record: out of memory");
	memcpy(to, bytes, size);
	record_unseal(to);
	for (uint32_t i = 0; i < count; i++) {
		struct undo *u = &g->undo[g->nundo];
		struct stored_item item;

		(void)item_decode(to + at, size - at, &item);
		u->now = item_location(g->seg, g->seg->tail + at, item.flags,
				       item.expires_ms, item.size);
		u->before = undo[*used].before == UNDO_ABSENT
				    ? UNDO_ABSENT
				    : map_get(map, undo[*used].before);
		r = map_put(map, undo[*used].now, u->now);
		if (r != 0)
			return err_set(
				r, "cannot rewrite a record: out of memory");
		g->nundo++;
		(*used)++;
		at += item.size;
	}
	group_commit(g, size, seq);
	g->last_version = get_le64(bytes + 16);
	return 0;
}

static int copy_group(struct store *s, const struct group *old, uint64_t *seq,
		      struct index *map)
{
	size_t used = 0;

	for (size_t at = 0; at < old->bytes.len;) {
		const char *bytes = old->bytes.data + at;
		int r = copy_record(s, bytes, ++*seq, old->undo, &used, map);

		if (r != 0)
			return r;
		at += RECORD_HEADER + get_le32(bytes + 12);
	}
	return 0;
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
	uint64_t seq;

	(void)!store_item(s, to, &item, &seq); /* it still waits in memory */
	if (item.flags & ITEM_TOMBSTONE) {
		old->tombstones -= location_size(from);
		segment_add_tombstone(new, location_size(to), item.version);
	} else if (move_key(s, item.key, from, to)) {
		store_account(s, from, false);
		store_account(s, to, true);
		segments_mark_expiry(&s->segs, to, item.expires_ms);
	}
}

static void free_groups(struct store *s, struct group_queue *queue,
			bool with_segments)
{
	struct group *g;

	while ((g = TAILQ_FIRST(queue)) != NULL) {
		TAILQ_REMOVE(queue, g, next);
		space_give_back(s, &g->spare);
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
	seg->failed = true;
	segment_set_full(seg);
	seg->tail = head->base;
	s->segs.active = seg;
}

int store_relocate(struct store *s)
{
	struct group_queue old = TAILQ_HEAD_INITIALIZER(old);
	struct index *map = index_new();
	struct segment *active = s->segs.active;
	struct group *g, *head = TAILQ_FIRST(&s->commit.groups);
	uint64_t tail = head->seg->tail, seq = s->commit.durable;
	bool grows = false;
	int r = 0;

	assert(s->commit.steps ==
	       NULL); /* it would be moved while it is applied */
	if (map == NULL)
		return err_set(KV_ENOMEM,
			       "cannot rewrite a record: out of memory");
	TAILQ_CONCAT(&old, &s->commit.groups, next);
	end_failed_segment(s, head);
	s->commit.relocating = get_le64(head->bytes.data + 16);
	TAILQ_FOREACH (g, &old, next) {
		grows = grows || g->grows;
		r = copy_group(s, g, &seq, map);
		if (r != 0)
			break;
	}
	s->commit.relocating = 0;
	if (r != 0) {
		free_groups(s, &s->commit.groups, true);
		TAILQ_CONCAT(&s->commit.groups, &old, next);
		head->seg->tail = tail;
		s->segs.active = active;
		goto out;
	}
	TAILQ_FOREACH (g, &old, next)
		for (size_t i = 0; i < g->nundo; i++)
			follow(s, g->undo[i].now, map_get(map, g->undo[i].now));
	if (!head->opens)
		head->seg->records -= head->records;
	free_groups(s, &old, true);
	TAILQ_FOREACH (g, &s->commit.groups, next) {
		g->attempts = 1;
		g->grows = grows;
	}
out:
	index_free(map);
	return r;
}
