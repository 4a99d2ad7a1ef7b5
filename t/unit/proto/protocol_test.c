/*
 * protocol_test.c - where a request ends, in input that comes in any pieces.
 */
#include "base/err.h"
#include "proto/json/json.h"
#include "proto/protocol.h"
#include "test.h"

#include <stdcountof.h>
#include <stdlib.h>

#define MAX 64u

struct fixture {
	struct parser *parser;
	void *own;
	struct feed feed;
};

static void set_up(struct fixture *f)
{
	*f = (struct fixture){.parser = parser_new()};
	CHECK(f->parser != NULL);
	f->own = protocol_json.open(f->parser, 1);
	CHECK(f->own != NULL);
}

static void tear_down(struct fixture *f)
{
	protocol_json.close(f->own);
	parser_free(f->parser);
}

static enum feed_result feed(struct fixture *f, const char *input)
{
	protocol_json.pause(f->own); /* what was there may be gone */
	f->feed = (struct feed){.input = slice_str(input), .max = MAX};
	return protocol_json.feed(f->own, &f->feed);
}

static void a_whole_line_is_a_request(void)
{
	struct fixture f;

	set_up(&f);
	CHECK_INT(feed(&f, "{\"op\":\"ping\"}\nrest"), FEED_REQUEST);
	CHECK_INT(f.feed.used, 14);
	CHECK_INT(f.feed.request.op, OP_PING);
	tear_down(&f);
}

static void half_a_line_waits(void)
{
	struct fixture f;

	set_up(&f);
	CHECK_INT(feed(&f, "{\"op\":"), FEED_MORE);
	CHECK_INT(f.feed.used, 0);
	CHECK_INT(feed(&f, "{\"op\":\"ping\"}\n"), FEED_REQUEST);
	tear_down(&f);
}

static void empty_lines_ask_for_nothing(void)
{
	struct fixture f;

	set_up(&f);
	CHECK_INT(feed(&f, "\n"), FEED_NOTHING);
	CHECK_INT(f.feed.used, 1);
	CHECK_INT(feed(&f, "\r\n"), FEED_NOTHING);
	CHECK_INT(f.feed.used, 2);
	tear_down(&f);
}

static void a_line_that_is_no_request_is_an_error(void)
{
	struct fixture f;

	set_up(&f);
	CHECK_INT(feed(&f, "hello\n"), FEED_ERROR);
	CHECK_INT(f.feed.used, 6);
	CHECK_INT(f.feed.code, KV_EDATA);
	CHECK(err_text()[0] != '\0');
	tear_down(&f);
}

/* A line of `n` bytes, ended by `end`. */
static const char *line_of(char *room, size_t n, const char *end)
{
	memset(room, 'x', n);
	memcpy(room + n, end, strlen(end) + 1);
	return room;
}

static void a_whole_line_over_the_limit_is_too_big(void)
{
	struct fixture f;
	char room[MAX + 3];

	set_up(&f);
	CHECK_INT(feed(&f, line_of(room, MAX, "\n")), FEED_ERROR);
	CHECK_INT(f.feed.code, KV_EDATA);
	CHECK_INT(feed(&f, line_of(room, MAX + 1, "\n")), FEED_ERROR);
	CHECK_INT(f.feed.code, KV_ETOOBIG);
	CHECK_INT(f.feed.used, MAX + 2);
	CHECK_INT(feed(&f, "{\"op\":\"ping\"}\n"), FEED_REQUEST);
	tear_down(&f);
}

static void the_rest_of_a_line_over_the_limit_is_skipped(void)
{
	struct fixture f;
	char room[MAX + 3];

	set_up(&f);
	CHECK_INT(feed(&f, line_of(room, MAX + 1, "")), FEED_ERROR);
	CHECK_INT(f.feed.code, KV_ETOOBIG);
	CHECK_INT(f.feed.used, MAX + 1);
	CHECK_INT(feed(&f, "more of it"), FEED_NOTHING);
	CHECK_INT(f.feed.used, 10);
	CHECK_INT(feed(&f, "the end\n{\"op\":\"ping\"}\n"), FEED_NOTHING);
	CHECK_INT(f.feed.used, 8);
	CHECK_INT(feed(&f, "{\"op\":\"ping\"}\n"), FEED_REQUEST);
	tear_down(&f);
}

static void http_is_shown_the_door(void)
{
	static const char *const lines[] = {
		"POST / HTTP/1.1\r\n", "POST ",
		"GET / HTTP/1.0\r\n",  "GET /",
		"Host: here\r\n",      "host: here\r\n",
	};
	struct fixture f;

	set_up(&f);
	for (size_t i = 0; i < countof(lines); i++)
		CHECK_INT(feed(&f, lines[i]), FEED_CLOSE);
	tear_down(&f);
}

static void any_cut_through_the_input_gives_the_same_requests(void)
{
	static const char input[] = "{\"op\":\"ping\"}\r\n\nnonsense\n"
				    "{\"op\":\"get\",\"key\":\"a\"}\n";
	static const enum feed_result expected[] = {FEED_REQUEST, FEED_NOTHING,
						    FEED_ERROR, FEED_REQUEST};

	for (size_t cut = 0; cut < sizeof(input); cut++) {
		struct fixture f;
		char part[sizeof(input)];
		size_t at = 0, n = 0, first = cut;

		set_up(&f);
		while (at < sizeof(input) - 1) {
			size_t end = at < first ? first : sizeof(input) - 1;
			enum feed_result r;

			memcpy(part, input + at, end - at);
			part[end - at] = '\0';
			r = feed(&f, part);
			if (r == FEED_MORE) {
				CHECK(at < first);
				first = 0; /* the rest has come */
				continue;
			}
			CHECK_INT(r, expected[n++]);
			at += f.feed.used;
		}
		CHECK_INT(n, 4);
		tear_down(&f);
	}
}

