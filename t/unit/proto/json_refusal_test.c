/*
 * json_refusal_test.c - requests in JSON lines that are refused: with which
 * code, and in which words.
 */
#include "json_parse.h"

#include "proto/json/json_text.h"

#include <stdcountof.h>

struct refusal {
	const char *line;
	int code;
	const char *text;
};

static void check_refusals(const struct refusal *r, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		int code = parse(r[i].line);

		if (code != r[i].code || strcmp(err_text(), r[i].text) != 0)
			test_fail(__FILE__, __LINE__,
				  "%s gives %d \"%s\", not %d \"%s\"",
				  r[i].line, code, code ? err_text() : "",
				  r[i].code, r[i].text);
	}
}

#define CHECK_REFUSALS(table) check_refusals(table, countof(table))

static void what_is_not_json_is_refused_with_the_place(void)
{
	static const struct refusal table[] = {
		{"", KV_EDATA,
		 "not valid JSON: unexpected end of line: a value is missing"},
		{"  \r", KV_EDATA,
		 "not valid JSON: unexpected end of line: a value is missing"},
		{"[]", KV_EDATA,
		 "not valid JSON at byte 1: the line must be an object, "
		 "'{...}'"},
		{"\"op\"", KV_EDATA,
		 "not valid JSON at byte 1: the line must be an object, "
		 "'{...}'"},
		{"\xef\xbb\xbf{}", KV_EDATA,
		 "not valid JSON at byte 1: the line must be an object, "
		 "'{...}'"},
		{"{", KV_EDATA,
		 "not valid JSON: unexpected end of line: a member name is "
		 "missing"},
		{"{op:1}", KV_EDATA,
		 "not valid JSON at byte 2: a member name is missing"},
		{"{\"op\" 1}", KV_EDATA,
		 "not valid JSON at byte 7: a ':' is missing"},
		{"{\"op\":}", KV_EDATA,
		 "not valid JSON at byte 7: a value is missing"},
		{"{\"op\":1,}", KV_EDATA,
		 "not valid JSON at byte 9: a member name is missing"},
		{"{\"op\":[1,]}", KV_EDATA,
		 "not valid JSON at byte 10: a value is missing"},
		{"{\"op\":[1 2]}", KV_EDATA,
		 "not valid JSON at byte 10: a ',' or ']' is missing"},
		{"{\"op\":[1}", KV_EDATA,
		 "not valid JSON at byte 9: a ',' or ']' is missing"},
		{"{\"op\":1]", KV_EDATA,
		 "not valid JSON at byte 8: a ',' or '}' is missing"},
		{"{\"op\":\"ping\"} {", KV_EDATA,
		 "not valid JSON at byte 15: unexpected data after the "
		 "object"},
		{"{\"op\":\"ping", KV_EDATA,
		 "not valid JSON: unexpected end of line: unterminated string"},
		{"{\"op\":\"pi\\x\"}", KV_EDATA,
		 "not valid JSON at byte 10: invalid escape sequence"},
		{"{\"op\":\"\\u12g4\"}", KV_EDATA,
		 "not valid JSON at byte 8: four hexadecimal digits must "
		 "follow '\\u'"},
		{"{\"op\":\"a\tb\"}", KV_EDATA,
		 "not valid JSON at byte 9: a control character in a string "
		 "must be escaped"},
		{"{\"op\":\v1}", KV_EDATA,
		 "not valid JSON at byte 7: a value is missing"},
		{"{\"op\":nul}", KV_EDATA,
		 "not valid JSON at byte 7: a value is missing"},
		{"{\"op\":True}", KV_EDATA,
		 "not valid JSON at byte 7: a value is missing"},
		{"{\"op\":'ping'}", KV_EDATA,
		 "not valid JSON at byte 7: a value is missing"},
	};

	CHECK_REFUSALS(table);
}

