/*
 * json_reply.c - the server's side of replies; see json.h. Everything is
 * appended to the buffer as it comes: no tree, no copy, no formatting library.
 */
#include "base/algo/prefetch.h"
#include "base/err.h"
#include "proto/json/json.h"
#include "proto/json/json_item.h"
#include "proto/json/json_part.h"
#include "proto/json/json_search.h"
#include "proto/json/json_text.h"

#include <inttypes.h>

/* A head is never shown: it is a part without elements. */
static void write_part(struct buf *out, const struct part *p)
{
	json_part_write(out, p);
	LITERAL(out, ",\"count\":");
	buf_append_u64(out, p->count);
	if (p->more)
		LITERAL(out, ",\"more\":true");
}

static void write_summary(struct buf *out, struct value_summary s)
{
	buf_printf(out, ",\"type\":\"%s\",\"bytes\":%" PRIu64,
		   s.keys != 0 ? "folder" : type_name(s.type), s.bytes);
	if (s.keys != 0)
		buf_printf(out, ",\"keys\":%" PRIu64, s.keys);
	if (s.type != TYPE_STRING)
		buf_printf(out, ",\"count\":%" PRIu64, s.elements);
	if (s.estimated)
		LITERAL(out, ",\"estimated\":true");
}

/* ,"value":...,"version":...[,"ttl":...,"expires_ms":...] or ,"damaged":true */
static void write_found(struct buf *out, const struct item *item,
			bool keys_only, uint64_t now_ms)
{
	struct part part;

	if (item->summary)
		write_summary(out, item_summary(item));
	if (item->damaged)
		LITERAL(out, ",\"damaged\":true");
	if (item->damaged || item_summary(item).keys != 0)
		return;
	keys_only |= item->summary;
	if (!keys_only && (item->part || item->typed) && item_part(item, &part))
		write_part(out, &part);
	else if (!keys_only)
		json_write_value(out, item->value, item->vector);
	buf_append_char(out, ',');
	json_write_version(out, "version", item->version);
	if (item->expires_ms != 0) {
		LITERAL(out, ",\"ttl\":");
		json_write_ttl(out, item->expires_ms, now_ms);
		json_write_deadline(out, item->expires_ms);
	}
}

static void write_get(struct buf *out, const struct reply *r, uint64_t now_ms)
{
	if (r->nitems != 0 && r->items[0].found) {
		LITERAL(out, ",\"found\":true");
		write_found(out, &r->items[0], false, now_ms);
	} else {
		LITERAL(out, ",\"found\":false");
	}
}

/* A job, under which token it is held, and how often it was before. */
static void write_taken(struct buf *out, const struct reply *r, uint64_t now_ms)
{
	write_get(out, r, now_ms);
	if (r->nitems == 0)
		return;
	buf_append_char(out, ',');
	json_write_bytes(out, "key", r->items[0].key);
	buf_append_char(out, ',');
	json_write_version(out, "token", r->version);
	LITERAL(out, ",\"count\":");
	buf_append_u64(out, r->count);
	if (r->job.wants_renewal)
		LITERAL(out, ",\"renew\":true");
}

static void write_mget(struct buf *out, const struct reply *r, uint64_t now_ms)
{
	LITERAL(out, ",\"results\":[");
	for (size_t i = 0; i < r->nitems; i++) {
		const struct item *item = &r->items[i];

		if (i != 0)
			buf_append_char(out, ',');
		buf_append_char(out, '{');
		json_write_bytes(out, "key", item->key);
		if (item->found) {
			LITERAL(out, ",\"found\":true");
			write_found(out, item, false, now_ms);
		} else {
			LITERAL(out, ",\"found\":false");
		}
		buf_append_char(out, '}');
	}
	buf_append_char(out, ']');
}

