/*
 * json_import.c - see json_import.h.
 */
#include "proto/json/json_import.h"

#include "base/err.h"
#include "proto/json/json_field.h"
#include "proto/json/json_text.h"

#include <strings.h>

static bool is_space(char c)
{
	return byte_is_among(c, WHITE_SPACE);
}

/* ---- the end of a value ---- */

/* Stops at the closing quote, at a newline, or where more text is needed. */
static size_t scan_string(struct slice text, size_t at)
{
	const char *p = text.data + at, *end = text.data + text.len;

	for (; (p = json_skip_plain(p, end)) != end; p++) {
		if (*p == '"' || *p == '\n' || (*p == '\\' && p + 1 == end))
			break;
		p += *p == '\\' && p[1] != '\n';
	}
	return (size_t)(p - text.data);
}

/* A record that lacks its end must not swallow the rest of the file. */
static bool may_open(const struct json_split *s)
{
	return s->last == '\0' || s->last == ':' || s->last == ',' ||
	       s->last == '[';
}

bool json_split(struct json_split *s, struct slice text)
{
	for (; s->scanned < text.len; s->len = ++s->scanned) {
		char c;

		if (s->in_string) {
			s->len = s->scanned = scan_string(text, s->scanned);
			if (s->len == text.len || text.data[s->len] == '\\')
				return false;
			if (text.data[s->len] == '\n')
				return true;
			s->in_string = false;
			if (s->depth != 0)
				continue;
			s->len++;
			return true;
		}
		while (s->depth != 0 && is_space(text.data[s->scanned]))
			if (++s->scanned == text.len)
				return false;
		c = text.data[s->scanned];
		if (s->depth == 0 && s->len != 0 &&
		    (is_space(c) || strchr(",:]}[{\"", c) != NULL))
			return true;
		if (c == '{' || c == '[') {
			if (!may_open(s))
				return true;
			s->depth++;
		} else if ((c == '}' || c == ']') && s->depth-- <= 1) {
			s->len = s->scanned + 1;
			return true;
		}
		s->in_string = c == '"';
		s->last = c;
	}
	return false;
}

/* ---- values ---- */

static int compact(struct arena *a, struct slice text, struct slice *out)
{
	char *to = arena_alloc(a, 1, text.len);
	bool in_string = false;
	size_t n = 0;

	if (to == NULL)
		return json_no_memory();
	for (size_t i = 0; i < text.len; i++) {
		char c = text.data[i];

		if (in_string || !is_space(c))
			to[n++] = c;
		if (c == '\\')
			to[n++] = text.data[++i];
		in_string ^= c == '"';
	}
	*out = slice_of(to, n);
	return 0;
}

static int value_text(struct arena *a, const struct json_value *v,
		      struct slice *out)
{
	if (v->type == 'n')
		return err_set(KV_EDATA, "the value is null: write \"\" or "
					 "\"null\", or leave the key out");
	return v->type == '"' ? json_text(a, v, out) : compact(a, v->text, out);
}

int json_import_value(struct arena *a, struct slice text, struct slice *out)
{
	struct json_value v;
	int code = json_read_single(text, &v);

	arena_empty(a);
	return code != 0 ? code : value_text(a, &v, out);
}

int json_import_record(struct arena *a, struct slice text, uint64_t now_ms,
		       struct change *out)
{
	struct json_fields f;
	struct json_value *v = &f.at[FIELD_VALUE];
	int code = json_fields_read(&f, a, text, false);

	if (code == 0 && json_field_given(&f, FIELD_VALUE) && v->type != '"' &&
	    !json_field_given(&f, FIELD_TYPE) &&
	    (f.base64 & FIELD_BIT(FIELD_VALUE)) == 0) {
		code = value_text(a, v, &v->text);
		v->type = '"';
		v->escaped = false;
	}
	return code != 0 ? code : json_record_read(&f, now_ms, out);
}

static int find_member(struct arena *a, struct slice text, struct slice name,
		       struct json_value *out)
{
	struct json_reader r;
	struct json_member m;
	unsigned found = 0;

	json_read_line(&r, text);
	r.strict.allows_nul = true;
	while (json_next(&r, &m)) {
		struct slice plain = {0};
		int code = json_text(a, &m.name, &plain);

		if (code != 0)
			return code;
		if (slice_eq(plain, name)) {
			*out = m.value;
			found++;
		}
	}
	if (r.code != 0 || found == 1)
		return r.code;
	return err_set(found == 0 ? KV_ENOTFOUND : KV_EDATA,
		       "the object has %s member '%.*s'",
		       found == 0 ? "no" : "more than one", (int)name.len,
		       name.data);
}

int json_import_key(struct arena *a, struct slice text, struct slice name,
		    struct slice *out)
{
	struct json_value k = {0};
	int code;

	arena_empty(a);
	code = find_member(a, text, name, &k);
	if (code == 0 && k.type != '"' && k.type != '0')
		return err_set(KV_EDATA, "'%.*s' must be a string or a number",
			       (int)name.len, name.data);
	return code != 0 ? code : value_text(a, &k, out);
}

int json_import_row(struct arena *a, struct slice text, const char *name,
		    struct slice *out)
{
	struct json_value v = {.text = text, .type = '{'};
	int code;

	arena_empty(a);
	code = name != NULL ? find_member(a, text, slice_str(name), &v) : 0;
	return code != 0 ? code : value_text(a, &v, out);
}

/* ---- exports ---- */

/* Consul's HTTP API capitalises the names that its export does not. */
static bool is_named(const struct json_member *m, const char *name)
{
	return m->name.text.len == strlen(name) &&
	       strncasecmp(m->name.text.data, name, m->name.text.len) == 0;
}

static int member_bytes(struct arena *a, const struct json_member *m,
			bool base64, struct slice *out)
{
	int len = (int)m->name.text.len;
	char *bytes;
	int code = m->value.type == '"'
			   ? json_text(a, &m->value, out)
			   : err_set(KV_EDATA, "'%.*s' must be a string", len,
				     m->name.text.data);

	if (code != 0 || !base64)
		return code;
	bytes = arena_alloc(a, 1, base64_decoded_max(out->len));
	if (bytes == NULL)
		return json_no_memory();
	if (!base64_decode(out->data, out->len, bytes, &out->len))
		return err_set(KV_EDATA, "'%.*s' is not base64", len,
			       m->name.text.data);
	out->data = bytes;
	return 0;
}

int json_import_entry(struct arena *a, struct slice text, bool key_is_base64,
		      struct json_entry *out)
{
	struct json_reader r;
	struct json_member m;
	int code = 0;

	*out = (struct json_entry){0};
	arena_empty(a);
	json_read_line(&r, text);
	while (code == 0 && json_next(&r, &m)) {
		bool is_set = !slice_eq(m.value.text, slice_str("0"));

		if (is_named(&m, "key"))
			code = member_bytes(a, &m, key_is_base64, &out->key);
		else if (is_named(&m, "value") && m.value.type != 'n')
			code = member_bytes(a, &m, true, &out->value);
		out->has_value |= is_named(&m, "value");
		out->has_flags |= is_set && is_named(&m, "flags");
		out->has_lease |= is_set && is_named(&m, "lease");
	}
	if (code == 0)
		code = r.code;
	if (code == 0 && out->key.len == 0)
		return err_set(KV_EDATA, "'key' is missing or empty");
	return code;
}
