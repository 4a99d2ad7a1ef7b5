/*
 * open.c - opening and closing: what recovery finds in the directory, and
 * makes of it.
 *
 *	kv.format	names the format version and the store's id
 *	N.log, N.idx	segments and their indexes
 *	spare.N		files ready to become segments
 *	*.tmp		never finished: removed
 *	incoming	an import that was never put in place: emptied
 *	kv.switch	one that is to be put in place: see import.c
 *
 * The end of a segment is in its seal, or in the header of the segment that
 * the log went on in; only a segment with neither is searched for its end
 * (walk.h). Everything that the store will serve is then synced, because after
 * SIGKILL it may be in the page cache only; the last group is even written
 * again, because an earlier owner's failed fdatasync may have left clean pages
 * that never reached the disk.
 */
#include "store/open/open.h"
#include "fs/blocks.h"
#include "segment/segment_writer.h"
#include "segment/walk.h"
#include "store/compact/reclaim.h"
#include "store/live/liveness.h"
#include "store/open/reader.h"
#include "store/replica/replica.h"
#include "store/secondary.h"
#include "store/trim.h"
#include "store/write/compression.h"
#include "store/write/front.h"

#include <assert.h>
#include <bsd/stdlib.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define SEGMENT_MIN_DEFAULT (1u << 20)
#define SEGMENT_MAX_DEFAULT (64u << 20)

/* Bytes of room after the last record that the next owner may have to search.
 */
#define ROOM_MAX (4u << 20)

/* A server loads the keys of a store with at most so many steps of them. */
#define SERVED_WHOLE_STEPS ((uint64_t)4)

struct found {
	struct store *store;
	struct buf segments; /* their numbers */
	uint64_t *numbers;   /* the same, once all are listed */
	size_t count;
	struct buf leftovers; /* names to remove, each with its NUL */
	struct buf spares;
	struct buf indexes;
	struct buf obsolete; /* numbers of segments to remove */
	bool incoming, marker, unfinished;
	bool was_closed; /* by its last owner: no name is in memory only */
	bool confirms;	 /* an earlier listing, and changes nothing */
};

static void found_name(void *arg, const char *name)
{
	struct found *f = arg;
	size_t len = strlen(name);
	enum segment_file kind;
	uint64_t n;

	if (segment_name_parse(name, &n, &kind)) {
		if (kind == SEGMENT_LOG)
			buf_append(&f->segments, &n, sizeof(n));
		else
			buf_append(&f->indexes, name, len + 1);
	} else if (f->confirms) {
		return;
	} else if (len > 4 && strcmp(name + len - 4, ".tmp") == 0) {
		if (!reader_may_write(name) || !fs_has_readers(f->store->fs))
			buf_append(&f->leftovers, name, len + 1);
	} else if (strcmp(name, IMPORT_DIR) == 0) {
		f->incoming = true;
	} else if (strcmp(name, IMPORT_MARKER) == 0) {
		f->marker = true;
	} else if (strcmp(name, SALVAGE_MARKER) == 0) {
		f->unfinished = true;
	} else if (expiry_floor_parse(name, &n)) {
		if (n > f->store->keys.expiry_floor)
			f->store->keys.expiry_floor = n;
	} else if (numbered_name_parse(name, SURVEY_PREFIX, &n)) {
		f->store->work.survey_ms = MIN(f->store->work.survey_ms, n);
	} else if (spare_name_parse(name, &n)) {
		buf_append(&f->spares, name, len + 1);
		if (n >= f->store->segs.next_number)
			f->store->segs.next_number = n + 1;
	} else if (!store_note_marker(f->store, name) &&
		   store_is_snapshot(f->store)) {
		reader_note_search_file(f->store, name);
	}
}

