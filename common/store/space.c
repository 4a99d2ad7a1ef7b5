/*
 * space.c - what may still be written when there is little room, or none.
 *
 * A segment's file gets all its blocks before anything is written to it, so a
 * full disk shows where a file is made, and nothing that was promised depends
 * on that. The same goes for too many open files, a quota or want of memory. It
 * is no failure of the store, but passes: what would need a new file is refused
 * until the background task has made one.
 *
 * While the disk has little room (ROOM_LOW), the last two spares are kept back:
 *
 *	one for the log's own entries and for deletions, which have to work on a
 *	full disk, or nobody could make room
 *	one for compaction, whose output has to be somewhere before what it
 *	replaces can go
 *
 * They are files, not a number: what is merely free is taken by others.
 *
 * Zeros reserve nothing where blocks are copied on write: on btrfs, or on XFS
 * after a reflink copy. There any write may find the disk full. The store is
 * starved then, and refuses to grow until space is free again. Deletions get
 * their space from the reserve, an unnamed file that no copy can share, which
 * is freed piece by piece; and after that from deleting spares.
 *
 * Another program may also fill a large disk before any spare is kept back. So
 * a server holds a reserve on every file system once its store has grown, large
 * enough to compact any segment. The reserve ends with the process. The smaller
 * ballast (fs/ballast.h) does not: it lets a server start, vote, delete, and
 * compact the segments that are nearly empty. Both are freed only when needed,
 * and by as much, because the other program takes whatever is free.
 */
#include "store/store_internal.h"

#include <assert.h>
#include <bsd/stdlib.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Below this something is kept back. */
#define ROOM_LOW ((uint64_t)1 << 30)

/* How often it is asked how much there is, and tried whether there is any. */
#define LOOK_MS 1000u
#define TRY_MS 1000u

/* A segment needs about this part more: for the keys in its side file. */
#define BESIDE_PART 3

/* What part of a segment's file has to be of no use for compaction to be worth
 * it: when there is no room, and when it is less than this part of the log. */
#define WASTE_FULL 0.1
#define WASTE_LOW 0.25
#define LOW_PART 4

/* A new segment holds an eighth of the live data: small stores stay small on
 * disk, large ones do not have thousands of files. */
#define SEGMENT_LIVE_PART 8

/* And where the disk is small, no more than this part of what is free, because
 * some are kept back. */
#define SEGMENT_ROOM_PART 32

/* Zeros spare each sync a journal commit, but double what is written. From this
 * size of a group on, the commit costs less. */
#define GROUP_LARGE (64u << 10)

/* The ballast has this size, and parts of the log's. XFS creates no file with
 * less than a few hundred KiB free. */
#define BALLAST_MIN ((uint64_t)256 << 10)
#define BALLAST_MIN_COW ((uint64_t)768 << 10)
#define BALLAST_PART 32
#define TOMBSTONES_PART 6

/* Enough for a small file, or for the metadata of a large one. */
#define SLACK ((uint64_t)16 << 10)

/* The unit of segment sizes when the reserve is nearly used up. */
#define SEGMENT_LAST_RESORT ((uint64_t)32 << 10)

/* A segment for large records has this part more, for small ones between them.
 */
#define MARGIN_PART 64

static uint64_t with_margin(uint64_t bytes)
{
	return roundup(bytes + bytes / MARGIN_PART, FS_DIRECT_ALIGN);
}

uint64_t store_segment_size(const struct store *s, uint64_t need)
{
	uint64_t size = s->options.segment_min;
	uint64_t want = segments_live_bytes(&s->segs) / SEGMENT_LIVE_PART;
	bool troubled = s->segs.active != NULL && s->segs.active->failed;

	/* Each program that opens the store on demand reads the active one. */
	if (store_is_partial(s) || s->work.tidy.is_on)
		want = 0;
	if (want > s->space.free / SEGMENT_ROOM_PART)
		want = s->space.free / SEGMENT_ROOM_PART;
	/* After a failed sync every moment counts: a small new file. */
	while (!troubled && size < want && size < s->options.segment_max)
		size *= 2;
	if (need != 0 && s->space.starved && fs_is_shared(s->fs) &&
	    s->space.free < MAX(size, need) &&
	    s->space.reserve_size < 4 * MAX(size, need))
		return roundup(need, SEGMENT_LAST_RESORT);
	if (need > size)
		return with_margin(need);
	/* A large record is mostly followed by others of its size. */
	if (need > s->options.segment_min && !s->space.tight)
		return MIN(size, with_margin(size - size % need));
	return size;
}

