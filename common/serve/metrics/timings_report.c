/*
 * timings_report.c - see timings_report.h.
 */
#include "serve/metrics/timings_report.h"

#include "base/clock.h"
#include "base/err.h"
#include "serve/loop/committer.h"
#include "serve/loop/threads.h"
#include "serve/node/node.h"
#include "txn/rights.h"

#include <inttypes.h>

#define LINES_MAX (REQUEST_KINDS + SLOWEST_MAX + 3)

struct report {
	struct arena *memory;
	struct reply *reply;
	struct buf line; /* its name, a NUL and its text */
	bool failed;
};

static void end_name(struct report *r)
{
	buf_append_char(&r->line, '\0');
}

static void end_line(struct report *r)
{
	char *name = arena_alloc(r->memory, r->line.len, 1);
	size_t skip;

	r->failed |= name == NULL || buf_failed(&r->line);
	if (r->failed)
		return;
	memcpy(name, r->line.data, r->line.len);
	skip = strlen(name) + 1;
	r->reply->info[r->reply->ninfo++] = (struct info_line){
		.name = name, .text = {name + skip, r->line.len - skip}};
	buf_clear(&r->line);
}

static void end_with_numbers(struct report *r, const uint64_t *list, size_t n,
			     uint64_t unit)
{
	end_name(r);
	for (size_t i = 0; i < n; i++)
		buf_printf(&r->line, "%s%" PRIu64, i != 0 ? " " : "",
			   list[i] / unit);
	end_line(r);
}

static void add_histogram(struct report *r, const char *name,
			  const struct histogram *h)
{
	struct histogram_sum sum = {0};

	histogram_collect(&sum, h);
	buf_append_str(&r->line, name);
	end_with_numbers(r, sum.counts, HISTOGRAM_BOUNDS + 1, 1);
}

static void append_kind(struct buf *out, unsigned kind)
{
	const char *protocol;
	struct slice op = request_kind_name(kind, &protocol);

	buf_printf(out, "%s %.*s", protocol, (int)op.len, op.data);
}

static void add_requests(struct report *r, const struct threads *threads,
			 unsigned kind)
{
	struct histogram_sum sum = threads_requests(threads, kind);

	if (sum.count == 0)
		return;
	append_kind(&r->line, kind);
	end_with_numbers(r, sum.counts, HISTOGRAM_BOUNDS + 1, 1);
}

/* Rights are given by prefix, so the start of a key is enough to allow it. */
static void add_slow(struct report *r, const struct slow_entry *e,
		     uint64_t now_ns, const struct rights *rights)
{
	struct slice key = slice_of(e->key.bytes, e->key.len);
	char text[KEY_TEXT_MAX];

	end_name(r);
	buf_printf(&r->line, "%" PRIu64 "\t%" PRIu64 "\t", e->took_ns / 1000,
		   now_ns > e->ended_ns ? (now_ns - e->ended_ns) / 1000000 : 0);
	append_kind(&r->line, e->kind);
	buf_printf(&r->line, "\t%s\t",
		   rights == NULL || rights->admin ? e->client : "");
	if (rights == NULL || rights_allow(rights, RIGHT_READ, key))
		buf_append_str(&r->line, key_text(key, text));
	end_line(r);
}

int timings_report(const struct hub *hub, const struct rights *rights,
		   struct arena *memory, struct reply *reply)
{
	struct report r = {.memory = memory, .reply = reply};
	struct slow_entry slow[SLOWEST_MAX];
	uint64_t now_ns = clock_monotonic_ns();
	size_t n = slowest_read(&hub->threads->slowest, now_ns, slow);

	reply->info = arena_alloc(memory, LINES_MAX, sizeof(*reply->info));
	r.failed = reply->info == NULL;
	buf_append_str(&r.line, "bounds_us");
	end_with_numbers(&r, histogram_bounds_ns, HISTOGRAM_BOUNDS, 1000);
	add_histogram(&r, "sync", committer_syncs(hub->committer));
	if (hub->node != NULL)
		add_histogram(&r, "replication", node_replication(hub->node));
	for (unsigned kind = 0; kind < REQUEST_KINDS; kind++)
		add_requests(&r, hub->threads, kind);
	for (size_t i = 0; i < n; i++) {
		buf_printf(&r.line, "slow_%zu", i + 1);
		add_slow(&r, &slow[i], now_ns, rights);
	}
	buf_release(&r.line);
	return r.failed ? err_set(KV_ENOMEM, "out of memory") : 0;
}
