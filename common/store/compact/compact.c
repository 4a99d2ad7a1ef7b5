/*
 * compact.c - gives the space of overwritten and deleted items back.
 *
 * The live items of some segments (victims.c says which) are copied to a new
 * segment, which is sealed, synced and named; then the index is pointed to the
 * copies; then the victims go. A crash at any moment leaves either the old
 * items, or both, which are the same.
 *
 *	COPY	 _run writes the live items of the last chunk and reads the next
 *		 one; _end asks the index which of it are live
 *	FINISH	 _run completes the new segment
 *	SWITCH	 _end points the index to the copies, some at a time
 *	RELEASE	 _run removes the victims' files; _end takes them from the store
 *	CLOSE	 _run lets go of them, and so the file system of their blocks
 *
 * A chunk is small, so that asking the index never holds the owner up for
 * long. Two rules keep deleted data deleted and acknowledged data there:
 *
 * - An item may count as dead because of a write that is not durable yet, or,
 *   in a replicated store, not committed. The victims stay until everything
 *   that had taken effect before the end of SWITCH is both. A victim that got
 *   an item back meanwhile (store_undo) stays for good.
 * - A tombstone is copied as long as any other segment that began before the
 *   deletion has a value as its newest item of the key, as its index tells.
 *
 * A store that was opened on demand has no index to ask or to switch. There an
 * item is live if no other segment has a newer one, and nothing else runs from
 * the first step to the last (survey.c).
 *
 * Opening a replicated store takes what is sealed for the state at one index,
 * and the rest of the log for entries behind it that may be committed or not.
 * Compaction leaves out what later entries have overwritten, so the state that
 * the new segment belongs to is a later one. FINISH waits until the entries up
 * to there are committed and on disk, and notes it in the header: opening then
 * applies them at once.
 */
#include "store/compact/compaction.h"

#include "base/memory_budget.h"
#include "store/trim.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Keys that are looked up together. */
#define SWITCH_BATCH 64u

/* Items that a step handles for each change that clients have made meanwhile.
 * Compaction examines up to 2.5 items for each that is written, and shares its
 * thread with the indexing of segments. */
#define ITEMS_PER_CHANGE 6u

/* Compaction copies up to 1.5 bytes for each that clients write, and gets about
 * one sync in for each of theirs. */
#define GROUPS_PER_SYNC 2u
#define SYNC_BYTES_MAX (8u << 20)

/* A victim is read in order if at least this part of it is live. */
#define DENSE_PART 16

/* Start and end. */

static void compaction_free(struct store *s, struct compaction *c)
{
	for (size_t i = 0; i < c->nvictims; i++)
		c->victims[i]->victim = c->victims[i]->revived = false;
	s->work.compaction = NULL;
	s->work.awaited = 0;
	s->segs.output = NULL;
	s->space.copy_bytes = 0;
	s->space.sweep_ms = store_now(s);
	space_made(&s->space);
	/* The ballast takes what was freed, before another program does. */
	if (s->space.tight)
		s->space.drawn_ms = s->space.sized_ms = 0;
	free(c->others);
	free(c->fingers);
	free(c->out_tmp);
	free(c->out_path);
	for (unsigned i = 0; i < c->nspares; i++)
		free(c->spares[i].path);
	segment_writer_release(&c->writer);
	converter_release(&c->converter);
	buf_release(&c->last_key);
	buf_release(&c->moves);
	free(c);
}

/* Takes long: all that the page cache has of them goes, and their blocks. */
static void close_victims(struct compaction *c)
{
	while (c->nvictims != 0)
		segment_free(c->victims[--c->nvictims]);
}

void compact_abandon(struct store *s)
{
	struct compaction *c = s->work.compaction;
	bool stray;

	if (c == NULL)
		return;
	stray = c->stray;
	if (c->bad_index)
		c->victims[c->victim]->bad_index = true;
	merge_end(&c->merge);
	for (size_t i = 0; i < c->nvictims && c->phase == RELEASE; i++)
		c->victims[i]->released =
			!c->victims[i]->revived && c->victims[i]->live == 0;
	if (c->phase == CLOSE)
		close_victims(c);
	if (c->out != NULL && c->phase <= FINISH) {
		struct segment *out = c->out;

		if (out->file != NULL)
			(void)fs_unlink(s->fs, c->out_tmp);
		segments_drop(&s->segs, out);
	}
	compaction_free(s, c);
	if (stray)
		store_fail(s, KV_EIO,
			   "an unfinished segment could not be "
			   "removed");
}