static void numbers_keep_to_the_grammar(void)
{
	static const struct refusal table[] = {
		{"{\"limit\":01}", KV_EDATA,
		 "not valid JSON at byte 11: a ',' or '}' is missing"},
		{"{\"limit\":1.}", KV_EDATA,
		 "not valid JSON at byte 12: a digit is missing"},
		{"{\"limit\":.5}", KV_EDATA,
		 "not valid JSON at byte 10: a value is missing"},
		{"{\"limit\":-}", KV_EDATA,
		 "not valid JSON at byte 11: a digit is missing"},
		{"{\"limit\":+1}", KV_EDATA,
		 "not valid JSON at byte 10: a value is missing"},
		{"{\"limit\":1e}", KV_EDATA,
		 "not valid JSON at byte 12: a digit is missing"},
		{"{\"limit\":0x10}", KV_EDATA,
		 "not valid JSON at byte 11: a ',' or '}' is missing"},
		{"{\"limit\":NaN}", KV_EDATA,
		 "not valid JSON at byte 10: a value is missing"},
		{"{\"limit\":1000000000000000000000000000000000000000000000000"
		 "000000000000000}",
		 KV_EDATA,
		 "not valid JSON at byte 10: a number has more than 63 "
		 "characters"},
	};

	CHECK_REFUSALS(table);
	CHECK_OK("{\"id\":1000000000000000000000000000000000000000000000000000"
		 "00000000000,\"op\":\"ping\"}");
}

static void text_that_is_no_text_is_refused_by_name(void)
{
#define NO_UTF8(n)                                                 \
	"contains invalid UTF-8: send it as base64 in 'key64' or " \
	"'value64', or an element in 'base64' (byte " n ")"
#define LONE(n) "contains an unpaired surrogate (byte " n ")"
	static const struct refusal table[] = {
		{"{\"key\":\"a\\u0000b\"}", KV_EDATA,
		 "'key' contains \\u0000, which is not allowed in text: send "
		 "it as base64 "
		 "in 'key64' or 'value64', or an element in 'base64' (byte "
		 "10)"},
		{"{\"value\":\"\x80\"}", KV_EDATA, "'value' " NO_UTF8("11")},
		{"{\"value\":\"\xc0\x80\"}", KV_EDATA,
		 "'value' " NO_UTF8("11")},
		{"{\"value\":\"\xc3\"}", KV_EDATA, "'value' " NO_UTF8("11")},
		{"{\"value\":\"\xed\xa0\x80\"}", KV_EDATA,
		 "'value' " NO_UTF8("11")},
		{"{\"value\":\"\xe2\x82\"}", KV_EDATA,
		 "'value' " NO_UTF8("11")},
		{"{\"value\":\"\xf4\x90\x80\x80\"}", KV_EDATA,
		 "'value' " NO_UTF8("11")},
		{"{\"value\":\"\xff\"}", KV_EDATA, "'value' " NO_UTF8("11")},
		{"{\"key\":\"\\ud800\"}", KV_EDATA, "'key' " LONE("15")},
		{"{\"key\":\"\\udc00\"}", KV_EDATA, "'key' " LONE("9")},
		{"{\"key\":\"\\ud800\\n\"}", KV_EDATA, "'key' " LONE("15")},
		{"{\"key\":\"\\ud800\\ud800\"}", KV_EDATA, "'key' " LONE("15")},
		{"{\"key\":\"\\ud800x\"}", KV_EDATA, "'key' " LONE("15")},
	};

	CHECK_REFUSALS(table);
	CHECK_INT(parse_bytes("{\"op\":\"get\",\"key\":\"a\0b\"}", 24),
		  KV_EDATA);
	CHECK_STR(err_text(), "not valid JSON at byte 21: a control character "
			      "in a string must be escaped");
}

static void bad_text_is_blamed_on_the_member_around_it(void)
{
	CHECK_INT(parse("{\"keys\":[{\"id\":1},\"\\ud83d\"]}"), KV_EDATA);
	CHECK(strstr(err_text(), "'keys' contains") != NULL);
}

static void an_escaped_replacement_character_is_no_lone_surrogate(void)
{
	CHECK_INT(parse("{\"op\":\"get\",\"key\":\"\\ufffd\"}"), 0);
	CHECK(slice_eq(req.keys[0], slice_str("\xef\xbf\xbd")));
}