/* Splitting an allocated extent can take space too, so not on a full disk. */
bool space_allocates(const struct store *s)
{
	unsigned large = s->options.group_large != 0 ? s->options.group_large
						     : GROUP_LARGE;

	return s->space.group_bytes >= large && !s->space.tight;
}

bool store_is_full(const struct store *s, const char **why)
{
	const struct group *g = TAILQ_FIRST(&s->commit.groups);
	bool full =
		s->space.full || s->space.starved || (g != NULL && g->refused);

	*why = full ? s->space.full_why : "";
	return full;
}

bool space_is_short(int r)
{
	switch (r) {
	case -ENOSPC:
	case -EDQUOT:
	case -EFBIG:
	case -EMFILE:
	case -ENFILE:
	case -ENOMEM:
		return true;
	default:
		return false;
	}
}

static void look(struct store *s)
{
	s->space.free = fs_room(s->fs, s->dir);
	s->space.lacks_inodes =
		s->space.free == 0 && fs_lacks_inodes(s->fs, s->dir);
	s->space.checked_ms = store_now(s);
	/* Of a quota the file system may say nothing. */
	s->space.tight =
		s->space.free < ROOM_LOW ||
		(s->space.tight && (s->space.full || s->space.starved));
	if (s->space.tight && fs_is_shared(s->fs))
		s->space.ballast_left =
			ballast_available(s->fs, s->dir, BALLAST_COMPACTION);
}

static void set_full(struct space *sp, const char *why)
{
	sp->full = true;
	snprintf(sp->full_why, sizeof(sp->full_why), "%s", why);
}

void space_note(struct store *s, int r, uint64_t size, const char *why)
{
	/* Memory may be there for the next one, and room for a smaller one. But
	 * what cannot be taken back has to wait a moment, or it would be tried
	 * all the time. */
	if (!s->ident.replicated &&
	    (r == -ENOMEM || size > store_segment_size(s, 0)))
		return;
	set_full(&s->space, why);
	s->space.full_ms = store_now(s);
	s->space.tight = s->space.tight || space_is_out(r);
}

void space_made(struct space *sp)
{
	sp->checked_ms = 0;
	sp->full_ms = 0;
}

bool space_has_grown(struct store *s, uint64_t before)
{
	if (fs_room(s->fs, s->dir) < before + s->options.segment_min)
		return false;
	space_made(&s->space);
	s->space.starved_ms = s->space.drawn_ms = 0;
	return true;
}

/* A file could not be made just now. */
static bool is_shut(const struct store *s)
{
	return store_now(s) - s->space.full_ms < TRY_MS;
}

static void size_text(char text[8], uint64_t bytes)
{
	humanize_number(text, 6, (int64_t)bytes, "", HN_AUTOSCALE,
			HN_DECIMAL | HN_NOSPACE | HN_B);
}

static int no_room(const struct store *s, uint64_t wanted)
{
	char want[8], have[8];

	size_text(want, wanted);
	size_text(have, s->space.free);
	return err_set(KV_EFULL,
		       "the disk is full: %s needed in '%s', %s free; free "
		       "some disk space or delete keys%s%s",
		       want, s->dir, have,
		       s->space.free == 0 ? " (see 'df' and 'df -i')" : "",
		       fs_has_readers(s->fs)
			       ? "; a running reader keeps the space of "
				 "deleted keys until it exits"
			       : "");
}

/* ---- reserve and ballast ---- */

static uint64_t largest_spare(const struct space *sp)
{
	uint64_t size = 0;

	for (unsigned i = 0; i < sp->nspares; i++)
		if (sp->spares[i].size > size)
			size = sp->spares[i].size;
	return size;
}

/* Compaction has to be able to copy what is live in any segment. */
static uint64_t largest_segment(const struct store *s)
{
	uint64_t size = store_segment_size(s, 0);

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg != s->segs.output && seg->header.size > size)
			size = seg->header.size;
	return size < s->options.segment_max ? size : s->options.segment_max;
}