static int plan_output(struct store *s, struct compaction *c)
{
	struct segment_header header = {
		.store_id = s->ident.id,
		.number = s->segs.next_number,
		/* Deletions behind it may hide what is copied: in a log that
		 * follows, those too that have no effect yet. */
		.base_version = retention_base_version(s),
		.started_ms = store_now(s),
		.format = s->segs.format,
		.compacted = true,
	};
	int r;

	c->out_path = segment_path(s->dir, header.number, SEGMENT_LOG);
	if (c->out_path == NULL ||
	    asprintf(&c->out_tmp, "%s.tmp", c->out_path) < 0)
		return KV_ENOMEM;
	c->out = segment_new(&header);
	if (c->out == NULL)
		return KV_ENOMEM;
	r = segments_add(&s->segs, c->out, s->dir);
	if (r != 0) {
		segment_free(c->out);
		c->out = NULL;
		return r;
	}
	c->out->state = SEGMENT_FORMING;
	s->segs.output = c->out;
	s->segs.next_number++;
	segment_writer_init(&c->writer, s->fs, c->out_tmp, c->out);
	return 0;
}

/* A segment without a file yet, or in which nothing is committed: it holds
 * nothing older than a victim, and may not stay. */
static bool may_vanish(const struct store *s, const struct segment *seg)
{
	return seg->durable == SEGMENT_RECORDS_AT ||
	       (!seg->header.compacted &&
		seg->header.base_version >= s->commit.agreed);
}

static uint64_t count_changes(const struct store *s)
{
	return index_changes(s->keys.index) + index_changes(s->keys.system);
}

/* A busy owner gets to few steps, and a busy disk to few syncs. With fixed
 * sizes, compaction would fall behind the writes, and the log would exceed its
 * bound. */
static void size_next_step(const struct store *s, struct compaction *c,
			   uint64_t changes)
{
	uint64_t items = changes * ITEMS_PER_CHANGE;
	uint64_t bytes =
		(s->stats.written_bytes - c->written) * ITEMS_PER_CHANGE;

	c->step = MIN(MAX(items, CHUNK_ITEMS), CHUNK_ITEMS_MAX);
	c->step_bytes = MIN(MAX(bytes, CHUNK_BYTES), CHUNK_BYTES_MAX);
	c->writer.sync_bytes =
		MIN(s->space.group_bytes * GROUPS_PER_SYNC, SYNC_BYTES_MAX);
	c->changes = count_changes(s);
	c->written = s->stats.written_bytes;
}

static bool compaction_start(struct store *s)
{
	struct segment *victims[VICTIMS_MAX];
	size_t n = compact_choose(s, victims, VICTIMS_MAX);
	struct compaction *c;

	if (n != 0 && store_finds_new_readers(s))
		n = compact_choose(s, victims, VICTIMS_MAX);
	/* Nearly always: this is asked after every group, and a struct
	 * compaction is large. */
	if (n == 0)
		return false;
	c = calloc(1, sizeof(*c));
	if (c == NULL)
		return false;
	s->work.compaction = c;
	c->lost = fs_lost_pages();
	c->written = s->stats.written_bytes;
	size_next_step(s, c, 0);
	memcpy(c->victims, victims, n * sizeof(struct segment *));
	c->nvictims = n;
	converter_init(&c->converter, s);
	c->may_grow = c->converter.may_grow != 0;
	if (s->space.tight ||
	    compact_output_size(victims, n) > s->options.segment_max) {
		c->claimed = MIN(compact_output_size(victims, n),
				 space_for_output(s));
		space_claim(s, c->claimed, BALLAST_COMPACTION);
	}
	c->others = calloc(s->segs.nslots + 1, sizeof(struct segment *));
	c->fingers = calloc(s->segs.nslots + 1, sizeof(*c->fingers));
	if (c->others == NULL || c->fingers == NULL)
		goto none;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (!may_vanish(s, seg))
			c->others[c->nothers++] = seg;
	if (plan_output(s, c) != 0)
		goto none;
	for (size_t i = 0; i < c->nvictims; i++) {
		c->out->index_bound += space_index_bytes(victims[i]);
		c->victims[i]->victim = true;
		c->victims[i]->revived = false;
		c->dense[i] = victims[i]->live >= victims[i]->tail / DENSE_PART;
		c->dead[i] = victims[i]->live == 0 && !store_is_partial(s);
		log_chain_trim(s->log, c->victims[i]);
	}
	if (!retention_heals(s) && n == 1 && segment_is_opaque(victims[0]))
		c->source = SEARCH_INDEX;
	else
		segment_index_read(&c->reader, c->victims[0]->index);
	return true;
none:
	c->nvictims = 0;
	compaction_free(s, c);
	return false;
}

