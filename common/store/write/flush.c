/*
 * flush.c - groups to disk.
 *
 * What arrives while a group is under way gathers in the next one. Order is
 * what makes recovery simple: nothing of a segment is written before all of the
 * segment before it is on disk.
 *
 * Within a segment, flushes may overlap. To recovery they are one large write:
 * their records vouch only for what was durable when they began, and the mark
 * never passes a gap. Each has its own descriptor, because the kernel reports a
 * failed writeback once to each, and any sync may write any group's pages.
 *
 * A segment's file comes into being with its first group: header and records
 * are written into a spare (or a new, preallocated file), synced once,
 * and only then renamed to the segment's name; so a file with that name always
 * has a valid header.
 *
 * What fails before any of the group's bytes is in a file that stays, for want
 * of room, files or memory, is no failure of the disk, and may work later
 * (space.c). A store on its own takes back what waits; what others have as well
 * goes on waiting.
 *
 * Where blocks are copied on write, the group's own write or sync can run out
 * of space, too. A failed write is repeated in place once space has been freed.
 * A failed sync ends the file, like any other (relocate.c). If records have to
 * be rolled back that a restart might still find, their segment ends before
 * them, and their outcome is unknown until the next segment's header says so.
 *
 * If there is no space to sync a new segment's name, nor to sync its removal, a
 * power cut could bring that segment back. So nothing more is written until a
 * sync of the directory succeeds. The file stays under a temporary name until
 * then, which makes the next owner sync the directory too.
 */
#include "store/write/flush.h"
#include "segment/segment_writer.h"
#include "store/write/front.h"
#include "store/write/write.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Writers wait while a flush fills a file with zeros: about 4 ms per MiB. */
#define FILLED_MAX (2u << 20)

/* So often a new segment is tried again although the sum says that it fits. */
#define CLAIMS_MAX 8u

/* A reader looks through this many unindexed items in about 20 ms. */
#define UNINDEXED_ITEMS 250000u

struct store_flush {
	/* _run uses only its fs, its dir, and what is marked as the flush's. */
	struct store *store;
	struct group *group;
	struct store_flush *next; /* began while this one was under way */
	struct file *file;	  /* its own descriptor, if it overlaps */
	uint64_t vouches;	  /* the segment was durable up to here */
	bool runs_alone;
	bool has_ended;	    /* but an earlier or later one has not */
	struct spare spare; /* taken from the group */
	char *path;	    /* of the segment that is to be made, or NULL */
	char manifest[MANIFEST_SIZE]; /* of it */
	char *temporary;	      /* its name while it is no segment */
	uint64_t *doomed; /* segments that it replaces: see log_cut.c */
	size_t ndoomed;
	struct front_job front;
	int result;
	bool lacks_inode; /* see space.owes_inodes */
	int short_of;	  /* -errno of what may pass; nothing was written */
	bool allocates;	  /* see space_allocates() */
	bool starved;	  /* an overwrite or its sync found no space */
	bool sync_failed; /* of the group's bytes */
	bool named; /* the file has the segment's name, perhaps not for good */
	bool stray; /* it has lost that name, perhaps not for good */
	char why[ERR_TEXT_MAX];
};

size_t store_waiting(const struct store *s)
{
	/* A replicated store keeps, for its readers, the groups that were not
	 * written when it failed, or cannot be now; nobody is to wait for them.
	 */
	return s->health.failed == 0 && !space_is_awaited(s) ? s->commit.waiting
							     : 0;
}

/* An import is indexed before it is published, or each reader would have to go
 * through all of it. */
static bool is_import(const struct store *s, const struct group *g)
{
	return g->nundo >= UNINDEXED_ITEMS && store_is_plain_directory(s);
}

/* Whether its flush is a first try that only writes and syncs records. */
static bool is_plain(const struct store *s, const struct group *g)
{
	return !g->opens && !g->unsynced && !g->landed && !g->refused &&
	       g->attempts == 0 && g->bytes.len != 0 &&
	       commit_counts(s, g->nundo) && !is_import(s, g);
}

/* The entries of a replicated log cannot be refused. If compaction waits for
 * them, they inherit its priority, or each would wait for the other. */
static enum ballast_priority log_priority(const struct store *s)
{
	return !commit_is_local(s) && s->commit.durable < s->work.awaited
		       ? BALLAST_COMPACTION
		       : BALLAST_LOG;
}

struct store_flush *store_flush_begin(struct store *s)
{
	struct group *g = TAILQ_FIRST(&s->commit.groups);
	struct store_flush *job;

