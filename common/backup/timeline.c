/*
 * timeline.c - see timeline.h.
 *
 * The state at a time is that after the last commit with no later time. If the
 * store's clock was set back there are several candidates, and a warning.
 */
#include "backup/timeline.h"

#include "base/err.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* A commit is durable, and reaches a backup, this many seconds late at most. */
#define LAG_MAX 2u

/* A higher position is probably a time. */
#define LOOKS_LIKE_TIME 1000000000u

struct reading {
	struct timeline *timeline;
	struct archive *archive;
	struct buf periods;
	struct period period;
	bool open;	     /* `period` may go on */
	struct summary last; /* of its last member */
	uint64_t number;     /* of the previous member */
};

const struct member_info *timeline_member(const struct timeline *t, size_t i)
{
	return (const struct member_info *)(const void *)t->summaries.data + i;
}

void timeline_release(struct timeline *t)
{
	free(t->periods);
	buf_release(&t->summaries);
}

static void close_period(struct reading *r)
{
	if (r->open)
		buf_append(&r->periods, &r->period, sizeof(r->period));
	r->open = false;
}

/* err_text() says why. */
static void note_break(struct reading *r)
{
	char *text = r->timeline->broken;

	close_period(r);
	if (text[0] == '\0')
		snprintf(text, sizeof(r->timeline->broken), "%s", err_text());
}

static bool same_store(const struct summary *a, const struct summary *b)
{
	return a->id == b->id || a->id == 0 || b->id == 0;
}

static void begin_period(struct reading *r, size_t i, const struct summary *s)
{
	bool adjoins = r->open && s->kind == VOLUME_BASE &&
		       r->last.kind != VOLUME_FULL &&
		       s->to.version == r->last.to.version &&
		       s->to.stamp == r->last.to.stamp;

	close_period(r);
	r->period = (struct period){
		.base = i,
		.is_full = s->kind == VOLUME_FULL,
		.first = s->first,
		.from = s->to.version,
		.adjoins = adjoins,
	};
	memcpy(r->period.broken, r->timeline->broken, sizeof(r->period.broken));
	r->timeline->broken[0] = '\0';
	r->open = true;
}

static void place(struct reading *r, size_t i, const struct volume *v)
{
	const struct summary *s = &v->summary;
	const struct archive *a = r->archive;

	if (s->kind != VOLUME_CHANGES) {
		if (!same_store(s, &r->last)) {
			err_set(0, "'%s' is a backup of another store",
				v->pack->path);
			note_break(r);
		}
		begin_period(r, i, s);
	} else if (!r->open) {
		(void)archive_missing(a, s->number - 1);
		note_break(r);
		return;
	} else if (s->id != r->last.id || s->from != r->last.to.version ||
		   s->from_stamp != r->last.to.stamp) {
		err_set(0, "'%s' belongs to another archive", v->pack->path);
		note_break(r);
		return;
	}
	r->last = *s;
	r->period.end = i + 1;
	r->period.to = s->to.version;
	r->period.until_ms = s->until_ms;
	r->period.bytes += v->pack->size;
	/* The clock was ahead at the base, and has been corrected. */
	if (s->first != 0 && s->until_ms / 1000 < r->period.first)
		r->period.first = s->first;
	if (s->floor > r->timeline->floor)
		r->timeline->floor = s->floor;
}

static int read_member(struct reading *r, size_t i)
{
	struct archive *a = r->archive;
	struct member m = a->members[i];
	struct member_info info = {0};
	struct volume v;
	int code;

	/* A base that pruning wrote has the number of its last changes. */
	if (m.number > r->number + 1) {
		(void)archive_missing(a, r->number + 1);
		note_break(r);
	}
	r->number = m.number;
	code = archive_open(a, m, &v);
	if (code == 0) {
		place(r, i, &v);
		info = (struct member_info){v.summary.first, v.summary.until_ms,
					    v.summary.to.version, v.pack->size};
	} else if (code == KV_EDAMAGED || code == KV_EIO) {
		note_break(r);
		code = 0;
	}
	volume_release(&v);
	buf_append(&r->timeline->summaries, &info, sizeof(info));
	return code;
}

int timeline_read(struct timeline *t, struct archive *a)
{
	struct reading r = {.timeline = t, .archive = a, .number = a->pruned};
	int code = 0;

	*t = (struct timeline){0};
	for (size_t i = 0; i < a->count && code == 0; i++)
		code = read_member(&r, i);
	close_period(&r);
	t->periods = (void *)r.periods.data;
	t->count = r.periods.len / sizeof(*t->periods);
	if (code == 0 && (buf_failed(&r.periods) || buf_failed(&t->summaries)))
		code = backup_no_memory();
	return code;
}

/* ---- finding a state ---- */

/* Negative: the moment is before the period; 0: within it. */
static int compare(struct moment at, const struct period *p)
{
	bool is_time = at.kind == MOMENT_TIME;

	if (!is_time && p->is_full)
		return -1;
	if (at.value < (is_time ? p->first : p->from))
		return -1;
	return at.value > (is_time ? p->until_ms / 1000 : p->to);
}

static const char *bound_text(struct moment at, uint64_t time,
			      uint64_t position, char text[TIME_TEXT_MAX])
{
	if (at.kind == MOMENT_TIME)
		return time_text(time, text);
	snprintf(text, TIME_TEXT_MAX, "position %" PRIu64, position);
	return text;
}

