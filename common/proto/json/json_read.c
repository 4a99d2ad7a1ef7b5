/*
 * json_read.c - see json_read.h. What is in a member that is a list or an
 * object is read twice: once to check it and find its end, and again by whoever
 * wants its members.
 */
#include "proto/json/json_read.h"

#include "base/err.h"
#include "proto/json/json_text.h"

#include <cjson/cJSON.h>

/* Bounds the recursion of json_check_syntax(). */
#define SYNTAX_DEPTH_MAX 1024u

#define AS_BASE64 \
	"send it as base64 in 'key64' or 'value64', or an element in 'base64'"
#define NOT_UTF8 "contains invalid UTF-8: " AS_BASE64

/* Both return NULL. */
static const char *refuse(struct json_reader *r, const char *at,
			  const char *what)
{
	if (at == r->end)
		r->code = err_cause_set(
			CAUSE_NOT_JSON, KV_EDATA,
			"not valid JSON: unexpected end of line: %s", what);
	else
		r->code = err_cause_set(CAUSE_NOT_JSON, KV_EDATA,
					"not valid JSON at byte %zu: %s",
					(size_t)(at - r->start) + 1, what);
	return NULL;
}

static const char *refuse_text(struct json_reader *r, const char *at,
			       const char *what)
{
	char name[JSON_SHOWN_MAX];

	r->code = err_set(KV_EDATA, "'%s' %s (byte %zu)",
			  json_shown(r->name, name), what,
			  (size_t)(at - r->start) + 1);
	return NULL;
}

/*
 * All that follows takes the place where something begins and returns the one
 * behind it, or NULL if it was refused.
 */

static inline bool is_at(const struct json_reader *r, const char *at, char c)
{
	return at != r->end && *at == c;
}

static inline const char *skip_space(const struct json_reader *r,
				     const char *at)
{
	while (at != r->end && *at <= ' ' &&
	       (*at == ' ' || *at == '\t' || *at == '\r' || *at == '\n'))
		at++;
	return at;
}

/* ---- strings ---- */

/* The four digits behind "\u"; -1 if they are not. */
static int hex4(const struct json_reader *r, const char *at)
{
	int v = 0;

	if (r->end - at < 6)
		return -1;
	for (int i = 2; i < 6; i++) {
		int digit = hex_value(at[i]);

		if (digit < 0)
			return -1;
		v = v << 4 | digit;
	}
	return v;
}

/* The upper bits of characters that are half of a surrogate pair. */
#define FIRST_HALF (0xd800 >> 10)
#define SECOND_HALF (0xdc00 >> 10)

static const char *skip_unicode(struct json_reader *r, const char *at)
{
	int v = hex4(r, at);
	bool whole = v >> 10 != SECOND_HALF;

	if (v < 0)
		return refuse(r, at,
			      "four hexadecimal digits must follow "
			      "'\\u'");
	if (r->syntax_only)
		return at + 6;
	if (v == 0 && !r->allows_nul)
		return refuse_text(r, at,
				   "contains \\u0000, which is not allowed in "
				   "text: " AS_BASE64);
	if (v >> 10 == FIRST_HALF) {
		at += 6;
		whole = r->end - at >= 2 && memcmp(at, "\\u", 2) == 0 &&
			hex4(r, at) >> 10 == SECOND_HALF;
	}
	return whole ? at + 6
		     : refuse_text(r, at, "contains an unpaired surrogate");
}

/* What does not stand for itself. */
static const char *skip_special(struct json_reader *r, const char *at)
{
	const char *past;

	if (at == r->end)
		return refuse(r, at, "unterminated string");
	if ((unsigned char)*at >= 0x80) {
		past = json_skip_utf8(at, r->end);
		if (past == NULL && r->syntax_only)
			return refuse(r, at, "invalid UTF-8");
		return past != NULL ? past : refuse_text(r, at, NOT_UTF8);
	}
	if (*at != '\\')
		return refuse(r, at,
			      "a control character in a string must be "
			      "escaped");
	if (r->end - at < 2 || at[1] == '\0' ||
	    strchr("\"\\/bfnrtu", at[1]) == NULL)
		return refuse(r, at, "invalid escape sequence");
	return at[1] == 'u' ? skip_unicode(r, at) : at + 2;
}