	if (s->commit.flush != NULL || g == NULL || s->health.failed != 0 ||
	    steps_are_in(s, g))
		return NULL;
	if (g->opens)
		space_look_again(s, store_now(s));
	if (space_is_awaited(s))
		return NULL;
	job = calloc(1, sizeof(*job));
	if (job == NULL)
		return NULL; /* memory may come back: the next call tries */
	job->store = s;
	job->group = g;
	job->vouches = g->base;
	job->runs_alone = !is_plain(s, g) || s->commit.stray != NULL;
	if (g->opens) {
		job->path = segment_path(s->dir, g->seg->header.number,
					 SEGMENT_LOG);
		if (job->path == NULL ||
		    asprintf(&job->temporary, "%s.tmp", job->path) < 0)
			job->temporary = NULL;
		if (job->temporary == NULL ||
		    segments_make_manifest(&s->segs, g->seg, job->manifest,
					   &g->seg->manifest) != 0) {
			free(job->temporary);
			free(job->path);
			free(job);
			return NULL;
		}
		/* One may have been made since. */
		if (g->spare.path == NULL)
			spares_take(s, g, g->seg->tail);
		/* Its size may be that of a spare that an earlier try used up.
		 */
		if (g->spare.path == NULL && s->space.starved)
			g->seg->header.size =
				store_segment_size(s, g->seg->tail);
		if (g->spare.path == NULL)
			space_claim(s, g->seg->header.size, log_priority(s));
		job->lacks_inode =
			s->space.owes_inodes && log_priority(s) == BALLAST_LOG;
		job->allocates =
			space_allocates(s) ||
			(g->seg->header.size > FILLED_MAX && !s->space.tight);
		job->spare = g->spare;
		g->spare = (struct spare){0};
		log_take_doomed(s->log, &job->doomed, &job->ndoomed);
	}
	if (is_import(s, g))
		(void)front_begin(s, &job->front, g->seg, group_end(g));
	s->commit.flush = job;
	s->commit.flushing = g;
	s->commit.drains = false;
	s->commit.synced.end = g->base;
	s->commit.synced.count = 0;
	return job;
}

struct store_flush *store_flush_overlap(struct store *s, size_t min_bytes)
{
	struct store_flush *job, **end = &s->commit.flush;
	struct group *g;
	unsigned n = 0;

	assert(s->commit.flush != NULL);
	g = TAILQ_NEXT(s->commit.flushing, next);
	if (g == NULL || !is_plain(s, g) || steps_are_in(s, g) ||
	    (g->bytes.len < min_bytes && TAILQ_NEXT(g, next) == NULL))
		return NULL;
	/* On a full disk, a write that fails alone can still be refused. */
	if (s->health.failed != 0 || s->space.tight || s->commit.drains)
		return NULL;
	for (; (job = *end) != NULL; end = &job->next)
		if (++n == FLUSHES_MAX || job->runs_alone ||
		    (job->has_ended && job->result != 0))
			return NULL;
	assert(g->seg == s->commit.flushing->seg && !s->commit.flushing->opens);
	assert(g->base == group_end(s->commit.flushing));

	job = malloc(sizeof(*job));
	if (job == NULL)
		return NULL;
	*job = (struct store_flush){
		.store = s, .group = g, .vouches = g->seg->durable};
	if (file_open_again(g->seg->file, &job->file) != 0) {
		free(job);
		store_drain_flushes(s);
		return NULL;
	}
	s->commit.flushing = g;
	return *end = job;
}

void store_drain_flushes(struct store *s)
{
	s->commit.drains = true;
}

bool store_flush_opens_file(const struct store_flush *job)
{
	return job->group->opens;
}

/* The file that the segment begins in, under a name that recovery ignores. */
static int make_file(struct store_flush *job)
{
	struct segment *seg = job->group->seg;
	struct fs *fs = job->store->fs;
	uint64_t size;
	int r;

	if (job->spare.path != NULL) {
		seg->file = job->spare.file;
		/* It may have been cut short since it was made. */
		r = file_size(seg->file, &size);
		/* A power cut must not give it the name of its old segment. */
		if (r == 0 && job->spare.adopted)
			r = fs_sync_dir(fs, job->store->dir);
		return r == 0 ? fill_zeros(seg->file, size, seg->header.size)
			      : r;
	}
	if (job->lacks_inode)
		return -ENOSPC;
	r = fs_open(fs, job->temporary, FS_WRITE | FS_CREATE, &seg->file);
	if (r == -EEXIST) { /* an earlier try could not remove it */
		r = fs_unlink(fs, job->temporary);
		if (r == 0)
			r = fs_open(fs, job->temporary, FS_WRITE | FS_CREATE,
				    &seg->file);
	}
	if (r != 0)
		return r;
	return segment_file_prepare(seg->file, 0, seg->header.size,
				    job->allocates);
}

