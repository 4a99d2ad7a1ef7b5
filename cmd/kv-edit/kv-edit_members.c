/*
 * kv-edit_members.c - see kv-edit_members.h.
 *
 * A path means what it does in a condition: members are known by path_extend(),
 * so a name may have dots, and the path passes through arrays.
 */
#include "kv-edit_members.h"

#include "base/algo/json_string.h"
#include "base/text.h"
#include "proto/json/json_read.h"
#include "search/text/json_values.h"
#include "search/text/scalar.h"
#include "txn/request.h"
#include "txn/where.h"

#include <stdlib.h>
#include <utf8proc.h>

struct member_edit {
	struct slice written; /* the path */
	size_t n;
	struct where_word names[JSON_PATH_NAMES_MAX];
	uint64_t paths[JSON_PATH_NAMES_MAX + 1]; /* of the first i names */
	struct buf value;			 /* JSON; empty: it is unset */
	bool is_numeral; /* that is a number, which may be a code */
	/* For each name: whether a record has had it, and how the first has
	 * written it that had it in another case. */
	bool is_seen[JSON_PATH_NAMES_MAX];
	char *other_case[JSON_PATH_NAMES_MAX];
};

/* ---- options ---- */

static void write_word(struct buf *out, struct where_word word)
{
	if (word.quote == '"')
		buf_append(out, word.text.data - 1, word.text.len + 2);
	else
		json_write_string(out, word.text);
}

/* Where it has escapes. */
static int check_word(struct where_word word)
{
	return word.quote == '"'
		       ? json_check_syntax(slice_of(word.text.data - 1,
						    word.text.len + 2))
		       : 0;
}

static int take_names(struct member_edit *e, struct where_word path)
{
	struct slice rest = path.text;
	int r = 0;

	e->written = path.text;
	for (; r == 0 && rest.data != NULL; e->n++) {
		struct where_word name =
			path.quote != 0 ? path : where_take_name(&rest);

		if (path.quote != 0)
			rest.data = NULL;
		if (e->n == JSON_PATH_NAMES_MAX)
			return err_set(KV_EUSAGE, "a path has at most %u names",
				       JSON_PATH_NAMES_MAX);
		e->names[e->n] = name;
		e->paths[e->n + 1] = path_extend(e->paths[e->n], name.text,
						 name.quote == '"');
		r = check_word(name);
	}
	return r;
}

int member_edits_add(struct member_edits *edits, const char *arg, bool sets)
{
	struct member_edit *e =
		reallocarray(edits->list, edits->n + 1, sizeof(*e));
	struct where w = {0};
	int r;

	if (e == NULL)
		return err_no_memory("the options");
	edits->list = e;
	e = memset(e + edits->n++, 0, sizeof(*e));
	if (!json_is_text(slice_str(arg)))
		return err_set(KV_EUSAGE, "paths and values must be UTF-8");
	r = sets ? where_parse_assignment(slice_str(arg), &w)
		 : where_parse_path(slice_str(arg), &w.path);
	if (r == 0)
		r = take_names(e, w.path);
	if (r == 0)
		r = check_word(w.operand);
	if (r != 0 || !sets)
		return r == KV_EDATA ? KV_EUSAGE : r;
	if (w.operand.quote == 0 && w.operand.text.len != 0 &&
	    json_check_syntax(w.operand.text) == 0)
		buf_append_slice(&e->value, w.operand.text);
	else
		write_word(&e->value, w.operand);
	e->is_numeral =
		scalar_parse_decimal(buf_slice(&e->value), &(struct decimal){});
	return buf_failed(&e->value) ? err_no_memory("the options") : 0;
}

void member_edits_release(struct member_edits *edits)
{
	for (size_t i = 0; i < edits->n; i++) {
		buf_release(&edits->list[i].value);
		for (size_t k = 0; k < edits->list[i].n; k++)
			free(edits->list[i].other_case[k]);
	}
	free(edits->list);
	buf_release(&edits->room);
}

/* ---- values, which are valid JSON ---- */

