/*
 * json_lines.c - a connection that speaks JSON lines: where each line ends, and
 * what comes of it; see protocol.h and json.h.
 *
 * In a pipeline, lines mostly differ in a key and a value only. So when one has
 * been read, those behind it are compared with it: where all else is the same,
 * byte by byte, and the key and the value hold nothing that is special in a
 * string, it is the same request with another key and value. That takes a tenth
 * of reading them, and the store is told of all the keys before the first
 * request runs.
 *
 * A page in a browser can make it send a request with a chosen body to any
 * local port. Such a body could hold a line that we would execute, so that a
 * line which only HTTP begins with ends the connection, wherever it stands:
 * every HTTP request has its Host header before the body.
 */
#include "base/err.h"
#include "proto/json/json.h"
#include "proto/json/json_text.h"
#include "proto/protocol.h"
#include "txn/rights.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <strings.h>

#define AHEAD_MAX 32u /* lines that are compared at once */

/* Up to this a line is read at once: with records of 60 bytes in some 8 ms. */
#define AT_ONCE_MAX ((size_t)1 << 20)

/* A longer line is read inside the gate, since an error is read twice. */
#define READ_AHEAD_MAX ((size_t)64 << 10)

/* A line like the one before it, but for this. */
struct like {
	struct slice line;	 /* with its end */
	struct slice strings[2]; /* key, value */
};

struct json_lines {
	struct arena *arena;
	struct like *next, *end; /* what was compared and not yet taken */
	/* The request in this feed was read ahead, and is not yet taken. */
	const struct feed *first;
	size_t first_used;
	const struct slice *hints;
	bool looks_up;	/* it, and those like it */
	size_t scanned; /* so many bytes in front hold no end of a line */
	bool skipping;	/* inside a line over the limit: its rest goes */
};

static bool any_head(struct slice head)
{
	(void)head;
	return true;
}

static void *lines_open(struct parser *parser, uint64_t id)
{
	struct json_lines *lines = calloc(1, sizeof(*lines));

	(void)id;
	if (lines != NULL)
		lines->arena = parser->json;
	return lines;
}

static size_t lines_pause(void *own)
{
	struct json_lines *lines = own;

	lines->next = lines->end = NULL;
	lines->first = NULL;
	arena_empty(lines->arena);
	return 0;
}

static bool looks_like_http(struct slice line)
{
	static const char *const beginnings[] = {"POST ", "GET /", "Host:"};

	for (size_t i = 0; i < countof(beginnings); i++)
		if (line.len >= strlen(beginnings[i]) &&
		    strncasecmp(line.data, beginnings[i],
				strlen(beginnings[i])) == 0)
			return true;
	return false;
}

static enum feed_result over_limit(struct feed *feed)
{
	feed->tag = slice_of(NULL, 0);
	if (feed->rights != NULL && feed->rights->text.len == 0) {
		feed->code = rights_check_admin(feed->rights);
		return FEED_ERROR;
	}
	feed->code = err_set(KV_ETOOBIG,
			     "line is over the limit of %zu bytes: "
			     "send less at once, or raise --max-line, by "
			     "default at most an eighth of --max-memory",
			     feed->max);
	return FEED_ERROR;
}

static enum feed_result refuse_more(struct feed *feed)
{
	feed->tag = slice_of(NULL, 0);
	feed->code =
		err_set(KV_EUSAGE, "this connection is subscribed to a change "
				   "stream: open another one for requests");
	return FEED_ERROR;
}

static enum feed_result feed_half_line(struct json_lines *lines,
				       struct feed *feed)
{
	if (lines->skipping) {
		feed->used = feed->input.len;
		return FEED_NOTHING;
	}
	if (looks_like_http(feed->input))
		return FEED_CLOSE;
	if (feed->input.len <= feed->max) {
		lines->scanned = feed->input.len;
		return FEED_MORE;
	}
	lines->scanned = 0;
	lines->skipping = true;
	feed->used = feed->input.len;
	return over_limit(feed);
}

/* What stands before, between and behind the key and the value of a line. */
struct shape {
	struct slice parts[3];
	unsigned n; /* 1: there is no value */
};