static void fields_are_known_and_belong_to_the_op(void)
{
	static const struct refusal table[] = {
		{"{}", KV_EDATA, "'op' is missing"},
		{"{\"op\":1}", KV_EDATA, "'op' must be a string"},
		{"{\"op\":\"pong\"}", KV_EDATA, "unknown op 'pong'"},
		{"{\"op\":\"p\xc3\xa9\\u001b\"}", KV_EDATA,
		 "unknown op 'p\?\?\?'"},
		{"{\"op\":\"ping\",\"colour\":1}", KV_EDATA,
		 "unknown field 'colour'"},
		{"{\"op\":\"ping\",\"OP\":1}", KV_EDATA, "unknown field 'OP'"},
		{"{\"op\":\"ping\",\"\":1}", KV_EDATA, "unknown field ''"},
		{"{\"op\":\"ping\",\"op64\":\"\"}", KV_EDATA,
		 "unknown field 'op64'"},
		{"{\"op\":\"ping\",\"key640\":\"\"}", KV_EDATA,
		 "unknown field 'key640'"},
		{"{\"op\":\"ping\",\"key\":\"a\"}", KV_EDATA,
		 "'key' is not allowed in 'ping'"},
		{"{\"op\":\"get\",\"key\":\"a\",\"ttl\":1}", KV_EDATA,
		 "'ttl' is not allowed in 'get'"},
		{"{\"op\":\"count\",\"limit\":1}", KV_EDATA,
		 "'limit' is not allowed in 'count'"},
		{"{\"op\":\"mget\",\"keys\":[],\"value64\":\"\"}", KV_EDATA,
		 "'value64' is not allowed in 'mget'"},
		{"{\"op\":\"get\"}", KV_EDATA, "'key' is missing"},
		{"{\"op\":\"set\",\"key\":\"a\"}", KV_EDATA,
		 "'value' is missing"},
		{"{\"op\":\"mget\"}", KV_EDATA, "'keys' is missing"},
		{"{\"op\":\"bulk_set\"}", KV_EDATA, "'items' is missing"},
		{"{\"op\":\"ping\",\"op\":\"ping\"}", KV_EDATA,
		 "'op' is given twice"},
		{"{\"op\":\"ping\",\"id\":1,\"id\":2}", KV_EDATA,
		 "'id' is given twice"},
		{"{\"op\":\"get\",\"key\":\"a\",\"k\\u0065y\":\"b\"}", KV_EDATA,
		 "'key' is given twice"},
		{"{\"op\":\"get\",\"key64\":\"\",\"key64\":\"\"}", KV_EDATA,
		 "'key64' is given twice"},
		{"{\"op\":\"get\",\"key\":\"a\",\"key64\":\"YQ==\"}", KV_EDATA,
		 "'key' and 'key64' are mutually exclusive"},
		{"{\"op\":\"get\",\"key64\":\"YQ==\",\"key\":\"a\"}", KV_EDATA,
		 "'key' and 'key64' are mutually exclusive"},
	};

	CHECK_REFUSALS(table);
}

