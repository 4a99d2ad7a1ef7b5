/*
 * metrics.c - see metrics.h.
 */
#include "serve/metrics/metrics.h"

#include "base/clock.h"
#include "base/memory_budget.h"
#include "fs/io_wait.h"
#include "proto/json/json_text.h"
#include "search/search.h"
#include "serve/loop/committer.h"
#include "serve/loop/memory_guard.h"
#include "serve/loop/threads.h"
#include "serve/loop/timings.h"
#include "serve/loop/users.h"
#include "serve/node/node.h"
#include "serve/os/accounts.h"
#include "tls/tls.h"

#include <assert.h>
#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

void server_info_init(struct server_info *info, const char *tcp,
		      const char *socket, struct secondary *search)
{
	snprintf(info->tcp, sizeof(info->tcp), "%s", tcp);
	info->socket = socket;
	info->search = search;
	info->started_ms = clock_monotonic_ms();
}

static size_t add_text(struct server_info *info, size_t at, const char *name,
		       const char *text)
{
	info->lines[at] =
		(struct info_line){.name = name, .text = slice_str(text)};
	return at + 1;
}

static size_t add_number(struct server_info *info, size_t at, const char *name,
			 uint64_t value)
{
	char *text = info->texts[at];

	snprintf(text, SERVER_INFO_TEXT_MAX, "%llu", (unsigned long long)value);
	info->lines[at] = (struct info_line){
		.name = name, .text = slice_str(text), .is_number = true};
	return at + 1;
}

static size_t add_counter(struct server_info *info, size_t at, const char *name,
			  uint64_t value)
{
	size_t next = add_number(info, at, name, value);

	info->lines[at].counts = true;
	return next;
}

static const char *spread(struct server_info *info,
			  const struct threads *threads)
{
	size_t at = 0;

	for (unsigned i = 0; i < threads->n && at < sizeof(info->spread); i++)
		at += (size_t)snprintf(info->spread + at,
				       sizeof(info->spread) - at, "%s%zu",
				       i == 0 ? "" : " ",
				       hub_clients(threads_hub(threads, i)));
	return info->spread;
}

static size_t add_search(struct server_info *info, size_t at)
{
	struct search_stats stats;

	if (info->search == NULL)
		return at;
	search_stats(info->search, &stats);
	at = add_number(info, at, "search_values", stats.values);
	at = add_number(info, at, "search_words", stats.words);
	at = add_number(info, at, "search_left_out", stats.left_out);
	at = add_number(info, at, "search_waiting_bytes", stats.waiting);
	at = add_number(info, at, "search_suspended", stats.suspended);
	at = add_number(info, at, "search_disk_bytes", stats.disk);
	at = add_number(info, at, "search_parts", stats.parts);
	return add_number(info, at, "search_memory_bytes", stats.memory);
}

static size_t add_memory(const struct hub *hub, size_t at)
{
#define LINE(use, name) [use] = "memory_" name "_bytes",
	static const char *const names[] = {MEMORY_USE_LIST(LINE)};
#undef LINE
	struct server_info *info = hub->info;
	bool refuses = memory_guard_update(hub);
	struct memory_report report;

	memory_report(hub->memory, &report);
	at = add_number(info, at, "memory_max", report.limit);
	at = add_number(info, at, "memory_bytes", report.total);
	for (size_t use = 0; use < MEMORY_USES; use++)
		at = add_number(info, at, names[use], report.used[use]);
	return add_number(info, at, "memory_full", refuses);
}

static size_t add_loop(const struct hub *hub, size_t at)
{
	uint64_t max_ms, recent_ms;

	threads_longest(hub->threads, &max_ms, &recent_ms);
	at = add_number(hub->info, at, "loop_longest_ms", max_ms);
	return add_number(hub->info, at, "loop_longest_recent_ms", recent_ms);
}

static size_t add_disk(struct server_info *info, size_t at)
{
	at = add_number(info, at, "disk_stalled", info->disk.stalled);
	at = add_counter(info, at, "disk_stalls", info->disk.stalls);
	return add_number(info, at, "disk_wait_ms", io_wait_longest_ms());
}

