/*
 * kv-stat_digest.c - see kv-stat_parts.h.
 */
#include "kv-stat_parts.h"

#include "cli/records.h"
#include "cluster/status.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define LINE_MAX_BYTES 1024u

static char *terminate(char line[LINE_MAX_BYTES], struct slice text)
{
	snprintf(line, LINE_MAX_BYTES, "%.*s", (int)text.len, text.data);
	return line;
}

static void copy_text(char *to, size_t size, struct slice text)
{
	char line[LINE_MAX_BYTES];

	message_escape(to, size, terminate(line, text));
}

/* ---- histograms ---- */

static void read_numbers(uint64_t to[BUCKETS_MAX], struct slice text)
{
	char line[LINE_MAX_BYTES], *at = terminate(line, text);

	for (size_t i = 0; i < BUCKETS_MAX; i++)
		to[i] = strtoull(at, &at, 10);
}

static void add_latency(struct latency *l, const struct node *node,
			const char *name)
{
	uint64_t now[BUCKETS_MAX], before[BUCKETS_MAX], count = 0;
	uint64_t ms = node->before.timings.ninfo != 0
			      ? node->now.at_ms - node->before.at_ms
			      : 1000 * MAX(line_number(&node->now.info,
						       "uptime_seconds"),
					   1);

	read_numbers(now, line_text(&node->now.timings, name));
	read_numbers(before, line_text(&node->before.timings, name));
	for (size_t i = 0; i < BUCKETS_MAX; i++) {
		l->buckets[i] += now[i] - MIN(before[i], now[i]);
		count += now[i] - MIN(before[i], now[i]);
	}
	l->count += count;
	l->per_second += 1000.0 * (double)count / (double)MAX(ms, 1);
}

uint64_t digest_quantile_us(const struct digest *d, const struct latency *l,
			    double q)
{
	uint64_t seen = 0;

	for (size_t i = 0; l->count != 0 && i < BUCKETS_MAX; i++) {
		seen += l->buckets[i];
		if ((double)seen >= q * (double)l->count)
			return d->bounds_us[i] ? d->bounds_us[i] : UINT64_MAX;
	}
	return 0;
}

static bool may_wait(const char *op)
{
	return fnmatch("@(json @(lock|take|follow)|"
		       "resp @(b[lr]?(m)@(pop|move)*|bz*|xread*|wait*))",
		       op, FNM_EXTMATCH) == 0;
}

static void add_operation(struct digest *d, struct node_digest *nd,
			  const struct node *node, const char *op)
{
	struct operation *o = d->operations;
	char name[sizeof(o->name)];

	message_escape(name, sizeof(name), op);
	while (o < d->operations + d->noperations && strcmp(o->name, name) != 0)
		o++;
	if (o == d->operations + OPERATIONS_MAX)
		return;
	memcpy(o->name, name, sizeof(name));
	add_latency(&o->latency, node, op);
	d->noperations +=
		o == d->operations + d->noperations && o->latency.count != 0;
	if (may_wait(op))
		return;
	add_latency(&nd->requests, node, op);
	add_latency(&d->requests, node, op);
}

static int by_rate(const void *left, const void *right)
{
	const struct operation *a = left, *b = right;

	if (a->latency.count != b->latency.count)
		return a->latency.count > b->latency.count ? -1 : 1;
	return strcmp(a->name, b->name);
}

/* ---- the slow log ---- */

static struct slice next_field(char **rest)
{
	const char *field = strsep(rest, "\t");

	return slice_str(field != NULL ? field : "");
}

static void add_slow(struct digest *d, const struct node_digest *nd,
		     struct slice text)
{
	char line[LINE_MAX_BYTES], *rest = terminate(line, text);
	struct slow s = {.node = nd};
	size_t at;

