/*
 * kv-stat_json.c - the digest for programs; see kv-stat(1).
 */
#include "kv-stat_parts.h"

#include "cli/records.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>

static void put_text(struct buf *out, const char *name, const char *text)
{
	buf_printf(out, ",\"%s\":", name);
	if (text[0] != '\0')
		record_json_string(out, text);
	else
		buf_append_str(out, "null");
}

static void put_latency(struct buf *out, const struct digest *d,
			const struct latency *l)
{
	static const struct {
		const char *name;
		double q;
	} quantiles[] = {{"p50", 0.5}, {"p99", 0.99}, {"p999", 0.999}};

	buf_printf(out, "\"count\":%" PRIu64 ",\"per_second\":%.1f", l->count,
		   l->per_second);
	for (size_t i = 0; i < countof(quantiles); i++) {
		uint64_t us = digest_quantile_us(d, l, quantiles[i].q);

		buf_printf(out, ",\"%s_ms\":", quantiles[i].name);
		if (us == 0 || us == UINT64_MAX)
			buf_append_str(out, "null");
		else
			buf_printf(out, "%g", (double)us / 1000);
	}
}

static void put_node(struct buf *out, const struct digest *d,
		     const struct node_digest *node)
{
	static const char *const numbers[] = {
		"uptime_seconds",
		"keys",
		"disk_bytes",
		"disk_free_bytes",
		"memory_bytes",
		"memory_max",
		"connections",
		"connections_max",
		"damaged_items",
		"compress",
		"compress_dictionaries",
		"compress_saved_bytes",
	};

	buf_printf(out, "{\"up\":%s",
		   node->info != NULL || node->reported_by != NULL ? "true"
								   : "false");
	put_text(out, "name", node->name);
	if (node->reported_by != NULL) {
		put_text(out, "role", node->role);
		put_text(out, "reported_by", node->reported_by);
	}
	if (node->info == NULL)
		return;
	put_text(out, "role", node->role);
	put_text(out, "release", node->release);
	for (size_t i = 0; i < countof(numbers); i++)
		if (line_text(node->info, numbers[i]).len != 0)
			buf_printf(
				out, ",\"%s\":%" PRIu64, numbers[i],
				strcmp(numbers[i], "disk_bytes") == 0
					? node->disk_bytes
					: line_number(node->info, numbers[i]));
	if (node->has_lag)
		buf_printf(out, ",\"lag\":%" PRIu64, node->lag);
	buf_append_str(out, ",\"requests\":{");
	put_latency(out, d, &node->requests);
	buf_append_str(out, "},\"syncs\":{");
	put_latency(out, d, &node->syncs);
	buf_append_char(out, '}');
}

static void put_problems(struct buf *out, struct slice rest)
{
	char text[2 * ERR_TEXT_MAX];

	while (rest.len != 0) {
		const char *end = memchr(rest.data, '\n', rest.len);
		size_t len = end != NULL ? (size_t)(end - rest.data) : rest.len;

		snprintf(text, sizeof(text), "%.*s", (int)len, rest.data);
		record_json_string(out, text);
		rest = slice_from(rest, len + (end != NULL));
		if (rest.len != 0)
			buf_append_char(out, ',');
	}
}

static void put_slow(struct buf *out, const struct slow *s)
{
	buf_printf(out, "{\"ms\":%.1f,\"seconds_ago\":%" PRIu64,
		   (double)s->took_us / 1000, s->age_ms / 1000);
	put_text(out, "node", s->node->name);
	put_text(out, "op", s->op);
	put_text(out, "client", s->client);
	put_text(out, "key", s->key);
}

void print_json(struct buf *out, const struct digest *d)
{
	buf_printf(out, "{\"healthy\":%s", d->problems.len ? "false" : "true");
	put_text(out, "mode", d->mode);
	buf_append_str(out, ",\"problems\":[");
	put_problems(out, buf_slice(&d->problems));
	if (d->warnings.len != 0)
		buf_append_str(out, "],\"warnings\":[");
	put_problems(out, buf_slice(&d->warnings));
	buf_append_str(out, "],\"nodes\":[");
	for (size_t i = 0; i < d->nnodes; i++) {
		put_node(out, d, &d->nodes[i]);
		buf_append_str(out, i + 1 < d->nnodes ? "}," : "}");
	}
	buf_append_str(out, "],\"operations\":[");
	for (size_t i = 0; i < d->noperations; i++) {
		buf_append_char(out, '{');
		put_latency(out, d, &d->operations[i].latency);
		put_text(out, "op", d->operations[i].name);
		buf_append_str(out, i + 1 < d->noperations ? "}," : "}");
	}
	buf_append_str(out, "],\"slowest\":[");
	for (size_t i = 0; i < d->nslow; i++) {
		put_slow(out, &d->slow[i]);
		buf_append_str(out, i + 1 < d->nslow ? "}," : "}");
	}
	buf_append_char(out, ']');
	if (d->has_tolerated)
		buf_printf(out, ",\"failures_tolerated\":%" PRIu64,
			   d->tolerated);
	buf_append_str(out, "}\n");
}