void space_starve(struct store *s, const char *why)
{
	struct space *sp = &s->space;

	sp->starved = sp->tight = true;
	sp->starved_ms = store_now(s);
	snprintf(sp->full_why, sizeof(sp->full_why), "%s", why);
}

static bool starved_just_now(const struct store *s)
{
	return s->space.starved && store_now(s) - s->space.starved_ms < TRY_MS;
}

/* Freed space is not reserved again before it could be used. */
static bool drew_just_now(const struct store *s)
{
	return store_now(s) - s->space.drawn_ms < TRY_MS;
}

static uint64_t reserve_for_deletions(const struct store *s)
{
	return STORE_RESERVE_SEGMENTS * s->options.segment_min;
}

static uint64_t whole_reserve(const struct store *s)
{
	const struct space *sp = &s->space;
	uint64_t least = sp->needs_reserve ? reserve_for_deletions(s) : 0;
	uint64_t size;

	if (!fs_is_shared(s->fs) || !s->duties.holds_reserve ||
	    segments_used_bytes(&s->segs) < s->options.segment_min / 2)
		return least;
	size = largest_segment(s);
	size += size / BESIDE_PART + reserve_for_deletions(s);
	if (!sp->tight)
		return size;
	/* Spares take over its job. */
	size -= MIN(size, largest_spare(sp));
	return MAX(least, MIN(size, sp->reserve_size));
}

static void shrink_reserve(struct space *sp, uint64_t size)
{
	if (size == 0 || file_truncate(sp->reserve, size) != 0) {
		file_close(sp->reserve);
		sp->reserve = NULL;
		size = 0;
	}
	sp->reserve_size = size;
}

bool space_free(struct store *s, uint64_t bytes, enum ballast_priority priority)
{
	struct space *sp = &s->space;
	uint64_t had = sp->reserve_size, left;

	/* File systems copy more than is written: XFS 128 KiB by default. */
	bytes += sp->needs_reserve && had != 0 ? s->options.segment_min / 2
					       : SLACK;
	left = had - MIN(had, bytes);
	if (had != 0 && fs_is_shared(s->fs) && !file_release(sp->reserve, left))
		left = 0;
	shrink_reserve(sp, left);
	if (sp->needs_reserve)
		sp->drawn = MIN(sp->drawn + had - sp->reserve_size,
				reserve_for_deletions(s));
	if (!fs_is_shared(s->fs))
		return had != 0;
	if (!ballast_free(s->fs, s->dir, bytes - MIN(had, bytes), priority) &&
	    had == 0)
		return false;
	sp->drawn_ms = store_now(s);
	sp->ballast_size = 0;
	return true;
}

bool space_rescue(struct store *s, uint64_t bytes,
		  enum ballast_priority priority)
{
	bool freed;

	if (!fs_is_shared(s->fs))
		return false;
	look(s);
	freed = s->space.tight && space_free(s, bytes, priority);
	/* Otherwise new segments take the inodes that compaction gives back,
	 * until the ballast has none left for it. */
	if (s->space.lacks_inodes && ballast_is_low(s->fs, s->dir)) {
		(void)no_room(s, MAX(bytes, SLACK));
		space_starve(s, err_text());
	}
	return freed;
}

/* A server goes on writing, and so has to replace the active segment's index.
 */
static bool is_indexed(const struct store *s, const struct segment *seg)
{
	return seg->index != NULL || seg->header.compacted ||
	       (s->duties.is_program && seg->front != NULL &&
		segment_index_end(seg->front) == seg->tail);
}

uint64_t space_wants_ballast(const struct store *s)
{
	const struct space *sp = &s->space;
	uint64_t size = 0;

	/* Most programs that come for one write do not look at it. */
	if (!fs_is_shared(s->fs) || drew_just_now(s) ||
	    (s->duties.is_program && !sp->has_sealed) ||
	    (sp->tight && s->work.compaction != NULL))
		return 0;
	/* A segment is compacted only after it was indexed. */
	SEGMENTS_FOREACH (seg, &s->segs)
		size += is_indexed(s, seg) ? seg->durable / BALLAST_PART
					   : seg->durable / BESIDE_PART;
	/* Registers have no prefix tombstones: each key needs its own. */
	if (s->ident.registers)
		size += MIN(segments_used_bytes(&s->segs) / TOMBSTONES_PART,
			    reserve_for_deletions(s));
	size = MIN(size, s->options.segment_max) +
	       (sp->needs_reserve ? BALLAST_MIN_COW : BALLAST_MIN);
	size = roundup(size, SLACK);
	return size > sp->ballast_size / 4 * 5 || size < sp->ballast_size / 2
		       ? size
		       : 0;
}

