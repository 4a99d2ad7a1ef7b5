/*
 * timeline.c - see timeline.h.
 *
 * The state at a time is that after the last commit with no later time, among
 * the files up to the first that reaches the time. Files never change, so
 * neither does that state. There is one exception: a file does not settle a
 * time that one of the two clocks had not reached when it was written.
 * Otherwise a clock that ran a year ahead would hide the following year. For
 * the same reason, a file settles no more than the host's uptime accounts for.
 */
#include "backup/timeline.h"

#include "base/err.h"
#include "segment/format.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Readings of clocks that nobody has set differ by at most so many seconds. */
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
	struct clocks peak;
	uint64_t boot;	    /* of the host, at the previous member */
	uint64_t booted_ms; /* by its clock at the first member of that boot */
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
	r->period.last = MAX(r->period.last, r->period.until_ms / 1000);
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

/* For store IDs and stamps, where 0 means unknown. */
static bool differ(uint64_t a, uint64_t b)
{
	return a != b && a != 0 && b != 0;
}

static bool same_position(const struct summary *a, const struct summary *b)
{
	return a->to.version == b->to.version && a->to.stamp == b->to.stamp;
}

uint64_t timeline_until(const struct summary *s, const struct summary *before)
{
	bool continues = s->kind == VOLUME_CHANGES ||
			 (s->kind == VOLUME_BASE && same_position(s, before));

	return continues && s->written.store_ms >= before->until_ms
		       ? MAX(s->until_ms, before->until_ms)
		       : s->until_ms;
}

uint64_t timeline_base_start(const struct summary *base,
			     const struct summary *before)
{
	uint64_t end = before->until_ms / 1000;
	bool overlaps =
		base->first < end ||
		(base->first == end && base->to.version <= before->to.version);

	return overlaps && before->kind != VOLUME_FULL &&
			       !same_position(base, before)
		       ? base->until_ms / 1000
		       : base->first;
}

static void begin_period(struct reading *r, size_t i, const struct summary *s)
{
	bool adjoins = r->open && s->kind == VOLUME_BASE &&
		       r->last.kind != VOLUME_FULL &&
		       same_position(s, &r->last);

	close_period(r);
	r->period = (struct period){
		.base = i,
		.is_full = s->kind == VOLUME_FULL || s->kind == VOLUME_UNDO,
		.first = timeline_base_start(s, &r->last),
		.from = s->to.version,
		.adjoins = adjoins,
	};
	memcpy(r->period.broken, r->timeline->broken, sizeof(r->period.broken));
	r->timeline->broken[0] = '\0';
	r->open = true;
}

/* The last second that both clocks had reached. */
static uint64_t settled_until(const struct member_info *m)
{
	return MIN(m->until_ms, MIN(m->written.store_ms, m->written.host_ms)) /
	       1000;
}

/* What the host's clock would have read, had nobody set it during this boot. */
static uint64_t steady_ms(struct reading *r, const struct summary *s)
{
	if (s->boot == 0)
		return s->written.host_ms;
	if (s->boot != r->boot)
		r->booted_ms = s->written.host_ms - s->uptime_ms;
	r->boot = s->boot;
	return r->booted_ms + s->uptime_ms;
}

static struct member_info extend_period(struct reading *r, size_t i,
					const struct volume *v)
{
	const struct summary *s = &v->summary;
	struct period *p = &r->period;
	struct member_info info;

	r->last = *s;
	r->peak.store_ms = MAX(r->peak.store_ms, s->written.store_ms);
	r->peak.host_ms = MAX(r->peak.host_ms, s->written.host_ms);
	r->timeline->floor = MAX(r->timeline->floor, s->floor);
	p->end = i + 1;
	p->to = s->to.version;
	p->until_ms = s->until_ms;
	p->bytes += v->pack->size;
	/* The clock was ahead at the base, and has been corrected. */
	if (s->first != 0 && s->until_ms / 1000 < p->first)
		p->first = s->first;
	info = (struct member_info){
		.first = s->first,
		.until_ms = s->until_ms,
		.to = s->to.version,
		.bytes = v->pack->size,
		.id = s->id,
		.stamp = s->to.stamp,
		.committed = stamp_time(s->to.stamp),
		.since = p->first,
		.written = s->written,
		.boot = s->boot,
		.uptime_ms = s->uptime_ms,
		.steady_ms = steady_ms(r, s),
		.peak = r->peak,
		.has_repairs = s->repairs != 0,
	};
	p->last = MAX(p->last, settled_until(&info));
	return info;
}

/* Whether the host's uptime shows that the store's clock was not set back
 * between the two files. */
static bool clock_ran_on(const struct member_info *m, const struct summary *s)
{
	return s->boot != 0 && s->boot == m->boot && s->first >= m->committed &&
	       s->written.store_ms + LAG_MAX * 1000 + m->uptime_ms >=
		       m->written.store_ms + s->uptime_ms;
}

