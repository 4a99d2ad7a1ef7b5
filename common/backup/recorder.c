/*
 * recorder.c - see recorder.h.
 *
 * Changes are sorted in pieces, which become the runs of their file. The pieces
 * of a base go to a temporary file and are merged at the end, which leaves out
 * the old values and deletions that the store's segments still have.
 */
#include "backup/recorder.h"

#include "backup/timeline.h"
#include "base/clock.h"
#include "base/err.h"

#include <sys/param.h>

/* These bound what a reader holds of one file, and what a crash loses. */
#define CHANGES_BYTES_MAX (256u << 20)
#define SPANS_MAX 65536u

static int on_entry(void *arg, const struct entry *e)
{
	struct recorder *r = arg;

	if (!r->in_base && (e->flags & ENTRY_DAMAGED)) {
		if (r->is_strict)
			return err_set(KV_EDAMAGED,
				       "a value in the store's log is damaged");
		r->volume.summary.lost++;
	}
	r->volume.summary.entries++;
	r->newest = MAX(r->newest, e->version);
	return sorter_add(&r->sorter, e);
}

int recorder_add(struct recorder *r, const struct entry *e)
{
	return on_entry(r, e);
}

static int on_record(void *arg, const struct record *rec)
{
	struct recorder *r = arg;

	if (r->in_base || rec->count == 0)
		return 0;
	if (rec->time == 0)
		return err_set(RECORDER_NEEDS_BASE,
			       "an older release has written to the store");
	volume_add_commit(&r->volume, rec->version, rec->time);
	return 0;
}

int recorder_init(struct recorder *r, struct archive *a)
{
	struct timeline t;
	int code;

	*r = (struct recorder){
		.archive = a,
		.parser = {.on_entry = on_entry,
			   .on_record = on_record,
			   .arg = r},
	};
	if (a->count == 0)
		return 0;
	code = timeline_read(&t, a);
	if (code == 0 && t.count != 0)
		code = archive_summary(
			a, a->members[t.periods[t.count - 1].end - 1],
			&r->last);
	if (code == 0 && t.count != 0)
		r->base = a->members[t.periods[t.count - 1].base].number;
	r->last.number = a->members[a->count - 1].number;
	r->continues = t.broken[0] == '\0' && r->last.kind != VOLUME_FULL;
	if (code == 0 && t.broken[0] != '\0') {
		err_set(0, "warning: %s; taking a new base", t.broken);
		a->warn();
	}
	timeline_release(&t);
	return code;
}

void recorder_change_store(struct recorder *r, uint64_t id)
{
	r->replaced = r->last.id;
	r->last.id = id;
	r->last.to.stamp = 0;
	r->continues = false;
}

int recorder_check_store(const struct recorder *r, uint64_t id)
{
	if (id == 0 || r->last.id == 0 || id == r->last.id)
		return 0;
	return recorder_refuse_store(r);
}

int recorder_refuse_store(const struct recorder *r)
{
	return err_cause_set(CAUSE_OTHER_STORE, KV_EDATA,
			     "'%s' is the archive of another store: use a new "
			     "directory",
			     r->archive->dir);
}

static void drop_file(struct recorder *r)
{
	archive_abort(r->archive, &r->volume);
	merger_release(&r->merger);
	pack_drop(r->spool);
	r->spool = NULL;
	records_reset(&r->parser);
	buf_clear(&r->sorter.bytes);
	buf_clear(&r->sorter.refs);
	r->has_position = r->in_base = false;
	r->bytes = r->newest = r->base_ms = 0;
}

void recorder_drop(struct recorder *r)
{
	drop_file(r);
	sorter_release(&r->sorter);
}

/* Pruning may have replaced the base. err_text() names the file. */
static bool has_lost_files(struct recorder *r)
{
	struct archive *a = r->archive;
	uint64_t number;

	if (!archive_has(a, r->base) && archive_list(a) == 0)
		r->base = MAX(r->base, a->pruned);
	number = archive_has(a, r->base) ? r->last.number : r->base;
	return !archive_has(a, number) && archive_missing(a, number) != 0;
}

static int begin_file(struct recorder *r, const struct feed_header *h)
{
	struct archive *a = r->archive;
	struct summary s = {.number = r->last.number + 1, .id = h->id};
	int code;

	r->in_base = (h->flags & FEED_BASE_BEGINS) != 0;
	if (r->in_base) {
		s.kind = VOLUME_BASE;
		s.from = r->replaced;
		s.until_ms = h->now_ms;
	} else if (has_lost_files(r)) {
		return RECORDER_NEEDS_BASE;
	} else {
		s.kind = VOLUME_CHANGES;
		s.from = r->last.to.version;
		s.from_stamp = r->last.to.stamp;
		s.until_ms = r->last.until_ms;
	}
	code = archive_begin(a, &s, &r->volume);
	if (code == 0 && r->in_base)
		code = pack_create_temporary(&r->spool, &a->packer, a->fs,
					     a->dir);
	r->merger = archive_merger(a, a->dir);
	r->sorter.max = a->sort_bytes;
	r->sorter.pack = r->in_base ? r->spool : r->volume.pack;
	r->sorter.fn = r->in_base ? merger_add : volume_add_run;
	r->sorter.arg = r->in_base ? (void *)&r->merger : &r->volume;
	return code;
}