static int compare_numbers(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

/* An index without its segment: the segment was removed just before. */
static void orphans_to_leftovers(struct found *f)
{
	enum segment_file kind;
	uint64_t n;

	NAMES_FOREACH (name, &f->indexes) {
		if (segment_name_parse(name, &n, &kind) &&
		    bsearch(&n, f->numbers, f->count, sizeof(n),
			    compare_numbers) == NULL)
			buf_append(&f->leftovers, name, strlen(name) + 1);
	}
}

/* Segments: opened in the order of their numbers. */

static int open_segments(struct store *s, const struct found *found)
{
	for (size_t i = 0; i < found->count; i++) {
		struct segment *seg;
		int r = segment_open_head(s->fs, s->dir, found->numbers[i],
					  s->ident.id, s->duties.writes, &seg);

		if (r != 0)
			return r;
		if (codec_is_old(seg->format) && !codec_is_old(s->ident.format))
			r = err_set(KV_EDAMAGED,
				    "segment %016llx of '%s' predates the "
				    "store's format upgrade: files from an "
				    "older copy were restored over it",
				    (unsigned long long)seg->header.number,
				    s->dir);
		/* Of a sealed one, most requests need no more. */
		if (r == 0 && (!segment_sealed(seg) || !s->duties.loads_lazily))
			r = segment_need_map(seg);
		if (r == 0)
			r = segments_add(&s->segs, seg, s->dir);
		if (r != 0) {
			segment_free(seg);
			return r;
		}
		if (store_is_snapshot(s) && (r = reader_keep_segment(seg)) != 0)
			return r;
		if (seg->header.number >= s->segs.next_number)
			s->segs.next_number = seg->header.number + 1;
		if (seg->header.base_version > s->commit.version)
			s->commit.version = seg->header.base_version;
		if (seg->format > s->segs.format)
			s->segs.format = seg->format;
		if (!seg->header.compacted)
			s->segs.active = seg;
		else if (seg->sealed_ms != 0)
			history_note_freed(&s->history, seg->sealed_ms,
					   seg->header.base_version);
	}
	return 0;
}

/* The end of a segment as a later one's header has it. One that an interrupted
 * upgrade has converted has other offsets, and ends with its file. */
static void learn_end(struct store *s, struct segment *seg)
{
	SEGMENTS_FOREACH (next, &s->segs) {
		if (seg->header.number != next->header.prev_number ||
		    codec_is_old(seg->format) != codec_is_old(next->format) ||
		    next->header.prev_end > seg->mapped ||
		    next->header.prev_end < SEGMENT_RECORDS_AT)
			continue;
		seg->tail = seg->durable = next->header.prev_end;
		segment_set_full(seg);
	}
}

/* Makes the end of a segment as if its last group had never been begun, and
 * everything before it durable. */
static int repair_tail(struct store *s, struct segment *seg,
		       const struct tail *tail)
{
	static const char nothing[RECORD_HEADER];
	int r = 0;

	for (size_t i = 0; i < tail->nstale && r == 0; i++)
		r = file_pwrite(seg->file, nothing, sizeof(nothing),
				tail->stale[i]);
	if (r == 0 && tail->end > tail->unsure)
		r = file_pwrite(seg->file, seg->base + tail->unsure,
				tail->end - tail->unsure, tail->unsure);
	if (r == 0)
		r = file_sync(seg->file);
	return r == 0 ? 0 : err_sys(-r, "cannot repair '%s'", s->dir);
}

static int find_end(struct store *s, struct segment *seg, bool *was_closed)
{
	uint64_t from = seg->front != NULL ? segment_index_end(seg->front)
					   : SEGMENT_RECORDS_AT;
	struct tail tail;
	int r = store_is_snapshot(s)
			? reader_find_tail(s, seg, from, &tail)
			: tail_find(seg, from, s->ident.replicated, &tail);

	if (r != 0)
		return r;
	seg->tail = seg->durable = tail.end;
	seg->records = tail.records;
	if (!retention_replays(s) && tail.version > s->commit.version)
		s->commit.version = tail.version;
	if (seg->front != NULL) {
		seg->records += segment_index_records(seg->front);
		tail.version =
			MAX(tail.version, segment_index_version(seg->front));
	}
	s->commit.last_change = MAX(s->commit.last_change, tail.version);
	seg->unvouched = !tail.closed && tail.end != SEGMENT_RECORDS_AT;
	if (tail.final || seg != s->segs.active)
		segment_set_full(seg);
	/* The name of a segment is durable before its second record is written.
	 */
	*was_closed = tail.closed && tail.end != SEGMENT_RECORDS_AT;
	r = store_check_end(s, seg, tail.version);
	if (r == 0 && s->duties.writes && (tail.nstale != 0 || !tail.closed))
		r = repair_tail(s, seg, &tail);
	tail_release(&tail);
	return r;
}

/* Missing or damaged: it will be made again. */
static int open_index(struct store *s, struct segment *seg)
{
	int r = segment_index_open(s->fs, s->dir, seg,
				   segment_sealed(seg) ? &seg->index
						       : &seg->front);

	if (r == 0 && store_is_snapshot(s))
		return reader_keep_segment(seg);
	return r == KV_ENOTFOUND || r == KV_EDAMAGED ? 0 : r;
}

static int settle_ends(struct store *s, bool *was_closed)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		if (!segment_sealed(seg))
			learn_end(s, seg);
	SEGMENTS_FOREACH (seg, &s->segs) {
		int r = 0;

		if (segment_sealed(seg) ||
		    (!retention_replays(s) &&
		     (!segment_full(seg) || store_is_snapshot(s))))
			r = open_index(s, seg);
		if (r == 0 && !segment_full(seg))
			r = find_end(s, seg, was_closed);
		if (r != 0)
			return r;
	}
	SEGMENTS_FOREACH (seg, &s->segs) {
		/* A merge counts more exactly. */
		seg->index_bound =
			segment_front_bound(seg) + seg->tail -
			(seg->front != NULL ? segment_index_end(seg->front)
					    : SEGMENT_RECORDS_AT);
		if (seg->header.compacted)
			continue;
		seg->log_at = s->segs.log_end;
		s->segs.log_end += seg->tail;
	}
	if (s->segs.active != NULL && segment_sealed(s->segs.active))
		s->segs.active = NULL; /* the next write starts a segment */
	return 0;
}