/* The rest of a string, from the first byte on that is special. */
static const char *read_rest(struct json_reader *r, const char *at,
			     struct json_value *out)
{
	while (!is_at(r, at, '"')) {
		out->escaped |= is_at(r, at, '\\');
		at = r->end - at >= 2 && at[0] == '\\' && at[1] == '"'
			     ? at + 2
			     : skip_special(r, at);
		if (at == NULL)
			return NULL;
		at = json_skip_plain(at, r->end);
	}
	out->text.len = (size_t)(at - out->text.data);
	return at + 1;
}

/* From behind the opening quote to behind the closing one. */
static inline const char *read_string(struct json_reader *r, const char *at,
				      struct json_value *out)
{
	const char *end = json_skip_plain(at, r->end);

	out->text = slice_of(at, (size_t)(end - at));
	out->type = '"';
	out->escaped = false;
	return is_at(r, end, '"') ? end + 1 : read_rest(r, end, out);
}

/* ---- other values ---- */

static const char *skip_digits(struct json_reader *r, const char *at)
{
	const char *first = at;

	while (at != r->end && *at >= '0' && *at <= '9')
		at++;
	return at != first ? at : refuse(r, at, "a digit is missing");
}

static const char *skip_number(struct json_reader *r, const char *at)
{
	const char *first = at;

	at += is_at(r, at, '-');
	at = is_at(r, at, '0') ? at + 1 : skip_digits(r, at);
	if (at != NULL && is_at(r, at, '.'))
		at = skip_digits(r, at + 1);
	if (at != NULL && (is_at(r, at, 'e') || is_at(r, at, 'E'))) {
		at++;
		at = skip_digits(r,
				 at + (is_at(r, at, '+') || is_at(r, at, '-')));
	}
	if (at == NULL || at - first <= JSON_NUMBER_MAX || r->syntax_only)
		return at;
	return refuse(r, first, "a number has more than 63 characters");
}

static const char *skip_word(struct json_reader *r, const char *at,
			     const char *word)
{
	size_t len = strlen(word);

	if ((size_t)(r->end - at) < len || memcmp(at, word, len) != 0)
		return refuse(r, at, "a value is missing");
	return at + len;
}

/* A list or an object, with all that is in it. */
static const char *skip_members(struct json_reader *r, const char *at,
				unsigned *n)
{
	struct json_reader inner = *r;
	struct json_member member;

	if (r->depth > SYNTAX_DEPTH_MAX) {
		r->code = err_set(KV_ETOOBIG, "nested more than %u levels deep",
				  SYNTAX_DEPTH_MAX);
		return NULL;
	}
	if (r->depth == JSON_DEPTH_MAX && !r->syntax_only)
		return refuse(r, at, "nested more than 32 levels deep");
	inner.depth++;
	inner.closes = *at == '{' ? '}' : ']';
	inner.begun = false;
	inner.at = at + 1;
	while (json_next(&inner, &member))
		++*n;
	r->code = inner.code;
	return r->code == 0 ? inner.at : NULL;
}

static const char *read_other(struct json_reader *r, const char *at,
			      struct json_value *out)
{
	const char *from = at;

	*out = (struct json_value){.type = at != r->end ? *at : '\0'};
	switch (out->type) {
	case '{':
	case '[':
		at = skip_members(r, at, &out->n);
		break;
	case 't':
		at = skip_word(r, at, "true");
		break;
	case 'f':
		at = skip_word(r, at, "false");
		break;
	case 'n':
		at = skip_word(r, at, "null");
		break;
	default:
		if (out->type != '-' && (out->type < '0' || out->type > '9'))
			return refuse(r, at, "a value is missing");
		out->type = '0';
		at = skip_number(r, at);
		break;
	}
	if (at != NULL)
		out->text = slice_of(from, (size_t)(at - from));
	return at;
}

/* ---- members ---- */

