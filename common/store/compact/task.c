/*
 * task.c - background work: which piece is next.
 *
 *	spare	 a file of zeros, so that the next segment is there when needed
 *	ballast	 space for the time when the disk is full; see space.c
 *	seal	 a full segment gets its index and its seal
 *	reclaim	 a step for a deleted range; see reclaim.c
 *	secondary  work for an index of the values; see secondary.h
 *	copy	 a file with copies of system keys; see store/copies.h
 *	train	 a dictionary for compression; see train.c
 *	front	 an index of the active segment; see write/front.h
 *	compact	 see compact.c
 *
 * A piece that fails is left as it was and tried again after a while; other
 * kinds go on, for they may make what it lacks.
 */
#include "base/clock.h"
#include "base/memory_budget.h"
#include "segment/segment_writer.h"
#include "store/compact/compact.h"
#include "store/compact/copy_job.h"
#include "store/compact/reclaim.h"
#include "store/compact/train.h"
#include "store/demand/demand.h"
#include "store/live/liveness.h"
#include "store/secondary.h"
#include "store/trim.h"
#include "store/write/collect.h"
#include "store/write/front.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define RETRY_MS 1000u
/* As the time of a failure: the kind waits however much time passes. */
#define SUSPENDED UINT64_MAX
#define SIZING_MS 10u
#define SIZING_BYTES (64u << 10)

/* Each further attempt at an index gets this part of its segment more. */
#define INDEX_STEP_PART 8

/* Backpressure applies to groups of this part of the largest segment, once
 * compaction is so many segments behind. */
#define LARGE_GROUP_PART 64
#define BACKLOG_MIN 3u
#define TASKS_PER_FLUSH_MAX 16u

struct store_task {
	enum task_kind kind;
	struct store *store; /* _run reads only what does not change */
	struct segment *seg; /* TASK_SEAL; TASK_SECONDARY: to be freed */
	struct segment_seal seal;
	struct segment_index *index; /* TASK_SEAL: the outcome */
	uint64_t records;	     /* TASK_SEAL: the outcome */
	bool sealed;		     /* TASK_SEAL: the seal is on disk */
	bool trims;		     /* TASK_SEAL: see trim.h */
	struct file *copy;	     /* TASK_SEAL: see segment_seal_copy() */
	bool needs_copy;    /* TASK_SEAL: the next try is to make one */
	struct spare spare; /* TASK_SPARE; TASK_BALLAST: a size, or a file to
			       close */
	bool unwritten;	    /* TASK_SEAL: no space for the seal; try again */
	void *job;	/* TASK_SECONDARY (or NULL), TASK_COPY, TASK_TRAIN */
	int short_of;	/* TASK_SPARE: -errno of what may pass */
	bool allocates; /* TASK_SPARE: see space_allocates() */
	struct front_job front;
	uint64_t now_ms;
	int result;
	char why[ERR_TEXT_MAX];
};

static bool spare_prepare(struct store *s, struct store_task *task)
{
	char name[SEGMENT_NAME_MAX];

	task->spare.size = spares_wanted(s);
	if (task->spare.size == 0)
		return false;
	assert(s->duties.makes_spares);
	task->allocates = space_allocates(s);
	spare_name(name, s->segs.next_number++);
	task->spare.path = directory_path(s->dir, name);
	return task->spare.path != NULL;
}

/* It gets its name when all of it is on disk: whoever finds it later relies on
 * that, also where a failed sync has left the file in an unknown state. */
static int spare_run(struct store_task *task)
{
	struct spare *spare = &task->spare;
	struct fs *fs = task->store->fs;
	char *tmp;
	int r = asprintf(&tmp, "%s.tmp", spare->path) < 0 ? -ENOMEM : 0;

	if (r == 0) {
		r = fs_open(fs, tmp, FS_WRITE | FS_CREATE, &spare->file);
		if (r == 0)
			r = segment_file_prepare(spare->file, 0, spare->size,
						 task->allocates);
		if (r == 0)
			r = fs_rename(fs, tmp, spare->path);
		if (r != 0 && spare->file != NULL) {
			(void)fs_unlink(fs, tmp);
			file_close(spare->file);
			spare->file = NULL;
		}
		free(tmp);
	}
	if (space_is_short(r))
		task->short_of = r;
	return r == 0 ? 0 : err_sys(-r, "cannot prepare '%s'", spare->path);
}