static int refuse(const struct timeline *t, const struct archive *a,
		  struct moment at)
{
	char wanted[TIME_TEXT_MAX], end[TIME_TEXT_MAX], start[TIME_TEXT_MAX];
	size_t next = t->count;
	const char *broken;

	while (next > 0 && compare(at, &t->periods[next - 1]) < 0)
		next--;
	broken = next < t->count ? t->periods[next].broken : t->broken;
	bound_text(at, at.value, at.value, wanted);
	if (broken[0] != '\0')
		return err_set(KV_EDAMAGED, "cannot restore %s: %s", wanted,
			       broken);
	if (at.kind == MOMENT_POSITION && at.value > LOOKS_LIKE_TIME &&
	    (next == t->count || t->periods[next].is_full))
		return err_set(KV_EDATA,
			       "cannot restore %s; for a time, write @%" PRIu64,
			       wanted, at.value);
	if (next < t->count && t->periods[next].is_full)
		return err_set(KV_EDATA,
			       "cannot restore %s: full backups have only the "
			       "times that 'kv-backup --list' prints",
			       wanted);
	if (next > 0)
		bound_text(at, t->periods[next - 1].until_ms / 1000,
			   t->periods[next - 1].to, end);
	if (next == t->count)
		return err_set(KV_EDATA,
			       "cannot restore %s: '%s' ends at %s; back up "
			       "again, or omit --at for that state",
			       wanted, a->dir, end);
	bound_text(at, t->periods[next].first, t->periods[next].from, start);
	if (next == 0)
		return err_set(KV_EDATA, "cannot restore %s: '%s' begins at %s",
			       wanted, a->dir, start);
	return err_set(KV_EDATA,
		       "cannot restore %s: '%s' has a gap between %s and %s",
		       wanted, a->dir, end, start);
}

static int find_time(const struct timeline *t, struct archive *a,
		     const struct period *p, uint64_t time, struct point *out)
{
	const struct span *spans;
	uint64_t latest = 0;
	struct volume v;
	size_t n;
	int r;

	while (out->last > p->base &&
	       (timeline_member(t, out->last)->first == 0 ||
		timeline_member(t, out->last)->first > time))
		out->last--;
	if (time < p->until_ms / 1000)
		out->time_ms = time * 1000 + 999;
	if (out->last == p->base)
		return 0;
	r = archive_read(a, a->members[out->last], &v);
	spans = volume_spans(&v, &n);
	while (n > 0 && spans[n - 1].time > time)
		n--;
	out->version = n > 0 ? spans[n - 1].last : v.summary.from;
	for (size_t i = 0; i < n; i++)
		latest = MAX(latest, spans[i].time);
	for (size_t i = p->base; i < out->last; i++)
		latest = MAX(latest, timeline_member(t, i)->until_ms / 1000);
	volume_release(&v);
	if (r == 0 && latest > time + LAG_MAX) {
		err_set(0,
			"warning: the store's clock was set back, so this time "
			"is ambiguous; restoring position %" PRIu64,
			out->version);
		a->warn();
	}
	return r;
}

static int find_position(const struct timeline *t, struct archive *a,
			 const struct period *p, uint64_t version,
			 struct point *out)
{
	const struct span *span;
	struct volume v;
	int r;

	while (out->last > p->base &&
	       timeline_member(t, out->last - 1)->to >= version)
		out->last--;
	out->version = version;
	out->time_ms = timeline_member(t, out->last)->first * 1000;
	if (out->last == p->base)
		return 0;
	r = archive_read(a, a->members[out->last], &v);
	span = volume_span(&v, version);
	out->time_ms = span != NULL ? span->time * 1000 : v.summary.until_ms;
	volume_release(&v);
	return r;
}

int timeline_find(const struct timeline *t, struct archive *a, struct moment at,
		  struct point *out)
{
	const struct period *p;
	size_t n = t->count;

	if (n == 0 || (at.kind == MOMENT_LATEST && t->broken[0] != '\0'))
		return err_set(
			KV_EDAMAGED, "cannot restore the latest state: %s",
			t->broken[0] != '\0' ? t->broken : "there is no base");
	while (at.kind != MOMENT_LATEST && n > 0 &&
	       compare(at, &t->periods[n - 1]) != 0)
		n--;
	if (n == 0)
		return refuse(t, a, at);
	p = &t->periods[n - 1];
	*out = (struct point){p->base, p->end - 1, UINT64_MAX, p->until_ms};
	if (at.kind == MOMENT_LATEST || p->is_full)
		return 0;
	return at.kind == MOMENT_TIME ? find_time(t, a, p, at.value, out)
				      : find_position(t, a, p, at.value, out);
}

int timeline_merge(struct archive *a, const struct point *p, struct merger *m)
{
	struct summary last;
	int r = archive_summary(a, a->members[p->last], &last);

	/* A file may end with part of a commit, which the next one repeats. */
	m->limit = p->version < last.to.version ? p->version : last.to.version;
	for (size_t i = p->base; i <= p->last && r == 0; i++) {
		struct volume v;

		r = archive_read(a, a->members[i], &v);
		if (r == 0)
			r = volume_each_run(&v, merger_add, m);
		volume_release(&v);
	}
	return r;
}