void server_info_extend(const struct hub *hub, struct info_line **lines,
			size_t *n)
{
	struct server_info *info = hub->info;
	uint64_t up_ms = clock_monotonic_ms() - info->started_ms;
	struct budget *budget = &hub->threads->budget;
	struct tls_expiry ends = hub->tls != NULL ? tls_server_expiry(hub->tls)
						  : (struct tls_expiry){0};
	size_t at = 0, more;
	struct hub_counts counts = threads_counts(hub->threads);

	at = add_number(info, at, "uptime_seconds", up_ms / 1000);
	at = add_number(info, at, "clock_ms", clock_system_ms());
	at = add_text(info, at, "tcp_address", info->tcp);
	at = add_text(info, at, "unix_socket", info->socket);
	at = add_number(info, at, "threads", hub->threads->n);
	at = add_number(info, at, "connections", counts.sessions);
	at = add_text(info, at, "connections_by_thread",
		      spread(info, hub->threads));
	info->lines[at - 1].each = "thread";
	at = add_number(info, at, "connections_max", hub->options.max_clients);
	at = add_counter(info, at, "connections_accepted", counts.accepted);
	at = add_counter(info, at, "connections_refused", counts.refused);
	at = add_counter(info, at, "connections_denied",
			 hub->options.accounts != NULL
				 ? hub->options.accounts->denied
				 : 0);
	at = add_counter(info, at, "connections_timed_out", counts.timed_out);
	if (hub->users != NULL)
		at = add_counter(info, at, "wrong_tokens",
				 users_refused(hub->users));
	if (ends.own != 0)
		at = add_number(info, at, "certificate_ends", ends.own);
	if (ends.ca != 0)
		at = add_number(info, at, "ca_certificate_ends", ends.ca);
	at = add_counter(info, at, "requests", counts.requests);
	at = add_number(info, at, "unfinished_bytes", budget_requests(budget));
	at = add_number(info, at, "unread_bytes", budget_replies(budget));
	at = add_number(info, at, "buffers_max", budget->max);
	at = add_number(info, at, "line_max", hub->options.max_line);
	at = add_search(info, at);
	at = add_memory(hub, at);
	at = add_loop(hub, at);
	at = add_disk(info, at);
	assert(at <= countof(info->texts));
	more = *n < SERVER_INFO_LINES_MAX - at ? *n
					       : SERVER_INFO_LINES_MAX - at;
	if (more != 0)
		memcpy(info->lines + at, *lines, more * sizeof(**lines));
	*lines = info->lines;
	*n = at + more;
}

/* ---- info as metrics ---- */

/* What is not UTF-8 cannot be told. */
static void write_label(struct buf *out, const char *name, struct slice text)
{
	const char *p = text.data, *end = p + text.len, *next;

	buf_printf(out, "%s=\"", name);
	while (p != end) {
		next = p + 1;
		if (*p == '\n')
			buf_append_str(out, "\\n");
		else if (*p == '"' || *p == '\\')
			buf_printf(out, "\\%c", *p);
		else if ((signed char)*p >= 0)
			buf_append_char(out, *p);
		else if ((next = json_skip_utf8(p, end)) != NULL)
			buf_append(out, p, (size_t)(next - p));
		else
			next = end;
		p = next;
	}
	buf_append_char(out, '"');
}

/* In OpenMetrics a family's name lacks the suffix of its samples. Prometheus
 * text has the whole name there. */
static void write_family(struct buf *out, enum metrics_format format,
			 const char *name, const char *suffix, const char *type)
{
	const char *help = metrics_help(name);

	if (format == METRICS_OPEN)
		suffix = "";
	if (help != NULL)
		buf_printf(out, "# HELP kv_%s%s %s\n", name, suffix, help);
	buf_printf(out, "# TYPE kv_%s%s %s\n", name, suffix, type);
}

static void write_number(struct buf *out, enum metrics_format format,
			 const struct info_line *line)
{
	const char *suffix = line->counts ? "_total" : "";

	write_family(out, format, line->name, suffix,
		     line->counts ? "counter" : "gauge");
	buf_printf(out, "kv_%s%s ", line->name, suffix);
	buf_append_slice(out, line->text);
	buf_append_char(out, '\n');
}

static void write_text(struct buf *out, enum metrics_format format,
		       const struct info_line *line)
{
	if (line->text.len == 0)
		return;
	write_family(out, format, line->name, "_info",
		     format == METRICS_OPEN ? "info" : "gauge");
	buf_printf(out, "kv_%s_info{", line->name);
	write_label(out, line->name, line->text);
	buf_append_str(out, "} 1\n");
}

static size_t word_length(struct slice text)
{
	const char *blank = memchr(text.data, ' ', text.len);

	return blank != NULL ? (size_t)(blank - text.data) : text.len;
}