static void spare_end(struct store *s, struct store_task *task)
{
	s->space.full &= task->result != 0;
	if (task->result == 0)
		space_made(&s->space);
	else if (task->short_of == -ENOSPC && s->space.tight && !s->space.full)
		s->work.task_failed_ms[TASK_SPARE] =
			task->now_ms; /* the ballast has it */
	else if (task->short_of != 0)
		space_note(s, task->short_of, task->spare.size, task->why);
	spares_give_back(s, &task->spare);
}

/* A failure is not reported: the store works without a ballast. */
static void ballast_run(struct store_task *task)
{
	const struct store *s = task->store;
	int r = task->spare.size != 0
			? ballast_fill(s->fs, s->dir, task->spare.size)
			: 0;

	file_close(task->spare.file);
	if (space_is_short(r))
		task->short_of = r;
}

static void ballast_end(struct store *s, const struct store_task *task)
{
	struct space *sp = &s->space;

	sp->checked_ms = 0;
	if (task->short_of != 0)
		s->work.task_failed_ms[TASK_BALLAST] = store_now(s);
	else if (task->spare.size != 0) /* some may have been freed since */
		sp->ballast_size = sp->drawn_ms == 0 ? task->spare.size : 0;
}

/* A damaged index is made again, once compaction does not read it. */
static bool lacks_index(const struct store *s, const struct segment *seg)
{
	return seg->index == NULL ||
	       (seg->bad_index && s->work.compaction == NULL &&
		!store_is_partial(s));
}

/* Without all keys, only a survey can tell. */
static bool is_mostly_dead(const struct store *s, const struct segment *seg)
{
	return (!store_is_partial(s) || s->is_surveyed) &&
	       seg->live + seg->tombstones < seg->tail / 2;
}

/* A full segment, all of it on disk, that lacks its seal or its index. The seal
 * names the segment that follows. */
static struct segment *seal_wanted(struct store *s, struct segment_seal *seal,
				   bool only_dead)
{
	SEGMENTS_FOREACH (seg, &s->segs) {
		const struct segment *next;

		if (!segment_full(seg) || seg->victim ||
		    seg->durable != seg->tail || !lacks_index(s, seg) ||
		    seg->base == NULL || seg->broken ||
		    !retention_may_seal(s, seg) ||
		    (only_dead && !is_mostly_dead(s, seg)))
			continue;
		next = segments_successor(&s->segs, seg);
		if (next != NULL)
			*seal = (struct segment_seal){
				.end = seg->tail,
				.sealed_ms = store_now(s),
				.next = next->header.number,
				.next_manifest = next->manifest,
			};
		if (next != NULL || segment_sealed(seg) || seg->failed)
			return seg;
	}
	return NULL;
}

/* What the last owner has left may be all that there is. */
static int make_index(struct store_task *task)
{
	const struct segment *seg = task->seg;
	const struct store *s = task->store;

	if (seg->front == NULL || seg->bad_index ||
	    segment_index_end(seg->front) != seg->tail)
		return segment_make_index_within(
			s->fs, s->dir, seg,
			memory_background_max(s->options.memory),
			&task->records, &task->index);
	task->index = seg->front;
	task->records = segment_index_records(seg->front);
	return 0;
}

/* A replicated log is sealed in order, so it cannot do without a seal whose
 * sync found no space. 0 or -errno. */
static int write_seal(struct store_task *task)
{
	const struct store *s = task->store;
	const struct segment *seg = task->seg;
	bool written;
	int r;

	if (seg->needs_copy) {
		r = segment_seal_copy(s->fs, s->dir, seg, &task->seal,
				      &task->copy);
		task->unwritten = space_is_short(r);
		return r;
	}
	r = segment_write_seal(seg, &task->seal, &written);
	task->needs_copy = written && space_is_out(r) && retention_replays(s);
	task->unwritten = task->needs_copy || (!written && space_is_out(r));
	return r;
}