struct splicing {
	struct member_edit *edit;
	const char *copied, *end; /* the text before `copied` is in `out` */
	struct buf *out;
	bool is_blocked; /* a scalar is where an object has to be */
	bool has_index;	 /* a bare number is where an array is */
};

struct member_text {
	const char *space, *name, *name_end, *value, *end;
};

static void cut(struct splicing *s, const char *from, const char *to)
{
	buf_append(s->out, s->copied, (size_t)(from - s->copied));
	s->copied = to;
}

static void append_range(struct buf *out, const char *from, const char *to)
{
	buf_append(out, from, (size_t)(to - from));
}

/* Adds the names from `depth` on, spaced like the last member, if there is one.
 */
static void append_member(struct splicing *s, size_t depth,
			  const struct member_text *last)
{
	const struct member_edit *e = s->edit;

	cut(s, last->end, last->end);
	if (last->name != NULL) {
		buf_append_char(s->out, ',');
		append_range(s->out, last->space, last->name);
	}
	for (size_t i = depth; i < e->n; i++) {
		buf_append(s->out, "{", i != depth);
		write_word(s->out, e->names[i]);
		if (last->name != NULL)
			append_range(s->out, last->name_end, last->value);
		else
			buf_append_char(s->out, ':');
	}
	buf_append_slice(s->out, buf_slice(&e->value));
	for (size_t i = depth + 1; i < e->n; i++)
		buf_append_char(s->out, '}');
}

/* How many names lead to the member; 0: it is not on the path. */
static size_t depth_of(const struct member_edit *e, size_t depth,
		       const struct member_text *m)
{
	uint64_t path = path_extend(
		e->paths[depth],
		slice_of(m->name + 1, (size_t)(m->name_end - m->name) - 2),
		true);

	while (++depth <= e->n)
		if (e->paths[depth] == path)
			return depth;
	return 0;
}

static bool differs_in_case(struct slice a, struct slice b)
{
	while (a.len != 0 && b.len != 0) {
		utf8proc_int32_t x, y;
		const utf8proc_ssize_t n = utf8proc_iterate(
			(const uint8_t *)a.data, (utf8proc_ssize_t)a.len, &x);
		const utf8proc_ssize_t m = utf8proc_iterate(
			(const uint8_t *)b.data, (utf8proc_ssize_t)b.len, &y);

		if (n <= 0 || m <= 0 ||
		    utf8proc_tolower(x) != utf8proc_tolower(y))
			return false;
		a = slice_from(a, (size_t)n);
		b = slice_from(b, (size_t)m);
	}
	return a.len == b.len;
}

static void note_name(struct splicing *s, size_t depth, size_t reached,
		      const struct member_text *m)
{
	struct member_edit *e = s->edit;
	const struct slice name =
		slice_of(m->name + 1, (size_t)(m->name_end - m->name) - 2);

	e->is_seen[depth] |= reached != 0;
	if (e->is_seen[depth] || e->other_case[depth] != NULL ||
	    e->names[depth].quote != 0 ||
	    !differs_in_case(name, e->names[depth].text))
		return;
	e->other_case[depth] = strndup(name.data, name.len);
	s->out->failed |= e->other_case[depth] == NULL;
}

/* A commit like 4817e31 reads as a number, but the one before it shows that the
 * member has text. */
static void replace_value(struct splicing *s, const struct member_text *m)
{
	const bool quotes = s->edit->is_numeral && *m->value == '"' &&
			    m->end - m->value > 2;

	cut(s, m->value, m->end);
	buf_append(s->out, "\"", quotes);
	buf_append_slice(s->out, buf_slice(&s->edit->value));
	buf_append(s->out, "\"", quotes);
}

static const char *edit_value(struct splicing *s, const char *at, size_t depth);

/* A member goes with the comma before it, or if it is the first, that after it.
 */
static void remove_member(struct splicing *s, const struct member_text *m,
			  const char *before)
{
	const char *after = json_skip_space(m->end, s->end);

	if (before != NULL)
		cut(s, before, m->end);
	else
		cut(s, m->name,
		    *after == ',' ? json_skip_space(after + 1, s->end)
				  : m->end);
}

/* These return the end of what begins at `at`. */

