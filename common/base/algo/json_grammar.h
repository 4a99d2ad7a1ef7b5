/*
 * json_grammar.h - the one scanner of JSON, for requests, imports and values.
 *
 * A json_skip_ function takes the start of something and returns its end, or
 * NULL if it is invalid. With a `strict` of NULL it is lenient, as search
 * needs: it accepts NaN, Infinity, leading zeros and any byte in a string.
 * Otherwise it accepts RFC 8259, and says in `strict` what was wrong.
 */
#ifndef BASE_ALGO_JSON_GRAMMAR_H
#define BASE_ALGO_JSON_GRAMMAR_H

#include "base/algo/byte_scan.h"
#include "base/slice.h"

#define JSON_NESTING_MAX 1024U
/* The protocol's limits. It also refuses lone surrogates and \u0000. */
#define JSON_DEPTH_MAX 32U
#define JSON_NUMBER_MAX 63 /* characters */

struct json_strict {
	bool syntax_only; /* without the protocol's limits */
	bool allows_nul;
	unsigned depth; /* containers around the text */

	/* These are set by what is skipped. */
	bool escaped;	   /* a string had a backslash */
	unsigned members;  /* of the outermost container */
	struct slice name; /* of the innermost member, with its escapes */

	/* After NULL. */
	enum json_fault {
		JSON_BAD_SYNTAX,
		JSON_BAD_TEXT, /* the protocol cannot carry this string */
		JSON_TOO_DEEP, /* beyond JSON_NESTING_MAX */
	} fault;
	const char *at, *why;
};

/* Records a syntax error, and returns NULL. */
const char *json_syntax_error(struct json_strict *strict, const char *at,
			      const char *why);

static inline const char *json_skip_space(const char *at, const char *end)
{
	while (at < end && *at <= ' ' &&
	       (*at == ' ' || *at == '\n' || *at == '\r' || *at == '\t'))
		at++;
	return at;
}

static inline bytes16 json_is_quote_or_backslash(bytes16 v)
{
	return (v == '"') | (v == '\\');
}

static inline bytes16 json_is_special(bytes16 v)
{
	return (v < ' ') | json_is_quote_or_backslash(v);
}

/* The first quote, backslash, control character or byte that is not ASCII, or
 * `end`. */
static inline const char *json_skip_plain(const char *at, const char *end)
{
	return byte_scan(at, end, json_is_special);
}

/* Skips the bytes that are not ASCII. NULL: they are not UTF-8. */
const char *json_skip_utf8(const char *at, const char *end);

/* For json_skip_string(): from any character of a string on. */
const char *json_skip_rest(const char *at, const char *end,
			   struct json_strict *strict);

static inline const char *json_skip_string(const char *quote, const char *end,
					   struct json_strict *strict)
{
	const char *at = strict != NULL ? json_skip_plain(quote + 1, end)
					: byte_scan(quote + 1, end,
						    json_is_quote_or_backslash);

	return at != end && *at == '"' ? at + 1
				       : json_skip_rest(at, end, strict);
}

/* A member's name, its colon and the white space after it. */
static inline const char *json_skip_name(const char *at, const char *end,
					 struct json_strict *strict)
{
	const char *quote = at;

	if (at == end || *at != '"')
		return json_syntax_error(strict, at,
					 "a member name is missing");
	at = json_skip_string(at, end, strict);
	if (at == NULL)
		return NULL;
	if (strict != NULL)
		strict->name = slice_of(quote + 1, (size_t)(at - quote) - 2);
	at = json_skip_space(at, end);
	if (at == end || *at != ':')
		return json_syntax_error(strict, at, "a ':' is missing");
	return json_skip_space(at + 1, end);
}

/* A number, true, false or null. */
const char *json_skip_literal(const char *at, const char *end,
			      struct json_strict *strict);
const char *json_skip_value(const char *at, const char *end,
			    struct json_strict *strict);

/* The containers that are open. It takes less stack than recursion would. */
struct json_nesting {
	unsigned depth;
	char closers[JSON_NESTING_MAX];
	struct slice names[JSON_DEPTH_MAX]; /* of their members, with limits */

	/* Of the last json_step(). */
	const char *token_end; /* of the scalar, or the opening bracket */
	const char *name;      /* of the next value, at its quote; or NULL */
};

/* One step of a lenient json_skip_value(), which begins and ends at depth 0:
 * skips a scalar or enters a container, and goes to the next value. */
const char *json_step(struct json_nesting *n, const char *at, const char *end);

/* Decodes the escape at `at` and returns its end. A lone surrogate and an
 * invalid escape become U+FFFD. */
const char *json_scan_escape(const char *at, const char *end, int32_t *c);
/* The same as UTF-8 in `room`; advances *at. */
struct slice json_scan_unescape(const char **at, const char *end, char room[4]);

#endif
