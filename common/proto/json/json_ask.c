/*
 * json_ask.c - the client's side of requests; see json.h.
 */
#include "proto/json/json.h"
#include "proto/json/json_item.h"
#include "proto/json/json_part.h"
#include "proto/json/json_search.h"
#include "proto/json/json_text.h"
#include "txn/lock_name.h"

#include <inttypes.h>

/* ,"name":"..." or ,"name64":"..." */
static void write_member(struct buf *out, const char *name, struct slice s)
{
	buf_append_char(out, ',');
	json_write_bytes(out, name, s);
}

static void write_element(struct buf *out, const char *name, struct slice bytes)
{
	if (json_is_text(bytes)) {
		json_write_string(out, bytes);
		return;
	}
	buf_append_char(out, '{');
	json_write_bytes(out, name, bytes);
	buf_append_char(out, '}');
}

static void write_keys(struct buf *out, const struct request *req)
{
	LITERAL(out, ",\"keys\":[");
	for (size_t i = 0; i < req->nkeys; i++) {
		if (i != 0)
			buf_append_char(out, ',');
		write_element(out, "key", req->keys[i]);
	}
	buf_append_char(out, ']');
}

static void write_ttl_member(struct buf *out, const struct change *c,
			     uint64_t now_ms)
{
	if (c->expires_ms == 0)
		return;
	if (now_ms == 0) {
		json_write_deadline(out, c->expires_ms);
		return;
	}
	LITERAL(out, ",\"ttl\":");
	json_write_ttl(out, c->expires_ms, now_ms);
}

static void write_condition(struct buf *out, const struct change *c)
{
	switch (c->condition) {
	case KV_ALWAYS:
		break;
	case KV_IF_ABSENT:
		LITERAL(out, ",\"if\":\"absent\"");
		break;
	case KV_IF_PRESENT:
		LITERAL(out, ",\"if\":\"present\"");
		break;
	case KV_IF_VERSION:
		buf_append_char(out, ',');
		json_write_version(out, "if_version", c->if_version);
		break;
	}
}

static void write_item(struct buf *out, const struct change *c, bool is_job,
		       uint64_t now_ms)
{
	struct part part;

	if (!is_job && c->kind == CHANGE_SET && c->condition == KV_ALWAYS &&
	    !c->part && c->expires_ms == 0 && c->vector.len == 0 &&
	    json_is_text(c->key) && json_is_text(c->value)) {
		buf_append_char(out, '[');
		json_write_string(out, c->key);
		buf_append_char(out, ',');
		json_write_string(out, c->value);
		buf_append_char(out, ']');
		return;
	}
	buf_append_char(out, '{');
	json_write_bytes(out, "key", c->key);
	if (c->part && part_open(&part, c->value))
		json_part_write(out, &part);
	else if (c->kind == CHANGE_SET)
		json_write_value(out, c->value, c->vector);
	else if (c->kind == CHANGE_DELETE)
		LITERAL(out, ",\"delete\":true");
	write_ttl_member(out, c, now_ms);
	write_condition(out, c);
	if (is_job)
		buf_printf(out, ",\"due_ms\":%" PRIu64, c->due_ms);
	buf_append_char(out, '}');
}

static void write_items(struct buf *out, const struct request *req,
			uint64_t now_ms)
{
	LITERAL(out, ",\"items\":[");
	for (size_t i = 0; i < req->nchanges; i++) {
		if (i != 0)
			buf_append_char(out, ',');
		write_item(out, &req->changes[i], req->op == OP_PUSH, now_ms);
	}
	buf_append_char(out, ']');
	if (req->has_range)
		write_member(out, "replace", req->range.prefix);
	if (req->keeps_checked)
		LITERAL(out, ",\"keep\":true");
}

static void write_push(struct buf *out, const struct request *req,
		       uint64_t now_ms)
{
	const struct change *c = req->changes;

	write_member(out, "prefix",
		     slice_of(c->key.data, c->key.len - req->is_first));
	if (req->is_first)
		LITERAL(out, ",\"first\":true");
	if (req->nkeys != 0)
		write_keys(out, req);
	if (req->nchanges == 1) {
		json_write_value(out, c->value, c->vector);
	} else {
		LITERAL(out, ",\"values\":[");
		for (size_t i = 0; i < req->nchanges; i++) {
			if (i != 0)
				buf_append_char(out, ',');
			write_element(out, "value", c[i].value);
		}
		buf_append_char(out, ']');
	}
	write_ttl_member(out, c, now_ms);
	if (req->delay_ms != 0)
		buf_printf(out, ",\"delay_ms\":%" PRIu64, req->delay_ms);
}