	s.took_us = strtoull(next_field(&rest).data, NULL, 10);
	s.age_ms = strtoull(next_field(&rest).data, NULL, 10);
	copy_text(s.op, sizeof(s.op), next_field(&rest));
	copy_text(s.client, sizeof(s.client), next_field(&rest));
	copy_text(s.key, sizeof(s.key), next_field(&rest));
	for (at = d->nslow; at > 0 && d->slow[at - 1].took_us < s.took_us; at--)
		if (at < SLOW_MAX)
			d->slow[at] = d->slow[at - 1];
	if (at < SLOW_MAX)
		d->slow[at] = s;
	d->nslow += d->nslow < SLOW_MAX;
}

/* ---- nodes ---- */

static void add_problem(struct digest *d, const struct node_digest *nd,
			const char *what, struct slice detail)
{
	char text[LINE_MAX_BYTES];

	copy_text(text, sizeof(text), detail);
	if (slice_has_prefix(detail, slice_str(what)))
		what = ""; /* it would be said twice */
	buf_printf(&d->problems, "%s: %s%s%s\n", nd->name, what,
		   what[0] != '\0' && text[0] != '\0' ? ": " : "", text);
}

static void find_problems(struct digest *d, const struct node_digest *nd)
{
	static const struct {
		const char *flag, *what, *detail;
	} signs[] = {
		{"read_only", "read-only", "read_only_reason"},
		{"full", "the disk is full", "full_reason"},
		{"memory_full", "no memory for more keys", ""},
		{"disk_stalled", "the disk does not respond", ""},
		{"damaged_items", "damaged items", "damaged_items"},
		{"pool_failed", "the pool fails", "pool_failed_reason"},
		{"search_failed", "search fails", "search_failed_reason"},
		{"search_suspended", "no memory or disk space to index", ""},
	};
	struct slice state = line_text(nd->info, "state");
	bool is_server = line_text(nd->info, "uptime_seconds").len != 0;

	/* Without a server, this program has opened it read-only. */
	for (size_t i = !is_server; i < countof(signs); i++)
		if (line_number(nd->info, signs[i].flag) != 0)
			add_problem(d, nd, signs[i].what,
				    line_text(nd->info, signs[i].detail));
	if (state.len != 0 &&
	    health_from_name(line_text(nd->info, "state_code")) != HEALTH_OK)
		add_problem(d, nd, "", state);
	else if (slice_eq(line_text(nd->info, "quorum"), slice_str("0")))
		add_problem(d, nd, "not in contact with a quorum",
			    slice_str(""));
}

static void check_certificate(struct digest *d, const struct node_digest *nd)
{
	const struct tls_expiry e = {
		line_number(nd->info, "certificate_ends"),
		line_number(nd->info, "ca_certificate_ends"),
	};
	char text[TLS_EXPIRY_TEXT_MAX];
	enum tls_validity validity = tls_check_expiry(e, text);

	if (validity != TLS_VALID)
		buf_printf(validity == TLS_EXPIRED ? &d->problems
						   : &d->warnings,
			   "%s: %s\n", nd->name, text);
}

static struct slice name_of(const struct nodes *nodes, const struct node *node)
{
	const char *const names[] = {node->name, node->address,
				     nodes->where.address, nodes->where.dir};
	struct slice tcp = line_text(&node->now.info, "tcp_address");
	struct slice dir = line_text(&node->now.info, "dir");

	for (size_t i = 0; i < countof(names); i++)
		if (names[i] != NULL && names[i][0] != '\0')
			return slice_str(names[i]);
	if (tcp.len + dir.len == 0)
		return slice_str("server");
	return tcp.len != 0 ? tcp : dir;
}

static void add_timings(struct digest *d, struct node_digest *nd,
			const struct node *node)
{
	const struct reply *timings = &node->now.timings;

	d->is_recent |= node->before.timings.ninfo != 0;
	add_latency(&nd->syncs, node, "sync");
	for (size_t i = 0; i < timings->ninfo; i++) {
		const struct info_line *line = &timings->info[i];

		if (strcmp(line->name, "bounds_us") == 0)
			read_numbers(d->bounds_us, line->text);
		else if (strncmp(line->name, "slow_", 5) == 0)
			add_slow(d, nd, line->text);
		else if (strchr(line->name, ' ') != NULL &&
			 strcmp(line->name, "json info") != 0)
			add_operation(d, nd, node, line->name);
	}
}