static int seal_run(struct store_task *task)
{
	struct store *s = task->store;
	struct segment *seg = task->seg;
	bool seals = !segment_sealed(seg) && !seg->failed;
	/* First, so that lack of a descriptor is not taken for a failed write.
	 */
	int r = seals ? file_pin(seg->file) : 0;

	if (r != 0)
		return err_sys(-r, "cannot open segment %llu of '%s'",
			       (unsigned long long)seg->header.number, s->dir);
	r = make_index(task);
	if (r != 0 || !seals || seg->failed)
		return r;
	task->seal.records = task->records;
	r = write_seal(task);
	if (r != 0)
		return err_sys(-r, "cannot seal segment %llu of '%s'",
			       (unsigned long long)seg->header.number, s->dir);
	task->sealed = true;
	if (task->trims)
		trim_segment(seg);
	return 0;
}

/* The sync of a repair found no space while the task ran. It may have consumed
 * the error of the seal's write too, so the seal does not count. */
static void distrust_seal(struct store *s, struct store_task *task)
{
	task->sealed = false;
	if (!retention_replays(s)) {
		task->seg->failed = true;
		return;
	}
	task->needs_copy = true;
	if (task->result != 0)
		return;
	task->unwritten = true;
	task->result =
		err_sys(ENOSPC, "cannot seal segment %llu of '%s'",
			(unsigned long long)task->seg->header.number, s->dir);
	snprintf(task->why, sizeof(task->why), "%s", err_text());
}

static void seal_end(struct store *s, struct store_task *task)
{
	struct segment *seg = task->seg;

	seg->sealing = false;
	seg->needs_rewrite = seg->needs_rewrite || seg->unsyncable;
	if (seg->unsyncable && !segment_sealed(seg) && !seg->needs_copy &&
	    !seg->failed)
		distrust_seal(s, task);
	seg->needs_copy = seg->needs_copy || task->needs_copy;
	if (task->copy != NULL) {
		segment_unpin(seg, s->dir);
		seg->former_file = seg->file;
		seg->file = task->copy;
	}
	/* A damaged one is better than none. */
	if (task->index != NULL && !task->unwritten) {
		if (task->index == seg->front)
			seg->front = NULL;
		segment_index_close(seg->index);
		seg->index = task->index;
		seg->bad_index = false;
		if (seg->damaged) /* now it can be told whose items those are */
			damage_find_anew(s, seg);
	}
	if (task->result == 0) {
		if (task->sealed)
			seg->state = SEGMENT_SEALED;
		seg->records = task->records;
		s->space.resizes = true;
		s->space.checked_ms = 0;
	} else if (task->result == KV_EDAMAGED) {
		/* What can be read in it is, until it heals or is replaced. */
		seg->broken = true;
		if (retention_heals(s))
			log_search_damage(s, seg);
		else if (!segment_sealed(seg))
			seg->failed = true;
	} else if (task->unwritten) {
		/* With an index it would not be tried again. */
		if (task->index != seg->front)
			segment_index_close(task->index);
		space_starve(s, task->why);
	} else if (task->index != NULL) {
		/* Whether the seal is on disk is not known; never write it
		 * again. Its end is in the header of the next segment. But a
		 * replicated log is sealed in order, and ends where one segment
		 * cannot be. */
		seg->failed = true;
		if (retention_replays(s))
			store_fail(s, task->result, task->why);
	}
	if (segment_sealed(seg) || seg->failed)
		segment_unpin(seg, s->dir);
}

/* The wall clock may go back: then it is due, too. */
static bool is_due(struct store *s, const struct store_task *task,
		   enum task_kind kind)
{
	uint64_t failed = s->work.task_failed_ms[kind];

	if (failed == SUSPENDED ||
	    (failed != 0 && task->now_ms - failed < RETRY_MS))
		return false;
	s->work.task_failed_ms[kind] = 0;
	return true;
}

/* So many bytes a second are much: to index the words of some 60,000 small
 * values takes a tenth of a processor. */
#define BUSY_BYTES ((uint64_t)8 << 20)
#define PACE_MS 100u