/* A spare may hold records of the segment that its header names, which did not
 * come to be: that number is not given out again. */
static int learn_number(struct store *s, struct file *f)
{
	char block[SEGMENT_BLOCK];
	struct segment_header h;
	uint32_t version;
	ssize_t n = file_pread(f, block, sizeof(block), SEGMENT_HEADER_AT);

	if (n < 0)
		return (int)n;
	if ((size_t)n == sizeof(block) &&
	    segment_header_decode(block, &h, &version) &&
	    h.number >= s->segs.next_number)
		s->segs.next_number = h.number + 1;
	return 0;
}

/* Spares that an earlier owner left are as good as new ones. */
static int adopt_spares(struct store *s, const struct buf *names)
{
	NAMES_FOREACH (name, names) {
		struct spare spare = {
			.path = directory_path(s->dir, name),
			.adopted = true,
		};
		int r = spare.path == NULL ? -ENOMEM
					   : fs_open(s->fs, spare.path,
						     FS_WRITE, &spare.file);

		if (r == 0)
			r = file_size(spare.file, &spare.size);
		if (r == 0)
			r = learn_number(s, spare.file);
		if (r == 0 && s->spares.n < STORE_SPARES &&
		    spare.size >= MIN(s->options.segment_min, SEGMENT_TINY)) {
			/* Release 0.6.0 also recycles trimmed segments. If a
			 * hole stays, a write to it finds the disk full. */
			if (file_is_sparse(spare.file))
				(void)file_allocate(spare.file, 0, spare.size);
			s->spares.list[s->spares.n++] = spare;
			continue;
		}
		if (r == 0)
			r = fs_unlink(s->fs, spare.path);
		file_close(spare.file);
		if (r != 0)
			r = err_sys(-r,
				    "cannot reuse the spare segment '%s/%s'",
				    s->dir, name);
		free(spare.path);
		if (r != 0)
			return r;
	}
	return 0;
}

/* An append must not fail for lack of a descriptor. */
static int pin_active(struct store *s)
{
	int r = s->segs.active != NULL ? file_pin(s->segs.active->file) : 0;

	return r == 0 ? 0 : err_sys(-r, "cannot open '%s'", s->dir);
}

/* Only the first manifest must be noted. Older releases also refuse a store by
 * the format of its segments, so a full disk need not keep it from opening. */