/* The node that the user named may reach those that the user cannot. */
static void add_unasked(struct digest *d, struct node_digest *nd,
			const struct nodes *nodes, const struct node *node)
{
	struct node_status seen = {0};

	memcpy(seen.name, node->name, sizeof(seen.name));
	nd->refuses = node->refuses;
	for (size_t i = 0; i < nodes->n; i++) {
		const struct node *witness = &nodes->list[i];

		if ((nd->refuses || node->code == KV_EUNREACHABLE) &&
		    strcmp(witness->name, nodes->entry_name) == 0 &&
		    status_take_report(&seen, &witness->now.info))
			nd->reported_by = witness->name;
	}
	if (nd->reported_by == NULL) {
		add_problem(d, nd, nd->refuses ? "state unknown" : "",
			    slice_str(node->error.text));
		return;
	}
	message_escape(nd->role, sizeof(nd->role), seen.role);
	message_escape(d->unasked, sizeof(d->unasked), node->error.text);
	d->has_quorum |= seen.quorum;
	if (node->error.cause == CAUSE_CERT_EXPIRED)
		add_problem(d, nd, "", slice_str(node->error.text));
	if (seen.health != HEALTH_OK)
		add_problem(d, nd, "", slice_str(seen.condition));
}

/* The lowest figure of any healthy node, since a broken link shows only at its
 * ends. */
static void add_tolerance(struct digest *d, const struct reply *info)
{
	uint64_t n = line_number(info, "failures_tolerated");

	d->has_quorum |= line_number(info, "quorum") != 0;
	if (line_number(info, "quorum") == 0 ||
	    line_number(info, "synchronised") == 0)
		return;
	d->tolerated = d->has_tolerated ? MIN(d->tolerated, n) : n;
	d->has_tolerated = true;
}

static void add_node(struct digest *d, const struct nodes *nodes,
		     const struct node *node)
{
	struct node_digest *nd = &d->nodes[d->nnodes++];
	const struct reply *info = &node->now.info;
	struct slice mode = line_text(info, "mode");
	const char *lag = line_text(info, "keys_to_repair").len
				  ? "keys_to_repair"
				  : "lag";

	copy_text(nd->name, sizeof(nd->name), name_of(nodes, node));
	if (!node_is_up(node)) {
		add_unasked(d, nd, nodes, node);
		return;
	}
	nd->info = info;
	nd->disk_bytes = node->now.disk_bytes;
	copy_text(d->mode, sizeof(d->mode),
		  slice_eq(mode, slice_str("primary")) ? slice_str("raft")
						       : mode);
	copy_text(nd->role, sizeof(nd->role), line_text(info, "role"));
	copy_text(nd->release, sizeof(nd->release),
		  line_text(info, "program_version"));
	nd->has_lag = line_text(info, lag).len != 0 &&
		      line_number(info, "quorum") != 0;
	nd->lag = line_number(info, lag);
	find_problems(d, nd);
	check_certificate(d, nd);
	add_tolerance(d, info);
	add_timings(d, nd, node);
}

void digest_make(struct digest *d, const struct nodes *nodes)
{
	bool is_cluster = false, is_known = true;

	memset(d, 0, sizeof(*d));
	for (size_t i = 0; i < nodes->n; i++) {
		const struct reply *info = &nodes->list[i].now.info;

		add_node(d, nodes, &nodes->list[i]);
		is_cluster |= line_text(info, "quorum").len != 0;
		is_known &=
			!d->nodes[i].refuses || d->nodes[i].reported_by != NULL;
	}
	if (is_cluster && is_known && !d->has_quorum)
		buf_append_str(&d->problems,
			       "no quorum: the cluster cannot accept writes\n");
	qsort(d->operations, d->noperations, sizeof(*d->operations), by_rate);
}
