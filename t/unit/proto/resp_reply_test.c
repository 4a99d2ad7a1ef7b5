/*
 * resp_reply_test.c - the client's side of RESP: where a reply ends, and what
 * it is.
 */
#include "base/err.h"
#include "proto/resp/resp_reply.h"
#include "test.h"

#include <stdcountof.h>

/* Whole it is taken whole; each part of it is not enough. */
#define CHECK_TAKEN(text, reply)                                             \
	do {                                                                 \
		size_t test_len = sizeof(text) - 1;                          \
		for (size_t test_i = 0; test_i < test_len; test_i++)         \
			CHECK_INT(resp_reply_take(slice_of(text, test_i),    \
						  reply),                    \
				  0);                                        \
		CHECK_INT(resp_reply_take(slice_of(text "+X", test_len + 2), \
					  reply),                            \
			  test_len);                                         \
	} while (0)

#define CHECK_TEXT(slice, text) CHECK(slice_eq(slice, slice_str(text)))

static void a_line_is_a_status_an_error_or_a_number(void)
{
	struct resp_reply r;

	CHECK_TAKEN("+OK\r\n", &r);
	CHECK_INT(r.type, '+');
	CHECK_TEXT(r.text, "OK");
	CHECK_TAKEN("-ERR no such thing\r\n", &r);
	CHECK_INT(r.type, '-');
	CHECK_TEXT(r.text, "ERR no such thing");
	CHECK_TAKEN(":-42\r\n", &r);
	CHECK_INT(r.number, -42);
	CHECK_TAKEN(":9223372036854775807\r\n", &r);
	CHECK(r.number == INT64_MAX);
	CHECK_TAKEN(",3.5\r\n", &r);
	CHECK_TEXT(r.text, "3.5");
}

static void a_string_may_hold_line_ends(void)
{
	struct resp_reply r;

	CHECK_TAKEN("$6\r\na\r\nb\r\n\r\n", &r);
	CHECK_TEXT(r.text, "a\r\nb\r\n");
	CHECK(!r.null);
	CHECK_TAKEN("$0\r\n\r\n", &r);
	CHECK_INT(r.text.len, 0);
}

static void null_is_told_in_each_form(void)
{
	struct resp_reply r;

	CHECK_TAKEN("$-1\r\n", &r);
	CHECK(r.null);
	CHECK_TAKEN("*-1\r\n", &r);
	CHECK(r.null);
	CHECK_TAKEN("_\r\n", &r);
	CHECK(r.null);
}

static void an_aggregate_is_taken_with_its_elements(void)
{
	struct resp_reply r;

	CHECK_TAKEN("*2\r\n$1\r\n0\r\n*2\r\n+a\r\n:7\r\n", &r);
	CHECK_INT(r.number, 2);
	CHECK_TEXT(r.text, "$1\r\n0\r\n*2\r\n+a\r\n:7\r\n");
	CHECK_INT(resp_reply_take(r.text, &r), 7);
	CHECK_TEXT(r.text, "0");
	CHECK_TAKEN("%1\r\n+a\r\n+b\r\n", &r);
	CHECK_INT(r.number, 2);
	CHECK_TAKEN("~0\r\n", &r);
	CHECK_INT(r.number, 0);
}

static void what_is_no_reply_is_refused(void)
{
	static const char *const bad[] = {
		"\r\n",
		"hello\r\n",
		"+OK\n",
		"$x\r\n",
		"$-2\r\n",
		"$\r\n",
		":1x\r\n",
		":9223372036854775808\r\n",
		"*x\r\n",
		"$2\r\nabcd\r\n",
		"{\"ok\":true}\r\n",
		"$9999999999999999999\r\n",
		"*1\r\n?\r\n",
		"*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n+x\r\n",
	};
	struct resp_reply r;

	for (size_t i = 0; i < countof(bad); i++)
		CHECK_INT(resp_reply_take(slice_str(bad[i]), &r), KV_EPROTO);
}

TEST_MAIN(T(a_line_is_a_status_an_error_or_a_number),
	  T(a_string_may_hold_line_ends), T(null_is_told_in_each_form),
	  T(an_aggregate_is_taken_with_its_elements),
	  T(what_is_no_reply_is_refused))