/* The state before changes ends with their first commit, whatever earlier files
 * claim. That commit may have been on its way to the disk when they were
 * written, and 0.6.0 claimed the time at which it had read its snapshot. */
static void end_claims(struct reading *r, size_t i, const struct summary *s)
{
	struct member_info *list = (void *)r->timeline->summaries.data;

	if (s->kind != VOLUME_CHANGES || s->first == 0 ||
	    buf_failed(&r->timeline->summaries))
		return;
	while (i-- > 0 && list[i].to == s->from &&
	       list[i].stamp == s->from_stamp &&
	       list[i].until_ms / 1000 > s->first && clock_ran_on(&list[i], s))
		list[i].until_ms = s->first * 1000;
}

/* Whether the file belongs to a period. */
static bool place(struct reading *r, size_t i, const struct volume *v)
{
	const struct summary *s = &v->summary;
	const struct archive *a = r->archive;

	if (s->kind != VOLUME_CHANGES) {
		if (differ(s->id, r->last.id) && s->from != r->last.id) {
			err_set(0, "'%s' is a backup of another store",
				v->pack->path);
			note_break(r);
		}
		begin_period(r, i, s);
	} else if (!r->open) {
		(void)archive_missing(a, s->number - 1);
		note_break(r);
		return false;
	} else if (s->id != r->last.id || s->from != r->last.to.version ||
		   s->from_stamp != r->last.to.stamp) {
		err_set(0, "'%s' belongs to another archive", v->pack->path);
		note_break(r);
		return false;
	}
	return true;
}

