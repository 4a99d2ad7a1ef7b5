/*
 * space.c - see space.h.
 *
 * Disk space comes back only by rewriting a segment, which takes space first.
 * A segment costs its records and its index. Let C be the highest cost of any
 * segment, D at least that of a smallest one, and U a bound on the indexes that
 * are not written yet.
 *
 * Admission: a write is taken only if C + 2D + U remain available. Deletions
 * may use one D, and a sweep the other. A masterless node purges tombstones
 * only when all members are equal. So anti-entropy may use half of the second D
 * for values, and C for tombstones.
 *
 * Sweep: before a write is refused, the history is given up, the active segment
 * ends, and each segment with a dead item is rewritten; then each with a
 * tombstone. It stops early only because the write fits, or never could.
 *
 * An output is a subset of its victims, and several are merged only up to C. So
 * it fits in C, and removing the victims restores C. When no dead value is
 * left, no tombstone hides anything, and all are dropped. Then only live items
 * and an empty segment remain: the next deletion fits, and a write fails only
 * if it, the live data and the reserve exceed the disk.
 *
 * Other programs take what is merely free, so the ballast (fs/ballast.h) holds
 * the reserve. Where they have taken part of it anyway, deletions and
 * compaction use what is left, and a refusal says how much is missing.
 *
 * A disk without free inodes counts as full. The ballast lends a few, and the
 * sweep begins by merging the smallest segments, which gives them back.
 *
 * A quota, a lack of descriptors, or a file system that copies on write can
 * fail a write that was admitted. That is no failure of the store: it refuses
 * to grow for a moment, and then tries again.
 */
#include "store/store_internal.h"

#include <bsd/stdlib.h>
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#define TIGHT ((uint64_t)1 << 30)
#define LOW_PART 4 /* of the log */

#define LOOK_MS 1000u
#define TRY_MS 1000u
/* A sweep that has not advanced for so long is not waited for. */
#define SWEEP_MS 2000u
/* A sweep frees this part of the log more, so that the next one is not soon. */
#define SWEEP_PART 64
/* What a deletion frees is estimated from so many of its keys. */
#define SAMPLE_KEYS 4096

/* D is this part of the disk, and at most so many of the smallest segments. */
#define LEAST_PART 32
#define LEAST_SEGMENTS 4

/* A new segment holds an eighth of the live data: small stores stay small on
 * disk, large ones do not have thousands of files. */
#define SEGMENT_LIVE_PART 8
#define SEGMENT_SURPLUS_PART 64
/* A segment for large records has this part more, for small ones. */
#define MARGIN_PART 64

/* Zeros spare each sync a journal commit, but double what is written. From this
 * size of a group on, the commit costs less. */
#define GROUP_LARGE (64u << 10)

/* Beside the reserve. XFS creates no file with less than a few hundred KiB. */
#define BALLAST_MIN ((uint64_t)256 << 10)
#define BALLAST_MIN_COW ((uint64_t)768 << 10)
/* While no server runs and the disk has room, it is this part of the log. */
#define BALLAST_PART 32

/* For a file's header, and for rounding it to blocks. */
#define FILE_SLACK ((uint64_t)FS_DIRECT_ALIGN)
/* Enough for a small file, or for the metadata of a large one. */
#define DRAW_SLACK ((uint64_t)16 << 10)

void space_init(struct store *s)
{
	s->space.sum = (struct space_sum){
		.available = INT64_MAX,
		.least = LEAST_SEGMENTS * s->options.segment_min,
		.surplus = INT64_MAX,
	};
}

/* ---- segments ---- */

static uint64_t smallest_segment(const struct store *s)
{
	const struct space_sum *sum = &s->space.sum;
	uint64_t size = s->options.segment_min;

	while (size > SEGMENT_TINY &&
	       (size > sum->least / 2 || size > sum->available / 4))
		size = roundup(size / 2, FS_DIRECT_ALIGN);
	return size;
}

static uint64_t with_margin(uint64_t bytes)
{
	return roundup(bytes + (bytes / MARGIN_PART), FS_DIRECT_ALIGN);
}

