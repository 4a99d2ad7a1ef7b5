/*
 * prune.c - see prune.h.
 *
 * What is kept is verified or newly written before anything older goes.
 */
#include "backup/prune.h"

#include "backup/timeline.h"
#include "backup/verify.h"

#include <sys/param.h>

/* A smaller base is rewritten whenever there are old changes. */
#define BASE_SMALL (4u << 20)
#define FILE_COST 4096u

static int rebase(struct archive *a, const struct timeline *t,
		  const struct point *p)
{
	struct merger m = archive_merger(a, a->dir);
	struct volume v = {0};
	struct summary s;
	uint64_t damaged = 0;
	int r = archive_summary(a, a->members[p->last], &s);

	s.kind = VOLUME_BASE;
	s.from = s.from_stamp = 0;
	s.first = s.until_ms / 1000;
	s.floor = t->floor;
	if (r == 0)
		r = timeline_merge(a, p, &m);
	if (r == 0)
		r = archive_begin(a, &s, &v);
	if (r == 0)
		r = archive_fill_base(&v, &m, &damaged);
	if (r == 0)
		r = archive_commit(a, &v);
	archive_abort(a, &v);
	merger_release(&m);
	return r;
}

static int prune_period(struct archive *a, const struct timeline *t,
			const struct period *period, uint64_t cutoff,
			uint64_t overdue)
{
	const struct member_info *base = timeline_member(t, period->base);
	struct point p = {period->base, period->base, UINT64_MAX, 0};
	uint64_t old = 0;
	int r;

	while (p.last + 1 < period->end &&
	       timeline_member(t, p.last + 1)->until_ms / 1000 <= cutoff) {
		p.last++;
		old += MAX(timeline_member(t, p.last)->bytes, FILE_COST);
	}
	if (old != 0 && (base->bytes < BASE_SMALL || old >= base->bytes / 4 ||
			 base->until_ms / 1000 < overdue)) {
		r = rebase(a, t, &p);
	} else {
		p.last = p.base;
		r = p.base != 0 ? verify_member(a, a->members[p.base]) : 0;
	}
	return r != 0 ? r : archive_remove_before(a, a->members[p.last].number);
}

int prune(struct archive *a, uint64_t cutoff, uint64_t overdue)
{
	struct timeline t = {0};
	size_t n = 0;
	int r = archive_list(a);

	if (r == 0)
		r = timeline_read(&t, a);
	while (r == 0 && n < t.count && t.periods[n].first <= cutoff)
		n++;
	if (r == 0 && n != 0)
		r = prune_period(a, &t, &t.periods[n - 1], cutoff, overdue);
	timeline_release(&t);
	return r;
}