/* Whether much is being written. */
static bool is_busy(struct store *s, uint64_t now_ms)
{
	uint64_t written = s->stats.written_bytes,
		 ms = now_ms - s->work.pace_ms;

	if (ms < PACE_MS) /* if the clock went back, it is more */
		return s->work.busy;
	s->work.busy = (written - s->work.pace_bytes) / ms > BUSY_BYTES / 1000;
	s->work.pace_ms = now_ms;
	s->work.pace_bytes = written;
	return s->work.busy;
}

static bool secondary_begin(struct store *s, struct store_task *task)
{
	struct secondary *x = s->secondary;

	task->kind = TASK_SECONDARY;
	task->seg = views_take_orphan(s);
	if (task->seg != NULL)
		return true;
	if (x == NULL || store_is_partial(s) ||
	    history_is_unsettled(&s->history) ||
	    !is_due(s, task, TASK_SECONDARY))
		return false;
	task->job = x->ops->job_begin(x, is_busy(s, task->now_ms));
	return task->job != NULL || (s->segs.live.wanted && liveness_lags(s));
}

static void secondary_run(struct store_task *task)
{
	struct secondary *x = task->store->secondary;

	if (task->job != NULL)
		x->ops->job_run(x, task->job);
	segment_free(task->seg);
}

static int secondary_end(struct store *s, const struct store_task *task)
{
	if (task->job != NULL)
		return s->secondary->ops->job_end(s->secondary, task->job);
	return task->seg == NULL ? liveness_step(s) : 0;
}

/* Steps for deleted ranges and for the index in a row, so that neither constant
 * prefix deletes nor indexing starve compaction. */
#define RECLAIMS_MAX 2u

static bool compaction_begin(struct store *s, struct store_task *task)
{
	s->work.reclaims = 0;
	task->kind = TASK_COMPACT;
	return is_due(s, task, TASK_COMPACT) &&
	       (!store_is_partial(s) || s->is_surveyed) && compact_begin(s);
}

/* Indexing the active segment takes at most this part of the time. */
#define FRONT_TIME_PART 8u

static bool front_task_begin(struct store *s, struct store_task *task)
{
	task->kind = TASK_FRONT;
	if (s->duties.is_program || !fs_is_beside(s->fs) || !front_is_due(s) ||
	    clock_monotonic_ms() < s->work.front_ms)
		return false;
	s->work.front_ms = clock_monotonic_ms();
	return front_begin(s, &task->front, s->segs.active,
			   s->segs.active->durable);
}

static void front_task_end(struct store *s, struct store_task *task)
{
	uint64_t took_ms = clock_monotonic_ms() - s->work.front_ms;

	s->work.front_ms += FRONT_TIME_PART * took_ms +
			    (task->front.made == NULL ? RETRY_MS : 0);
	front_end(s, &task->front);
}

static bool choose(struct store *s, struct store_task *task)
{
	/* Sizing visits every segment, so it is not done after each group. */
	bool resizes =
		!fs_is_shared(s->fs) || s->duties.is_program ||
		task->now_ms - s->space.sized_ms >= SIZING_MS ||
		s->stats.written_bytes - s->space.sized_bytes >= SIZING_BYTES;

	if (s->space.lacks_inodes)
		space_look(s);
	space_look_again(s, task->now_ms);
	task->kind = TASK_BALLAST;
	if (s->spares.nshed != 0) {
		task->spare.file = s->spares.shed[--s->spares.nshed];
		return true;
	}
	if (resizes) {
		s->space.sized_ms = task->now_ms;
		s->space.sized_bytes = s->stats.written_bytes;
	}
	if (resizes && is_due(s, task, TASK_BALLAST) &&
	    (task->spare.size = space_wants_ballast(s, false)) != 0) {
		s->space.drawn_ms = 0;
		return true;
	}
	if (s->space.owes_inodes)
		return compaction_begin(s, task);
	if (is_due(s, task, TASK_SPARE) && spare_prepare(s, task)) {
		task->kind = TASK_SPARE;
		return true;
	}
	/* If others have taken part of the reserve, an index could take what
	 * compaction needs to free any. */
	if (space_is_wanted(s) && compaction_begin(s, task))
		return true;
	/* There may be space for only one index, so it must lead to more. */
	if (is_due(s, task, TASK_SEAL) && space_is_wanted(s))
		task->seg = seal_wanted(s, &task->seal, true);
	if (is_due(s, task, TASK_SEAL) && task->seg == NULL)
		task->seg = seal_wanted(s, &task->seal,
					store_is_partial(s) &&
						!s->is_surveyed && !s->serves &&
						space_is_overdrawn(s));
	if (task->seg != NULL) {
		task->kind = TASK_SEAL;
		task->seg->sealing = true;
		task->trims = !s->space.tight;
		space_claim(s, space_index_bytes(task->seg), BALLAST_LOG);
		return true;
	}
	if (front_task_begin(s, task))
		return true;
	task->kind = TASK_COPY;
	task->job = s->work.task_failed_ms[TASK_COPY] != SUSPENDED
			    ? copy_job_begin(s, task->now_ms)
			    : NULL;
	if (task->job != NULL)
		return true;
	task->kind = TASK_TRAIN;
	task->job = training_begin(s);
	if (task->job != NULL)
		return true;
	if (s->work.reclaims >= RECLAIMS_MAX && compaction_begin(s, task))
		return true;
	task->kind = TASK_RECLAIM;
	if (is_due(s, task, TASK_RECLAIM) && reclaim_is_due(s, task->now_ms)) {
		s->work.reclaims++;
		return true;
	}
	if (!secondary_begin(s, task))
		return compaction_begin(s, task);
	s->work.reclaims++;
	return true;
}