uint64_t store_segment_size(const struct store *s, uint64_t need)
{
	uint64_t size = smallest_segment(s);
	uint64_t want = MIN(segments_live_bytes(&s->segs) / SEGMENT_LIVE_PART,
			    (uint64_t)MAX(s->space.sum.surplus, 0) /
				    SEGMENT_SURPLUS_PART);

	/* Each program that opens the store on demand reads the active one.
	 * After a failed sync every moment counts. */
	if (store_is_partial(s) || s->work.tidy.is_on ||
	    (s->segs.active != NULL && s->segs.active->failed))
		want = 0;
	while (size < want && size < s->options.segment_max)
		size *= 2;
	if (need > size)
		return with_margin(need);
	/* A large record is mostly followed by others of its size. */
	if (need > s->options.segment_min && !s->space.tight)
		return MIN(size, with_margin(size - (size % need)));
	return size;
}

/* Splitting an allocated extent can take space too, so not on a full disk. */
bool space_allocates(const struct store *s)
{
	unsigned large = s->options.group_large != 0 ? s->options.group_large
						     : GROUP_LARGE;

	return s->space.group_bytes >= large && !s->space.tight;
}

static bool is_front_complete(const struct segment *seg)
{
	return seg->front != NULL && segment_index_end(seg->front) == seg->tail;
}

/* NULL: its index is yet to be written. */
static const struct segment_index *final_index(const struct segment *seg)
{
	return seg->index == NULL && segment_full(seg) && is_front_complete(seg)
		       ? seg->front
		       : seg->index;
}

uint64_t space_index_bytes(const struct segment *seg)
{
	const struct segment_index *ix = final_index(seg);

	return FILE_SLACK +
	       (ix != NULL ? segment_index_bytes(ix)
			   : MIN(seg->index_bound, with_margin(seg->tail)));
}

bool space_has_dead(const struct segment *seg)
{
	return seg->tail - SEGMENT_RECORDS_AT >
	       seg->live + seg->tombstones + (seg->records * RECORD_HEADER);
}

static bool can_copy(const struct store *s, const struct segment *seg)
{
	return seg->live + space_index_bytes(seg) + FILE_SLACK <
	       s->space.sum.available;
}

static bool is_overdrawn(const struct space_sum *sum)
{
	return sum->surplus < -2 * (int64_t)sum->least;
}

bool space_is_overdrawn(const struct store *s)
{
	return is_overdrawn(&s->space.sum);
}

/* Without the reserve, the rest of its file may be all that deletions have. */
bool space_gains_by_ending(const struct store *s, const struct segment *seg)
{
	const struct space_sum *sum = &s->space.sum;

	if (is_overdrawn(sum) && seg->tail < (seg->live / 2 * 3) +
						     seg->tombstones +
						     (seg->header.size / 4))
		return false;
	return (space_has_dead(seg) || seg->tombstones != 0 ||
		(seg->index == NULL && seg->index_bound > sum->least)) &&
	       can_copy(s, seg);
}

static bool may_gain(const struct store *s, const struct segment *seg)
{
	if (segment_full(seg) && seg->index == NULL)
		return space_index_bytes(seg) < s->space.sum.available;
	if (!segment_sealed(seg))
		return space_gains_by_ending(s, seg);
	return (space_has_dead(seg) ||
		(seg->tombstones != 0 && seg->tombstones_due)) &&
	       can_copy(s, seg);
}

/* ---- the sum ---- */

static bool knows_accounts(const struct store *s)
{
	return !store_is_partial(s) || s->is_surveyed;
}

static uint64_t ballast_min(const struct store *s)
{
	if (!fs_is_shared(s->fs))
		return 0;
	return s->space.copies_on_write ? BALLAST_MIN_COW : BALLAST_MIN;
}

static uint64_t reserve_of(const struct space_sum *sum)
{
	return sum->largest + (2 * sum->least) + sum->unwritten;
}

/* Segments of the log with a number above `last` are left out. */
static struct space_sum add_up(const struct store *s, uint64_t last)
{
	const struct space *sp = &s->space;
	struct space_sum sum = {0};
	uint64_t planned = 0, used = 0;
	const struct group *g;