static int write_header(const struct segment *seg, const char *manifest)
{
	/* A recycled file's old seal goes with the same write. */
	char head[SEGMENT_RECORDS_AT] = {0};

	segment_header_encode(head + SEGMENT_HEADER_AT, &seg->header);
	memcpy(head + SEGMENT_MANIFEST_AT, manifest, MANIFEST_SIZE);
	return file_pwrite(seg->file, head, sizeof(head), 0);
}

/*
 * A spare outlives a crash, and with it the records of a segment that did not
 * come to be. They must not pass as those of a later segment of the same
 * number, so the header is on disk before any of them: recovery reads it and
 * gives out higher numbers only.
 */
static int begin_file(struct store_flush *job)
{
	bool outlives = job->spare.path != NULL;
	int r = make_file(job);

	if (r == 0)
		r = segment_map(job->group->seg);
	if (space_is_short(r))
		job->short_of = r;
	if (r == 0)
		r = write_header(job->group->seg, job->manifest);
	if (r == 0 && outlives)
		r = file_sync(job->group->seg->file);
	return r;
}

/* After a failed write, which is a prefix of the group: whether that may hold a
 * whole record. Part of one is a torn write to recovery. */
static bool has_landed(const struct group *g)
{
	size_t first = RECORD_HEADER + get_le32(g->bytes.data + 12);

	/* Its padding does not count. */
	return memcmp(g->seg->base + g->base, g->bytes.data,
		      first - RECORD_ALIGN) == 0 ||
	       fs_lost_pages() != 0;
}

static int write_group(struct store_flush *job)
{
	struct group *g = job->group;
	struct file *f = job->file != NULL ? job->file : g->seg->file;
	size_t len = g->bytes.len;
	int r;

	group_seal(g, job->vouches);
	if (g->inject) /* a dying disk: some of it, and no sync */
		len /= 2;
	r = file_pwrite(f, g->bytes.data, len, g->base);
	if (r != 0 || g->unsynced)
		return r;
	r = g->inject ? -EIO : file_sync(f);
	job->sync_failed = r != 0;
	return r;
}

/* After the sync of the segment's name has failed with `error`. If the disk
 * fails again, the next owner finds the segment and makes sure of it. */
static void unname_file(struct store_flush *job, int error)
{
	struct fs *fs = job->store->fs;
	int r = fs_rename(fs, job->path, job->temporary);

	if (r == 0) {
		r = fs_sync_dir(fs, job->store->dir);
		job->stray = space_is_out(error) && space_is_out(r);
		if (r != 0 && !job->stray)
			(void)fs_rename(fs, job->temporary, job->path);
	}
	job->named = r != 0 && !job->stray;
}

static int name_file(struct store_flush *job)
{
	const char *was = job->spare.path ? job->spare.path : job->temporary;
	int r = fs_rename(job->store->fs, was, job->path);

	if (r == 0) {
		job->named = true;
		r = fs_sync_dir(job->store->fs, job->store->dir);
		if (r != 0)
			unname_file(job, r);
	}
	job->starved = job->stray;
	if (!job->named && !job->stray && space_is_short(r))
		job->short_of = r;
	return r;
}

static int remove_stray(struct store *s)
{
	int r = fs_sync_dir(s->fs, s->dir);

	if (r != 0)
		return r;
	(void)fs_unlink(s->fs, s->commit.stray);
	free(s->commit.stray);
	s->commit.stray = NULL;
	return 0;
}

/* Without room for that file the next new segment tries again. */
static int note_manifest(struct store *s, const struct segment *seg)
{
	int r = directory_note_manifest(s, seg->manifest, seg->format);

	return space_is_short(r) ? 0 : r;
}

/* Durably removes the segments that the new one replaces. 0 or -errno. */
static int remove_doomed(const struct store_flush *job)
{
	const struct store *s = job->store;
	int r = 0;

	for (size_t i = 0; i < job->ndoomed && r == 0; i++)
		r = segment_unlink(s->fs, s->dir, job->doomed[i]);
	return r == 0 ? fs_sync_dir(s->fs, s->dir) : r;
}