/* The manifest of the new segment says what it replaces. That is known when no
 * item that was left out can come back. Whatever is getting its name just now
 * must have it first. */
static bool may_finish(struct store *s, struct compaction *c)
{
	c->out->header.committed =
		retention_replays(s) ? s->work.awaited : s->commit.last_change;
	/* Opening takes history.freed_ms from it. */
	c->sealed_ms = s->history.freed_ms;
	return !pipeline_is_naming(&s->commit) &&
	       retention_is_settled(s, s->work.awaited) &&
	       segments_make_manifest(&s->segs, c->out, c->manifest,
				      &c->out->manifest) == 0;
}

/* Victims with items that came back stay; so does all that they hide. Others
 * have none that is live, unless the disk damaged the new segment before the
 * index had led to it. */
static void spare_revived(struct compaction *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->nvictims; i++) {
		struct segment *seg = c->victims[i];

		if (seg->revived || seg->live != 0)
			seg->victim = seg->revived = false;
		else
			c->victims[n++] = seg;
	}
	c->spared = c->spared || n != c->nvictims;
	c->nvictims = n;
}

bool compact_begin(struct store *s)
{
	struct compaction *c = s->work.compaction;

	assert(s->duties.compacts != UPKEEP_NONE);
	if (c == NULL)
		return compaction_start(s);
	if (c->phase == FINISH)
		return may_finish(s, c);
	if (c->phase != RELEASE)
		return true;
	if (!retention_is_settled(s, s->work.awaited) ||
	    views_reach(s, c->read_until) ||
	    history_reaches(&s->history, c->read_until) ||
	    retention_holds_all(s))
		return false;
	spare_revived(c);
	c->leaves_victims = c->spared;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->released && !seg->victim)
			c->leaves_victims = true;
	c->spares_wanted = spares_to_recycle(s);
	/* A spare would keep the fragments of values in a dictionary. */
	for (size_t i = 0; i < c->nvictims; i++)
		if (c->victims[i]->outdated || c->victims[i]->unwanted)
			c->spares_wanted = 0;
	c->spare_size = store_segment_size(s, 0);
	return true;
}

/* FINISH */

static int seal_output(struct store *s, struct compaction *c)
{
	struct segment *out = c->out;
	int r = segment_writer_flush(&c->writer);

	if (r == 0 && c->claimed > out->tail)
		r = file_truncate(out->file, out->tail);
	if (c->claimed != 0)
		s->space.copy_bytes = out->tail;
	if (r == 0)
		r = segment_writer_seal(&c->writer, c->manifest, c->sealed_ms);
	if (r == 0)
		r = fs_rename(s->fs, c->out_tmp, c->out_path);
	if (r == 0)
		r = fs_sync_dir(s->fs, s->dir);
	return r;
}

/* The new segment must not be found later by an owner who knows nothing of it:
 * it would bring back what was deleted meanwhile. */
static void remove_output(struct store *s, struct compaction *c)
{
	int r = fs_unlink(s->fs, c->out_path);

	if (r == 0)
		r = fs_sync_dir(s->fs, s->dir);
	c->stray = r != 0 && r != -ENOENT;
}