static void write_items(struct buf *out, const struct reply *r, uint64_t now_ms)
{
	LITERAL(out, ",\"items\":[");
	for (size_t i = 0; i < r->nitems; i++) {
		if (i + 8 < r->nitems && r->items[i + 8].value.data != NULL)
			slice_prefetch(r->items[i + 8].value);
		if (i != 0)
			buf_append_char(out, ',');
		buf_append_char(out, '{');
		json_write_bytes(out, "key", r->items[i].key);
		write_found(out, &r->items[i], r->keys_only, now_ms);
		buf_append_char(out, '}');
	}
	buf_append_char(out, ']');
}

static void write_scan(struct buf *out, const struct reply *r, uint64_t now_ms)
{
	write_items(out, r, now_ms);
	if (r->cursor.len != 0) {
		LITERAL(out, ",\"cursor\":");
		json_write_string(out, r->cursor);
	}
}

static void write_info(struct buf *out, const struct reply *r)
{
	LITERAL(out, ",\"info\":{");
	for (size_t i = 0; i < r->ninfo; i++) {
		const struct info_line *line = &r->info[i];

		if (i != 0)
			buf_append_char(out, ',');
		json_write_string(out, slice_str(line->name));
		buf_append_char(out, ':');
		if (line->is_number)
			buf_append_slice(out, line->text);
		else
			json_write_string(out, line->text);
	}
	buf_append_char(out, '}');
}

static void write_version(struct buf *out, const struct reply *r)
{
	if (r->version == 0)
		return;
	buf_append_char(out, ',');
	json_write_version(out, "version", r->version);
}

static void write_count(struct buf *out, const char *name, uint64_t count)
{
	LITERAL(out, ",\"");
	buf_append_str(out, name);
	LITERAL(out, "\":");
	buf_append_u64(out, count);
}

/* Only a list of deaths has a version. */
static void write_locks(struct buf *out, const struct reply *r, uint64_t now_ms)
{
	write_items(out, r, now_ms);
	if (r->version != 0)
		write_count(out, "count", r->count);
	write_version(out, r);
	if (r->cursor.len == 0)
		return;
	buf_append_char(out, ',');
	json_write_bytes(out, "from", r->cursor);
}

static void write_deleted(struct buf *out, const struct reply *r)
{
	write_count(out, "deleted", r->count);
	write_version(out, r);
	if (r->op == OP_UNLOCK && r->made.len != 0) {
		buf_append_char(out, ',');
		json_write_bytes(out, "dead", r->made);
	}
	if (r->op == OP_UNLOCK && r->job.is_gone)
		LITERAL(out, ",\"found\":false");
}

static void write_change(struct buf *out, const struct reply *r,
			 uint64_t now_ms)
{
	buf_append_char(out, ',');
	json_change_reply(out, r, now_ms);
	if (r->committed_ms == 0)
		return;
	LITERAL(out, ",\"committed_ms\":");
	buf_append_u64(out, r->committed_ms);
}

static void write_pong(struct buf *out, const struct reply *r)
{
	if (r->ninfo != 0)
		write_info(out, r);
	if (r->version == 0)
		return;
	buf_append_char(out, ',');
	json_write_version(out, "at", r->version);
}