	SEGMENTS_FOREACH (seg, &s->segs) {
		uint64_t index, size;

		if (seg->state == SEGMENT_FORMING ||
		    (!seg->header.compacted && seg->header.number > last))
			continue;
		index = space_index_bytes(seg);
		size = segment_full(seg) ? seg->header.size : seg->tail;
		sum.largest = MAX(sum.largest, seg->tail + index);
		sum.unwritten += final_index(seg) == NULL ? index : 0;
		sum.garbage += size - MIN(size, SEGMENT_RECORDS_AT + seg->live);
		used += seg->tail;
	}
	TAILQ_FOREACH (g, &s->commit.groups, next)
		if (g->opens && g->spare.path == NULL &&
		    g->seg->header.number <= last)
			planned += g->seg->header.size;
	sum.available = MIN(sp->free, INT64_MAX / 2) + sp->ballast_left +
			spares_bytes(&s->spares) + sp->copy_bytes;
	sum.least = MAX(MIN((sum.available + used) / LEAST_PART,
			    LEAST_SEGMENTS * s->options.segment_min),
			2 * MIN(s->options.segment_min, SEGMENT_TINY));
	sum.surplus = (int64_t)sum.available -
		      (int64_t)(planned + reserve_of(&sum) + ballast_min(s));
	sum.available -= MIN(sum.available, planned);
	return sum;
}

static const char *size_text(char text[8], uint64_t bytes)
{
	humanize_number(text, 6, (int64_t)bytes, "", HN_AUTOSCALE,
			HN_DECIMAL | HN_NOSPACE | HN_B);
	return text;
}

static void describe(const struct store *s, uint64_t goal, const char *advice,
		     char why[ERR_TEXT_MAX])
{
	const struct space *sp = &s->space;
	uint64_t missing = (uint64_t)((int64_t)goal - sp->sum.surplus);
	char sizes[3][8];

	/* D grows with the disk, and the text is rounded. */
	missing += (missing / 8) + (2 * smallest_segment(s));
	(void)snprintf(why, ERR_TEXT_MAX,
		       "the disk is full: %s more is needed in '%s', which has "
		       "%s free%s "
		       "and keeps %s for compaction; %s%s",
		       size_text(sizes[0], missing), s->dir,
		       size_text(sizes[1], sp->sum.available),
		       sp->free == 0 ? " (see 'df' and 'df -i')" : "",
		       size_text(sizes[2], reserve_of(&sp->sum)), advice,
		       fs_has_readers(s->fs)
			       ? "; a running reader keeps the space of "
				 "deleted keys until it exits"
			       : "");
}

#define FREE_SOME "free some disk space or delete keys"

/* Whether a large write could not fit, while small ones do. Garbage counts four
 * times: with its index, and again in C. */
static bool is_hopeless(const struct store *s, uint64_t goal)
{
	const struct space_sum *sum = &s->space.sum;

	return knows_accounts(s) && !s->space.is_short &&
	       (int64_t)goal - sum->surplus >
		       (int64_t)((4 * sum->garbage) + (2 * sum->unwritten));
}

/* The surplus that one more of the smallest segments can take. */
static uint64_t least_goal(const struct store *s)
{
	return 2 * smallest_segment(s);
}

static bool has_work(const struct store *s)
{
	return (s->space.goal != 0 || s->space.is_short) &&
	       (s->space.may_gain || s->work.compaction != NULL);
}

/* The inodes that compaction borrows and gives back are not for the log, which
 * would keep them. A program does one thing at a time. */
static void count_inodes(struct store *s)
{
	struct space *sp = &s->space;
	uint64_t n = sp->free == 0 || !s->duties.is_program
			     ? fs_free_inodes(s->fs, s->dir)
			     : UINT64_MAX;

	sp->owes_inodes = n != 0 && ballast_has_lent(s->fs, s->dir, n);
	sp->lacks_inodes = n == 0 || sp->owes_inodes;
	if (sp->lacks_inodes)
		sp->free = 0;
}

void space_look(struct store *s)
{
	struct space *sp = &s->space;
	bool had_work = has_work(s);

	sp->checked_ms = store_now(s);
	sp->free = fs_room(s->fs, s->dir);
	count_inodes(s);
	sp->ballast_left = 0;
	sp->sum = add_up(s, UINT64_MAX);
	/* Of a quota the file system may say nothing. */
	sp->tight = sp->sum.surplus < (int64_t)TIGHT ||
		    (sp->tight && (sp->full || sp->starved));
	if (sp->tight && fs_is_shared(s->fs)) {
		sp->ballast_left = ballast_size(s->fs, s->dir);
		sp->sum = add_up(s, UINT64_MAX);
	}
	sp->may_gain = !knows_accounts(s);
	SEGMENTS_FOREACH (seg, &s->segs)
		sp->may_gain |= sp->tight && seg->state != SEGMENT_FORMING &&
				may_gain(s, seg);
	sp->credit = sp->sum.surplus;
	sp->need = reserve_of(&sp->sum);
	sp->is_short = sp->sum.surplus < (int64_t)least_goal(s);
	if (sp->goal != 0 &&
	    (is_hopeless(s, sp->goal) ||
	     sp->sum.surplus >=
		     (int64_t)(sp->goal +
			       (segments_used_bytes(&s->segs) / SWEEP_PART))))
		sp->goal = 0;
	if (!had_work)
		sp->sweep_ms = sp->checked_ms;
	if (sp->is_short && !sp->full && !sp->starved)
		describe(s, least_goal(s), FREE_SOME, sp->full_why);
}