static void types_and_ranges_are_checked(void)
{
	static const struct refusal table[] = {
		{"{\"op\":\"get\",\"key\":1}", KV_EDATA,
		 "'key' must be a string"},
		{"{\"op\":\"get\",\"key\":null}", KV_EDATA,
		 "'key' must be a string"},
		{"{\"op\":\"get\",\"key64\":[\"a\"]}", KV_EDATA,
		 "'key64' must be a string"},
		{"{\"op\":\"get\",\"key\":\"\"}", KV_EDATA,
		 "'key' must not be empty"},
		{"{\"op\":\"get\",\"key64\":\"\"}", KV_EDATA,
		 "'key64' must not be empty"},
		{"{\"op\":\"set\",\"key\":\"a\",\"value\":{\"x\":1}}", KV_EDATA,
		 "'value' must be a string"},
		{"{\"op\":\"ping\",\"id\":true}", KV_EDATA,
		 "'id' must be a string or a number"},
		{"{\"op\":\"ping\",\"id\":[1]}", KV_EDATA,
		 "'id' must be a string or a number"},
		{"{\"op\":\"mget\",\"keys\":\"a\"}", KV_EDATA,
		 "'keys' must be a list"},
		{"{\"op\":\"bulk_set\",\"items\":{}}", KV_EDATA,
		 "'items' must be a list"},
		{"{\"op\":\"set\",\"key\":\"a\",\"value\":\"\",\"if\":\"x\"}",
		 KV_EDATA, "'if' must be \"absent\" or \"present\""},
		{"{\"op\":\"set\",\"key\":\"a\",\"value\":\"\",\"if\":true}",
		 KV_EDATA, "'if' must be a string"},
		{"{\"op\":\"set\",\"key\":\"a\",\"value\":\"\",\"if\":"
		 "\"absent\",\"if_version\":\"1\"}",
		 KV_EDATA, "'if' and 'if_version' are mutually exclusive"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"debug_unreliable\":1}",
		 KV_EDATA, "'debug_unreliable' must be true or false"},
		{"{\"op\":\"get\",\"key\":\"a\",\"stale\":1}", KV_EDATA,
		 "'stale' must be true or false"},
		{"{\"op\":\"set\",\"key\":\"a\",\"value\":\"\",\"stale\":"
		 "true}",
		 KV_EDATA, "'stale' is not allowed in 'set'"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"number\":1,\"client\":"
		 "\"0123456789abcdef0123456789abcde\"}",
		 KV_EDATA, "'client' must be 32 hexadecimal digits"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"number\":1,\"client\":"
		 "\"0123456789abcdef0123456789abcdef0\"}",
		 KV_EDATA, "'client' must be 32 hexadecimal digits"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"number\":1,\"client\":"
		 "\"0123456789abcdef0123456789abcdeg\"}",
		 KV_EDATA, "'client' must be 32 hexadecimal digits"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"number\":1,\"client\":1}",
		 KV_EDATA, "'client' must be 32 hexadecimal digits"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"number\":0,\"client\":"
		 "\"0123456789abcdef0123456789ABCDEF\"}",
		 KV_EDATA, "'number' must be a whole number from 1 to 2^53"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"number\":1}", KV_EDATA,
		 "'client' and 'number' must be given together"},
		{"{\"op\":\"get\",\"key\":\"a\",\"number\":1}", KV_EDATA,
		 "'number' is not allowed in 'get'"},
		{"{\"op\":\"scan\",\"reverse\":\"yes\"}", KV_EDATA,
		 "'reverse' must be true or false"},
		{"{\"op\":\"scan\",\"keys_only\":0}", KV_EDATA,
		 "'keys_only' must be true or false"},
		{"{\"op\":\"scan\",\"cursor\":1}", KV_EDATA,
		 "'cursor' must be a string"},
		{"{\"op\":\"delete\"}", KV_EDATA,
		 "'delete' takes exactly one of 'key', 'keys' and 'prefix'"},
		{"{\"op\":\"delete\",\"key\":\"a\",\"prefix\":\"b\"}", KV_EDATA,
		 "'delete' takes exactly one of 'key', 'keys' and 'prefix'"},
		{"{\"op\":\"delete\",\"prefix\":\"\",\"if_version\":\"1\"}",
		 KV_EDATA,
		 "'if' and 'if_version' require 'key', not 'keys' or "
		 "'prefix'"},
	};

	CHECK_REFUSALS(table);
}

static void a_ttl_is_finite_and_above_zero(void)
{
	static const char *const wrong[] = {
		"0", "-1", "-0", "1e999", "-1e999", "31557600001", "1e-999",
	};

	for (size_t i = 0; i < countof(wrong); i++) {
		char line[128];

		snprintf(line, sizeof(line),
			 "{\"op\":\"set\",\"key\":\"a\",\"value\":\"\","
			 "\"ttl\":%s}",
			 wrong[i]);
		CHECK_INT(parse(line), KV_EDATA);
		CHECK_STR(err_text(), "'ttl' must be above 0 and at most "
				      "31557600000 seconds");
	}
	CHECK_INT(parse("{\"op\":\"set\",\"key\":\"a\",\"value\":\"\","
			"\"ttl\":\"1\"}"),
		  KV_EDATA);
	CHECK_STR(err_text(), "'ttl' must be a number of seconds");
	CHECK_OK("{\"op\":\"set\",\"key\":\"a\",\"value\":\"\","
		 "\"ttl\":31557600000}");
	CHECK(req.changes[0].expires_ms == NOW + 31557600000000ull);
}

static void a_limit_is_a_whole_number_that_a_double_holds(void)
{
	static const char *const wrong[] = {
		"-1",	 "1.5",	 "9007199254740993e1", "1e300", "1e999",
		"\"1\"", "null",
	};

	for (size_t i = 0; i < countof(wrong); i++) {
		char line[128];

		snprintf(line, sizeof(line), "{\"op\":\"scan\",\"limit\":%s}",
			 wrong[i]);
		CHECK_INT(parse(line), KV_EDATA);
		CHECK_STR(err_text(),
			  "'limit' must be a whole number from 0 to 2^53");
	}
	CHECK_OK("{\"op\":\"scan\",\"limit\":1e2}");
	CHECK_INT(req.range.limit, 100);
	CHECK_OK("{\"op\":\"scan\",\"limit\":0}");
	CHECK_INT(req.range.limit, 0);
}