/* Moves the mark as far as there is no gap. The flush that closes a gap does so
 * before it ends, so the mark covers a write before it is acknowledged. */
static void mark_synced(struct store *s, const struct group *g)
{
	struct synced_ranges *x = &s->commit.synced;
	bool moves;

	pthread_mutex_lock(&x->lock);
	moves = g->base == x->end;
	assert(g->base >= x->end && x->count < FLUSHES_MAX);
	x->beyond[x->count].from = g->base;
	x->beyond[x->count++].to = group_end(g);
	for (unsigned i = 0; i < x->count;) {
		if (x->beyond[i++].from != x->end)
			continue;
		x->end = x->beyond[i - 1].to;
		x->beyond[i - 1] = x->beyond[--x->count];
		i = 0;
	}
	if (moves) {
		store_mark(s, g->seg, x->end);
		fs_publish(s->fs, log_position(g->seg->header.number, x->end));
	}
	pthread_mutex_unlock(&x->lock);
}

static int note_step(const struct store_flush *job, int r)
{
	if (r == 0 && job->group->opens)
		job->store->commit.has_stepped = true;
	return r;
}

bool store_flush_has_stepped(struct store *s)
{
	return s->commit.has_stepped &&
	       atomic_exchange(&s->commit.has_stepped, false);
}

void store_flush_run(struct store_flush *job)
{
	struct group *g = job->group;
	int r = job->store->commit.stray ? remove_stray(job->store) : 0;

	if (r == 0 && g->opens)
		r = note_step(job, begin_file(job));
	if (r == 0)
		r = note_step(job, write_group(job));
	job->starved = space_is_out(r) && job->short_of == 0;
	if (r == 0 && g->opens) {
		r = note_step(job, name_file(job));
		/* From now on a store without segments has lost them; and one
		 * without this one, which no segment before it will name. */
		if (r == 0 && (job->store->ident.least_manifest == 0 ||
			       g->seg->header.prev_number == 0 ||
			       g->seg->format > job->store->ident.noted_format))
			r = note_manifest(job->store, g->seg);
		if (r == 0 && job->ndoomed != 0)
			r = remove_doomed(job);
	}
	if (r == 0) {
		if (job->front.seg != NULL)
			front_run(job->store, &job->front);
		/* The next owner writes over a record without changes. */
		if (commit_counts(job->store, g->nundo))
			mark_synced(job->store, g);
		if (g->opens && g->seg->header.prev_number != 0)
			store_sync_mark(job->store);
		return;
	}
	job->result = err_sys(-r, "cannot write to segment %llu of '%s'",
			      (unsigned long long)g->seg->header.number,
			      job->store->dir);
	memcpy(job->why, err_text(), sizeof(job->why));
}

static void flush_succeeded(struct store *s, const struct store_flush *job)
{
	struct group *g = job->group;

	s->stats.syncs++;
	/* A program's first group may be its only one. */
	if (s->space.group_bytes == 0 && s->duties.is_program)
		s->space.group_bytes = g->bytes.len;
	s->space.group_bytes += g->bytes.len / 8 - s->space.group_bytes / 8;
	/* The map may have lost a page before this was written to it. */
	if (fs_lost_pages() != 0)
		(void)file_remap(g->seg->file, g->seg->base, g->base,
				 g->bytes.len);
	g->seg->durable = group_end(g);
	g->seg->unvouched = true;
	commit_synced(s, g);
	s->commit.waiting -= g->bytes.len;
	TAILQ_REMOVE(&s->commit.groups, g, next);
	group_retire(g, &s->commit.retired);
}

/* Removes the file of a segment that did not come to be. */
static void discard_file(struct store *s, struct store_flush *job)
{
	struct segment *seg = job->group->seg;

	if (seg->base != NULL)
		file_unmap(seg->file, seg->base, seg->mapped);
	seg->base = NULL;
	file_close(seg->file != NULL ? seg->file : job->spare.file);
	seg->file = NULL;
	if (job->spare.path != NULL)
		(void)fs_unlink(s->fs, job->spare.path);
	if (job->stray) {
		job->group->landed = true;
		s->commit.stray = job->temporary;
		job->temporary = NULL;
	} else if (s->commit.stray == NULL) {
		(void)fs_unlink(s->fs, job->temporary);
	}
}

