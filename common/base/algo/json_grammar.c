/*
 * json_grammar.c - see json_grammar.h.
 */
#include "base/algo/json_grammar.h"

#include "base/bytes.h"

#include <stdcountof.h>
#include <utf8proc.h>

#define REPLACEMENT 0xfffd
#define AS_BASE64 \
	"send it as base64 in 'key64' or 'value64', or an element in 'base64'"

static const char *fail(struct json_strict *strict, enum json_fault fault,
			const char *at, const char *why)
{
	if (strict != NULL) {
		strict->fault = fault;
		strict->at = at;
		strict->why = why;
	}
	return NULL;
}

const char *json_syntax_error(struct json_strict *strict, const char *at,
			      const char *why)
{
	return fail(strict, JSON_BAD_SYNTAX, at, why);
}

static bool has_limits(const struct json_strict *strict)
{
	return strict != NULL && !strict->syntax_only;
}

/* ---- strings ---- */

/* The UTF-16 code unit of a \uXXXX, or -1. */
static int32_t code_unit(const char *at, const char *end)
{
	int32_t unit = 0;

	if (end - at < 6 || at[0] != '\\' || at[1] != 'u')
		return -1;
	for (int i = 2; i < 6; i++) {
		int digit = hex_value(at[i]);

		if (digit < 0)
			return -1;
		unit = (unit * 16) + digit;
	}
	return unit;
}

