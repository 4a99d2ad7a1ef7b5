/*
 * prune.c - see prune.h.
 *
 * What is kept is verified or newly written before anything older goes.
 */
#include "backup/prune.h"

#include "backup/restore_note.h"
#include "backup/staging.h"
#include "backup/timeline.h"
#include "backup/undo.h"
#include "backup/verify.h"
#include "base/clock.h"

#include <sys/param.h>

/* A smaller base is rewritten whenever there are old changes. */
#define BASE_SMALL (4u << 20)
#define FILE_COST 4096u
/* A shorter step between two backups is never taken for a wrong clock. */
#define STEP_TRUSTED 86400u

/* Whether the difference between a reading and the newest one is elapsed time.
 * It is not if the clock had been set back, and has been corrected since. */
static bool is_comparable(uint64_t reading, uint64_t peak, uint64_t newest_peak)
{
	return reading == peak || peak == newest_peak;
}

static bool is_old(const struct member_info *m,
		   const struct member_info *newest, struct clocks cutoff)
{
	return m->written.store_ms <= cutoff.store_ms &&
	       m->written.host_ms <= cutoff.host_ms &&
	       (is_comparable(m->written.store_ms, m->peak.store_ms,
			      newest->peak.store_ms) ||
		is_comparable(m->written.host_ms, m->peak.host_ms,
			      newest->peak.host_ms));
}

/* The number of members up to the default state, which is not the last one if
 * release 0.9.0 has restored from the archive since the last backup. */
static size_t count_to_default(const struct archive *a)
{
	const struct moment latest =
		restore_note_resolve(a, (struct moment){.kind = MOMENT_LATEST});
	size_t n = a->count;

	while (latest.kind == MOMENT_FILE && n > 0 &&
	       a->members[n - 1].number > latest.value)
		n--;
	return n;
}

/* Finds the last old member before `end`; false if there is none. It passes
 * over one whose times a later member repeats, since that would then answer for
 * them. */
static bool find_cut(const struct member_info *newest, struct clocks cutoff,
		     size_t end, struct point *cut)
{
	const struct timeline *t = cut->timeline;
	uint64_t repeated_from = UINT64_MAX;

	for (size_t n = t->count; n-- > 0;) {
		cut->period = &t->periods[n];
		for (size_t i = cut->period->end; i-- > cut->period->base;) {
			const struct member_info *m = timeline_member(t, i);

			cut->last = i;
			if (m->until_ms / 1000 > repeated_from)
				continue;
			if (i < end && is_old(m, newest, cutoff))
				return true;
			repeated_from = m->until_ms / 1000;
		}
	}
	return false;
}

/* An old period is not needed if the next base reaches back to the cutoff. */
static void advance_cut(struct point *cut, uint64_t cutoff)
{
	const struct timeline *t = cut->timeline;
	const struct period *next = cut->period + 1;

	if (cut->last + 1 == cut->period->end && next < t->periods + t->count &&
	    !next->is_full && timeline_member(t, next->base)->since < cutoff) {
		cut->period = next;
		cut->last = next->base;
	}
}

static uint64_t changes_bytes(const struct point *p)
{
	uint64_t bytes = 0;

	for (size_t i = p->period->base + 1; i <= p->last; i++)
		bytes += MAX(timeline_member(p->timeline, i)->bytes, FILE_COST);
	return bytes;
}

/* Writes the state at the point as a base of `to`, which may be `a`. */
static int write_base(struct archive *a, const struct point *p,
		      struct archive *to)
{
	struct merger m = archive_merger(a, to->dir);
	struct volume v = {0};
	struct summary s;
	int r = archive_summary(a, a->members[p->last], &s);

	s.kind = VOLUME_BASE;
	s.from = s.from_stamp = s.repairs = 0;
	s.until_ms = timeline_member(p->timeline, p->last)->until_ms;
	s.first = s.until_ms / 1000;
	s.floor = p->timeline->floor;
	if (r == 0)
		r = timeline_merge(a, p, &m);
	if (r == 0)
		r = archive_begin(to, &s, &v);
	if (r == 0)
		r = archive_fill_base(&v, &m);
	if (r == 0)
		r = archive_commit(to, &v);
	archive_abort(to, &v);
	merger_release(&m);
	return r;
}

static int remove_older_periods(struct archive *a, const struct period *p)
{
	int r = p->base != 0 ? verify_member(a, a->members[p->base]) : 0;

	return r != 0 ? r
		      : archive_remove_before(a, a->members[p->base].number);
}