static int flush_failed(struct store *s, struct store_flush *job)
{
	struct group *g = job->group;
	/* Others have what a replicated store loses: no second try. */
	bool again = g->attempts == 0 && !job->named && commit_is_local(s) &&
		     s->health.failed == 0;

	s->stats.sync_failures++;
	if (g->inject)
		s->stats.injected_failures++;
	if (g->opens)
		discard_file(s, job);
	if (again) {
		snapshots_drop(s);
		if (store_relocate(s) == 0)
			return 0;
	}
	store_fail(s, job->result, job->why);
	return err_set(s->health.failed, "%s", s->health.why);
}

/* Of a group that is repeated, some may be in the file that failed. */
static bool may_refuse(const struct store *s, const struct store_flush *job)
{
	return job->short_of != 0 && job->group->attempts == 0 &&
	       !job->group->landed && s->health.failed == 0;
}

/* The group stays in the queue, to be written once more. */
static int flush_again(struct store *s, struct store_flush *job)
{
	if (!commit_is_local(s))
		log_put_doomed(s->log, &job->doomed, &job->ndoomed);
	group_unseal(job->group);
	return 0;
}

/* The disk is sound, but the group cannot be written now. */
static int flush_refused(struct store *s, struct store_flush *job)
{
	if (!commit_is_local(s)) {
		job->group->refused = true;
		return flush_again(s, job);
	}
	snapshots_drop(s);
	store_take_back(s);
	steps_taken_back(s, job->result, job->why);
	store_check_rollback(s, KV_ENOMEM);
	return err_set(job->result, "%s", job->why);
}

/* Frees space for another try. Only what cannot simply be refused gets any:
 * deletions, entries of a replicated log, and records that a file may hold. */
static bool make_room(struct store *s, const struct store_flush *job)
{
	const struct group *g = job->group;
	uint64_t bytes = g->bytes.len;

	if (g->opens)
		bytes = g->seg->header.size;
	if (commit_is_local(s) && g->nundo == 0)
		return false; /* the record of a clean close */
	if (commit_is_local(s) && g->grows &&
	    (!(g->landed || g->attempts != 0 || g->shrinks) ||
	     bytes > s->space.sum.least))
		return false;
	return space_free(s, bytes, log_priority(s)) ||
	       (job->starved && store_give_room(s));
}

/* No file could be made for a new segment, and nothing was written. */
static int flush_short(struct store *s, struct store_flush *job)
{
	discard_file(s, job);
	/* Background work may have taken what was free. It is claimed again. */
	space_look(s);
	if (job->short_of == -ENOSPC && s->space.tight &&
	    !space_is_overdrawn(s) && job->group->claims++ < CLAIMS_MAX)
		return flush_again(s, job);
	if (space_is_out(job->short_of) && make_room(s, job)) {
		space_starve(s, job->why);
		return flush_again(s, job);
	}
	space_note(s, job->short_of, job->group->seg->header.size, job->why);
	return flush_refused(s, job);
}

/* Whether the store can outlast the failure although bytes were written. */
static bool may_starve(const struct store *s, const struct store_flush *job)
{
	return (job->starved || space_is_out(job->short_of)) &&
	       s->health.failed == 0;
}

/* Others may have a replicated log's entries, so they cannot be refused: they
 * move to a new segment, and wait there until it can be made. */
static int relocate_entries(struct store *s, struct store_flush *job)
{
	steps_finish(s);
	if (log_settle(s) != 0)
		return flush_failed(s, job);
	snapshots_drop(s);
	if (store_relocate(s) != 0)
		return flush_failed(s, job);
	s->stats.sync_failures++;
	return 0;
}

static int flush_starved(struct store *s, struct store_flush *job)
{
	struct group *g = job->group;
	bool ended = job->sync_failed && !g->opens;
	char why[ERR_TEXT_MAX];

	space_starve(s, job->why);
	if (ended && !commit_is_local(s))
		return relocate_entries(s, job);
	if (g->opens)
		discard_file(s, job);
	else
		g->landed = g->landed || ended || has_landed(g);
	if (!ended && make_room(s, job))
		return flush_again(s, job);
	if (!commit_is_local(s) || (!g->landed && g->attempts == 0))
		return flush_refused(s, job);
	s->stats.sync_failures += ended;
	/* Each move follows a failed sync of a segment that exists, and leads
	 * to a new one: the same records do not move forever. */
	if (ended) {
		snapshots_drop(s);
		if (store_relocate(s) == 0)
			return 0;
	}
	if (g->landed) {
		g->seg->failed = true;
		segment_set_full(g->seg);
	}
	memcpy(why, job->why, sizeof(why));
	job->result =
		err_set(KV_EUNKNOWN,
			"the write may or may not have been applied: %s", why);
	memcpy(job->why, err_text(), sizeof(job->why));
	return flush_refused(s, job);
}