/* The character of a two-byte escape, or 0. */
static int32_t short_escape(const char *at, const char *end)
{
	static const unsigned char meanings[256] = {
		['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
		['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t',
	};

	return end - at >= 2 ? meanings[(unsigned char)at[1]] : 0;
}

const char *json_scan_escape(const char *at, const char *end, int32_t *c)
{
	int32_t low;

	*c = short_escape(at, end);
	if (*c != 0)
		return at + 2;
	*c = code_unit(at, end);
	if (*c < 0) {
		*c = REPLACEMENT;
		return at + 1;
	}
	if (*c < 0xd800 || *c > 0xdfff)
		return at + 6;
	low = code_unit(at + 6, end);
	if (*c > 0xdbff || low < 0xdc00 || low > 0xdfff) {
		*c = REPLACEMENT;
		return at + 6;
	}
	*c = 0x10000 + ((*c - 0xd800) * 0x400) + (low - 0xdc00);
	return at + 12;
}

struct slice json_scan_unescape(const char **at, const char *end, char room[4])
{
	int32_t c;

	*at = json_scan_escape(*at, end, &c);
	return slice_of(room, (size_t)utf8proc_encode_char(c, (void *)room));
}

const char *json_skip_utf8(const char *at, const char *end)
{
	while (at < end && (unsigned char)*at >= 0x80) {
		utf8proc_int32_t c;
		utf8proc_ssize_t n = utf8proc_iterate(
			(const utf8proc_uint8_t *)at, end - at, &c);

		if (n <= 0)
			return NULL;
		at += n;
	}
	return at;
}

static const char *skip_escape(const char *at, const char *end,
			       struct json_strict *strict)
{
	const char *after;
	int32_t unit, c;

	if (strict != NULL)
		strict->escaped = true;
	if (short_escape(at, end) != 0)
		return at + 2;
	if (end - at < 2 || at[1] != 'u')
		return json_syntax_error(strict, at, "invalid escape sequence");
	unit = code_unit(at, end);
	if (unit < 0)
		return json_syntax_error(
			strict, at,
			"four hexadecimal digits must follow '\\u'");
	if (strict == NULL || strict->syntax_only)
		return at + 6;
	if (unit == 0 && !strict->allows_nul)
		return fail(strict, JSON_BAD_TEXT, at,
			    "contains \\u0000, which is not allowed in "
			    "text: " AS_BASE64);
	after = json_scan_escape(at, end, &c);
	if (c == REPLACEMENT && unit != REPLACEMENT)
		return fail(strict, JSON_BAD_TEXT, unit < 0xdc00 ? after : at,
			    "contains an unpaired surrogate");
	return after;
}

/* A control character, or bytes that are not ASCII. */
static const char *skip_unescaped(const char *at, const char *end,
				  struct json_strict *strict)
{
	const char *after = json_skip_utf8(at, end);

	if (after == at)
		return json_syntax_error(
			strict, at,
			"a control character in a string must be escaped");
	if (after != NULL)
		return after;
	if (strict == NULL || strict->syntax_only)
		return json_syntax_error(strict, at, "invalid UTF-8");
	return fail(strict, JSON_BAD_TEXT, at,
		    "contains invalid UTF-8: " AS_BASE64);
}

const char *json_skip_rest(const char *at, const char *end,
			   struct json_strict *strict)
{
	while (at != end && *at != '"') {
		at = *at == '\\' ? skip_escape(at, end, strict)
				 : skip_unescaped(at, end, strict);
		if (at == NULL)
			return NULL;
		at = strict != NULL
			     ? json_skip_plain(at, end)
			     : byte_scan(at, end, json_is_quote_or_backslash);
	}
	return at != end ? at + 1
			 : json_syntax_error(strict, at, "unterminated string");
}

/* ---- other values ---- */

static bool is_at(const char *at, const char *end, char c)
{
	return at != NULL && at != end && *at == c;
}

static bool is_digit(const char *at, const char *end)
{
	return at != end && *at >= '0' && *at <= '9';
}

static const char *skip_digits(const char *at, const char *end,
			       struct json_strict *strict)
{
	if (!is_digit(at, end))
		return json_syntax_error(strict, at, "a digit is missing");
	while (is_digit(at, end))
		at++;
	return at;
}

static const char *skip_number(const char *first, const char *end,
			       struct json_strict *strict)
{
	const char *at = first + (*first == '-');

	at = strict != NULL && is_at(at, end, '0')
		     ? at + 1
		     : skip_digits(at, end, strict);
	if (is_at(at, end, '.'))
		at = skip_digits(at + 1, end, strict);
	if (is_at(at, end, 'e') || is_at(at, end, 'E')) {
		at++;
		at += is_at(at, end, '+') || is_at(at, end, '-');
		at = skip_digits(at, end, strict);
	}
	if (has_limits(strict) && at != NULL && at - first > JSON_NUMBER_MAX)
		return json_syntax_error(
			strict, first, "a number has more than 63 characters");
	return at;
}

const char *json_skip_literal(const char *at, const char *end,
			      struct json_strict *strict)
{
	static const char *const words[] = {"true", "false",	"null",
					    "NaN",  "Infinity", "-Infinity"};
	struct slice rest = slice_of(at, (size_t)(end - at));
	size_t n = strict != NULL ? 3 : countof(words);
	bool has_sign = is_at(at, end, '-');

	if (is_digit(at + has_sign, end))
		return skip_number(at, end, strict);
	for (size_t i = 0; i < n; i++)
		if (is_at(at, end, *words[i]) &&
		    slice_has_prefix(rest, slice_str(words[i])))
			return at + strlen(words[i]);
	return json_syntax_error(strict, at + has_sign,
				 has_sign ? "a digit is missing"
					  : "a value is missing");
}

static const char *open_container(struct json_nesting *n, const char *at,
				  const char *end, struct json_strict *strict)
{
	if (n->depth == JSON_NESTING_MAX)
		return fail(strict, JSON_TOO_DEEP, at, NULL);
	if (has_limits(strict) && strict->depth + n->depth == JSON_DEPTH_MAX)
		return json_syntax_error(strict, at,
					 "nested more than 32 levels deep");
	if (has_limits(strict))
		n->names[n->depth] = strict->name;
	n->closers[n->depth++] = *at == '{' ? '}' : ']';
	return json_skip_space(at + 1, end);
}

/* After a value: goes to the next one, or to the end of all containers. */
static const char *next_member(struct json_nesting *n, const char *at,
			       const char *end, struct json_strict *strict)
{
	while (n->depth != 0) {
		char closer = n->closers[n->depth - 1];

		at = json_skip_space(at, end);
		if (is_at(at, end, ','))
			return json_skip_space(at + 1, end);
		if (!is_at(at, end, closer))
			return json_syntax_error(
				strict, at,
				closer == '}' ? "a ',' or '}' is missing"
					      : "a ',' or ']' is missing");
		at++;
		n->depth--;
		if (has_limits(strict))
			strict->name = n->names[n->depth];
	}
	return at;
}

/* Skips a scalar, or enters a container, and goes to the next member. */
static inline const char *pass_token(struct json_nesting *n, const char *at,
				     const char *end,
				     struct json_strict *strict)
{
	if (is_at(at, end, '{') || is_at(at, end, '[')) {
		n->token_end = at + 1;
		at = open_container(n, at, end, strict);
		if (at == NULL || !is_at(at, end, n->closers[n->depth - 1]))
			return at;
	} else {
		at = n->token_end =
			is_at(at, end, '"')
				? json_skip_string(at, end, strict)
				: json_skip_literal(at, end, strict);
	}
	return at != NULL ? next_member(n, at, end, strict) : NULL;
}

__attribute__((always_inline)) static inline const char *step(
	struct json_nesting *n, const char *at, const char *end,
	struct json_strict *strict)
{
	at = pass_token(n, at, end, strict);
	n->name = NULL;
	if (at == NULL || n->depth == 0)
		return at;
	if (strict != NULL)
		strict->members += n->depth == 1;
	if (n->closers[n->depth - 1] != '}')
		return at;
	n->name = at;
	return json_skip_name(at, end, strict);
}

__attribute__((flatten)) const char *json_step(struct json_nesting *n,
					       const char *at, const char *end)
{
	return step(n, at, end, NULL);
}

const char *json_skip_value(const char *at, const char *end,
			    struct json_strict *strict)
{
	struct json_nesting n;

	n.depth = 0;
	do
		at = step(&n, at, end, strict);
	while (at != NULL && n.depth != 0);
	return at;
}
