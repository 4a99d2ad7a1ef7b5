/*
 * report_periods.c - see report.h.
 */
#include "backup/report.h"

#include "backup/timeline.h"
#include "base/err.h"

#include <inttypes.h>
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

int report_periods(struct archive *a, bool json, struct out *out)
{
	struct timeline t;
	int r = timeline_read(&t, a);
	const char *broken = t.broken;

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
	timeline_release(&t);
	return r;
}