static int read_member(struct reading *r, size_t i)
{
	struct archive *a = r->archive;
	struct archive_member m = a->members[i];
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
	if (code == 0 && place(r, i, &v)) {
		v.summary.until_ms = timeline_until(&v.summary, &r->last);
		end_claims(r, i, &v.summary);
		info = extend_period(r, i, &v);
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
		return err_cause_set(
			CAUSE_NOT_ARCHIVED, KV_EDATA,
			"cannot restore %s: '%s' ends at %s; omit --at for "
			"that state, or back up again",
			wanted, a->dir, end);
	bound_text(at, t->periods[next].first, t->periods[next].from, start);
	if (next == 0)
		return err_set(KV_EDATA, "cannot restore %s: '%s' begins at %s",
			       wanted, a->dir, start);
	return err_set(KV_EDATA,
		       "cannot restore %s: '%s' has a gap between %s and %s",
		       wanted, a->dir, end, start);
}

/* Sets the period and member that answer for the time. */
static bool find_claim(const struct timeline *t, uint64_t time,
		       struct point *out)
{
	for (const struct period *p = t->periods; p < t->periods + t->count;
	     p++) {
		for (size_t i = p->base; i < p->end; i++) {
			const struct member_info *m = timeline_member(t, i);
			bool settles = time <= settled_until(m) &&
				       time <= m->steady_ms / 1000 + LAG_MAX;

			if (time < m->since || time > m->until_ms / 1000)
				continue;
			if (settles || out->period == NULL) {
				out->period = p;
				out->last = i;
			}
			if (settles)
				return true;
		}
	}
	return out->period != NULL;
}

/* A file that ends within the second leaves the rest of it to the next ones. */
static void finish_second(const struct timeline *t, uint64_t time,
			  struct point *p)
{
	while (timeline_member(t, p->last)->until_ms / 1000 == time) {
		const struct period *period = p->period;
		const struct member_info *next;

		if (p->last + 1 == period->end &&
		    (++period == t->periods + t->count || !period->adjoins))
			return;
		next = timeline_member(t, p->last + 1);
		if (next->until_ms / 1000 < time ||
		    (period == p->period && next->first != 0 &&
		     next->first + LAG_MAX < time))
			return;
		p->period = period;
		p->last++;
	}
}

/* Whether the clock went back across that time, between two files. One that is
 * known to have run ahead had not passed it. */
static bool is_repeated(const struct timeline *t, uint64_t time)
{
	bool passed = false;

	for (const struct period *p = t->periods; p < t->periods + t->count;
	     p++) {
		for (size_t i = p->base; i < p->end; i++) {
			const struct member_info *m = timeline_member(t, i);
			uint64_t until = m->until_ms / 1000;
			bool has_commits = i != p->base && m->first != 0;

			if (passed && (has_commits ? m->first : until) <= time)
				return true;
			passed |= MIN(settled_until(m), m->steady_ms / 1000) >
				  time + LAG_MAX;
		}
	}
	return false;
}

/* Finds the version within out->last. *repeated: the clock went back across
 * the time there. */
static int find_commit(struct archive *a, uint64_t time, struct point *out,
		       bool *repeated)
{
	struct volume v;
	int r = archive_read(a, a->members[out->last], &v);
	size_t n;
	const struct span *spans = volume_spans(&v, &n);

	while (n > 0 && spans[n - 1].time > time)
		n--;
	out->version = n > 0 ? spans[n - 1].last : v.summary.from;
	for (size_t i = 0; i < n; i++)
		*repeated |= spans[i].time > time + LAG_MAX;
	volume_release(&v);
	return r;
}

/* The states that an ambiguous moment may mean. */
#define CHOICES_MAX 8u

struct choices {
	struct point points[CHOICES_MAX];
	size_t n;
};

/* Adjoining periods share the state between them. */
static void add_choice(struct choices *c, struct point p)
{
	const struct member_info *m = timeline_member(p.timeline, p.last);

	p.version = MIN(p.version, m->to);
	for (const struct point *q = c->points; q < c->points + c->n; q++) {
		const struct period *period = p.period;

		while (period > q->period && period->adjoins)
			period--;
		if (q->version == p.version && period == q->period)
			return;
	}
	if (c->n < CHOICES_MAX)
		c->points[c->n++] = p;
}

static int choose(const struct choices *c, const struct archive *a,
		  struct moment at, const char *why, struct point *out)
{
	struct buf list = {0};

	if (a->choice <= c->n && (a->choice != 0 || c->n == 1)) {
		*out = c->points[MAX(a->choice, 1) - 1];
		return 0;
	}
	for (size_t i = 0; i < c->n; i++) {
		const struct point *p = &c->points[i];
		char time[TIME_TEXT_MAX];

		buf_printf(&list, "%s --choice %zu for ", i != 0 ? "," : "",
			   i + 1);
		if (at.kind == MOMENT_TIME)
			buf_printf(&list, "position %" PRIu64, p->version);
		else
			buf_append_str(&list,
				       time_text(p->time_ms / 1000, time));
	}
	err_set(KV_EUSAGE, "%s: write%.*s",
		c->n > 1 ? why : "there is one state", (int)list.len,
		list.data);
	buf_release(&list);
	return KV_EUSAGE;
}

/* Adds each state of the period during which the clock passed the time. */
static int add_crossings(struct choices *c, struct archive *a,
			 const struct period *p, uint64_t time)
{
	struct point state = c->points[0];
	bool is_before = p->first <= time;
	int r = 0;

	state.period = p;
	state.last = p->base;
	state.version = p->from;
	state.time_ms = time * 1000 + 999;
	for (size_t i = p->base + 1; r == 0 && i < p->end; i++) {
		const struct span *spans;
		struct volume v;
		size_t n;

		r = archive_read(a, a->members[i], &v);
		spans = volume_spans(&v, &n);
		for (size_t k = 0; r == 0 && k < n; k++) {
			if (is_before && spans[k].time > time + LAG_MAX)
				add_choice(c, state);
			is_before = spans[k].time <= time;
			state.last = i;
			state.version = spans[k].last;
		}
		volume_release(&v);
	}
	if (is_before && time <= p->last)
		add_choice(c, state);
	return r;
}

static int find_time(const struct timeline *t, struct archive *a,
		     struct moment at, struct point *out)
{
	uint64_t time = at.value;
	bool repeated = is_repeated(t, time);
	struct choices choices = {0};
	int r = 0;

	if (!find_claim(t, time, out))
		return refuse(t, a, at);
	finish_second(t, time, out);
	out->time_ms =
		MIN(time * 1000 + 999, timeline_member(t, out->last)->until_ms);
	while (out->last > out->period->base &&
	       (timeline_member(t, out->last)->first == 0 ||
		timeline_member(t, out->last)->first > time))
		out->last--;
	if (out->last != out->period->base)
		r = find_commit(a, time, out, &repeated);
	if (r != 0)
		return r;
	add_choice(&choices, *out);
	for (size_t i = 0; r == 0 && repeated && i < t->count; i++)
		if (!t->periods[i].is_full && !out->period->is_full)
			r = add_crossings(&choices, a, &t->periods[i], time);
	return r != 0 ? r
		      : choose(&choices, a, at,
			       "the store's clock was set back, so this time "
			       "is ambiguous",
			       out);
}

/* Whether `p` has the history of an earlier period. A base at the end of that
 * has no stamp if compaction has removed the record. */
static bool continues(const struct timeline *t, const struct period *earlier,
		      const struct period *p)
{
	const struct member_info *end = timeline_member(t, earlier->end - 1);
	const struct member_info *base = timeline_member(t, p->base);

	return base->to == end->to && !differ(base->id, end->id) &&
	       !differ(base->stamp, end->stamp);
}

static int locate(const struct timeline *t, struct archive *a,
		  const struct period *p, uint64_t position, struct point *out)
{
	const struct span *span;
	struct volume v;
	int r;

	*out = (struct point){.timeline = t,
			      .period = p,
			      .last = p->base,
			      .version = position};
	while (timeline_member(t, out->last)->to < position)
		out->last++;
	out->time_ms = timeline_member(t, out->last)->first * 1000;
	if (out->last == p->base)
		return 0;
	r = archive_read(a, a->members[out->last], &v);
	span = volume_span(&v, position);
	out->time_ms = span != NULL ? span->time * 1000 : v.summary.until_ms;
	volume_release(&v);
	return r;
}

static int find_position(const struct timeline *t, struct archive *a,
			 struct moment at, struct point *out)
{
	const struct period *earlier = NULL;
	struct choices c = {0};
	int r = 0;

	for (const struct period *p = t->periods;
	     r == 0 && p < t->periods + t->count && c.n < CHOICES_MAX; p++) {
		if (compare(at, p) != 0)
			continue;
		if (earlier == NULL || !continues(t, earlier, p))
			r = locate(t, a, p, at.value, &c.points[c.n++]);
		earlier = p;
	}
	if (r != 0 || c.n == 0)
		return r != 0 ? r : refuse(t, a, at);
	return choose(&c, a, at,
		      "the store has had this position more than once", out);
}

/* A base that pruning wrote has the number of its last changes, and only their
 * last state. */
static int find_file(const struct timeline *t, const struct archive *a,
		     struct moment at, struct point *out)
{
	if (at.time_ms != 0)
		out->version = at.version;
	for (const struct period *p = t->periods; p < t->periods + t->count;
	     p++)
		for (size_t i = p->base; i < p->end && out->version >= p->from;
		     i++) {
			if (a->members[i].number != at.value)
				continue;
			out->period = p;
			out->last = i;
			out->time_ms =
				at.time_ms != 0
					? at.time_ms
					: timeline_member(t, i)->until_ms;
			return 0;
		}
	return err_set(KV_EDATA,
		       "cannot restore " MOMENT_FILE_MARK "%" PRIu64
		       ": '%s' does not have that state",
		       at.value, a->dir);
}

int timeline_find(const struct timeline *t, struct archive *a, struct moment at,
		  struct point *out)
{
	if (t->count == 0 || (at.kind == MOMENT_LATEST && t->broken[0] != '\0'))
		return err_set(
			KV_EDAMAGED, "cannot restore the latest state: %s",
			t->broken[0] != '\0' ? t->broken : "there is no base");
	assert(at.kind != MOMENT_UNDO && at.again == 0);
	*out = (struct point){.timeline = t, .version = UINT64_MAX};
	if (at.kind == MOMENT_TIME)
		return find_time(t, a, at, out);
	if (at.kind == MOMENT_POSITION)
		return find_position(t, a, at, out);
	if (at.kind == MOMENT_FILE)
		return find_file(t, a, at, out);
	out->period = &t->periods[t->count - 1];
	out->last = out->period->end - 1;
	out->time_ms = out->period->until_ms;
	return 0;
}

/* The next backup may add commits to the archive's last second. */
bool timeline_is_fixed(const struct timeline *t, struct moment at)
{
	const struct member_info *last =
		timeline_member(t, t->periods[t->count - 1].end - 1);

	return at.kind == MOMENT_TIME
		       ? !at.is_relative && at.value < settled_until(last)
		       : at.kind != MOMENT_LATEST;
}

void timeline_fix(struct archive *a, const struct point *p, struct moment *at,
		  unsigned *choice)
{
	const uint64_t end = timeline_member(p->timeline, p->last)->to;
	const unsigned given = a->choice;
	bool is_found = false;
	struct point found;

	*at = (struct moment){MOMENT_POSITION, .value = MIN(p->version, end)};
	for (unsigned i = 0;
	     !p->period->is_full && !is_found && i <= CHOICES_MAX; i++) {
		*choice = a->choice = i;
		is_found = timeline_find(p->timeline, a, *at, &found) == 0 &&
			   (i == 0 || found.period == p->period);
	}
	a->choice = given;
	if (is_found)
		return;
	*at = (struct moment){MOMENT_FILE, .value = a->members[p->last].number};
	*choice = 0;
}

int timeline_merge(struct archive *a, const struct point *p, struct merger *m)
{
	int r = 0;

	/* A file may end with part of a commit, which the next one repeats. */
	m->limit = MIN(p->version, timeline_member(p->timeline, p->last)->to);
	for (size_t i = p->period->base; i < p->period->end && r == 0; i++) {
		struct volume v;

		if (i > p->last &&
		    !timeline_member(p->timeline, i)->has_repairs)
			continue;
		r = archive_read(a, a->members[i], &v);
		if (r == 0)
			r = volume_each_run(&v, merger_add, m);
		volume_release(&v);
	}
	return r;
}