void space_look_again(struct store *s, uint64_t now_ms)
{
	struct space *sp = &s->space;

	if (sp->checked_ms == 0 || now_ms - sp->checked_ms >= LOOK_MS)
		space_look(s);
	if (sp->starved && now_ms - sp->starved_ms >= TRY_MS &&
	    sp->free >= smallest_segment(s)) {
		sp->starved = false;
		space_look(s);
	}
}

bool space_is_sweeping(const struct store *s)
{
	if (s->duties.is_program)
		return !s->space.is_swept;
	return has_work(s) && store_now(s) - s->space.sweep_ms < SWEEP_MS;
}

bool store_awaits_room(const struct store *s)
{
	return space_is_sweeping(s) ||
	       (s->space.refuses[0] != '\0' &&
		store_now(s) - s->space.refuses_ms < SWEEP_MS);
}

bool store_is_short(const struct store *s)
{
	const char *why;

	return s->space.is_short || store_is_full(s, &why);
}

bool store_uses_reserve(const struct store *s)
{
	return s->space.credit < 0 && !space_is_overdrawn(s);
}

bool store_is_full(const struct store *s, const char **why)
{
	const struct space *sp = &s->space;
	const struct group *g = TAILQ_FIRST(&s->commit.groups);
	bool full = sp->full || sp->starved || (g != NULL && g->refused) ||
		    (sp->is_short &&
		     (s->duties.is_program || !space_is_sweeping(s)));

	*why = full ? sp->full_why : "";
	return full;
}

bool space_would_suffice(const struct store *s, uint64_t garbage)
{
	const struct space_sum *sum = &s->space.sum;

	return !is_overdrawn(sum) &&
	       sum->surplus + (int64_t)garbage >= (int64_t)(2 * least_goal(s));
}

bool space_is_wanted(const struct store *s)
{
	const struct space *sp = &s->space;

	return sp->goal != 0 || sp->full || sp->starved ||
	       (sp->is_short && !s->duties.is_program);
}

bool space_is_low(const struct store *s)
{
	return space_is_wanted(s) ||
	       (s->space.tight &&
		s->space.sum.surplus <
			(int64_t)(segments_used_bytes(&s->segs) / LOW_PART));
}

uint64_t space_for_output(const struct store *s)
{
	const struct space *sp = &s->space;
	uint64_t kept = fs_is_shared(s->fs) ? BALLAST_SHARE + FILE_SLACK : 0;

	/* The ballast has an inode for it. */
	return sp->lacks_inodes
		       ? TIGHT
		       : sp->sum.available - MIN(sp->sum.available, kept);
}

uint64_t space_for_merge(const struct store *s)
{
	return s->space.tight
		       ? MIN(MAX(s->space.sum.largest, smallest_segment(s)),
			     s->options.segment_max)
		       : s->options.segment_max;
}

/* ---- admission ---- */

static bool fits_active(const struct store *s, uint64_t size)
{
	const struct segment *seg = s->segs.active;

	return seg != NULL && !segment_full(seg) &&
	       size <= seg->header.size - seg->tail;
}

/* By how much the record lowers the surplus, with a new `file` unless 0. */
static uint64_t cost_of(const struct store *s, const struct space_request *w,
			uint64_t file)
{
	const struct segment *seg = s->segs.active;
	uint64_t segment = w->size + w->index +
			   (file != 0 ? SEGMENT_RECORDS_AT + FILE_SLACK
				      : seg->tail + space_index_bytes(seg));

	return file + (file != 0 ? FILE_SLACK : 0) + w->index + segment -
	       MIN(segment, s->space.sum.largest);
}