static void if_version_is_digits_within_64_bits(void)
{
	static const char *const wrong[] = {
		"\"\"",
		"\"-1\"",
		"\"+1\"",
		"\" 1\"",
		"\"1 \"",
		"\"07\"",
		"\"18446744073709551616\"",
		"7",
		"\"7x\"",
		"\"0x7\"",
		"\"99999999999999999999\"",
	};

	for (size_t i = 0; i < countof(wrong); i++) {
		char line[128];

		snprintf(line, sizeof(line),
			 "{\"op\":\"delete\",\"key\":\"a\",\"if_version\":%s}",
			 wrong[i]);
		CHECK_INT(parse(line), KV_EDATA);
		CHECK(strstr(err_text(), "'if_version' must be a string of "
					 "decimal digits") != NULL);
	}
	CHECK_OK("{\"op\":\"delete\",\"key\":\"a\",\"if_version\":\"0\"}");
	CHECK_INT(req.changes[0].if_version, 0);
}

static void base64_is_strict(void)
{
	static const char *const wrong[] = {
		"YQ",	   "YQ=",  "YQ===", "YQ==YQ==",	 "YR==",
		"YWJ=",	   "=",	   "====",  "Y===",	 "Y Q=",
		"YQ==\\n", "YW-_", "Y=Q=",  "\\u00e9YQ",
	};

	for (size_t i = 0; i < countof(wrong); i++) {
		char line[128];

		snprintf(line, sizeof(line),
			 "{\"op\":\"get\",\"key64\":\"%s\"}", wrong[i]);
		CHECK_INT(parse(line), KV_EDATA);
		CHECK_STR(err_text(), "'key64' must be standard base64 with "
				      "padding");
	}
	CHECK_OK("{\"op\":\"get\",\"key64\":\"YWI=\"}");
	CHECK_SLICE(req.keys[0], "ab");
	CHECK_OK("{\"op\":\"get\",\"key64\":\"+\\/+\\/\"}");
	CHECK_SLICE(req.keys[0], "\xfb\xff\xbf");
}

static const char base64_digits[] =
	"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/* RFC 4648, bit by bit. Returns the length. */
static size_t slow_base64(const char *bytes, size_t len, char *to)
{
	size_t n = 0;

	for (size_t bit = 0; bit < 8 * len; bit += 6) {
		unsigned v = 0;

		for (size_t i = bit; i < bit + 6; i++)
			v = 2 * v + (i < 8 * len &&
				     (bytes[i / 8] & 0x80 >> i % 8) != 0);
		to[n++] = base64_digits[v];
	}
	while (n % 4 != 0)
		to[n++] = '=';
	return n;
}

static void base64_of_any_length_is_standard_and_decodes_in_place(void)
{
	char bytes[50], wanted[68];
	struct buf text = {0};

	for (size_t i = 0; i < 256 * sizeof(bytes); i++) {
		size_t len = i / 256, n;

		for (size_t j = 0; j < len; j++)
			bytes[j] = (char)(i + 37 * j);
		n = slow_base64(bytes, len, wanted);
		buf_clear(&text);
		base64_write(&text, slice_of(bytes, len));
		CHECK(slice_eq(buf_slice(&text), slice_of(wanted, n)));
		CHECK(base64_decode(text.data, text.len, text.data, &n));
		CHECK(slice_eq(slice_of(text.data, n), slice_of(bytes, len)));
	}
	buf_release(&text);
}

static void base64_takes_only_digits_in_any_place(void)
{
	char text[40], bytes[30];
	size_t n;

	for (size_t i = 0; i < 256 * sizeof(text); i++) {
		size_t at = i / 256;
		char c = (char)i;

		memset(text, 'A', sizeof(text));
		text[at] = c;
		CHECK_INT(base64_decode(text, sizeof(text), bytes, &n),
			  (c != '\0' && strchr(base64_digits, c) != NULL) ||
				  (c == '=' && at == sizeof(text) - 1));
	}
}

