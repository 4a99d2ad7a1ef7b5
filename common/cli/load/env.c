/*
 * env.c - the format env: NAME=VALUE, as dotenv libraries and shells agree on
 * it. Nothing is expanded or run.
 */
#include "cli/load/env.h"

#include <ctype.h>

struct env {
	struct buf name, value;
	struct buf rest; /* of the line, which reading ahead may move */
};

static bool is_space(char c)
{
	return c == ' ' || c == '\t';
}

static bool is_name_byte(char c)
{
	return isalnum((unsigned char)c) || c == '_' || c == '.' || c == '-' ||
	       (unsigned char)c >= 0x80;
}

static size_t count_spaces(struct slice s)
{
	size_t n = 0;

	while (n < s.len && is_space(s.data[n]))
		n++;
	return n;
}

bool env_split(struct slice line, struct slice *name, struct slice *rest)
{
	const size_t export = strlen("export");
	size_t len = 0;

	line = slice_from(line, count_spaces(line));
	if (slice_has_prefix(line, slice_str("export")) && line.len > export &&
	    is_space(line.data[export])) {
		size_t at = export + count_spaces(slice_from(line, export));

		if (at < line.len && line.data[at] != '=')
			line = slice_from(line, at);
	}
	while (len < line.len && is_name_byte(line.data[len]))
		len++;
	*name = slice_of(line.data, len);
	len += count_spaces(slice_from(line, len));
	if (name->len == 0 || len == line.len || line.data[len] != '=')
		return false;
	*rest = slice_from(line, len + 1);
	return true;
}

/* A comment starts at a # that follows white space. */
static struct slice before_comment(struct slice s)
{
	for (size_t i = 1; i < s.len; i++)
		if (s.data[i] == '#' && is_space(s.data[i - 1]))
			return slice_of(s.data, i);
	return s;
}

/* What a backslash and `c` stand for in double quotes; 0: themselves. */
static char escaped(char c)
{
	switch (c) {
	case 'n':
		return '\n';
	case 'r':
		return '\r';
	case 't':
		return '\t';
	case '"':
	case '\\':
	case '$':
	case '`':
		return c;
	default:
		return '\0';
	}
}

/* Appends up to the closing quote, which it consumes; false: not on this line.
 */
static bool take_quoted(struct buf *value, struct slice *rest, char quote,
			bool escapes)
{
	for (size_t i = 0; i < rest->len; i++) {
		char c = rest->data[i];

		if (c == quote) {
			*rest = slice_from(*rest, i + 1);
			return true;
		}
		if (c == '\\' && escapes && i + 1 == rest->len)
			return false; /* the line continues */
		if (c == '\\' && escapes && escaped(rest->data[i + 1]) != '\0')
			c = escaped(rest->data[++i]);
		buf_append_char(value, c);
	}
	buf_append_char(value, '\n');
	return false;
}

/* As in "C:\temp", where nobody means a tab. */
static bool is_windows_path(struct slice s)
{
	return s.len >= 4 && isalpha((unsigned char)s.data[0]) &&
	       s.data[1] == ':' && s.data[2] == '\\' && s.data[3] != '\\';
}

static int read_quoted(struct source *s, struct buf *value, struct slice *rest)
{
	uint64_t first = s->line;
	char quote = rest->data[0];
	bool escapes = quote == '"' && !is_windows_path(slice_from(*rest, 1));

	*rest = slice_from(*rest, 1);
	while (!take_quoted(value, rest, quote, escapes)) {
		int r = value->len <= KV_VALUE_MAX ? source_line(s, rest) : 0;

		if (r == 0)
			return source_fail_at(s, first, KV_EDATA,
					      "missing closing quote");
		if (r == 1)
			r = source_require_text(s, *rest);
		if (r != 0)
			return r;
	}
	return 0;
}

static bool is_quote(struct slice s, size_t at)
{
	return at < s.len && (s.data[at] == '"' || s.data[at] == '\'');
}

static bool is_blank_or_comment(struct slice s)
{
	return slice_trim(before_comment(s)).len == 0;
}

/* Whether a line may end like this after a quoted value: see read_value(). */
static bool may_follow_quote(struct slice s)
{
	struct buf unused = {0};
	bool closed = true;

	while (closed &&
	       (is_quote(s, 0) || (is_quote(s, 1) && *s.data == '\\'))) {
		char c = *s.data;

		s = slice_from(s, c == '\\' ? 2 : 1);
		closed = c == '\\' || take_quoted(&unused, &s, c, c == '"');
	}
	buf_release(&unused);
	return closed && is_blank_or_comment(s);
}

/* Node's dotenv quotes with backticks. They are ordinary characters unless they
 * enclose the whole value, which may end on a later line. 1, 0 or KV_E... */