static struct slice *key_of(const struct request *req)
{
	return req->op == OP_GET ? req->keys : &req->changes->key;
}

/* False: there is not one key as it is written, with the value behind it. */
static bool get_shape(const struct request *req, struct slice line,
		      struct shape *shape)
{
	struct slice strings[2];
	size_t at = 0;

	if (req->op != OP_GET && req->op != OP_SET)
		return false;
	shape->n = 1;
	strings[0] = *key_of(req);
	if (req->op == OP_SET)
		strings[shape->n++] = req->changes->value;
	for (unsigned i = 0; i < shape->n; i++) {
		uintptr_t from =
			(uintptr_t)strings[i].data - (uintptr_t)line.data;

		if (from < at || from > line.len)
			return false; /* what was decoded lies elsewhere */
		shape->parts[i] = slice_of(line.data + at, from - at);
		at = from + strings[i].len;
	}
	shape->parts[shape->n] = slice_of(line.data + at, line.len - at);
	return true;
}

static bool skip_part(const char **at, const char *end, struct slice part)
{
	if ((size_t)(end - *at) < part.len ||
	    !bytes_equal(*at, part.data, part.len))
		return false;
	*at += part.len;
	return true;
}

/* Whether the line that begins there has the shape. */
static bool is_like(const struct shape *shape, const char *line,
		    const char *end, struct like *out)
{
	const char *at = line, *from;

	for (unsigned i = 0; i < shape->n; i++) {
		if (!skip_part(&at, end, shape->parts[i]))
			return false;
		from = at;
		at = json_skip_plain(at, end);
		out->strings[i] = slice_of(from, (size_t)(at - from));
	}
	if (!skip_part(&at, end, shape->parts[shape->n]))
		return false;
	out->line = slice_of(line, (size_t)(at - line));
	return out->strings[0].len - 1 < KV_KEY_MAX &&
	       (shape->n == 1 || out->strings[1].len <= KV_VALUE_MAX);
}

/* Compares the lines behind the one that has just been read. */
static void look_ahead(struct json_lines *lines, struct feed *feed)
{
	const struct request *req = &feed->request;
	const char *at = feed->input.data + feed->used;
	const char *end = feed->input.data + feed->input.len;
	struct shape shape;
	struct slice *keys;
	struct like *like;
	size_t n = 0;

	if (at == end ||
	    !get_shape(req, slice_of(feed->input.data, feed->used), &shape))
		return;
	like = arena_alloc(lines->arena, AHEAD_MAX, sizeof(*like));
	keys = arena_alloc(lines->arena, AHEAD_MAX, sizeof(*keys));
	if (like == NULL || keys == NULL)
		return;
	lines->next = like;
	keys[n++] = *key_of(req);
	for (; n < AHEAD_MAX && is_like(&shape, at, end, like); like++) {
		if (like->line.len > feed->max)
			break;
		keys[n++] = like->strings[0];
		at += like->line.len;
	}
	lines->end = like;
	if (n == 1)
		return;
	feed->hints = keys;
	feed->nhints = n;
	feed->hint_values = req->op == OP_GET;
}

/* The request before this one is still there: all but these is the same. */
static enum feed_result take_like(struct json_lines *lines, struct feed *feed)
{
	const struct like *like = lines->next++;
	struct request *req = &feed->request;

	feed->used = like->line.len;
	req->source.raw = slice_of(like->line.data, like->line.len - 1);
	*key_of(req) = like->strings[0];
	if (req->op == OP_SET)
		req->changes->value = like->strings[1];
	return FEED_REQUEST;
}

static enum feed_result read_line(struct arena *arena, struct feed *feed,
				  struct slice line)
{
	feed->count = 1;
	feed->code = json_request_parse(arena, line, feed->now_ms,
					&feed->request, &feed->tag);
	return feed->code != 0 ? FEED_ERROR : FEED_REQUEST;
}

static enum feed_result lines_read_large(struct arena *a, struct feed *feed)
{
	return read_line(a, feed,
			 slice_of(feed->input.data, feed->input.len - 1));
}