/* Also where nothing was live: its header and manifest have something to say
 * all the same. */
static int finish_run(struct store *s, struct compaction *c)
{
	int r = seal_output(s, c);

	if (r != 0) {
		r = err_sys(-r, "cannot finish '%s'", c->out_path);
	} else {
		r = segment_make_index_within(
			s->fs, s->dir, c->out,
			memory_background_max(s->options.memory),
			&c->out->records, &c->out->index);
		/* It will be made when the victims have made room. */
		if (r == KV_EFULL || r == KV_ENOMEM)
			r = 0;
	}
	if (r != 0)
		remove_output(s, c);
	/* finish_end() searches them. */
	for (size_t i = 0; i < c->nvictims && r == 0; i++)
		if (c->damaged[i])
			segment_load(c->victims[i], 0, c->victims[i]->tail);
	return r;
}

/* Without a key directory, only the accounts are switched. */
static void switch_accounts(struct compaction *c)
{
	const struct move *moves = (void *)c->moves.data;

	for (; c->switched < c->moves.len / sizeof(*moves); c->switched++)
		c->out->live += location_size(moves[c->switched].to);
	for (size_t i = 0; i < c->nvictims; i++) {
		c->victims[i]->damaged = c->damaged[i];
		c->victims[i]->live = 0;
	}
}

/* What the proof in space.c rests on. */
static bool is_within_victims(const struct compaction *c)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < c->nvictims; i++)
		bytes += c->victims[i]->tail + c->victims[i]->substitute_bytes;
	return c->out->tail <= compact_copied_size(bytes);
}

static void finish_end(struct store *s, struct compaction *c)
{
	struct segment *out = c->out;

	assert(c->may_grow || is_within_victims(c));
	if (c->claimed != 0)
		s->space.copy_bytes += space_index_bytes(out);
	c->phase = SWITCH;
	out->state = SEGMENT_SEALED;
	out->has_copies = true;
	out->resists = c->converter.has_failed;
	out->durable = out->tail;
	segment_unpin(out, s->dir);
	out->tombstones = c->out_tombstones;
	out->tombstone_newest = c->out_tombstone_newest;
	s->stats.compacted_bytes += out->tail - SEGMENT_RECORDS_AT;
	/* Some of what could not be copied may have been overwritten since. */
	for (size_t i = 0; i < c->nvictims; i++)
		if (c->damaged[i])
			damage_find_anew(s, c->victims[i]);
	if (store_is_partial(s))
		switch_accounts(c);
}

/* SWITCH */

/* The moves of this step end there. */
static size_t switch_until(const struct compaction *c)
{
	return MIN(c->moves.len / sizeof(struct move),
		   c->switched + MAX(c->step, 1024));
}

/* Reads the keys that switch_end() is about to look up, so that the owner does
 * not wait for them. */
static void switch_run(const struct compaction *c)
{
	const struct move *moves = (void *)c->moves.data;
	size_t end = switch_until(c);
	uint64_t from, span;

	if (end == c->switched)
		return;
	from = location_offset(moves[c->switched].to);
	span = location_offset(moves[end - 1].to) - from;
	if (span <= CHUNK_BYTES)
		segment_prefetch(c->out, from, span);
	for (size_t i = c->switched; i < end; i++) {
		uint64_t at = location_offset(moves[i].to);
		struct slice key = segment_item_key(c->out, at);
		uint64_t last = (uint64_t)(key.data - c->out->base) + key.len;

		if (at / FS_DIRECT_ALIGN != last / FS_DIRECT_ALIGN)
			segment_fetch(c->out, at, last - at);
	}
}