static int add_step(struct recorder *r, const struct recorder_step *step)
{
	int code = step->entry != NULL
			   ? on_entry(r, step->entry)
			   : records_parse(&r->parser, step->header.seed,
					   step->bytes);

	r->bytes += recorder_step_size(step);
	if (step->commit_ms != 0 && r->in_base)
		r->base_ms = step->commit_ms;
	else if (step->commit_ms != 0)
		volume_add_commit(&r->volume, step->header.at.version,
				  step->commit_ms / 1000);
	return code;
}

int recorder_take(struct recorder *r, const struct recorder_step *step)
{
	const struct feed_header *h = &step->header;
	int code = recorder_check_store(r, h->id);

	if (code == 0 && h->flags == FEED_DICTIONARY)
		return records_decoder_add(&r->parser.decoder, step->bytes);
	if (code == 0 && (h->flags & FEED_BASE_BEGINS)) {
		if (recorder_has_news(r))
			code = recorder_seal(r, 0, 0);
		drop_file(r);
	}
	if (code != 0 || (h->flags == 0 && recorder_step_size(step) == 0))
		return code;
	if (r->volume.pack == NULL)
		code = begin_file(r, h);
	if (code == 0)
		code = add_step(r, step);
	if (code != 0 || !(h->flags & FEED_POSITION))
		return code;
	if (r->parser.in_record || r->parser.held.len != 0 ||
	    r->newest > h->at.version ||
	    r->in_base != ((h->flags & FEED_BASE_ENDS) != 0))
		return err_set(KV_EPROTO, "the store's log stream is invalid");
	r->volume.summary.to = h->at;
	r->has_position = true;
	return 0;
}

bool recorder_has_news(const struct recorder *r)
{
	return r->has_position && (r->in_base || r->volume.spans.len != 0);
}

bool recorder_is_full(const struct recorder *r)
{
	return r->has_position &&
	       (r->in_base || r->bytes >= CHANGES_BYTES_MAX ||
		r->volume.spans.len >= SPANS_MAX * sizeof(struct span));
}

/* The state of a base has held since its last commit. */
static int finish_base(struct recorder *r)
{
	struct summary *s = &r->volume.summary;
	uint64_t time =
		r->base_ms != 0 ? r->base_ms / 1000 : stamp_time(s->to.stamp);

	s->until_ms = MAX(s->until_ms, r->base_ms);
	/* It may have been made after the caller's time. */
	if (time * 1000 <= r->store_ms)
		s->until_ms = MAX(s->until_ms, time * 1000);
	s->first =
		time != 0 ? MIN(time, s->until_ms / 1000) : s->until_ms / 1000;
	s->first = timeline_base_start(s, &r->last);
	sorter_release(&r->sorter);
	return archive_fill_base(&r->volume, &r->merger);
}

void recorder_read_clocks(const struct recorder *r, struct summary *s)
{
	s->written.store_ms = r->store_ms != 0 ? r->store_ms : s->until_ms;
	s->written.host_ms = r->archive->now_ms();
	s->boot = r->archive->boot;
	s->uptime_ms = clock_monotonic_ms();
}

int recorder_seal(struct recorder *r, uint64_t until_ms, uint64_t floor)
{
	struct summary *s = &r->volume.summary, sealed;
	const struct span *spans;
	uint64_t damaged;
	size_t n;
	int code;

	if (!r->has_position)
		return 0;
	spans = volume_spans(&r->volume, &n);
	if (n != 0)
		s->until_ms = MAX(until_ms, spans[n - 1].time * 1000);
	else if (until_ms != 0)
		s->until_ms = until_ms;
	s->floor = MAX(floor, r->last.floor);
	code = sorter_flush(&r->sorter);
	if (code == 0 && r->in_base)
		code = finish_base(r);
	damaged = s->lost;
	s->lost += r->in_base ? 0 : r->last.lost;
	recorder_read_clocks(r, s);
	s->until_ms = timeline_until(s, &r->last);
	sealed = *s;
	if (code == 0)
		code = archive_commit(r->archive, &r->volume);
	if (code == 0) {
		r->last = sealed;
		r->replaced = 0;
		r->damaged += damaged;
		r->base = r->in_base ? sealed.number : r->base;
		r->continues = true;
	}
	drop_file(r);
	return code;
}