static int update_format_file(struct store *s)
{
	bool needed = s->segs.manifest != 0 && s->ident.least_manifest == 0;
	int r;

	if (!needed && s->ident.noted_format == s->segs.format)
		return 0;
	r = directory_note_manifest(s, s->segs.manifest, s->segs.format);
	return r == 0 || (!needed && space_is_short(r))
		       ? 0
		       : err_sys(-r, "cannot write '%s/kv.format'", s->dir);
}

static void publish_end(struct store *s)
{
	const struct segment *seg = s->segs.active;

	fs_publish(s->fs,
		   seg != NULL ? log_position(seg->header.number, seg->durable)
			       : log_position(s->segs.next_number, 0));
}

static int recover_found(struct store *s, struct found *found)
{
	int r;

	/* Replaying a replicated log needs all keys. */
	assert(!s->duties.loads_lazily || !retention_replays(s));
	s->segs.format = s->ident.registers ? s->ident.format
			 : s->ident.replicated
				 ? MAX(s->ident.format, FORMAT_DEFAULT)
				 : FORMAT_DEFAULT;
	r = open_segments(s, found);
	if (r == 0)
		r = store_check_files(s);
	if (r == 0)
		r = store_drop_obsolete(s, &found->obsolete);
	if (r == 0 && retention_replays(s))
		r = log_drop_replaced(s);
	if (r == 0)
		r = settle_ends(s, &found->was_closed);
	if (r == 0 && s->duties.writes)
		r = pin_active(s);
	if (r == 0)
		r = s->duties.loads_lazily ? demand_begin(s)
					   : store_build_index(s);
	if (r == 0 && retention_replays(s))
		r = log_recover(s);
	/* Compaction may have left these ranges incomplete. */
	if (r == 0)
		r = reclaim_all(s);
	if (r == 0 && s->commit.version > VERSION_MAX)
		r = err_set(KV_EDAMAGED,
			    "'%s' is damaged: version %llu is out of range",
			    s->dir, (unsigned long long)s->commit.version);
	if (r == 0 && s->duties.writes)
		r = store_remove_obsolete(s, &found->obsolete);
	if (r == 0 && s->duties.writes)
		r = adopt_spares(s, &found->spares);
	if (r == 0 && s->duties.writes &&
	    (!found->was_closed || found->leftovers.len != 0)) {
		r = fs_sync_dir(s->fs, s->dir);
		if (r != 0)
			r = err_sys(-r, "cannot sync '%s'", s->dir);
	}
	if (r == 0 && s->duties.writes)
		r = update_format_file(s);
	if (r != 0 || !s->duties.writes)
		return r;
	store_infer_readers(s, found->count == 0);
	publish_end(s);
	return 0;
}

static void found_release(struct found *found)
{
	buf_release(&found->segments);
	buf_release(&found->leftovers);
	buf_release(&found->spares);
	buf_release(&found->obsolete);
	buf_release(&found->indexes);
}

static int look(struct store *s, struct found *found, bool confirms)
{
	int r;

	*found = (struct found){.store = s, .confirms = confirms};
	r = fs_list(s->fs, s->dir, found_name, found);
	if (r != 0)
		return err_sys(-r, "cannot read '%s'", s->dir);
	if (found->segments.failed || found->leftovers.failed ||
	    found->spares.failed || found->indexes.failed)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       s->dir);
	found->numbers = (void *)found->segments.data;
	found->count = found->segments.len / sizeof(*found->numbers);
	if (found->count != 0)
		qsort(found->numbers, found->count, sizeof(*found->numbers),
		      compare_numbers);
	return 0;
}

/* A snapshot's result, good or bad, counts only if no segment has come or gone
 * since they were listed. */
static int confirm_listing(struct store *s, const struct found *found,
			   int result)
{
	struct found again;
	int r = look(s, &again, true);

	if (r == 0 &&
	    !slice_eq(buf_slice(&again.segments), buf_slice(&found->segments)))
		r = err_set(KV_ELOCKED,
			    "'%s' changed while it was being opened; try again",
			    s->dir);
	found_release(&again);
	return r != 0 ? r : result;
}