static inline const char *read_name(struct json_reader *r, const char *at,
				    struct json_value *name)
{
	if (!is_at(r, at, '"'))
		return refuse(r, at, "a member name is missing");
	at = read_string(r, at + 1, name);
	if (at == NULL)
		return NULL;
	r->name = name->text;
	at = skip_space(r, at);
	if (!is_at(r, at, ':'))
		return refuse(r, at, "a ':' is missing");
	return skip_space(r, at + 1);
}

static bool at_end(struct json_reader *r, const char *at)
{
	r->at = at;
	if (r->depth == 1 && skip_space(r, at) != r->end)
		refuse(r, skip_space(r, at),
		       "unexpected data after the object");
	return false;
}

bool json_next(struct json_reader *r, struct json_member *member)
{
	const char *at = skip_space(r, r->at);
	bool object = r->closes == '}';

	if (r->code != 0)
		return false;
	if (r->begun && is_at(r, at, ','))
		at = skip_space(r, at + 1);
	else if (is_at(r, at, r->closes))
		return at_end(r, at + 1);
	else if (r->begun)
		return refuse(r, at,
			      object ? "a ',' or '}' is missing"
				     : "a ',' or ']' is missing") != NULL;
	r->begun = true;
	if (object)
		at = read_name(r, at, &member->name);
	if (at != NULL)
		at = is_at(r, at, '"') ? read_string(r, at + 1, &member->value)
				       : read_other(r, at, &member->value);
	r->at = at;
	return at != NULL;
}

void json_read_line(struct json_reader *r, struct slice line)
{
	const char *start = line.len != 0 ? line.data : "";

	*r = (struct json_reader){.start = start,
				  .end = start + line.len,
				  .depth = 1,
				  .closes = '}'};
	r->at = skip_space(r, start);
	if (is_at(r, r->at, '{'))
		r->at++;
	else
		refuse(r, r->at,
		       r->at == r->end ? "a value is missing"
				       : "the line must be an object, '{...}'");
}

void json_read_value(struct json_reader *r, const struct json_value *value)
{
	const char *start = value->text.data;

	*r = (struct json_reader){.start = start,
				  .at = start + 1,
				  .end = start + value->text.len,
				  .depth = 2,
				  .closes = value->type == '{' ? '}' : ']'};
}

static int read_single(struct slice text, bool syntax_only,
		       struct json_value *out)
{
	const char *at = text.len != 0 ? text.data : "";
	struct json_reader r = {.start = at,
				.end = at + text.len,
				.name = slice_str("value"),
				.depth = 1,
				.syntax_only = syntax_only};

	at = is_at(&r, at, '"') ? read_string(&r, at + 1, out)
				: read_other(&r, at, out);
	if (at != NULL && at != r.end)
		refuse(&r, at, "unexpected data after the value");
	return r.code;
}

int json_read_single(struct slice text, struct json_value *out)
{
	return read_single(text, false, out);
}

int json_check_syntax(struct slice text)
{
	struct json_value value;

	return read_single(text, true, &value);
}

/* ---- what they stand for ---- */

int json_no_memory(void)
{
	return err_set(KV_ENOMEM, "out of memory while reading a line: send "
				  "less at once, or raise --max-memory");
}

int json_unescape(struct arena *a, const struct json_value *string,
		  struct slice *out)
{
	/* With its quotes. */
	cJSON *node = cJSON_ParseWithLength(string->text.data - 1,
					    string->text.len + 2);
	char *copy;
	size_t len;

	if (node == NULL)
		return json_no_memory();
	len = strlen(node->valuestring);
	copy = arena_alloc(a, 1, len);
	if (copy != NULL && len != 0)
		memcpy(copy, node->valuestring, len);
	cJSON_Delete(node);
	*out = slice_of(copy, len);
	return copy != NULL ? 0 : json_no_memory();
}

int json_number(const struct json_value *number, double *out)
{
	cJSON *node =
		cJSON_ParseWithLength(number->text.data, number->text.len);

	if (node == NULL)
		return json_no_memory();
	*out = node->valuedouble;
	cJSON_Delete(node);
	return 0;
}