struct store_task *store_task_begin(struct store *s)
{
	struct store_task *task;

	store_forget_search(s);
	if (s->work.task != NULL || s->commit.steps != NULL ||
	    s->health.failed != 0 || !s->duties.writes)
		return NULL;
	task = calloc(1, sizeof(*task));
	if (task == NULL)
		return NULL;
	task->store = s;
	task->now_ms = store_now(s);
	if (!choose(s, task)) {
		/* A program's sweep ends in store_make_room(). */
		if (!store_is_partial(s) && !space_is_sweeping(s))
			s->space.goal = 0;
		free(task);
		return NULL;
	}
	s->work.task = task;
	return task;
}

void store_task_run(struct store_task *task)
{
	switch (task->kind) {
	case TASK_SPARE:
		task->result = spare_run(task);
		break;
	case TASK_BALLAST:
		ballast_run(task);
		break;
	case TASK_SEAL:
		task->result = seal_run(task);
		break;
	case TASK_RECLAIM:
		break;
	case TASK_SECONDARY:
		secondary_run(task);
		break;
	case TASK_COPY:
		task->result = copy_job_run(task->job);
		break;
	case TASK_TRAIN:
		training_run(task->job);
		break;
	case TASK_FRONT:
		front_run(task->store, &task->front);
		break;
	case TASK_COMPACT:
		task->result = compact_run(task->store);
		break;
	}
	if (task->result != 0)
		snprintf(task->why, sizeof(task->why), "%s", err_text());
}

/* Frees space for work that found the disk full although it had claimed some,
 * as under a quota, if that work leads to more. */
static bool rescue(struct store *s, const struct store_task *task)
{
	if (!s->space.tight || !fs_is_shared(s->fs))
		return false;
	if (task->kind == TASK_COMPACT)
		return space_free(s, 0, BALLAST_COMPACTION);
	return task->kind == TASK_SEAL && s->work.compaction == NULL &&
	       space_free(s, task->seg->tail / INDEX_STEP_PART, BALLAST_LOG);
}

int store_task_end(struct store *s, struct store_task *task)
{
	int r = task->result;

	steps_finish(s);
	s->work.task = NULL;
	switch (task->kind) {
	case TASK_SPARE:
		spare_end(s, task);
		break;
	case TASK_BALLAST:
		ballast_end(s, task);
		break;
	case TASK_SEAL:
		seal_end(s, task);
		r = task->result;
		break;
	case TASK_RECLAIM:
		r = reclaim_step(s);
		if (r != 0)
			snprintf(task->why, sizeof(task->why), "%s",
				 err_text());
		break;
	case TASK_SECONDARY:
		r = secondary_end(s, task);
		if (r != 0)
			snprintf(task->why, sizeof(task->why), "%s",
				 err_text());
		break;
	case TASK_COPY:
		copy_job_end(s, task->job);
		break;
	case TASK_TRAIN:
		training_end(s, task->job);
		break;
	case TASK_FRONT:
		front_task_end(s, task);
		break;
	case TASK_COMPACT:
		if (r == 0)
			compact_end(s);
		else
			compact_abandon(s);
		/* A seal may have waited for the space that is free now. */
		if (r == 0 && s->work.compaction == NULL)
			s->work.task_failed_ms[TASK_SEAL] = 0;
		break;
	}
	if (r == KV_EFULL && rescue(s, task))
		r = 0; /* it is tried again at once */
	if (r != 0) {
		if (task->short_of == 0) /* space.c says when to try again */
			s->work.task_failed_ms[task->kind] = task->now_ms;
		err_set(r, "%s", task->why);
	}
	free(task);
	return r;
}