/* "17", "n2=9/away": of the latter the name and the number. */
static void write_part(struct buf *out, const struct info_line *line,
		       struct slice word, unsigned n)
{
	const char *equals = memchr(word.data, '=', word.len);
	char digits[DIGITS_MAX];
	struct slice name = u64_digits(n, digits);
	size_t len = 0;

	if (equals != NULL) {
		name = slice_of(word.data, (size_t)(equals - word.data));
		word.len -= name.len + 1;
		word.data = equals + 1;
	}
	while (len < word.len && isdigit((unsigned char)word.data[len]))
		len++;
	buf_printf(out, "kv_%s{", line->name);
	write_label(out, line->each, name);
	buf_append_str(out, "} ");
	buf_append(out, word.data, len);
	buf_append_char(out, '\n');
}

static void write_parts(struct buf *out, enum metrics_format format,
			const struct info_line *line)
{
	struct slice rest = line->text;

	write_family(out, format, line->name, "", "gauge");
	for (unsigned n = 0; rest.len != 0; n++) {
		size_t len = word_length(rest);

		write_part(out, line, slice_of(rest.data, len), n);
		len += len < rest.len;
		rest = slice_of(rest.data + len, rest.len - len);
	}
}

/* ---- histograms ---- */

/* `labels` end with a comma, or are empty. */
static void write_histogram(struct buf *out, const char *name,
			    const char *labels, const struct histogram_sum *sum)
{
	int len = (int)strlen(labels);
	uint64_t n = 0;

	for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
		n += sum->counts[i];
		buf_printf(out, "%s_bucket{%sle=\"%g\"} %llu\n", name, labels,
			   (double)histogram_bounds_ns[i] / 1e9,
			   (unsigned long long)n);
	}
	buf_printf(out, "%s_bucket{%sle=\"+Inf\"} %llu\n", name, labels,
		   (unsigned long long)sum->count);
	buf_printf(out, "%s_count{%.*s} %llu\n%s_sum{%.*s} %.9f\n", name,
		   len != 0 ? len - 1 : 0, labels,
		   (unsigned long long)sum->count, name, len != 0 ? len - 1 : 0,
		   labels, (double)sum->ns / 1e9);
}

static void write_type(struct buf *out, enum metrics_format format,
		       const char *name, const char *help)
{
	buf_printf(out, "# HELP %s %s\n# TYPE %s histogram\n", name, help,
		   name);
	if (format == METRICS_OPEN)
		buf_printf(out, "# UNIT %s seconds\n", name);
}

static void write_requests(struct buf *out, enum metrics_format format,
			   const struct threads *threads)
{
	static const char name[] = "kv_request_duration_seconds";
	char labels[64];

	write_type(out, format, name, "Request latency.");
	for (unsigned kind = 0; kind < REQUEST_KINDS; kind++) {
		struct histogram_sum sum = {0};
		const char *protocol;
		struct slice op = request_kind_name(kind, &protocol);

		for (unsigned i = 0; i < threads->n; i++)
			histogram_collect(
				&sum,
				&threads_hub(threads, i)->timings.kinds[kind]);
		if (sum.count == 0)
			continue;
		snprintf(labels, sizeof(labels), "protocol=\"%s\",op=\"%.*s\",",
			 protocol, (int)op.len, op.data);
		write_histogram(out, name, labels, &sum);
	}
}

static void write_one(struct buf *out, enum metrics_format format,
		      const char *name, const char *help,
		      const struct histogram *h)
{
	struct histogram_sum sum = {0};

	histogram_collect(&sum, h);
	write_type(out, format, name, help);
	write_histogram(out, name, "", &sum);
}

void metrics_write(struct buf *out, const struct hub *hub,
		   const struct reply *reply, enum metrics_format format)
{
	for (size_t i = 0; i < reply->ninfo; i++) {
		const struct info_line *line = &reply->info[i];

		if (line->is_number)
			write_number(out, format, line);
		else if (line->each != NULL)
			write_parts(out, format, line);
		else
			write_text(out, format, line);
	}
	write_requests(out, format, hub->threads);
	write_one(out, format, "kv_sync_duration_seconds", "Sync latency.",
		  committer_syncs(hub->committer));
	if (hub->node != NULL)
		write_one(out, format, "kv_replication_duration_seconds",
			  "Replication latency.", node_replication(hub->node));
	if (format == METRICS_OPEN)
		buf_append_str(out, "# EOF\n");
}