static int rebase_on_full_disk(struct archive *a, const struct point *p)
{
	uint64_t freed = timeline_member(p->timeline, p->period->base)->bytes +
			 changes_bytes(p);
	struct staging staging;
	int r = staging_open(&staging, a);

	if (r == 0) {
		r = write_base(a, p, &staging.archive);
		r = r == KV_EFULL ? staging_refuse_spool(a) : r;
	}
	if (r == 0)
		r = staging_commit(&staging, a, a->members[p->last].number,
				   freed);
	staging_close(&staging);
	return r;
}

static int rebase(struct archive *a, const struct point *p)
{
	int r = write_base(a, p, a);

	if (r == KV_EFULL && p->period->base != 0) {
		r = remove_older_periods(a, p->period);
		if (r != 0)
			return r;
		r = write_base(a, p, a);
	}
	if (r == KV_EFULL && a->fs == fs_posix())
		return rebase_on_full_disk(a, p);
	return r != 0 ? r
		      : archive_remove_before(a, a->members[p->last].number);
}

static bool is_worth_rebasing(struct archive *a, const struct point *p,
			      uint64_t overdue_ms)
{
	const struct member_info *base =
		timeline_member(p->timeline, p->period->base);
	uint64_t old = changes_bytes(p);

	return old != 0 &&
	       (base->bytes < BASE_SMALL || old >= base->bytes / 4 ||
		base->until_ms < overdue_ms || fs_room(a->fs, a->dir) < old);
}

/* The longest time between backups since the last commit. Without a server, or
 * on its host, both clocks are the same one, which may have jumped instead. */
static uint64_t longest_idle_step(const struct timeline *t)
{
	uint64_t longest = 0;

	for (size_t n = t->count; n-- > 0 && !t->periods[n].is_full;) {
		const struct period *p = &t->periods[n];

		for (size_t i = p->end; i-- > p->base && i != 0;) {
			const struct member_info *m = timeline_member(t, i);
			const struct member_info *before =
				timeline_member(t, i - 1);
			uint64_t until = m->until_ms / 1000;
			uint64_t from =
				MAX(m->committed, before->until_ms / 1000);

			longest = MAX(longest, until - MIN(until, from));
			if (m->to != before->to)
				return longest;
		}
	}
	return longest;
}

static uint64_t earlier_by(uint64_t time_ms, uint64_t seconds)
{
	return time_ms - MIN(time_ms, seconds * 1000);
}

/* The time since the file was written, as far as the monotonic clock, which
 * nobody can set, confirms it. */
static uint64_t proven_age_ms(const struct archive *a, const struct summary *s,
			      uint64_t now_ms)
{
	uint64_t uptime_ms = clock_monotonic_ms();

	if (s->boot == 0 || s->boot != a->boot || uptime_ms < s->uptime_ms ||
	    now_ms < s->written.host_ms)
		return 0;
	return MIN(uptime_ms - s->uptime_ms, now_ms - s->written.host_ms);
}

/* The readings that the clocks had `keep` seconds ago, or earlier. */
static struct clocks find_cutoff(const struct archive *a,
				 const struct timeline *t,
				 const struct summary *newest, uint64_t keep)
{
	uint64_t now_ms = a->now_ms(), step = longest_idle_step(t);
	uint64_t since_ms = proven_age_ms(a, newest, now_ms);

	if (keep != 0 && step > MAX(keep, STEP_TRUSTED))
		keep += step;
	return (struct clocks){
		earlier_by(newest->written.store_ms + since_ms, keep),
		earlier_by(MIN(newest->written.host_ms + since_ms, now_ms),
			   keep),
	};
}

static int prune_timeline(struct archive *a, const struct timeline *t,
			  uint64_t keep)
{
	size_t last = t->periods[t->count - 1].end - 1;
	size_t end = count_to_default(a);
	const struct member_info *newest = timeline_member(t, last);
	struct point cut = {.timeline = t, .version = UINT64_MAX};
	struct summary summary;
	struct clocks cutoff;
	uint64_t cutoff_ms;
	int r = archive_summary(a, a->members[last], &summary);

	if (r != 0)
		return r;
	cutoff = find_cutoff(a, t, &summary, keep);
	cutoff_ms = MIN(cutoff.store_ms, cutoff.host_ms);
	r = undo_prune(a, cutoff.host_ms);
	if (r != 0 || !find_cut(newest, cutoff, end, &cut))
		return r;
	if (cut.last + 1 < end)
		advance_cut(&cut, cutoff_ms / 1000);
	return is_worth_rebasing(a, &cut, earlier_by(cutoff_ms, keep))
		       ? rebase(a, &cut)
		       : remove_older_periods(a, cut.period);
}

int prune(struct archive *a, uint64_t keep)
{
	struct timeline t = {0};
	int r = archive_list(a);

	if (r == 0)
		r = timeline_read(&t, a);
	if (r == 0 && t.count != 0)
		r = prune_timeline(a, &t, keep);
	timeline_release(&t);
	return r;
}