/* On a saturated disk each sync of a task queues behind a large group, and
 * sealing alone can take all of the thread's time. A follower would not slow
 * the writers down, but only fall behind them. */
unsigned store_tasks_per_flush(const struct store *s)
{
	enum task_kind kind = s->work.task->kind;
	uint64_t backlog;

	if (s->commit.waiting < s->options.segment_max / LARGE_GROUP_PART ||
	    (kind != TASK_SPARE && kind != TASK_SEAL && kind != TASK_COMPACT) ||
	    s->options.compact_rate != 0 || !commit_leads(s))
		return 0;
	backlog = compact_backlog(s);
	return backlog < BACKLOG_MIN
		       ? 0
		       : (unsigned)MIN(backlog, TASKS_PER_FLUSH_MAX);
}

/* True if it got on. A leader's entries are left to store_expire_step(). */
static bool collect_in_place(struct store *s)
{
	uint64_t before = s->commit.appended;

	return commit_is_local(s) && !space_is_awaited(s) &&
	       (collect_step(s) || s->commit.appended != before);
}

/* The same. Without all keys, a survey finds the expired ones. */
static bool expire_in_place(struct store *s)
{
	return s->duties.logs_expiry == UPKEEP_IN_PLACE &&
	       !store_is_partial(s) && store_expire(s, STORE_STEP) != 0;
}

/* A kind of task that finds the disk full waits for all others, however long
 * they take: they may free what it lacks. */
static int run_tasks(struct store *s)
{
	int r, full = 0;

	do {
		struct store_task *task = NULL;
		enum task_kind kind;

		r = store_sync(s); /* some work waits for what it replaces */
		if (r != 0 && !space_is_awaited(s))
			break;
		/* Expiry spares compaction copies, but takes space first. */
		if (space_is_wanted(s))
			task = store_task_begin(s);
		if (task == NULL && r == 0 &&
		    (expire_in_place(s) || collect_in_place(s)))
			continue;
		if (task == NULL && (task = store_task_begin(s)) == NULL)
			break;
		kind = task->kind;
		store_task_run(task);
		r = store_task_end(s, task);
		/* A copy that finds the disk full reports no error. */
		if (r == KV_EFULL ||
		    (kind == TASK_COPY && s->work.copies[COPY_ZSTD].failed))
			s->work.task_failed_ms[kind] = SUSPENDED;
		if (r == KV_EFULL)
			full = r;
	} while (r == 0 || r == KV_EFULL);
	for (unsigned kind = 0; kind <= TASK_COMPACT; kind++)
		if (s->work.task_failed_ms[kind] == SUSPENDED)
			s->work.task_failed_ms[kind] = store_now(s);
	return r != 0 ? r : full;
}

int store_maintain(struct store *s)
{
	int r = run_tasks(s), begun;

	if (!store_is_partial(s) || s->duties.compacts == UPKEEP_NONE ||
	    s->health.failed != 0 || (r != 0 && r != KV_EFULL))
		return r;
	survey_schedule(s); /* before the keys are forgotten */
	begun = demand_collect(s);
	if (begun != 0 && begun != KV_EFULL)
		return begun;
	begun = survey_begin(s);
	if (!s->is_surveyed)
		return begun != 0 ? begun : r;
	s->work.task_failed_ms[TASK_SEAL] = 0; /* see is_mostly_dead() */
	r = run_tasks(s);
	survey_end(s);
	return r;
}
