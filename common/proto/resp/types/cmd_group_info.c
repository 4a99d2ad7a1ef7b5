/*
 * cmd_group_info.c - XPENDING, and what XINFO reports of consumer groups.
 */
#include "proto/resp/types/cmd_group.h"

#include "base/number.h"

#include <sys/param.h>

static uint64_t count(struct group_call *g, enum group_kind kind,
		      struct slice consumer)
{
	const struct group_record which =
		group_item(g, kind, consumer, STREAM_ID_MIN);

	return group_count(&g->stream, &which);
}

static void seek(struct group_cursor *cursor, struct group_call *g,
		 enum group_kind kind, struct slice consumer)
{
	const struct group_record which =
		group_item(g, kind, consumer, STREAM_ID_MIN);

	group_seek(cursor, &g->stream, &which);
}

static bool next(struct group_cursor *cursor, struct call *c,
		 struct group_record *r)
{
	return c->failed == 0 && elements_have_room(c) && group_next(cursor, r);
}

static const struct slice anyone = {"", 0};

/* ---- XPENDING ---- */

static void write_pending_summary(struct group_call *g)
{
	struct call *c = g->call;
	struct group_cursor cursor;
	struct group_record r;
	char digits[DIGITS_MAX];
	size_t at, n = 0;

	resp_array(c->out, 4);
	resp_integer(c->out, (int64_t)count(g, KIND_PENDING, anyone));
	seek(&cursor, g, KIND_PENDING, anyone);
	if (!group_next(&cursor, &r)) {
		call_null(c);
		call_null(c);
		resp_null_array(c->out, c->resp3);
		return;
	}
	resp_stream_id(c->out, r.id);
	(void)group_last_pending(&g->stream, g->group.group, &r.id);
	resp_stream_id(c->out, r.id);
	at = c->out->len;
	for (seek(&cursor, g, KIND_CONSUMER, anyone); next(&cursor, c, &r);) {
		uint64_t pending = count(g, KIND_OWNED, r.consumer);

		if (pending == 0)
			continue;
		resp_array(c->out, 2);
		resp_bulk(c->out, r.consumer);
		resp_bulk(c->out, u64_digits(pending, digits));
		n++;
	}
	call_insert_array(c, at, n);
}

struct pending_query {
	struct group_record which;
	struct stream_id last;
	int64_t min_idle_ms, count;
};

/* [IDLE ms] start end count [consumer] */
static bool read_pending_query(struct call *c, struct pending_query *q)
{
	size_t i = c->argc >= 6 && word_is(c->argv[3], "idle") ? 5 : 3;

	if (c->argc <= 9 && i == 5 && !call_int(c, 4, &q->min_idle_ms))
		return false;
	if (c->argc < i + 3 || c->argc > 9) {
		call_syntax_error(c);
		return false;
	}
	q->which.kind = i + 3 < c->argc ? KIND_OWNED : KIND_PENDING;
	q->which.group = c->argv[2];
	q->which.consumer = i + 3 < c->argc ? c->argv[i + 3] : anyone;
	return call_int(c, i + 2, &q->count) &&
	       call_stream_bound(c, i, true, &q->which.id) &&
	       call_stream_bound(c, i + 1, false, &q->last);
}

void cmd_xpending(struct call *c)
{
	struct pending_query q = {0};
	struct group_cursor cursor;
	struct group_record r;
	struct group_call g;
	int64_t n = 0;

	if ((c->argc != 3 && !read_pending_query(c, &q)) ||
	    !group_open_existing(&g, c))
		return;
	if (c->argc == 3) {
		write_pending_summary(&g);
		return;
	}
	group_seek(&cursor, &g.stream, &q.which);
	while (n < q.count && next(&cursor, c, &r) &&
	       stream_id_cmp(r.id, q.last) <= 0) {
		if (group_idle_ms(&g, &r) < q.min_idle_ms)
			continue;
		resp_array(c->out, 4);
		resp_stream_id(c->out, r.id);
		resp_bulk(c->out, r.consumer);
		resp_integer(c->out, group_idle_ms(&g, &r));
		resp_integer(c->out, r.count);
		n++;
	}
	call_insert_array(c, c->mark, (uint64_t)n);
}

/* ---- XINFO ---- */

static void write_name(struct call *c, size_t fields, struct slice name)
{
	resp_map(c->out, fields, c->resp3);
	resp_bulk_str(c->out, "name");
	resp_bulk(c->out, name);
}