static void write_done(struct buf *out, const struct reply *r, uint64_t now_ms)
{
	LITERAL(out, "\"ok\":true");
	switch (r->op) {
	case OP_RAISE_FLOOR:
	case OP_AUTH:
	case OP_CLUSTER:
	case OP_COMMAND: /* not in JSON */
		break;
	case OP_GET:
		write_get(out, r, now_ms);
		break;
	case OP_TAKE:
		write_taken(out, r, now_ms);
		break;
	case OP_MGET:
		write_mget(out, r, now_ms);
		break;
	case OP_PUSH:
		buf_append_char(out, ',');
		json_write_bytes(out, "key", r->made);
		[[fallthrough]];
	case OP_LOCK:
	case OP_SET:
		buf_append_char(out, ',');
		json_write_version(out, "version", r->version);
		break;
	case OP_ADD:
		buf_printf(out, ",\"value\":\"%" PRId64 "\"", r->sum);
		write_version(out, r);
		break;
	case OP_APPEND:
		write_count(out, "length", r->count);
		write_version(out, r);
		break;
	case OP_TOUCH:
		LITERAL(out, ",\"found\":");
		buf_append_str(out, r->count != 0 ? "true" : "false");
		write_version(out, r);
		break;
	case OP_UNLOCK:
	case OP_DELETE:
		write_deleted(out, r);
		break;
	case OP_RENAME:
	case OP_BULK_SET:
		write_count(out, "stored", r->count);
		write_version(out, r);
		break;
	case OP_LOCKS:
		write_locks(out, r, now_ms);
		break;
	case OP_SCAN:
		write_scan(out, r, now_ms);
		break;
	case OP_PING:
		write_pong(out, r);
		break;
	case OP_FOLLOW:
		write_change(out, r, now_ms);
		break;
	case OP_FLOOR:
		buf_append_char(out, ',');
		json_write_version(out, "value", r->count);
		break;
	case OP_COUNT:
		write_count(out, "count", r->count);
		break;
	case OP_SEARCH_FULL_TEXT:
	case OP_SEARCH_EMBEDDING:
		json_hits_write(out, r);
		break;
	case OP_INFO:
		write_info(out, r);
		break;
	}
}

static void write_error(struct buf *out, const struct reply *r)
{
	LITERAL(out, "\"ok\":false,\"error\":\"");
	buf_append_str(out, err_name(r->code));
	LITERAL(out, "\",\"message\":");
	json_write_lossy(out,
			 slice_str(r->message != NULL ? r->message
						      : kv_strerror(r->code)));
	if (r->op == OP_BULK_SET && r->code == KV_ECONDITION) {
		LITERAL(out, ",\"item\":");
		buf_append_u64(out, r->count);
	}
	if (cause_name(r->cause) != NULL)
		buf_printf(out, ",\"cause\":\"%s\"", cause_name(r->cause));
	if (r->final)
		LITERAL(out, ",\"final\":true");
}

/* How far behind the node is that answered by itself. */
static void write_stale(struct buf *out, const struct reply *r)
{
	if (!r->stale)
		return;
	LITERAL(out, ",\"stale\":true");
	if (r->lag_ms == UINT64_MAX)
		return; /* it has never heard of a leader */
	LITERAL(out, ",\"lag\":");
	buf_append_u64(out, r->lag);
	LITERAL(out, ",\"lag_ms\":");
	buf_append_u64(out, r->lag_ms);
}

void json_reply_write(struct buf *out, const struct reply *reply,
		      struct slice id, uint64_t now_ms)
{
	buf_append_char(out, '{');
	if (id.len != 0) {
		LITERAL(out, "\"id\":");
		buf_append_slice(out, id);
		buf_append_char(out, ',');
	}
	if (reply->stage == REPLY_INTERIM) {
		LITERAL(out, "\"progress\":");
		buf_append_u64(out, reply->count);
		if (reply->stale)
			LITERAL(out, ",\"stale\":true");
	} else if (reply->code == 0) {
		write_done(out, reply, now_ms);
		write_stale(out, reply);
	} else {
		write_error(out, reply);
	}
	LITERAL(out, "}\n");
}

struct slice json_reply_cursor(struct slice line)
{
	static const char mark[] = "],\"cursor\":\"";
	const char *at = memrchr(line.data, ']', line.len);
	const char *end = line.data + line.len;

	if (at == NULL || !slice_has_prefix(slice_of(at, (size_t)(end - at)),
					    slice_str(mark)))
		return slice_of(NULL, 0);
	at += strlen(mark);
	end = memchr(at, '"', (size_t)(end - at));
	return slice_of(at, end != NULL ? (size_t)(end - at) : 0);
}
