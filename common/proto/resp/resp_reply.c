/*
 * resp_reply.c - see resp_reply.h. Nothing is kept between calls: a reply that
 * came in parts is looked at again from its beginning, which is cheap for all
 * but huge aggregates.
 */
#include "proto/resp/resp_reply.h"

#include "base/err.h"
#include "base/number.h"

#define DEPTH_MAX 8
#define REPLY_LINE_MAX 65536u /* of a line: what is longer is no reply */

static int bad_reply(const char *why)
{
	return err_set(KV_EPROTO, "invalid RESP reply from the server: %s",
		       why);
}

/* The line without its end; its length with it, or 0 or KV_EPROTO. */
static ssize_t take_line(struct slice in, struct slice *line)
{
	const char *end = memchr(in.data, '\n', in.len);

	if (end == NULL)
		return in.len > REPLY_LINE_MAX ? bad_reply("unterminated line")
					       : 0;
	if (end == in.data || end[-1] != '\r')
		return bad_reply("a line ends without CR");
	*line = slice_of(in.data, (size_t)(end - in.data) - 1);
	return end - in.data + 1;
}

/* Up to 18 digits behind an optional minus. */
static bool parse_count(struct slice s, int64_t *n)
{
	bool negative = s.len > 0 && s.data[0] == '-';
	size_t i = negative;

	if (s.len == i || s.len - i > 18)
		return false;
	for (*n = 0; i < s.len; i++) {
		if (s.data[i] < '0' || s.data[i] > '9')
			return false;
		*n = *n * 10 + (s.data[i] - '0');
	}
	if (negative)
		*n = -*n;
	return true;
}

/* A string whose length stands in its first line, of `head` bytes. */
static ssize_t take_bulk(struct slice in, size_t head, struct slice count,
			 struct resp_reply *reply)
{
	int64_t n;

	if (!parse_count(count, &n) || n < -1)
		return bad_reply("a length is not a number");
	if (n == -1) {
		reply->null = true;
		return (ssize_t)head;
	}
	if (in.len < head + 2 || in.len - head - 2 < (size_t)n)
		return 0;
	reply->text = slice_of(in.data + head, (size_t)n);
	if (memcmp(in.data + head + n, "\r\n", 2) != 0)
		return bad_reply("a string is longer than its declared length");
	return (ssize_t)(head + (size_t)n + 2);
}

/* The first line of an aggregate. A map has two elements for each entry. */
static ssize_t take_count(size_t head, struct resp_reply *reply)
{
	int64_t n;

	if (!parse_count(reply->text, &n) || n < -1)
		return bad_reply("an element count is not a number");
	reply->null = n == -1;
	if (!reply->null)
		reply->number = reply->type == '%' ? 2 * n : n;
	return (ssize_t)head;
}

static bool is_aggregate(char type)
{
	return type == '*' || type == '%' || type == '~' || type == '>';
}

ssize_t resp_reply_take_head(struct slice in, struct resp_reply *reply)
{
	struct slice line = {0};
	ssize_t head;

	if (in.len == 0)
		return 0;
	head = take_line(in, &line);
	if (head <= 0)
		return head;
	if (line.len == 0)
		return bad_reply("empty line");
	*reply = (struct resp_reply){.type = in.data[0]};
	reply->text = slice_of(line.data + 1, line.len - 1);
	switch (reply->type) {
	case '+':
	case '-':
	case ',':
	case '#':
	case '(':
		return head;
	case '_':
		reply->null = true;
		return head;
	case ':':
		return parse_count(reply->text, &reply->number) ||
				       int_from_text(reply->text,
						     &reply->number)
			       ? head
			       : bad_reply("an integer is not a number");
	case '$':
	case '!':
	case '=':
		return take_bulk(in, (size_t)head, reply->text, reply);
	default:
		return is_aggregate(reply->type)
			       ? take_count((size_t)head, reply)
			       : bad_reply("unknown type byte");
	}
}

static ssize_t take(struct slice in, struct resp_reply *reply, int depth)
{
	ssize_t head = resp_reply_take_head(in, reply);
	size_t at = (size_t)head;

	if (head <= 0 || !is_aggregate(reply->type) || reply->null)
		return head;
	if (depth == DEPTH_MAX)
		return bad_reply("nested too deeply");
	for (int64_t n = reply->number; n > 0; n--) {
		struct resp_reply element;
		ssize_t len = take(slice_of(in.data + at, in.len - at),
				   &element, depth + 1);

		if (len <= 0)
			return len;
		at += (size_t)len;
	}
	reply->text = slice_of(in.data + head, at - (size_t)head);
	return (ssize_t)at;
}

ssize_t resp_reply_take(struct slice in, struct resp_reply *reply)
{
	return take(in, reply, 0);
}