static void a_bad_member_of_a_list_is_named_by_its_number(void)
{
	static const struct refusal table[] = {
		{"{\"op\":\"mget\",\"keys\":[\"a\",1]}", KV_EDATA,
		 "keys[1]: must be a string or an object with 'key64'"},
		{"{\"op\":\"mget\",\"keys\":[\"\"]}", KV_EDATA,
		 "keys[0]: 'key' must not be empty"},
		{"{\"op\":\"delete\",\"keys\":[{}]}", KV_EDATA,
		 "keys[0]: 'key' is missing"},
		{"{\"op\":\"mget\",\"keys\":[{\"value\":\"a\"}]}", KV_EDATA,
		 "keys[0]: 'value' is not allowed in a key"},
		{"{\"op\":\"bulk_set\",\"items\":[[\"a\",\"1\"],7]}", KV_EDATA,
		 "items[1]: must be a pair, [key, value], or an object"},
		{"{\"op\":\"bulk_set\",\"items\":[{\"key\":\"a\",\"type\":"
		 "\"stream\",\"value\":[[\"2-0\",[\"f\",\"v\"]]],"
		 "\"max_deleted_id\":\"x\",\"last_id\":\"1-0\"}]}",
		 KV_EDATA,
		 "items[0]: a stream ID must be a string such as \"17-0\""},
		{"{\"op\":\"bulk_set\",\"items\":[[]]}", KV_EDATA,
		 "items[0]: a pair must be two strings, key and value"},
		{"{\"op\":\"bulk_set\",\"items\":[[\"a\"]]}", KV_EDATA,
		 "items[0]: a pair must be two strings, key and value"},
		{"{\"op\":\"bulk_set\",\"items\":[[\"a\",1]]}", KV_EDATA,
		 "items[0]: a pair must be two strings, key and value"},
		{"{\"op\":\"bulk_set\",\"items\":[[\"a\",\"b\",\"c\"]]}",
		 KV_EDATA,
		 "items[0]: a pair must be two strings, key and value"},
		{"{\"op\":\"bulk_set\",\"items\":[[\"\",\"b\"]]}", KV_EDATA,
		 "items[0]: 'key' must not be empty"},
		{"{\"op\":\"bulk_set\",\"items\":[{\"key\":\"a\"}]}", KV_EDATA,
		 "items[0]: 'value' is missing"},
		{"{\"op\":\"bulk_set\",\"items\":[{\"key\":\"a\",\"value\":"
		 "\"b\",\"tll\":1}]}",
		 KV_EDATA, "items[0]: unknown field 'tll'"},
		{"{\"op\":\"bulk_set\",\"items\":[{\"key\":\"a\",\"value\":"
		 "\"b\",\"ttl\":0}]}",
		 KV_EDATA,
		 "items[0]: 'ttl' must be above 0 and at most 31557600000 "
		 "seconds"},
		{"{\"op\":\"bulk_set\",\"items\":[{\"key\":\"a\",\"key\":"
		 "\"b\",\"value\":\"\"}]}",
		 KV_EDATA, "items[0]: 'key' is given twice"},
		{"{\"op\":\"mget\",\"keys\":[],\"keys\":[]}", KV_EDATA,
		 "'keys' is given twice"},
		{"{\"op\":\"mget\",\"keys\":[\"a\"],\"items\":[]}", KV_EDATA,
		 "'items' is not allowed in 'mget'"},
	};

	CHECK_REFUSALS(table);
}

static void check_repeated(const char *head, const char *unit, size_t n,
			   const char *tail, int code, const char *text)
{
	char *line = repeated(head, unit, n, tail);
	int got = parse(line);

	free(line);
	CHECK_INT(got, code);
	if (code != 0)
		CHECK_STR(err_text(), text);
}