static void write_optional(struct call *c, const char *name, bool known,
			   int64_t n)
{
	resp_bulk_str(c->out, name);
	if (known)
		resp_integer(c->out, n);
	else
		call_null(c);
}

static void write_progress(struct group_call *g)
{
	struct call *c = g->call;
	int64_t lag;
	bool known = group_lag(&g->stream, stream_first_id(&g->stream),
			       &g->group, &lag);

	resp_bulk_str(c->out, "last-delivered-id");
	resp_stream_id(c->out, g->group.id);
	write_optional(c, "entries-read",
		       g->group.count != ENTRIES_READ_UNKNOWN, g->group.count);
	write_optional(c, "lag", known, lag);
}

/* Writes the array's header. */
static bool seek_groups(struct group_cursor *cursor, struct group_call *g,
			struct call *c, struct slice key)
{
	g->call = c;
	g->group = (struct group_record){0};
	if (!call_open_existing_stream(c, &g->stream, key))
		return false;
	resp_array(c->out, count(g, KIND_GROUP, anyone));
	seek(cursor, g, KIND_GROUP, anyone);
	return true;
}

void cmd_xinfo_groups(struct call *c)
{
	struct group_cursor cursor;
	struct group_call g;

	if (!seek_groups(&cursor, &g, c, c->argv[2]))
		return;
	while (next(&cursor, c, &g.group)) {
		write_name(c, 6, g.group.group);
		resp_named_number(c->out, "consumers",
				  count(&g, KIND_CONSUMER, anyone));
		resp_named_number(c->out, "pending",
				  count(&g, KIND_PENDING, anyone));
		write_progress(&g);
	}
}

void cmd_xinfo_consumers(struct call *c)
{
	struct group_cursor cursor;
	struct group_record r;
	struct group_call g;
	bool found;

	if (!group_open(&g, c, c->argv[2], c->argv[3], &found))
		return;
	if (!g.stream.exists)
		resp_error(c->out, "ERR no such key");
	else if (!found)
		group_refuse_name(&g);
	if (!found)
		return;
	resp_array(c->out, count(&g, KIND_CONSUMER, anyone));
	for (seek(&cursor, &g, KIND_CONSUMER, anyone); next(&cursor, c, &r);) {
		int64_t active_ms = group_active_ms(&g, &r);

		write_name(c, 4, r.consumer);
		resp_named_number(c->out, "pending",
				  count(&g, KIND_OWNED, r.consumer));
		resp_named_number(c->out, "idle",
				  (uint64_t)group_idle_ms(&g, &r));
		r.time_ms = (uint64_t)active_ms;
		write_optional(c, "inactive", true,
			       active_ms < 0 ? -1 : group_idle_ms(&g, &r));
	}
}

static void write_pending(struct group_call *g, enum group_kind kind,
			  struct slice consumer, uint64_t max)
{
	uint64_t n = count(g, kind, consumer);
	struct buf *out = g->call->out;
	struct group_cursor cursor;
	struct group_record r;

	resp_named_number(out, "pel-count", n);
	resp_bulk_str(out, "pending");
	resp_array(out, n = MIN(n, max));
	for (seek(&cursor, g, kind, consumer);
	     n != 0 && next(&cursor, g->call, &r); n--) {
		resp_array(out, kind == KIND_PENDING ? 4 : 3);
		resp_stream_id(out, r.id);
		if (kind == KIND_PENDING)
			resp_bulk(out, r.consumer);
		resp_integer(out, (int64_t)r.time_ms);
		resp_integer(out, r.count);
	}
}

void group_write_all(struct call *c, struct slice key, uint64_t max)
{
	struct group_cursor groups, consumers;
	struct group_record r;
	struct group_call g;

	if (!seek_groups(&groups, &g, c, key))
		return;
	while (next(&groups, c, &g.group)) {
		write_name(c, 7, g.group.group);
		write_progress(&g);
		write_pending(&g, KIND_PENDING, anyone, max);
		resp_bulk_str(c->out, "consumers");
		resp_array(c->out, count(&g, KIND_CONSUMER, anyone));
		seek(&consumers, &g, KIND_CONSUMER, anyone);
		while (next(&consumers, c, &r)) {
			write_name(c, 5, r.consumer);
			resp_named_number(c->out, "seen-time", r.time_ms);
			write_optional(c, "active-time", true,
				       group_active_ms(&g, &r));
			write_pending(&g, KIND_OWNED, r.consumer, max);
		}
	}
}