/* Whether a segment and so many more bytes are free. */
static bool has_free(const struct store *s, uint64_t more)
{
	return s->space.free >= s->options.segment_min + more;
}

/* Growth resumes when what was drawn from the reserve can be put back. */
static bool has_recovered(const struct store *s)
{
	return has_free(s, s->space.drawn);
}

void space_trim_reserve(struct store *s)
{
	if (s->space.tight && whole_reserve(s) < s->space.reserve_size)
		shrink_reserve(&s->space, whole_reserve(s));
}

bool space_renews_reserve(struct store *s, struct spare *renewal)
{
	struct space *sp = &s->space;
	uint64_t size = sp->cannot_reserve ? 0 : whole_reserve(s);

	/* What it has must not be given up for space that is gone. */
	if (sp->reserve != NULL && sp->reserve_size != size)
		look(s);
	if (sp->reserve_size == size || sp->starved || drew_just_now(s) ||
	    (size < sp->reserve_size ? sp->tight
				     : !has_free(s, size - sp->reserve_size)))
		return false;
	*renewal = (struct spare){.file = sp->reserve, .size = size};
	sp->reserve = NULL;
	sp->reserve_size = sp->drawn = 0;
	return true;
}

/* ---- spares ---- */

/* How many are not for this purpose. What compaction has now it gives back. */
static unsigned kept_back(const struct store *s, enum space_use use)
{
	if (!s->space.tight || s->commit.relocating != 0)
		return 0;
	return (use == SPACE_GROWTH ? 2u : 1u) - s->space.lent;
}

/* The smallest that will do; or s->space.nspares: none. */
static unsigned find_spare(const struct store *s, uint64_t size,
			   enum space_use use)
{
	unsigned best = s->space.nspares;

	if (s->space.nspares <= kept_back(s, use))
		return best;
	for (unsigned i = 0; i < s->space.nspares; i++)
		if (s->space.spares[i].size >= size &&
		    (best == s->space.nspares ||
		     s->space.spares[i].size < s->space.spares[best].size))
			best = i;
	return best;
}

static struct spare take(struct space *sp, unsigned i)
{
	struct spare taken = sp->spares[i];

	sp->spares[i] = sp->spares[--sp->nspares];
	return taken;
}

void space_take_spare(struct store *s, struct group *g, uint64_t size,
		      enum space_use use)
{
	unsigned i = find_spare(s, size, use);

	if (i == s->space.nspares)
		return;
	g->spare = take(&s->space, i);
	g->seg->header.size = g->spare.size;
}

static void drop(struct store *s, struct spare *spare)
{
	if (spare->file != NULL)
		(void)!fs_unlink(s->fs, spare->path);
	file_close(spare->file);
	free(spare->path);
}

void space_give_back(struct store *s, struct spare *spare)
{
	struct spare *place = &s->space.spares[s->space.nspares];

	if (spare->file == NULL) {
		free(spare->path);
	} else if (s->space.nspares < STORE_SPARES) {
		*place = *spare;
		s->space.nspares++;
	} else {
		/* The smallest goes. */
		for (unsigned i = 0; i < s->space.nspares; i++)
			if (s->space.spares[i].size < spare->size &&
			    (place == &s->space.spares[s->space.nspares] ||
			     s->space.spares[i].size < place->size))
				place = &s->space.spares[i];
		if (place == &s->space.spares[s->space.nspares])
			place = spare;
		drop(s, place);
		if (place != spare)
			*place = *spare;
	}
	*spare = (struct spare){0};
}

void space_shed_spares(struct store *s, unsigned keep)
{
	struct space *sp = &s->space;

	while (sp->nspares > keep) {
		struct spare spare = take(sp, 0);

		if (sp->nshed < STORE_SPARES &&
		    fs_unlink(s->fs, spare.path) == 0) {
			sp->shed[sp->nshed++] = spare.file;
			spare.file = NULL;
		}
		drop(s, &spare);
	}
}