static void keys_and_values_up_to_their_limits_pass(void)
{
	check_repeated("{\"op\":\"get\",\"key\":\"", "k", KV_KEY_MAX, "\"}", 0,
		       "");
	CHECK_INT(req.keys[0].len, KV_KEY_MAX);
	check_repeated("{\"op\":\"get\",\"key\":\"", "k", KV_KEY_MAX + 1, "\"}",
		       KV_ETOOBIG,
		       "'key' has 65537 bytes, over the limit of 65536");
	check_repeated("{\"op\":\"mget\",\"keys\":[\"", "k", KV_KEY_MAX + 1,
		       "\"]}", KV_ETOOBIG,
		       "keys[0]: 'key' has 65537 bytes, over the limit of "
		       "65536");
	check_repeated("{\"op\":\"scan\",\"from\":\"", "k", KV_KEY_MAX + 1,
		       "\"}", KV_ETOOBIG,
		       "'from' has 65537 bytes, over the limit of 65536");
	check_repeated("{\"op\":\"set\",\"key\":\"k\",\"value\":\"",
		       "0123456789abcdef", KV_VALUE_MAX / 16, "\"}", 0, "");
	CHECK_INT(req.changes[0].value.len, KV_VALUE_MAX);
	check_repeated("{\"op\":\"set\",\"key\":\"k\",\"value\":\"",
		       "0123456789abcdef", KV_VALUE_MAX / 16, "x\"}",
		       KV_ETOOBIG,
		       "'value' has 67108865 bytes, over the limit of "
		       "67108864");
	check_repeated("{\"op\":\"bulk_set\",\"items\":[[\"k\",\"",
		       "0123456789abcdef", KV_VALUE_MAX / 16, "x\"]]}",
		       KV_ETOOBIG,
		       "items[0]: 'value' has 67108865 bytes, over the limit "
		       "of 67108864");
	arena_empty(arena);
}

static void an_id_has_at_most_256_bytes(void)
{
	check_repeated("{\"op\":\"ping\",\"id\":\"", "i", 254, "\"}", 0, "");
	CHECK_INT(id.len, 256);
	check_repeated("{\"op\":\"ping\",\"id\":\"", "i", 255, "\"}",
		       KV_ETOOBIG, "'id' has 257 bytes, over the limit of 256");
	CHECK_INT(id.len, 0);
}

static void nesting_ends_at_32(void)
{
	/* The outermost object is the first level. */
	check_repeated("{\"op\":", "[", 31, "", KV_EDATA,
		       "not valid JSON: unexpected end of line: a value is "
		       "missing");
	check_repeated(
		"{\"op\":", "[", 32, "", KV_EDATA,
		"not valid JSON at byte 38: nested more than 32 levels deep");
	check_repeated(
		"{\"op\":", "{\"a\":", 1000000, "", KV_EDATA,
		"not valid JSON at byte 162: nested more than 32 levels deep");
}

static void a_flood_of_values_is_refused(void)
{
	check_repeated("{\"op\":[0", ",0", 1000000, "]}", KV_EDATA,
		       "'op' must be a string");
	check_repeated("{\"op\":\"bulk_set\",\"items\":[[0", ",0", 1000000,
		       "]]}", KV_EDATA,
		       "items[0]: a pair must be two strings, key and value");
	check_repeated(
		"{\"op\":\"mget\",\"keys\":[0", ",0", JSON_LIST_MAX, "]}",
		KV_ETOOBIG,
		"'keys' has 4000001 elements, over the limit of 4000000");
	check_repeated("{\"op\":\"bulk_set\",\"items\":[0", ",0", JSON_LIST_MAX,
		       "]}", KV_ETOOBIG,
		       "'items' has 4000001 elements, over the limit of "
		       "4000000");
}

TEST_MAIN(T(what_is_not_json_is_refused_with_the_place),
	  T(numbers_keep_to_the_grammar),
	  T(text_that_is_no_text_is_refused_by_name),
	  T(bad_text_is_blamed_on_the_member_around_it),
	  T(an_escaped_replacement_character_is_no_lone_surrogate),
	  T(fields_are_known_and_belong_to_the_op),
	  T(types_and_ranges_are_checked), T(a_ttl_is_finite_and_above_zero),
	  T(a_limit_is_a_whole_number_that_a_double_holds),
	  T(if_version_is_digits_within_64_bits), T(base64_is_strict),
	  T(base64_of_any_length_is_standard_and_decodes_in_place),
	  T(base64_takes_only_digits_in_any_place),
	  T(a_bad_member_of_a_list_is_named_by_its_number),
	  T(keys_and_values_up_to_their_limits_pass),
	  T(an_id_has_at_most_256_bytes), T(nesting_ends_at_32),
	  T(a_flood_of_values_is_refused))