int store_check_listing(struct store *s)
{
	struct found found;
	int r = look(s, &found, true);

	if (r == 0)
		r = open_segments(s, &found);
	/* The caller reads each segment, and reports one that does not open. */
	r = confirm_listing(s, &found, r == 0 ? store_check_files(s) : 0);
	s->segs.active = NULL;
	for (unsigned slot = 0; slot < s->segs.nslots; slot++)
		if (s->segs.slots[slot] != NULL)
			segments_drop(&s->segs, s->segs.slots[slot]);
	found_release(&found);
	return r;
}

/* Imports: one that was to be put in place is, the others go. */
static int settle_import(struct store *s, struct found *found)
{
	int r;

	if (found->marker && !s->duties.writes)
		return err_set(KV_EFORMAT,
			       "'%s' has a pending snapshot import; open it "
			       "for writing first",
			       s->dir);
	if (found->marker) {
		r = import_resume(s->fs, s->dir);
		if (r != 0)
			return r;
		found_release(found);
		s->segs.next_number = 1;
		return look(s, found, false);
	}
	r = s->duties.writes ? import_clear(s->fs, s->dir) : 0;
	return r == 0 ? 0
		      : err_sys(-r, "cannot clear '%s/%s'", s->dir, IMPORT_DIR);
}

int store_refuse_unfinished(const char *dir)
{
	return err_set(KV_EFORMAT,
		       "'%s' is incomplete: the salvage that wrote it did not "
		       "finish; run that salvage again",
		       dir);
}

/* Stops early with *outdated set if the store needs an upgrade. */
static int try_recover(struct store *s, bool *outdated)
{
	struct found found;
	int r = look(s, &found, false);

	if (store_is_snapshot(s))
		reader_note_time(s);
	if (r == 0 && found.unfinished && !s->options.salvaging)
		r = store_refuse_unfinished(s->dir);
	if (r == 0 && (found.marker || found.incoming))
		r = settle_import(s, &found);
	if (r == 0) {
		orphans_to_leftovers(&found);
		r = directory_identify(s, found.count != 0);
	}
	if (r == 0 && s->ident.replicated)
		r = log_new(s);
	if (r == 0 && s->duties.writes)
		r = directory_remove(s, &found.leftovers);
	*outdated = r == 0 && s->duties.writes && codec_is_old(s->ident.format);
	if (r == 0 && !*outdated)
		r = recover_found(s, &found);
	if (store_is_snapshot(s))
		r = confirm_listing(s, &found, r);
	found_release(&found);
	return r;
}

static int store_recover(struct store *s)
{
	bool outdated;
	int r = try_recover(s, &outdated);

	if (!outdated)
		return r;
	if (s->options.upgrading != NULL)
		s->options.upgrading(s->options.upgrading_arg, s->ident.format);
	r = store_upgrade(s->dir, s->fs);
	return r == 0 ? try_recover(s, &outdated) : r;
}

/* ---- opening and closing ---- */

static void store_free(struct store *s)
{
	struct segment *orphan;
	struct group *g;

	store_forget_search(s);
	if (s->secondary != NULL)
		s->secondary->ops->detach(s->secondary);
	compact_abandon(s);
	snapshots_drop(s);
	while ((g = TAILQ_FIRST(&s->commit.groups)) != NULL) {
		TAILQ_REMOVE(&s->commit.groups, g, next);
		spares_give_back(s, &g->spare);
		group_free(g);
	}
	group_free(s->commit.retired);
	file_close(s->commit.mark_file);
	free(s->commit.stray);
	damage_forget_all(&s->health);
	demand_end(s);
	liveness_forget(s);
	while ((orphan = views_take_orphan(s)) != NULL)
		segment_free(orphan);
	for (unsigned i = 0; i < s->segs.nslots; i++)
		segment_free(s->segs.slots[i]);
	spares_release(&s->spares);
	free(s->segs.slots);
	history_clear(&s->history);
	keydir_release(&s->keys);
	compression_release(&s->compression);
	buf_release(&s->collector.suspects);
	buf_release(&s->derivation.after);
	buf_release(&s->search_files);
	log_free(s->log);
	if (s->owns_lock)
		fs_unlock(s->fs);
	free(s->snapshots);
	arena_release(&s->memory);
	free(s->dir);
	free(s);
}

