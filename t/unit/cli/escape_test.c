/*
 * escape_test.c - control characters in JSON output and in messages.
 */
#include "cli/records.h"
#include "test.h"

#include <stdcountof.h>

static void json_escapes_exactly_del_and_c1(void)
{
	static const char *const pieces[][2] = {
		{"a", "a"},
		{"\x7f", "\\u007f"},
		{"\xc2\x80", "\\u0080"},
		{"\xc2\x9f", "\\u009f"},
		{"\xc2\xa0", "\xc2\xa0"},
		{"\xc3\x9b", "\xc3\x9b"},
		{"\xe2\x80\x9c", "\xe2\x80\x9c"},
	};
	const size_t n = countof(pieces);

	/* Every sequence of up to five pieces, after text that must stay. */
	for (size_t code = 0; code < n * n * n * n * n; code++) {
		struct buf got = {0}, wanted = {0};

		buf_append_char(&got, '\x7f');
		buf_append_char(&wanted, '\x7f');
		for (size_t rest = code; rest != 0; rest /= n) {
			buf_append_str(&got, pieces[rest % n][0]);
			buf_append_str(&wanted, pieces[rest % n][1]);
		}
		record_escape_json(&got, 1);
		CHECK(slice_eq(buf_slice(&got), buf_slice(&wanted)));
		buf_release(&got);
		buf_release(&wanted);
	}
}

static void a_json_string_is_valid_whatever_the_bytes(void)
{
	struct buf out = {0};

	record_json_string(&out, "a\"\033\xc2\x9b");
	CHECK_SLICE(buf_slice(&out), "\"a\\\"\\u001b\\u009b\"");
	buf_release(&out);
}

static void a_message_keeps_text_and_backslashes(void)
{
	char to[64];

	CHECK_STR(message_escape(to, sizeof(to), "'a\\n' \xc3\xa9"),
		  "'a\\n' \xc3\xa9");
	CHECK_STR(message_escape(to, sizeof(to), "\n\t\033\x7f\xc2\x9b\xc3"),
		  "\\n\\t\\033\\177\\302\\233\\303");
}

static void a_long_message_is_cut_between_characters(void)
{
	const char *whole = "\\033\xf0\x9f\x98\x80\\033\xf0\x9f\x98\x80";
	char to[32];

	for (size_t size = 1; size <= 17; size++) {
		memset(to, '#', sizeof(to));
		message_escape(to, size,
			       "\033\xf0\x9f\x98\x80\033\xf0\x9f\x98\x80");
		CHECK_INT(strlen(to), (size - 1) / 4 * 4);
		CHECK(strncmp(to, whole, strlen(to)) == 0 && to[size] == '#');
	}
}

TEST_MAIN(T(json_escapes_exactly_del_and_c1),
	  T(a_json_string_is_valid_whatever_the_bytes),
	  T(a_message_keeps_text_and_backslashes),
	  T(a_long_message_is_cut_between_characters))