static void switch_some(struct store *s, const struct move *moves, size_t n)
{
	struct index_place places[SWITCH_BATCH];
	struct slice keys[SWITCH_BATCH] = {0};
	struct segment *out = store_segment(s, moves[0].to);
	location old;

	for (size_t i = 0; i < n; i++)
		keys[i] = segment_item_key(out, location_offset(moves[i].to));
	find_keys(s, keys, n, places);
	for (size_t i = 0; i < n; i++) {
		const struct move *m = &moves[i];
		uint64_t at = location_offset(m->to);
		struct stored_item item;

		/* If not, it was written or deleted since. */
		if (!is_at(&places[i], m->from))
			continue;
		/* Without memory for its entry, the item stays where it is. */
		if (location_has_ttl(m->to) &&
		    (!item_decode(out->base + at, out->tail - at, &item) ||
		     !item_sound(out->base + at, &item) ||
		     expiry_put(s, keys[i], m->to, item.expires_ms) != 0))
			continue;
		(void)index_replace(keydir_index(&s->keys, keys[i]), &places[i],
				    keys[i], m->to, &old);
		store_account(s, m->from, false);
		store_account(s, m->to, true);
		if (location_has_ttl(m->to)) {
			expiry_delete(s, m->from, item.expires_ms);
			segments_mark_expiry(&s->segs, m->to, item.expires_ms);
		}
	}
}

static void switch_end(struct store *s, struct compaction *c)
{
	const struct move *moves = (void *)c->moves.data;
	size_t nmoves = c->moves.len / sizeof(*moves);

	for (size_t end = switch_until(c); c->switched < end;) {
		size_t n = MIN(end - c->switched, SWITCH_BATCH);

		switch_some(s, moves + c->switched, n);
		c->switched += n;
	}
	if (c->switched < nmoves)
		return;
	/* A key that was lost before it was looked up passed for deleted, but
	 * its item may still be the one in the victim. */
	for (size_t i = 0; i < c->nvictims && fs_lost_pages() != c->lost; i++)
		c->victims[i]->revived = true;
	c->phase = RELEASE;
	s->work.awaited = c->read_until = s->commit.applied;
	for (size_t i = 0; i < c->nvictims; i++)
		if (c->victims[i]->live != 0 && !c->victims[i]->revived)
			c->read_until = UINT64_MAX;
}

/* RELEASE */

/* Renames a victim's file, but deletes it (-ENOENT) if a reader may have it
 * open. That is known only when it has lost its name. Until then it must not be
 * a spare, which the next owner would adopt if this one were killed. */
static int rename_unless_read(struct fs *fs, const char *from, const char *to)
{
	char *tmp;
	int r;

	if (!fs_is_shared(fs))
		return fs_rename(fs, from, to);
	if (asprintf(&tmp, "%s.tmp", to) < 0)
		return -ENOMEM;
	r = fs_rename(fs, from, tmp);
	if (r == 0 && (fs_has_readers(fs) || fs_rename(fs, tmp, to) != 0)) {
		r = fs_unlink(fs, tmp);
		r = r == 0 ? -ENOENT : r;
	}
	free(tmp);
	return r;
}

/* Makes a spare of the segment's file, if one is wanted and it fits. */
static int recycle(struct store *s, struct compaction *c,
		   const struct segment *seg)
{
	struct spare *spare = &c->spares[c->nspares];
	char name[SEGMENT_NAME_MAX];
	char *path;
	int r;

	if (c->nspares >= c->spares_wanted || seg->failed || seg->spoiled ||
	    seg->cut || seg->damaged || atomic_load(&seg->holds) != 0 ||
	    seg->mapped != c->spare_size || trim_disk_bytes(seg) < seg->mapped)
		return 0;
	path = segment_path(s->dir, seg->header.number, SEGMENT_LOG);
	spare_name(name, seg->header.number);
	spare->path = directory_path(s->dir, name);
	spare->size = seg->mapped;
	r = path == NULL || spare->path == NULL
		    ? -ENOMEM
		    : rename_unless_read(s->fs, path, spare->path);
	free(path);
	if (r == 0)
		c->nspares++;
	else
		free(spare->path);
	return r == -ENOENT ? 0 : r; /* also if an earlier try got that far */
}