static struct store *store_new(const char *dir,
			       const struct store_options *options)
{
	struct store *s = calloc(1, sizeof(*s));

	if (s == NULL)
		return NULL;
	TAILQ_INIT(&s->commit.groups);
	TAILQ_INIT(&s->history.ranges);
	s->options = *options;
	s->duties = *role_duties(options->role);
	s->memory.budget = options->memory;
	s->fs = options->fs != NULL ? options->fs : fs_posix();
	pthread_mutex_init(&s->commit.synced.lock, NULL);
	arc4random_buf(&s->commit.run, sizeof(s->commit.run));
	s->commit.run |= (uint64_t)1 << 63; /* it never is RECORD_FINAL */
	if (s->options.segment_min == 0)
		s->options.segment_min = SEGMENT_MIN_DEFAULT;
	if (s->options.segment_max == 0)
		s->options.segment_max = SEGMENT_MAX_DEFAULT;
	if (s->options.step == 0)
		s->options.step = STORE_STEP;
	s->ident.format = s->ident.noted_format = FORMAT_DEFAULT;
	s->segs.next_number = 1;
	space_init(s);
	s->dir = strdup(dir);
	s->commit.agreed = UINT64_MAX;
	s->keys.next_expiry_ms = s->work.survey_ms = UINT64_MAX;
	if (s->dir == NULL || !keydir_clear(&s->keys)) {
		store_free(s);
		return NULL;
	}
	return s;
}

int store_open_unread(struct store **out, const char *dir,
		      const struct store_options *options)
{
	struct store *s = store_new(dir, options);
	struct fs *given;
	int r;

	if (s == NULL)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       dir);
	given = s->fs;
	r = options->unlocked
		    ? directory_prepare(s->fs, dir, &(struct store_options){0})
		    : store_lock(&s->fs, dir, options);
	s->owns_lock = s->fs != given;
	if (r != 0) {
		store_free(s);
		return r;
	}
	*out = s;
	return 0;
}

/* *freed: it failed on a full disk, but another try may find space. */
static int recover(struct store **s, bool *freed)
{
	int r = store_recover(*s);

	*freed = r == KV_EFULL && (*s)->duties.writes &&
		 !codec_is_old((*s)->ident.format) &&
		 store_free_unused((*s)->fs, (*s)->dir, false);

	(*s)->commit.found_version = (*s)->commit.version;
	/* A server cannot sync in place later, when the clock steps back. */
	if (r == 0 && (*s)->keys.expiry_floor != 0 &&
	    (*s)->options.role == STORE_SERVER)
		r = expiry_floor_apply(*s);
	if (r != 0) {
		store_free(*s);
		*s = NULL;
		return r;
	}
	(*s)->space.copies_on_write =
		(*s)->duties.writes && fs_copies_on_write((*s)->fs, (*s)->dir);
	return 0;
}

/* An error may be due to a writer that came and went. One that repeats may be
 * due to the descriptors and maps that a snapshot takes, so the last attempt
 * locks writers out. An upgrade must wait for the readers of format 1, too. */
static int recover_snapshot(struct store **s, const char *dir)
{
	struct store_options options = (*s)->options;
	char why[ERR_TEXT_MAX];
	bool freed;
	int r = recover(s, &freed);

	if (r != 0 && r != KV_ELOCKED &&
	    (r = store_open_unread(s, dir, &options)) == 0)
		r = recover(s, &freed);
	if (r == KV_ELOCKED || (r == 0 && !codec_is_old((*s)->ident.format)))
		return r;
	snprintf(why, sizeof(why), "%s", r != 0 ? err_text() : "");
	if (r == 0)
		store_free(*s);
	options.company = FS_ALONE;
	r = store_open_unread(s, dir, &options);
	if (r == KV_ELOCKED && why[0] != '\0')
		return err_set(r, "cannot read beside the writer: %s", why);
	return r == 0 ? recover(s, &freed) : r;
}