static enum feed_result feed_line(struct json_lines *lines, struct feed *feed,
				  struct slice line)
{
	if (line.len > feed->max)
		return over_limit(feed);
	if (line.len != 0 && line.data[line.len - 1] == '\r')
		line.len--;
	if (line.len == 0)
		return FEED_NOTHING;
	if (line.data[0] != '{' && looks_like_http(line))
		return FEED_CLOSE;
	if (feed->follows)
		return refuse_more(feed);
	if (line.len > AT_ONCE_MAX) {
		feed->tag = slice_of(NULL, 0);
		feed->request = (struct request){
			.wants_progress = json_request_wants_progress(
				slice_of(feed->input.data, feed->used))};
		return FEED_LARGE;
	}
	if (read_line(lines->arena, feed, line) == FEED_ERROR)
		return FEED_ERROR;
	lines->looks_up =
		feed->request.op == OP_GET || feed->request.op == OP_MGET;
	look_ahead(lines, feed);
	return FEED_REQUEST;
}

static enum feed_result lines_feed(void *own, struct feed *feed)
{
	struct json_lines *lines = own;
	const char *from = feed->input.data + lines->scanned, *lf;
	struct slice line;

	if (lines->first == feed) {
		lines->first = NULL;
		feed->used = lines->first_used;
		feed->hints = lines->hints;
		return FEED_REQUEST;
	}
	if (lines->next != lines->end)
		return take_like(lines, feed);
	lf = memchr(from, '\n', feed->input.len - lines->scanned);
	if (lf == NULL)
		return feed_half_line(lines, feed);
	line = slice_of(feed->input.data, (size_t)(lf - feed->input.data));
	feed->used = line.len + 1;
	lines->scanned = 0;
	if (lines->skipping) {
		lines->skipping = false;
		return FEED_NOTHING;
	}
	return feed_line(lines, feed, line);
}

static enum ahead_kind lines_ahead(const void *own)
{
	const struct json_lines *lines = own;

	if (lines->first == NULL && lines->next == lines->end)
		return AHEAD_NONE;
	return lines->looks_up ? AHEAD_LOOKUP : AHEAD_OTHER;
}

/* What is no request is left to lines_feed(), which reads it again. */
static enum ahead_kind lines_read_ahead(void *own, struct feed *feed)
{
	struct json_lines *lines = own;
	size_t most = feed->input.len < READ_AHEAD_MAX ? feed->input.len
						       : READ_AHEAD_MAX;
	const char *lf;

	if (lines_ahead(lines) != AHEAD_NONE || lines->skipping ||
	    lines->scanned != 0)
		return lines_ahead(lines);
	lf = memchr(feed->input.data, '\n', most);
	if (lf == NULL)
		return AHEAD_NONE;
	feed->used = (size_t)(lf - feed->input.data) + 1;
	feed->rights = NULL;
	feed->hints = NULL;
	if (feed_line(lines, feed,
		      slice_of(feed->input.data, feed->used - 1)) !=
	    FEED_REQUEST)
		return AHEAD_NONE;
	lines->first = feed;
	lines->first_used = feed->used;
	lines->hints = feed->hints;
	return lines_ahead(lines);
}

static void lines_write_reply(struct buf *out, const struct reply *reply,
			      struct slice tag, uint64_t now_ms)
{
	if (reply->code == 0 && reply->encoded.data != NULL)
		buf_append_slice(out, reply->encoded);
	else
		json_reply_write(out, reply, tag, now_ms);
}

static void lines_write_error(struct buf *out, int code, const char *message,
			      struct slice tag)
{
	struct reply reply = {.code = code, .message = message};

	json_reply_write(out, &reply, tag, 0);
}

const struct protocol protocol_json = {
	.sniff = any_head,
	.open = lines_open,
	.close = free,
	.pause = lines_pause,
	.feed = lines_feed,
	.read_ahead = lines_read_ahead,
	.ahead = lines_ahead,
	.read_large = lines_read_large,
	.write_reply = lines_write_reply,
	.write_error = lines_write_error,
};