static int refuse(const struct store *s, const struct space_request *w,
		  uint64_t goal)
{
	char why[ERR_TEXT_MAX];

	describe(s, goal,
		 w->use == SPACE_DELETIONS
			 ? "delete fewer keys at once, as with 'kv-del --chunk'"
		 : w->n > 1 && !s->space.is_short
			 ? "free some disk space, or split the write, as with "
			   "'kv-set --chunk'"
			 : FREE_SOME,
		 why);
	return err_set(KV_EFULL, "%s", why);
}

/* A masterless node can neither split a deletion that others have stored, nor
 * refuse it for ever. So it may use C, if it frees more than it costs. */
static bool pays_for_itself(const struct store *s,
			    const struct space_request *w, uint64_t cost)
{
	size_t stride = (w->n / SAMPLE_KEYS) + 1;
	uint64_t freed = 0;
	location l;

	for (size_t i = 0; s->ident.registers && i < w->n; i += stride)
		if (keydir_get(&s->keys, w->changes[i].key, &l) &&
		    !location_is_deleted(l))
			freed += stride * location_size(l);
	return freed > cost;
}

/* How far below 0 the record may take the surplus. */
static int64_t overdraft(const struct space *sp, const struct space_request *w)
{
	int64_t least = (int64_t)sp->sum.least;

	if (sp->is_mending)
		return least + (least / 2);
	return w->use == SPACE_DELETIONS ? least : 0;
}

static int admit_exactly(struct store *s, const struct space_request *w)
{
	struct space *sp = &s->space;
	uint64_t need = w->size + SEGMENT_RECORDS_AT, file = 0, cost;
	int64_t goal;

	space_look(s);
	if (!fits_active(s, w->size) &&
	    (file = spares_size_for(s, need)) == 0) {
		if (space_is_shut(s))
			return err_set(KV_EFULL, "%s", sp->full_why);
		file = store_segment_size(s, need);
	}
	cost = cost_of(s, w, file);
	goal = (int64_t)cost - overdraft(sp, w);
	sp->credit -= (int64_t)cost;
	if (sp->sum.surplus >= goal)
		return 0;
	if (!is_hopeless(s, (uint64_t)goal))
		sp->goal = MAX(sp->goal,
			       MAX((uint64_t)MAX(goal, 0), least_goal(s)));
	/* If others have taken part of the reserve, only deletions can help. */
	if (w->use == SPACE_DELETIONS && file <= sp->sum.available &&
	    (is_overdrawn(&sp->sum) || sp->is_mending ||
	     pays_for_itself(s, w, cost) ||
	     (!space_is_sweeping(s) && w->size <= smallest_segment(s))))
		return 0;
	sp->credit = sp->sum.surplus;
	return refuse(s, w, (uint64_t)goal);
}

int space_admit(struct store *s, const struct space_request *w)
{
	struct space *sp = &s->space;
	int64_t most = (int64_t)(w->size + (2 * w->index));
	int r = 0;

	if (w->use == SPACE_GROWTH && (sp->refuses[0] != '\0' || sp->starved))
		return err_set(KV_EFULL, "%s",
			       sp->starved ? sp->full_why : sp->refuses);
	if (w->use == SPACE_ENTRIES ||
	    (sp->checked_ms != 0 && fits_active(s, w->size) &&
	     sp->credit - most >= -overdraft(sp, w)))
		sp->credit -= most;
	else
		r = admit_exactly(s, w);
	sp->is_swept &= r != 0;
	return r;
}

/* A node leaves entries unacknowledged while a sweep needs its C. After that,
 * refusing them would only keep out the deletions that follow. */
static bool would_use_compaction_space(const struct store *s,
				       const struct group *g)
{
	uint64_t number = g->seg->header.number;
	struct space_sum with, without;

	if (!s->ident.replicated || !is_overdrawn(&s->space.sum) ||
	    !space_is_sweeping(s))
		return false;
	with = add_up(s, number);
	without = add_up(s, number - 1);
	return is_overdrawn(&with) && !is_overdrawn(&without);
}

bool space_is_awaited(const struct store *s)
{
	const struct group *g = TAILQ_FIRST(&s->commit.groups);

	if (s->commit.flush != NULL || g == NULL)
		return false;
	if (g->refused && s->space.starved &&
	    store_now(s) - s->space.starved_ms < TRY_MS)
		return true;
	return g->opens && (would_use_compaction_space(s, g) ||
			    (g->spare.path == NULL && space_is_shut(s) &&
			     spares_size_for(s, g->seg->tail) == 0));
}

/* ---- failures ---- */

