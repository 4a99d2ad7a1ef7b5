/*
 * report_periods.c - see report.h.
 */
#include "backup/report.h"

#include "backup/timeline.h"
#include "backup/undo.h"
#include "base/err.h"
#include "cli/records.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

static void print_times(struct buf *out, bool json, const char *kind,
			uint64_t from, uint64_t to)
{
	char first[TIME_TEXT_MAX], last[TIME_TEXT_MAX];

	buf_printf(out,
		   json ? "{\"kind\":\"%s\",\"from\":\"%s\",\"to\":\"%s\""
			: "%s\t%s\t%s",
		   kind, time_text(from, first), time_text(to, last));
}

static void print_period(struct buf *out, bool json, const struct period *p)
{
	print_times(out, json, p->is_full ? "full" : "range", p->first,
		    p->last);
	if (!p->is_full)
		buf_printf(out,
			   json ? ",\"from_position\":\"%" PRIu64
				  "\",\"to_position\":\"%" PRIu64 "\""
				: "\t%" PRIu64 "\t%" PRIu64,
			   p->from, p->to);
	else if (!json)
		buf_append_str(out, "\t-\t-");
	buf_printf(out, json ? ",\"bytes\":%" PRIu64 "}\n" : "\t%" PRIu64 "\n",
		   p->bytes);
}

static void print_gap(struct buf *out, bool json, const struct period *before,
		      const struct period *after)
{
	if (before->is_full && after->is_full)
		return;
	print_times(out, json, "gap", before->last,
		    MAX(after->first, before->last));
	buf_append_str(out, json ? "}\n" : "\t-\t-\t-\n");
}

static void print_undo(struct buf *out, bool json, const struct undo *u)
{
	const struct summary *s = &u->summary;
	char name[TIME_TEXT_MAX];

	snprintf(name, sizeof(name), MOMENT_UNDO_MARK "%" PRIu64, s->number);
	print_times(out, json, json ? "undo" : name, s->first, s->first);
	if (json) {
		size_t from = out->len;

		buf_printf(out, ",\"at\":\"%s\",\"bytes\":%" PRIu64 ",", name,
			   u->bytes);
		json_write_bytes(out, "store", buf_slice(&u->store));
		buf_append_char(out, ',');
		json_write_bytes(out, u->scope.is_key ? "key" : "prefix",
				 u->scope.prefix);
		record_escape_json(out, from);
		buf_append_str(out, "}\n");
		return;
	}
	buf_printf(out, "\t-\t-\t%" PRIu64 "\t", u->bytes);
	record_escape(out, buf_slice(&u->store));
	buf_append_str(out, u->scope.is_key ? "\tkey\t" : "\tprefix\t");
	record_escape(out, u->scope.prefix);
	buf_append_char(out, '\n');
}

/* Returns how many could not be read. They do not hide the history. */
static size_t print_undos(const struct archive *a, bool json, struct buf *out)
{
	size_t unread = 0;

	for (size_t i = 0; i < a->nundos; i++) {
		struct undo u;

		if (a->undos[i].kind != MEMBER_UNDO)
			continue;
		if (undo_open(&u, a, a->undos[i].number) == 0) {
			print_undo(out, json, &u);
		} else {
			a->warn();
			unread++;
		}
		undo_close(&u);
	}
	return unread;
}

int report_periods(struct archive *a, bool json, struct out *out)
{
	struct timeline t;
	int r = timeline_read(&t, a);
	const char *broken = t.broken;
	const size_t unread = r == 0 ? print_undos(a, json, &out->buf) : 0;

	for (size_t i = 0; r == 0 && i < t.count; i++) {
		struct period p = t.periods[i];

		if (p.broken[0] != '\0')
			broken = t.periods[i].broken;
		if (i != 0)
			print_gap(&out->buf, json, &t.periods[i - 1], &p);
		for (; i + 1 < t.count && t.periods[i + 1].adjoins; i++) {
			p.last = MAX(p.last, t.periods[i + 1].last);
			p.to = t.periods[i + 1].to;
			p.bytes += t.periods[i + 1].bytes;
		}
		print_period(&out->buf, json, &p);
		r = out_step(out);
	}
	if (r == 0 && broken[0] != '\0')
		r = err_set(KV_EDAMAGED, "%s", broken);
	else if (r == 0 && unread != 0)
		r = err_set(
			KV_EDAMAGED,
			"the list lacks undo files that cannot be read (%zu)",
			unread);
	timeline_release(&t);
	return r;
}