int store_open(struct store **out, const char *dir,
	       const struct store_options *options)
{
	bool freed = false;
	int r = store_open_unread(out, dir, options);

	if (r == 0)
		r = store_is_snapshot(*out) ? recover_snapshot(out, dir)
					    : recover(out, &freed);
	if (freed) {
		r = store_open_unread(out, dir, options);
		if (r == 0)
			r = recover(out, &freed);
	}
	if (r == 0 && options->secondary != NULL)
		store_attach(*out, options->secondary);
	return r;
}

int store_serve(struct store *s)
{
	int r = 0;

	assert(s->options.role == STORE_DEMAND_SERVER && !s->serves);
	if (store_is_partial(s) &&
	    s->demand->entries <= SERVED_WHOLE_STEPS * s->options.step)
		r = demand_all(s);
	if (r == 0 &&
	    s->keys.expiry_floor > (store_is_partial(s) ? store_now(s) : 0))
		r = expiry_floor_apply(s);
	/* Creates the ballast now, not during an "rm -r" after the client. */
	if (r == 0)
		r = store_maintain(s);
	if (r == 0 && store_is_partial(s))
		r = demand_needs_all(s) ? demand_all(s) : demand_restart(s);
	/* Sorts the end of the log before it grows. */
	if (r == 0 && store_is_partial(s))
		r = merge_seek(&s->demand->merge, slice_of(NULL, 0));
	s->serves = r == 0;
	return r;
}

void store_attach(struct store *s, struct secondary *index)
{
	s->secondary = index;
	space_look(s); /* for secondary_reserve() */
	index->ops->attach(index, s);
}

int store_open_either(struct store **out, const char *dir, struct fs *fs)
{
	struct store_options options = {.fs = fs, .role = STORE_INSPECTOR};
	int r = store_open_unread(out, dir, &options);
	bool freed;

	if (r != 0)
		return r;
	(*out)->either_kind = true;
	return recover(out, &freed);
}

/* A record that says that all before it is on disk, so that a bad one there is
 * damage and not a torn write. (In a replicated log it would be an entry.) The
 * next owner writes over it, or, rather than search the rest of a large segment
 * and index it again, begins a new segment. */
static int vouch(struct store *s)
{
	struct segment *seg = s->segs.active;
	struct group *g;
	uint64_t room;
	int r;

	if (seg == NULL || segment_full(seg) || !seg->unvouched ||
	    commit_counts(s, 0))
		return 0;
	room = seg->header.size - seg->tail;
	if (room < RECORD_HEADER)
		return 0;
	r = store_append(s, NULL, 0);
	if (r != 0)
		return r;
	g = TAILQ_LAST(&s->commit.groups, group_queue);
	/* Who came for one write does not wait for the disk twice. Without this
	 * record the next one does. */
	if ((s->space.tight ? room : seg->header.size) <= ROOM_MAX) {
		g->unsynced = s->duties.is_program;
		return 0;
	}
	record_set_term(g->bytes.data + g->bytes.len - RECORD_HEADER,
			RECORD_FINAL);
	r = store_sync(s);
	if (r == 0 && !seg->failed && !s->space.tight)
		trim_segment(seg);
	return r;
}

static void index_active(struct store *s)
{
	struct front_job job;

	if (!front_is_due(s) ||
	    !front_begin(s, &job, s->segs.active, s->segs.active->durable))
		return;
	front_run(s, &job);
	front_end(s, &job);
}

int store_close(struct store *s)
{
	bool writes = s->duties.writes;
	int r = writes ? store_sync(s) : 0;

	/* All writes are durable, and the next owner repeats failed upkeep. */
	if (r == 0 && s->serves && store_is_partial(s)) {
		s->serves = false;
		(void)store_maintain(s);
	}
	if (r == 0 && writes) {
		index_active(s);
		survey_schedule(s);
		trim_before_close(s);
	}
	if (r == 0)
		liveness_save(s);
	if (r == 0 && writes) {
		r = vouch(s);
		if (r == 0)
			r = store_sync(s);
		/* Without that record the next owner only recovers more. */
		if (s->space.starved && s->health.failed == 0)
			r = 0;
	}
	store_free(s);
	return r;
}