bool space_is_short(int r)
{
	return space_is_out(r) || r == -EFBIG || r == -EMFILE || r == -ENFILE ||
	       r == -ENOMEM;
}

void space_note(struct store *s, int r, uint64_t size, const char *why)
{
	struct space *sp = &s->space;

	/* Memory may be there for the next one, and room for a smaller one. But
	 * what cannot be rolled back has to wait a moment, or it would be tried
	 * all the time. */
	if (!s->ident.replicated &&
	    (r == -ENOMEM || size > store_segment_size(s, 0)))
		return;
	sp->full = true;
	sp->full_ms = store_now(s);
	sp->tight |= space_is_out(r);
	(void)snprintf(sp->full_why, sizeof(sp->full_why), "%s", why);
}

void space_starve(struct store *s, const char *why)
{
	struct space *sp = &s->space;

	sp->starved = sp->tight = true;
	sp->starved_ms = store_now(s);
	sp->checked_ms = 0;
	(void)snprintf(sp->full_why, sizeof(sp->full_why), "%s", why);
}

void space_made(struct space *sp)
{
	sp->checked_ms = sp->full_ms = 0;
}

bool space_is_shut(const struct store *s)
{
	return store_now(s) - s->space.full_ms < TRY_MS;
}

/* ---- the ballast ---- */

bool space_free(struct store *s, uint64_t bytes, enum ballast_priority priority)
{
	struct space *sp = &s->space;
	uint64_t spares = spares_delete(s);

	/* File systems copy more than is written: XFS 128 KiB by default. */
	bytes += sp->copies_on_write ? s->options.segment_min / 2 : DRAW_SLACK;
	if (spares < bytes && fs_is_shared(s->fs) &&
	    ballast_free(s->fs, s->dir, bytes - spares, priority)) {
		sp->ballast_size = 0;
		sp->resizes = true;
	} else if (spares == 0) {
		return false;
	}
	sp->drawn_ms = store_now(s);
	sp->checked_ms = 0;
	return true;
}

bool store_give_room(struct store *s)
{
	return space_free(s, 0, BALLAST_STATE);
}

void space_claim(struct store *s, uint64_t bytes,
		 enum ballast_priority priority)
{
	struct space *sp = &s->space;
	char why[ERR_TEXT_MAX];

	if (!sp->tight)
		return;
	space_look(s);
	if (sp->free < bytes + FILE_SLACK)
		(void)space_free(s, bytes - MIN(bytes, sp->free), priority);
	/* Otherwise new segments take the inodes that compaction gives back,
	 * until the ballast has none left for it. */
	if (sp->lacks_inodes && ballast_is_low(s->fs, s->dir)) {
		(void)snprintf(why, sizeof(why),
			       "the disk is full: '%s' has no free inodes",
			       s->dir);
		space_starve(s, why);
	}
}

/* Enough to index the segments, and to compact those that are nearly empty. */
static uint64_t resting_ballast(const struct store *s)
{
	uint64_t size = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		size += (seg->durable / BALLAST_PART) +
			(seg->index != NULL || is_front_complete(seg)
				 ? 0
				 : space_index_bytes(seg));
	return size;
}

uint64_t space_wants_ballast(const struct store *s, bool is_closing)
{
	const struct space *sp = &s->space;
	bool holds_reserve =
		(sp->tight || !(s->duties.is_program || is_closing)) &&
		segments_used_bytes(&s->segs) >= s->options.segment_min / 2;
	uint64_t least, size;

	/* Most programs that come for one write do not look at it. */
	if (!fs_is_shared(s->fs) || (s->duties.is_program && !sp->resizes) ||
	    (!is_closing && (store_now(s) - sp->drawn_ms < TRY_MS ||
			     (sp->tight && s->work.compaction != NULL))))
		return 0;
	least = ballast_min(s) +
		MIN(holds_reserve ? reserve_of(&sp->sum) : resting_ballast(s),
		    2 * s->options.segment_max + (2 * sp->sum.least));
	/* With a margin, so that it is not resized after every write. */
	size = roundup(
		least + MIN(least / 8, (uint64_t)MAX(sp->sum.surplus, 0) / 4),
		FILE_SLACK);
	if (least > sp->ballast_size)
		return !is_closing || sp->tight ? size : 0;
	/* What it has is not given up for others to take. */
	return size < sp->ballast_size / 2 && sp->free > sp->ballast_size ? size
									  : 0;
}