static void write_delete(struct buf *out, const struct request *req)
{
	if (req->cancels)
		LITERAL(out, ",\"cancel\":true");
	if (req->has_range) {
		write_member(out, "prefix", req->range.prefix);
		return;
	}
	if (req->nchanges == 1) {
		write_member(out, "key", req->changes[0].key);
		write_condition(out, &req->changes[0]);
		return;
	}
	LITERAL(out, ",\"keys\":[");
	for (size_t i = 0; i < req->nchanges; i++) {
		if (i != 0)
			buf_append_char(out, ',');
		write_element(out, "key", req->changes[i].key);
	}
	buf_append_char(out, ']');
}

static void write_range(struct buf *out, const struct request *req)
{
	const struct range *r = &req->range;

	if (r->prefix.len != 0)
		write_member(out, "prefix", r->prefix);
	if (r->from.len != 0)
		write_member(out, "from", r->from);
	if (r->to.len != 0)
		write_member(out, "to", r->to);
	if (req->op == OP_COUNT)
		return;
	if (r->limit != 0) {
		LITERAL(out, ",\"limit\":");
		buf_append_u64(out, r->limit);
	}
	if (r->reverse)
		LITERAL(out, ",\"reverse\":true");
	if (r->whole)
		LITERAL(out, ",\"whole\":true");
	if (r->keys_only)
		LITERAL(out, ",\"keys_only\":true");
	if (req->wants_sizes)
		LITERAL(out, ",\"sizes\":true");
	if (req->samples)
		LITERAL(out, ",\"sample\":true");
	if (req->op == OP_SCAN && req->separators.len != 0)
		write_member(out, "separators", req->separators);
	if (req->cursor.len != 0) {
		LITERAL(out, ",\"cursor\":");
		json_write_string(out, req->cursor);
	}
}

static void write_client(struct buf *out, const struct request *req)
{
	static const char digits[] = "0123456789abcdef";

	LITERAL(out, ",\"client\":\"");
	for (size_t i = 0; i < req->once.client.len; i++) {
		buf_append_char(out,
				digits[req->once.client.data[i] >> 4 & 15]);
		buf_append_char(out, digits[req->once.client.data[i] & 15]);
	}
	LITERAL(out, "\",\"number\":");
	buf_append_u64(out, req->once.number);
	if (req->once.again)
		LITERAL(out, ",\"again\":true");
}

static void write_word(struct buf *out, const char *name, struct slice word)
{
	if (word.len == 0)
		return;
	buf_append_char(out, ',');
	json_write_string(out, slice_str(name));
	buf_append_char(out, ':');
	json_write_string(out, word);
}

static void write_number(struct buf *out, const char *name, uint64_t n)
{
	buf_append_char(out, ',');
	json_write_version(out, name, n);
}

static void write_job(struct buf *out, const struct job_options *job)
{
	if (job->tries != 0)
		buf_printf(out, ",\"tries\":%" PRIu32, job->tries);
	if (job->dead.len != 0)
		write_member(out, "dead", job->dead);
	if (job->results.len != 0)
		write_member(out, "results", job->results);
	if (job->result.len != 0)
		write_member(out, "result", job->result);
	if (job->action == JOB_RESULTS)
		LITERAL(out, ",\"results\":true");
	if (job->nested)
		LITERAL(out, ",\"nested\":true");
	if (job->end == JOB_EXITED)
		buf_printf(out, ",\"status\":%u", job->status);
	if (job->end == JOB_DIED || job->action == JOB_DEATHS)
		LITERAL(out, ",\"died\":true");
	if (job->action == JOB_DEATHS)
		buf_printf(out, ",\"after\":\"%" PRIu64 "\"", job->after);
	if (job->action == JOB_END_HOLD)
		LITERAL(out, ",\"hold\":true");
	if (job->action == JOB_LIST)
		LITERAL(out, ",\"jobs\":true");
}

static void write_lock(struct buf *out, const struct request *req)
{
	/* A hold is ended by others, and they name its seat. */
	const struct seat seat = req->job.action == JOB_END_HOLD
					 ? (struct seat){req->changes[0].key, 1}
					 : seat_read(req->changes[0].key);

	if (req->range.prefix.len != 0)
		write_member(out, "prefix", req->range.prefix);
	else
		write_member(out, "key", seat.lock);
	if (seat.slots != 1 && req->range.prefix.len == 0)
		buf_printf(out, ",\"slots\":%u",
			   seat.slots != SLOTS_ANY ? seat.slots : 0);
	write_member(out, "value", req->changes[0].value);
	write_condition(out, &req->changes[0]);
	if (req->ttl_ms != 0) {
		LITERAL(out, ",\"ttl\":");
		json_write_ttl(out, req->ttl_ms, 0);
	}
	if (req->wait_ms != 0) {
		LITERAL(out, ",\"wait_ms\":");
		buf_append_u64(out, req->wait_ms);
	}
	if (req->token != 0)
		write_number(out, "token", req->token);
	write_job(out, &req->job);
}