static int has_backticks(struct source *s, struct slice rest)
{
	struct slice value = slice_trim(rest);
	const char *close;
	size_t at, end;
	int r;

	if (value.len == 0 || value.data[0] != '`')
		return 0;
	close = memchr(value.data + 1, '`', value.len - 1);
	if (close != NULL)
		return is_blank_or_comment(
			slice_from(value, (size_t)(close + 1 - value.data)));
	r = text_find(&s->in, '`', 0, KV_VALUE_MAX, &at);
	if (r != 1)
		return r;
	r = text_find(&s->in, '\n', at, RECORD_MAX, &end);
	if (r < 0)
		return r;
	return may_follow_quote(
		slice_of(text_unread(&s->in).data + at + 1, end - at - 1));
}

/* Two stray backticks would hide the assignments between them. */
static int check_swallowed(struct source *s, struct slice value)
{
	/* Its base64 padding looks like an assignment. */
	bool is_pem = memmem(value.data, value.len, "-----BEGIN ", 11) != NULL;
	char text[EXCERPT_MAX];
	struct slice name, rest;
	const char *end;

	while ((end = memchr(value.data, '\n', value.len)) != NULL) {
		value = slice_from(value, (size_t)(end + 1 - value.data));
		if (!env_split(value, &name, &rest) ||
		    (is_pem && rest.len != 0 &&
		     strchr("=\n", *rest.data) != NULL))
			continue;
		return source_fail(
			s, KV_EDATA,
			"the value in backticks includes the line '%s=...', "
			"which sets no key; put a literal backtick in single "
			"quotes, or use --force",
			excerpt(name, text));
	}
	return 0;
}

/* Quoted pieces may follow each other, as in the shell's 'it'\''s'. */
static int read_value(struct source *s, struct buf *value, struct slice rest,
		      bool in_backticks)
{
	uint64_t first = s->line;

	if (!in_backticks && !is_quote(rest, count_spaces(rest))) {
		buf_append_slice(value, slice_trim(before_comment(rest)));
		return memchr(rest.data, '\r', rest.len) == NULL
			       ? 0
			       : source_fail(
					 s, KV_EDATA,
					 "a carriage return inside the line: "
					 "the file has mixed line ends");
	}
	rest = slice_from(rest, count_spaces(rest));
	for (;;) {
		if (in_backticks || is_quote(rest, 0)) {
			int r = read_quoted(s, value, &rest);

			in_backticks = false;
			if (r != 0)
				return r;
		} else if (is_quote(rest, 1) && rest.data[0] == '\\') {
			buf_append_char(value, rest.data[1]);
			rest = slice_from(rest, 2);
		} else {
			break;
		}
	}
	if (is_blank_or_comment(rest))
		return 0;
	if (s->line != first)
		return source_fail_at(s, first, KV_EDATA,
				      "missing closing quote, or text after it "
				      "on a later line");
	return source_fail(s, KV_EDATA,
			   "unexpected text after the closing quote: quote the "
			   "whole value");
}

/* As in "export A=1 B=2". */
static bool has_second_assignment(struct slice rest)
{
	struct slice value = slice_trim(before_comment(rest)), name;
	const char *space = memchr(value.data, ' ', value.len);

	return !is_quote(value, 0) && space != NULL &&
	       env_split(slice_from(value, (size_t)(space - value.data)), &name,
			 &rest);
}

static int next_env(struct source *s, void *state, struct change *out)
{
	struct env *e = state;
	struct slice line, name, rest;
	uint64_t first;
	bool exported;
	int r, in_backticks;

	do
		r = source_line(s, &line);
	while (r == 1 &&
	       (slice_trim(line).len == 0 || slice_trim(line).data[0] == '#'));
	if (r != 1)
		return r;
	r = source_require_text(s, line);
	if (r != 0)
		return r;
	if (!env_split(line, &name, &rest))
		return source_fail(s, KV_EDATA, "expected NAME=VALUE");
	exported = name.data != slice_trim(line).data;
	buf_clear(&e->name);
	buf_clear(&e->value);
	buf_clear(&e->rest);
	buf_append_slice(&e->name, name);
	buf_append_slice(&e->rest, rest);
	if (buf_failed(&e->rest))
		return source_no_memory(s);
	if (rest.len != 0)
		rest = buf_slice(&e->rest);
	in_backticks = has_backticks(s, rest);
	if (in_backticks < 0)
		return in_backticks;
	if (exported && !in_backticks && has_second_assignment(rest))
		return source_fail(s, KV_EDATA,
				   "export with several assignments: put each "
				   "on its own line, or quote the value");
	first = s->line;
	r = read_value(s, &e->value, rest, in_backticks);
	if (r != 0)
		return r;
	if (buf_failed(&e->name) || buf_failed(&e->value))
		return source_no_memory(s);
	s->line = first;
	if (in_backticks && e->value.len != 0 && !s->options->force &&
	    check_swallowed(s, buf_slice(&e->value)) != 0)
		return KV_EDATA;
	*out = (struct change){.kind = CHANGE_SET,
			       .key = buf_slice(&e->name),
			       .value = buf_slice(&e->value)};
	return 1;
}

static void release(void *state)
{
	struct env *e = state;

	buf_release(&e->name);
	buf_release(&e->value);
	buf_release(&e->rest);
}

const struct format format_env = {sizeof(struct env), next_env, release};