static struct store_flush *take_oldest(struct store *s)
{
	struct store_flush *job = s->commit.flush;

	assert(job->has_ended);
	s->commit.flush = job->next;
	if (job->next == NULL)
		s->commit.flushing = NULL;
	return job;
}

static void flush_free(struct store_flush *job)
{
	file_close(job->file);
	free(job->spare.path);
	free(job->temporary);
	free(job->path);
	free(job->doomed);
	free(job);
}

bool store_flush_sync_failed(const struct store_flush *job)
{
	if (!job->sync_failed || job->result == KV_EFULL)
		return false;
	err_set(0, "sync failure%s: %s",
		job->group->inject ? " injected by --debug-unreliable" : "",
		job->why);
	return true;
}

int store_flush_end(struct store *s, struct store_flush *job)
{
	int r;

	assert(!job->has_ended);
	job->has_ended = true;
	front_end(s, &job->front);
	while (s->commit.flush->has_ended && s->commit.flush->result == 0) {
		job = take_oldest(s);
		assert(job->group == TAILQ_FIRST(&s->commit.groups));
		flush_succeeded(s, job);
		flush_free(job);
		if (s->commit.flush == NULL)
			return 0;
	}
	for (job = s->commit.flush; job != NULL; job = job->next)
		if (!job->has_ended)
			return 0;

	job = take_oldest(s);
	assert(job->group == TAILQ_FIRST(&s->commit.groups));
	/* Later records may be in the file, and their sync may have failed. */
	job->sync_failed |= job->next != NULL;
	while (s->commit.flush != NULL)
		flush_free(take_oldest(s));
	if (commit_is_local(s))
		steps_finish(s);
	if (may_refuse(s, job))
		r = flush_short(s, job);
	else if (may_starve(s, job))
		r = flush_starved(s, job);
	else
		r = flush_failed(s, job);
	flush_free(job);
	return r;
}

int store_sync(struct store *s)
{
	steps_finish(s);
	while (!TAILQ_EMPTY(&s->commit.groups) && s->health.failed == 0) {
		struct store_flush *job = store_flush_begin(s);
		int r;

		if (job == NULL && space_is_awaited(s))
			return err_set(KV_EFULL, "%s", s->space.full_why);
		if (job == NULL)
			return err_set(KV_ENOMEM, "cannot sync: out of memory");
		store_flush_run(job);
		r = store_flush_end(s, job);
		if (r != 0)
			return r;
	}
	return s->health.failed != 0
		       ? err_set(s->health.failed, "%s", s->health.why)
		       : 0;
}

/* What has healed in the segment is only in the page cache, and its sync must
 * not be repeated. So the segment ends, and a copy replaces its file. If a page
 * is evicted before that, its items are damaged and heal again. */
static void retire_healed(struct store *s, struct segment *seg)
{
	seg->unsyncable = true;
	s->health.unsynced_version = s->health.mended_version;
	if (seg->sealing) /* another thread uses it: see seal_end() */
		return;
	seg->needs_rewrite = true;
	if (segment_sealed(seg) || seg->needs_copy)
		return;
	if (commit_is_local(s))
		seg->failed = true;
	else
		seg->needs_copy = true;
	segment_set_full(seg);
}

/* Of two syncs of one file at a time, one could be told of the other's failure.
 */
int store_sync_healed(struct store *s)
{
	int failed = 0;

	assert(s->commit.flush == NULL);
	SEGMENTS_FOREACH (seg, &s->segs) {
		int r;

		if (!seg->mended)
			continue;
		seg->mended = false;
		r = seg->unsyncable || (seg->needs_copy && !segment_sealed(seg))
			    ? -ENOSPC
			    : file_sync(seg->file);
		if (r == 0)
			continue;
		if (space_is_out(r)) {
			retire_healed(s, seg);
			continue;
		}
		failed =
			err_sys(-r, "cannot repair segment %llu of '%s'",
				(unsigned long long)seg->header.number, s->dir);
		store_fail(s, failed, err_text());
	}
	return failed;
}

void store_inject_sync_failure(struct store *s)
{
	struct group *last = TAILQ_LAST(&s->commit.groups, group_queue);

	/* A group under way is not reached any more; the write that asks is in
	 * the last group, which is. One that is being repeated is spared: two
	 * failures in a row end the service, which nobody asked for. */
	if (last != NULL && last->attempts == 0 && last != s->commit.flushing)
		last->inject = true;
}