static void write_follow(struct buf *out, const struct request *req)
{
	if (req->range.prefix.len != 0)
		write_member(out, "prefix", req->range.prefix);
	write_word(out, "after", req->cursor);
	if (req->past_damage)
		LITERAL(out, ",\"damaged\":true");
	if (req->has_goal)
		write_number(out, "to", req->goal);
	if (req->raw)
		LITERAL(out, ",\"raw\":true");
	if (req->wants_times)
		LITERAL(out, ",\"times\":true");
}

static void write_order(struct buf *out, const struct cluster_order *order)
{
	write_word(out, "node", order->node);
	write_word(out, "address", order->address);
	if (order->kind != CLUSTER_CUT)
		return;
	LITERAL(out, ",\"nodes\":");
	json_write_string(out, order->nodes);
}

/* What requests of many kinds may have. */
#define LAST_MEMBER ",\"progress\":true"

static void write_common(struct buf *out, const struct request *req)
{
	if (req->stale_ok)
		LITERAL(out, ",\"stale\":true");
	if (req->wants_parts)
		LITERAL(out, ",\"collections\":true");
	if (req->once.client.len != 0)
		write_client(out, req);
	if (req->lock.len != 0) {
		write_member(out, "lock", req->lock);
		write_number(out, "token", req->token);
	}
	if (req->per_tag)
		LITERAL(out, ",\"whole\":false");
	if (req->debug_unreliable)
		LITERAL(out, ",\"debug_unreliable\":true");
	if (req->wants_progress)
		LITERAL(out, LAST_MEMBER);
}

static void write_rename(struct buf *out, const struct request *req)
{
	write_member(out, req->has_range ? "prefix" : "key",
		     req->changes[0].key);
	write_member(out, "to", req->changes[1].key);
	if (req->changes[1].condition == KV_ALWAYS)
		LITERAL(out, ",\"replace\":true");
}

static void write_set(struct buf *out, const struct request *req,
		      uint64_t now_ms)
{
	const struct change *c = req->changes;

	write_member(out, "key", c->key);
	if (req->op == OP_SET || req->op == OP_APPEND)
		json_write_value(out, c->value, c->vector);
	write_ttl_member(out, c, now_ms);
	write_condition(out, c);
}

void json_request_write(struct buf *out, const struct request *req,
			uint64_t now_ms)
{
	LITERAL(out, "{\"op\":\"");
	buf_append_slice(out, json_op_name(req));
	buf_append_char(out, '"');
	switch (req->op) {
	case OP_GET:
		write_member(out, "key", req->keys[0]);
		break;
	case OP_MGET:
		write_keys(out, req);
		break;
	case OP_ADD:
		buf_printf(out, ",\"by\":\"%" PRId64 "\"", req->by);
		[[fallthrough]];
	case OP_TOUCH:
	case OP_SET:
	case OP_APPEND:
		write_set(out, req, now_ms);
		break;
	case OP_PUSH:
		(request_restores_jobs(req) ? write_items
					    : write_push)(out, req, now_ms);
		break;
	case OP_DELETE:
		write_delete(out, req);
		break;
	case OP_RENAME:
		write_rename(out, req);
		break;
	case OP_BULK_SET:
		write_items(out, req, now_ms);
		break;
	case OP_LOCKS:
		write_job(out, &req->job);
		[[fallthrough]];
	case OP_SCAN:
	case OP_COUNT:
		write_range(out, req);
		break;
	case OP_FOLLOW:
		write_follow(out, req);
		break;
	case OP_SEARCH_FULL_TEXT:
	case OP_SEARCH_EMBEDDING:
		json_search_write(out, req);
		break;
	case OP_CLUSTER:
		write_order(out, &req->order);
		break;
	case OP_LOCK:
	case OP_UNLOCK:
	case OP_TAKE:
		write_lock(out, req);
		break;
	case OP_AUTH:
		LITERAL(out, ",\"token\":");
		json_write_string(out, req->keys[0]);
		break;
	case OP_RAISE_FLOOR:
		write_number(out, "value", req->floor);
		break;
	case OP_PING:
		if (req->wants_position)
			LITERAL(out, ",\"at\":true");
		break;
	case OP_INFO:
		if (req->wants_timings)
			LITERAL(out, ",\"timings\":true");
		break;
	case OP_FLOOR:
	case OP_COMMAND: /* not in JSON */
		break;
	}
	write_common(out, req);
	LITERAL(out, "}\n");
}

static const char progress_end[] = LAST_MEMBER "}\n";

static bool ends_with_progress(struct slice line)
{
	const struct slice end = slice_str(progress_end);

	return line.len >= end.len &&
	       slice_eq(slice_from(line, line.len - end.len), end);
}

/* The middle of a long line is its data. */
bool json_request_wants_progress(struct slice line)
{
	static const char id[] = "\"id\":";
	size_t n = line.len < 65536 ? line.len : 65536;

	return ends_with_progress(line) &&
	       memmem(line.data, n, id, strlen(id)) == NULL &&
	       memmem(line.data + line.len - n, n, id, strlen(id)) == NULL;
}