/* What comes of the lines. */
static const char *understood(const char *lines, bool one_by_one)
{
	static struct buf said;
	struct fixture f;

	set_up(&f);
	buf_clear(&said);
	f.feed = (struct feed){.max = 100000};
	for (const char *at = lines; *at != '\0'; at += f.feed.used) {
		size_t line = strcspn(at, "\n") + 1;

		f.feed.input = slice_of(at, one_by_one ? line : strlen(at));
		f.feed.used = 0;
		f.feed.hints = NULL;
		if (protocol_json.feed(f.own, &f.feed) == FEED_REQUEST)
			json_request_write(&said, &f.feed.request, 1);
		else
			buf_append_str(&said, err_text());
		buf_append_slice(&said, f.feed.tag);
		CHECK_INT(f.feed.used, line);
	}
	tear_down(&f);
	buf_append_char(&said, '\0');
	return said.data;
}

static void lines_alike_are_read_as_if_each_were_alone(void)
{
	static const char *const pipelines[] = {
		"{\"op\":\"get\",\"key\":\"a\"}\n{\"op\":\"get\",\"key\":"
		"\"bc\"}\n"
		"{\"op\":\"get\",\"key\":\"\"}\n{\"op\":\"get\",\"key\":"
		"\"a\\n\"}\n"
		"{\"op\":\"get\",\"key\":\"b\"}\n{\"op\":\"get\",\"key\":\"b\"}"
		"x\n"
		"{\"op\":\"get\",\"key\":\"c\",\"id\":7}\n",
		"{\"id\":1,\"op\":\"set\",\"key\":\"a\",\"value\":\"1\"}\n"
		"{\"id\":1,\"op\":\"set\",\"key\":\"b\",\"value\":\"\"}\n"
		"{\"id\":2,\"op\":\"set\",\"key\":\"b\",\"value\":\"2\"}\n"
		"{\"id\":2,\"op\":\"get\",\"key\":\"b\"}\n",
		"{\"op\":\"set\",\"key\":\"a\",\"value\":\"1\",\"ttl\":2}\r\n"
		"{\"op\":\"set\",\"key\":\"b\",\"value\":\"2\",\"ttl\":2}\r\n"
		"{\"op\":\"set\",\"key\":\"b\",\"value\":\"3\",\"ttl\":3}\n",
		"{\"value\":\"1\",\"op\":\"set\",\"key\":\"a\"}\n"
		"{\"value\":\"2\",\"op\":\"set\",\"key\":\"b\"}\n",
		"{\"op\":\"get\",\"key64\":\"YQ==\"}\n"
		"{\"op\":\"get\",\"key64\":\"Yg==\"}\n",
		"{\"op\":\"delete\",\"key\":\"a\"}\n{\"op\":\"delete\",\"key\":"
		"\"b\"}\n",
	};

	for (size_t i = 0; i < countof(pipelines); i++) {
		char *alone = strdup(understood(pipelines[i], true));

		CHECK_STR(understood(pipelines[i], false), alone);
		free(alone);
	}
}

static void the_keys_of_lines_alike_are_told_at_once(void)
{
	static const char lines[] =
		"{\"op\":\"set\",\"key\":\"a\",\"value\":\"1\"}\n"
		"{\"op\":\"set\",\"key\":\"bc\",\"value\":\"\"}\n"
		"{\"op\":\"ping\"}\n";
	struct fixture f;

	set_up(&f);
	f.feed = (struct feed){.input = slice_str(lines), .max = 1000};
	CHECK_INT(protocol_json.feed(f.own, &f.feed), FEED_REQUEST);
	CHECK(f.feed.nhints == 2 && !f.feed.hint_values);
	CHECK(slice_eq(f.feed.hints[0], slice_str("a")));
	CHECK(slice_eq(f.feed.hints[1], slice_str("bc")));
	tear_down(&f);
}

static bool is_resp(const char *head)
{
	return protocol_resp.sniff(slice_str(head));
}

static void the_first_byte_chooses_the_protocol(void)
{
	CHECK(is_resp("*1\r\n") && is_resp("$1\r\n"));
	CHECK(is_resp("PING") && is_resp("ping") && is_resp("\x01"));
	CHECK(!is_resp("{\"op\":\"ping\"}") && !is_resp("[1]"));
	CHECK(!is_resp(" {}") && !is_resp("42") && !is_resp("\xff"));
	CHECK(protocol_json.sniff(slice_str("\xff")));
}

TEST_MAIN(T(the_first_byte_chooses_the_protocol), T(a_whole_line_is_a_request),
	  T(half_a_line_waits), T(empty_lines_ask_for_nothing),
	  T(a_line_that_is_no_request_is_an_error),
	  T(a_whole_line_over_the_limit_is_too_big),
	  T(the_rest_of_a_line_over_the_limit_is_skipped),
	  T(http_is_shown_the_door),
	  T(any_cut_through_the_input_gives_the_same_requests),
	  T(lines_alike_are_read_as_if_each_were_alone),
	  T(the_keys_of_lines_alike_are_told_at_once))
