/*
 * json_read.c - see json_read.h. What is in a member that is a list or an
 * object is read twice: once to check it and find its end, and again by whoever
 * wants its members.
 */
#include "proto/json/json_read.h"

#include "base/err.h"
#include "proto/json/json_text.h"

#include <cjson/cJSON.h>

/* Returns false. */
static bool report(struct json_reader *r)
{
	const struct json_strict *s = &r->strict;
	size_t byte = (size_t)(s->at - r->start) + 1;
	char name[JSON_SHOWN_MAX];

	if (s->fault == JSON_TOO_DEEP)
		r->code = err_set(KV_ETOOBIG, "nested more than %u levels deep",
				  JSON_NESTING_MAX);
	else if (s->fault == JSON_BAD_TEXT)
		r->code = err_set(KV_EDATA, "'%s' %s (byte %zu)",
				  json_shown(s->name, name), s->why, byte);
	else if (s->at == r->end)
		r->code = err_cause_set(
			CAUSE_NOT_JSON, KV_EDATA,
			"not valid JSON: unexpected end of line: %s", s->why);
	else
		r->code = err_cause_set(CAUSE_NOT_JSON, KV_EDATA,
					"not valid JSON at byte %zu: %s", byte,
					s->why);
	return false;
}

static bool refuse(struct json_reader *r, const char *at, const char *why)
{
	json_syntax_error(&r->strict, at, why);
	return report(r);
}

static inline bool is_at(const struct json_reader *r, const char *at, char c)
{
	return at != r->end && *at == c;
}

static inline bool read_value(struct json_reader *r, const char *from,
			      struct json_value *out)
{
	struct json_strict *s = &r->strict;
	bool is_string = is_at(r, from, '"');

	s->escaped = false;
	s->members = 0;
	r->at = is_string ? json_skip_string(from, r->end, s)
			  : json_skip_value(from, r->end, s);
	if (r->at == NULL)
		return report(r);
	out->text = slice_of(from + is_string,
			     (size_t)(r->at - from) - (is_string ? 2 : 0));
	out->n = s->members;
	out->type =
		*from == '-' || (*from >= '0' && *from <= '9') ? '0' : *from;
	out->escaped = is_string && s->escaped;
	return true;
}

static bool at_end(struct json_reader *r, const char *at)
{
	r->at = at;
	at = json_skip_space(at, r->end);
	return r->strict.depth == 1 && at != r->end &&
	       refuse(r, at, "unexpected data after the object");
}

bool json_next(struct json_reader *r, struct json_member *member)
{
	struct json_strict *s = &r->strict;
	bool object = r->closes == '}';
	const char *at;

	if (r->code != 0)
		return false;
	at = json_skip_space(r->at, r->end);
	if (r->begun && is_at(r, at, ','))
		at = json_skip_space(at + 1, r->end);
	else if (is_at(r, at, r->closes))
		return at_end(r, at + 1);
	else if (r->begun)
		return refuse(r, at,
			      object ? "a ',' or '}' is missing"
				     : "a ',' or ']' is missing");
	r->begun = true;
	if (object) {
		s->escaped = false;
		at = json_skip_name(at, r->end, s);
		if (at == NULL)
			return report(r);
		member->name = (struct json_value){
			.text = s->name, .type = '"', .escaped = s->escaped};
	}
	return read_value(r, at, &member->value);
}

void json_read_line(struct json_reader *r, struct slice line)
{
	const char *start = line.len != 0 ? line.data : "";

	*r = (struct json_reader){.start = start,
				  .end = start + line.len,
				  .strict.depth = 1,
				  .closes = '}'};
	r->at = json_skip_space(start, r->end);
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
				  .strict.depth = 2,
				  .closes = value->type == '{' ? '}' : ']'};
}

static int read_single(struct slice text, bool syntax_only,
		       struct json_value *out)
{
	const char *at = text.len != 0 ? text.data : "";
	struct json_reader r = {.start = at,
				.end = at + text.len,
				.strict = {.name = slice_str("value"),
					   .depth = 1,
					   .syntax_only = syntax_only}};

	if (read_value(&r, at, out) && r.at != r.end)
		refuse(&r, r.at, "unexpected data after the value");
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
	const char *at = string->text.data, *end = at + string->text.len;
	/* No escape is shorter than what it stands for. */
	char *copy = arena_alloc(a, 1, string->text.len), *to = copy;
	const char *escape;
	char room[4];

	if (copy == NULL)
		return json_no_memory();
	while ((escape = memchr(at, '\\', (size_t)(end - at))) != NULL) {
		struct slice bytes;

		to = mempcpy(to, at, (size_t)(escape - at));
		at = escape;
		bytes = json_scan_unescape(&at, end, room);
		to = mempcpy(to, bytes.data, bytes.len);
	}
	to = mempcpy(to, at, (size_t)(end - at));
	*out = slice_of(copy, (size_t)(to - copy));
	return 0;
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