static void drop_smallest_spare(struct store *s)
{
	unsigned least = 0;
	struct spare spare;

	for (unsigned i = 1; i < s->space.nspares; i++)
		if (s->space.spares[i].size < s->space.spares[least].size)
			least = i;
	spare = take(&s->space, least);
	drop(s, &spare);
}

bool store_give_room(struct store *s)
{
	if (space_free(s, 0, BALLAST_STATE))
		return true;
	if (s->space.nspares == 0)
		return false;
	drop_smallest_spare(s);
	return true;
}

/* ---- the log ---- */

/* What segments that were begun in memory will take. */
static uint64_t planned(const struct store *s)
{
	const struct group *g;
	uint64_t sum = 0;

	TAILQ_FOREACH (g, &s->commit.groups, next)
		if (g->opens && g->spare.path == NULL)
			sum += g->seg->header.size;
	return sum;
}

/* Whether a new file of that size can be expected to be made, and leaves room
 * for what is kept back. */
static int room_for_file(struct store *s, uint64_t size, enum space_use use)
{
	uint64_t wanted = size + size / BESIDE_PART + planned(s);
	unsigned keep = kept_back(s, use);

	if (s->segs.active != NULL && s->space.nspares < keep)
		wanted += (keep - s->space.nspares) * store_segment_size(s, 0);
	return s->space.free >= wanted ? 0 : no_room(s, wanted);
}

/* Frees space for a segment that must not be refused, if the disk lacks it. */
static bool draw_segment(struct store *s, uint64_t need, enum space_use use,
			 uint64_t *size)
{
	struct space *sp = &s->space;
	uint64_t held, free = is_shut(s) ? 0 : sp->free;

	if (!sp->tight || !fs_is_shared(s->fs) ||
	    (!is_shut(s) && room_for_file(s, *size, use) == 0))
		return false;
	held = sp->reserve_size + ballast_available(s->fs, s->dir, BALLAST_LOG);
	if (need > free + held)
		return false;
	(void)no_room(s, *size);
	space_starve(s, err_text());
	*size = store_segment_size(s, need);
	if (*size > free + held ||
	    (*size > free && !space_draw(s, *size - free)))
		return false;
	space_made(sp);
	return true;
}

int space_for_segment(struct store *s, uint64_t need, enum space_use use,
		      uint64_t *size)
{
	unsigned i;
	int r;

	look(s);
	i = find_spare(s, need, use);
	*size = i < s->space.nspares ? s->space.spares[i].size
				     : store_segment_size(s, need);
	if (i < s->space.nspares ||
	    (use != SPACE_GROWTH && draw_segment(s, need, use, size)) ||
	    use == SPACE_ENTRIES)
		return 0;
	/* The flush will draw on the reserve. */
	if (use == SPACE_DELETIONS && *size < s->space.reserve_size &&
	    !is_shut(s))
		return 0;
	r = is_shut(s) ? err_set(KV_EFULL, "%s", s->space.full_why)
		       : room_for_file(s, *size, use);
	if (r != 0 && !is_shut(s) && *size == store_segment_size(s, 0))
		set_full(&s->space, err_text());
	if (r != 0 && use == SPACE_DELETIONS)
		r = err_set(KV_EFULL,
			    "not enough disk space in '%s' to record the "
			    "deletions: delete fewer keys at once, or retry "
			    "after compaction",
			    s->dir);
	return r;
}

int space_for_growth(const struct store *s)
{
	if (s->space.refuses[0] != '\0')
		return err_set(KV_EFULL, "%s", s->space.refuses);
	/* Where nothing could be kept back, the rest of the segment is. */
	return s->space.starved ||
			       (s->space.full &&
				s->space.nspares < kept_back(s, SPACE_GROWTH))
		       ? err_set(KV_EFULL, "%s", s->space.full_why)
		       : 0;
}

bool space_is_awaited(const struct store *s)
{
	const struct group *g = TAILQ_FIRST(&s->commit.groups);

	if (s->commit.flush != NULL || g == NULL)
		return false;
	if (g->refused && starved_just_now(s))
		return true;
	return g->opens && g->spare.path == NULL && is_shut(s) &&
	       find_spare(s, g->seg->tail, SPACE_ENTRIES) == s->space.nspares;
}

/* ---- background work ---- */