/* NOLINTNEXTLINE(misc-no-recursion): JSON_NESTING_MAX bounds it */
static const char *edit_object(struct splicing *s, const char *at, size_t depth)
{
	const struct member_edit *e = s->edit;
	struct member_text m = {.end = at + 1};
	bool found = false, has_kept = false;

	while (*at != '}' && *json_skip_space(at + 1, s->end) != '}') {
		const char *before = has_kept ? m.end : NULL;
		size_t reached;

		m.space = at + 1;
		m.name = json_skip_space(m.space, s->end);
		m.name_end = json_skip_string(m.name, s->end, NULL);
		m.value = json_skip_name(m.name, s->end, NULL);
		reached = depth_of(e, depth, &m);
		m.end = reached != 0 && reached < e->n
				? edit_value(s, m.value, reached)
				: json_skip_value(m.value, s->end, NULL);
		note_name(s, depth, reached, &m);
		found |= reached != 0;
		has_kept |= reached != e->n;
		if (reached == e->n && e->value.len == 0)
			remove_member(s, &m, before);
		else if (reached == e->n)
			replace_value(s, &m);
		at = json_skip_space(m.end, s->end);
	}
	if (!found && e->value.len != 0)
		append_member(s, depth, &m);
	return json_skip_space(m.end, s->end) + 1;
}

/* NOLINTNEXTLINE(misc-no-recursion): as above */
static const char *edit_value(struct splicing *s, const char *at, size_t depth)
{
	if (*at == '{')
		return edit_object(s, at, depth);
	if (*at != '[') {
		s->is_blocked |= s->edit->value.len != 0;
		return json_skip_value(at, s->end, NULL);
	}
	s->has_index |=
		s->edit->names[depth].quote == 0 &&
		slice_strip(s->edit->names[depth].text, "0123456789").len == 0;
	for (at = json_skip_space(at + 1, s->end); *at != ']';) {
		at = json_skip_space(edit_value(s, at, depth), s->end);
		at = json_skip_space(at + (*at == ','), s->end);
	}
	return at + 1;
}

static int apply(struct member_edit *e, struct slice value, struct buf *out)
{
	struct splicing s = {e, value.data, value.data + value.len, .out = out};
	const char *at = text_without_bom(value).data;
	char text[KEY_TEXT_MAX];

	buf_clear(out);
	while ((at = json_skip_space(at, s.end)) != s.end)
		at = edit_value(&s, at, 0);
	cut(&s, s.end, s.end);
	if (s.has_index)
		return err_set(KV_EDATA,
			       "a path such as '%s' cannot index an array: use "
			       "a filter, or quote the number if it is a name",
			       key_text(e->written, text));
	if (s.is_blocked)
		return err_set(KV_EDATA,
			       "the path '%s' leads through something that is "
			       "not an object",
			       key_text(e->written, text));
	return buf_failed(out) ? err_no_memory("the new value") : 0;
}

int member_edits_apply(struct member_edits *edits, struct slice value,
		       struct buf *result)
{
	struct slice text = slice_strip(text_without_bom(value), WHITE_SPACE);
	int r = 0;

	if (text.len == 0 || !json_is_container(text) ||
	    !json_scan_valid(value))
		return err_set(KV_EDATA, "the value is not a JSON object");
	for (size_t i = 0; r == 0 && i < edits->n; i++) {
		struct buf *out =
			(edits->n - i) % 2 != 0 ? result : &edits->room;

		r = apply(&edits->list[i], value, out);
		value = buf_slice(out);
	}
	return r;
}

int member_edits_check(const struct member_edits *edits)
{
	char shown[2][KEY_TEXT_MAX];

	for (size_t k = 0; k < edits->n; k++) {
		const struct member_edit *e = &edits->list[k];

		for (size_t i = 0; i < e->n; i++)
			if (!e->is_seen[i] && e->other_case[i] != NULL)
				return err_set(
					KV_EDATA,
					"no value has the member '%s'; did you "
					"mean '%s'? If not, put the name in "
					"double quotes",
					key_text(e->names[i].text, shown[0]),
					key_text(slice_str(e->other_case[i]),
						 shown[1]));
	}
	return 0;
}