static int release_run(struct store *s, struct compaction *c)
{
	int r = 0;

	for (size_t i = 0; i < c->nvictims && r == 0; i++) {
		segment_prepare_delete(c->victims[i]);
		r = recycle(s, c, c->victims[i]);
		if (r == 0)
			r = segment_unlink(s->fs, s->dir,
					   c->victims[i]->header.number);
	}
	if (r == 0)
		r = fs_sync_dir(s->fs, s->dir);
	if (r == 0 && !c->leaves_victims && !s->ident.replicated &&
	    directory_remove_markers(s, COMPACTED_PREFIX, UINT64_MAX) == 0)
		(void)directory_add_marker(s, COMPACTED_PREFIX, c->out->seed);
	/* Without it there is one spare less. */
	for (unsigned i = 0; i < c->nspares && r == 0; i++) {
		struct spare *spare = &c->spares[i];

		if (fs_open(s->fs, spare->path, FS_WRITE, &spare->file) != 0)
			(void)fs_unlink(s->fs, spare->path);
	}
	return r == 0 ? 0
		      : err_sys(-r, "cannot remove a compacted segment of '%s'",
				s->dir);
}

/* Tombstones may have become superfluous where a victim could have held what
 * they hide; not those that this compaction has just looked at. */
static void tombstones_recheck(struct store *s, const struct compaction *c)
{
	uint64_t oldest = UINT64_MAX;

	for (size_t i = 0; i < c->nvictims; i++)
		if (c->victims[i]->header.base_version < oldest)
			oldest = c->victims[i]->header.base_version;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg != c->out && seg->tombstones != 0 &&
		    seg->tombstone_newest > oldest)
			seg->tombstones_due = true;
}

static void release_end(struct store *s, struct compaction *c)
{
	while (c->nspares != 0)
		spares_give_back(s, &c->spares[--c->nspares]);
	tombstones_recheck(s, c);
	s->history.compacted_at = retention_base_version(s);
	for (size_t i = 0; i < c->nvictims; i++) {
		segments_retire(&s->segs, c->victims[i]);
		s->stats.released_segments++;
	}
	c->out->tombstones_due = c->out_tombstones_due;
	c->out->has_copies = c->spared;
	s->segs.settled = c->out->manifest;
	c->phase = CLOSE;
}

/* The steps, by phase. */

/* Frees the blocks of a failed output here, so that compact_abandon() does not
 * wait for that. */
static int discard_if_failed(struct store *s, struct compaction *c, int r)
{
	struct segment *out = c->out;

	if (r == 0 || out->file == NULL)
		return r;
	(void)fs_unlink(s->fs, c->out_tmp);
	if (out->base == NULL) {
		file_close(out->file);
		out->file = NULL;
	}
	return r;
}

/* Takes the space that it has claimed, before a writer does. */
static int claim_output(struct store *s, struct compaction *c)
{
	int r;

	if (c->claimed == 0 || c->out->file != NULL)
		return 0;
	r = fs_open(s->fs, c->out_tmp, FS_WRITE | FS_CREATE, &c->out->file);
	if (r == 0)
		r = file_allocate(c->out->file, 0, c->claimed);
	if (r == 0)
		s->space.copy_bytes = c->claimed;
	return r == 0 || r == -EOPNOTSUPP
		       ? 0
		       : err_sys(-r, "cannot write '%s'", c->out_tmp);
}

int compact_run(struct store *s)
{
	struct compaction *c = s->work.compaction;
	int r;

	switch (c->phase) {
	case COPY:
		r = claim_output(s, c);
		return discard_if_failed(s, c,
					 r != 0 ? r : compact_copy_run(s, c));
	case FINISH:
		return discard_if_failed(s, c, finish_run(s, c));
	case SWITCH:
		switch_run(c);
		break;
	case RELEASE:
		return release_run(s, c);
	case CLOSE:
		s->space.copy_bytes = 0;
		close_victims(c);
		buf_release(&c->moves);
		break;
	}
	return 0;
}

void compact_end(struct store *s)
{
	struct compaction *c = s->work.compaction;
	uint64_t changes = count_changes(s) - c->changes; /* without its own */

	switch (c->phase) {
	case COPY:
		compact_copy_end(s, c);
		break;
	case FINISH:
		finish_end(s, c);
		break;
	case SWITCH:
		switch_end(s, c);
		break;
	case RELEASE:
		release_end(s, c);
		break;
	case CLOSE:
		compaction_free(s, c);
		return;
	}
	s->space.sweep_ms = store_now(s);
	size_next_step(s, c, changes);
}