/* Whether the next segment should have its file by now. */
static bool next_is_due(const struct store *s)
{
	const struct segment *seg = s->segs.active;

	return s->space.full || (seg != NULL && !segment_full(seg) &&
				 seg->tail > seg->header.size / 2);
}

static bool has_room_for(const struct space *sp, uint64_t size)
{
	return sp->free >= size + size / BESIDE_PART;
}

uint64_t space_wants_spare(struct store *s, uint64_t now_ms)
{
	bool next = next_is_due(s), keeps;
	uint64_t size, large;
	unsigned want;

	if (s->space.checked_ms == 0 || now_ms - s->space.checked_ms >= LOOK_MS)
		look(s);
	if (s->space.starved && (starved_just_now(s) || !has_recovered(s)))
		return 0;
	s->space.starved = false;
	keeps = s->space.tight &&
		(next || (s->segs.active != NULL &&
			  s->segs.active->header.prev_number != 0));
	want = next + (keeps ? kept_back(s, SPACE_GROWTH) : 0);
	if (s->space.nspares >= want)
		s->space.full = false;
	if (is_shut(s) || drew_just_now(s))
		return 0;
	large = keeps ? largest_segment(s) : 0;
	if (largest_spare(&s->space) < large &&
	    has_room_for(&s->space, large)) {
		look(s); /* that segment may have been made since */
		if (has_room_for(&s->space, large))
			return large;
	}
	size = store_segment_size(s, 0);
	if (s->space.nspares >= want || has_room_for(&s->space, size))
		return s->space.nspares < want ? size : 0;
	if (next && !s->space.full) {
		(void)!no_room(s, size + size / BESIDE_PART);
		set_full(&s->space, err_text());
	}
	return 0;
}

/* ---- compaction ---- */

/* Commits wait while a file is deleted, and while a new one is filled. So a
 * busy store keeps all the files that it can use again. */
unsigned space_recycles(const struct store *s)
{
	const struct space *sp = &s->space;

	if (sp->starved || s->work.tidy.is_on)
		return 0;
	if (sp->tight)
		return sp->nspares < STORE_SPARES;
	return s->work.tidy.is_busy ? STORE_SPARES - sp->nspares
				    : sp->nspares == 0;
}

bool space_is_wanted(const struct store *s)
{
	return s->space.full || s->space.starved ||
	       s->space.nspares < kept_back(s, SPACE_GROWTH);
}

double space_waste(const struct store *s)
{
	if (space_is_wanted(s))
		return WASTE_FULL;
	return s->space.tight && s->space.free < segments_used_bytes(&s->segs) /
							 LOW_PART
		       ? WASTE_LOW
		       : 0;
}

/* Nothing larger than what the next compaction could copy again. */
uint64_t space_for_copy(const struct store *s)
{
	uint64_t size = s->options.segment_max;
	/* The ballast has an inode for the output. */
	uint64_t free = s->space.lacks_inodes ? ROOM_LOW : s->space.free;

	if (s->space.tight)
		size = s->space.nspares != 0 ? largest_spare(&s->space)
					     : store_segment_size(s, 0);
	if (s->space.tight && fs_is_shared(s->fs))
		size = MIN(MAX(size, largest_segment(s)),
			   largest_spare(&s->space) + s->space.reserve_size +
				   s->space.ballast_left + MIN(free, ROOM_LOW));
	return size < s->options.segment_max ? size : s->options.segment_max;
}

void space_lend(struct store *s, uint64_t bytes, struct spare *out)
{
	struct space *sp = &s->space;
	uint64_t size = largest_spare(sp);

	if (sp->tight && bytes > size && bytes - size > sp->free &&
	    space_rescue(s, bytes - size - sp->free, BALLAST_COMPACTION))
		out->size = bytes;
	for (unsigned i = 0; i < sp->nspares && sp->tight; i++) {
		if (sp->spares[i].size != size)
			continue;
		*out = take(sp, i);
		assert(!sp->lent);
		sp->lent = true;
		return;
	}
}

void space_release(struct space *sp)
{
	shrink_reserve(sp, 0);
	while (sp->nshed != 0)
		file_close(sp->shed[--sp->nshed]);
	for (unsigned i = 0; i < sp->nspares; i++) {
		file_close(sp->spares[i].file);
		free(sp->spares[i].path);
	}
}
