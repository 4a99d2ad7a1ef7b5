/*
 * table.c - see table.h. The members are taken from whole values, by the code
 * that indexes them, so a path means the same here as in a condition.
 */
#include "table.h"

#include "base/text.h"
#include "members.h"
#include "proto/json/json.h"
#include "search/text/json_values.h"
#include "search/text/scalar.h"
#include "txn/query.h"

#include <stdlib.h>
#include <utf8proc.h>

/* Up to the first comma outside quotes. Only a whole name can be quoted. */
static size_t path_length(const char *list)
{
	char quote = 0;
	size_t n = 0;

	for (; list[n] != '\0' && (quote != 0 || list[n] != ','); n++) {
		if (quote == '"' && list[n] == '\\' && list[n + 1] != '\0')
			n++;
		else if (list[n] == quote)
			quote = 0;
		else if (quote == 0 && strchr("\"'", list[n]) != NULL &&
			 (n == 0 || list[n - 1] == '.'))
			quote = list[n];
	}
	return n;
}

/* Valid until t->text is used again. */
static struct slice name_of(struct table *t, struct where_word path)
{
	t->text.len = 0;
	members_name(&t->text, path);
	return buf_slice(&t->text);
}

static int add_column(struct table *t, struct table_column c)
{
	struct table_column *all =
		reallocarray(t->columns, t->ncolumns + 1, sizeof(c));

	if (all != NULL)
		t->columns = all;
	if (all == NULL || hash_index_reserve(&t->index, 1, NULL) != 0)
		return err_no_memory("the columns");
	c.hash = path_extend(PATH_ROOT, name_of(t, c.path), false);
	hash_index_add(&t->index, (uint32_t)c.hash, t->ncolumns);
	all[t->ncolumns++] = c;
	t->has_star |= c.is_star;
	return 0;
}

int table_expand_star(struct table *t)
{
	struct table_column *given = t->columns;
	size_t n = t->ncolumns;
	int r = 0;

	t->columns = NULL;
	t->ncolumns = 0;
	t->all.is_closed = true;
	hash_index_release(&t->index);
	for (size_t i = 0; r == 0 && i < n; i++) {
		if (!given[i].is_star)
			r = add_column(t, given[i]);
		for (size_t j = 0; r == 0 && given[i].is_star && j < t->all.n;
		     j++)
			r = add_column(t,
				       (struct table_column){
					       .path = {.text = t->all.names[j],
							.quote = '"'},
					       .seen = true});
	}
	free(given);
	return r;
}

int table_add_columns(struct table *t, const char *list)
{
	if (!json_is_text(slice_str(list)))
		return err_set(KV_EUSAGE, "paths must be UTF-8");
	do {
		struct table_column c = {0};
		struct slice path;
		int r;

		list += strspn(list, " ");
		path = slice_of(list, path_length(list));
		r = where_parse_path(path, &c.path);
		c.is_key = where_is_key(c.path);
		c.is_star = slice_eq(path, slice_str("*"));
		if (r == 0)
			r = add_column(t, c);
		if (r != 0)
			return r;
		list += path.len;
	} while (*list++ == ',');
	return 0;
}

void table_release(struct table *t)
{
	for (size_t i = 0; i < t->ncolumns; i++)
		buf_release(&t->columns[i].json);
	free(t->columns);
	hash_index_release(&t->index);
	all_members_release(&t->all);
	buf_release(&t->text);
}

/* ---- cells ---- */

static struct buf *begin_cell(struct table *t)
{
	struct hit_printer *p = t->printer;

	if (t->ncells++ != 0 && p->format != RECORD_NUL)
		buf_append_char(&p->out.buf,
				p->format == RECORD_LINES ? '\t' : ',');
	return &p->out.buf;
}

/* A number is no formula, even if it looks like -1e5. */
static void put_cell(struct table *t, struct slice text, bool is_number)
{
	enum record_format format = t->printer->format;
	struct buf *out = begin_cell(t);

	if (format == RECORD_LINES)
		record_escape(out, text);
	else if (format != RECORD_NUL)
		record_csv_cell(out, text,
				is_number || format == RECORD_CSV_EXACT);
	else if (record_write(out, format, &(struct item){.key = text}, true))
		t->failed = err_set(KV_EDATA,
				    "a member contains a NUL byte, which -0 "
				    "cannot represent: use --json");
}

static void put_text(struct table *t, const char *name, struct slice text)
{
	if (t->printer->format == RECORD_JSON)
		json_write_bytes(begin_cell(t), name, text);
	else
		put_cell(t, text, false);
}

/* Without the white space between tokens, so that it fits on a line. A byte
 * that is not UTF-8 becomes U+FFFD. */
static void append_compact(struct buf *out, struct slice json)
{
	bool in_string = false, escaped = false;

	for (size_t i = 0; i < json.len; i++) {
		unsigned char c = (unsigned char)json.data[i];
		utf8proc_ssize_t n =
			c < 0x80 ? 1
				 : utf8proc_iterate(
					   (const uint8_t *)json.data + i,
					   (utf8proc_ssize_t)(json.len - i),
					   &(utf8proc_int32_t){0});

		if (n <= 0 || (in_string && c < ' '))
			buf_printf(out, "\\u%04x", n > 0 ? c : 0xfffdu);
		else if (in_string || c > ' ')
			buf_append(out, json.data + i, (size_t)n);
		i += n > 1 ? (size_t)n - 1 : 0;
		in_string ^= c == '"' && !escaped;
		escaped = c == '\\' && !escaped;
	}
}

static void collect_members(struct table *t, struct slice value)
{
	struct table_column *c, *end = t->columns + t->ncolumns;
	struct json_values *v = &t->json;

	for (c = t->columns; c < end; c++)
		c->json.len = c->first.len = c->count = 0;
	for (json_values_open(v, value); json_values_next(v);) {
		const char *at = v->text.data;

		for (size_t probe = 0, i; hash_index_next(
			     &t->index, (uint32_t)v->path, &probe, &i);) {
			c = &t->columns[i];
			/* Elements have the path of their array. */
			if (c->hash != v->path ||
			    (c->count != 0 && at < c->end))
				continue;
			c->seen = true;
			c->end = json_is_container(v->text)
					 ? json_skip_value(at, v->end, NULL)
					 : at + v->text.len;
			if (c->count++ == 0) {
				c->first = slice_of(at, (size_t)(c->end - at));
				continue;
			}
			buf_append_char(&c->json, ',');
			append_compact(&c->json,
				       slice_of(at, (size_t)(c->end - at)));
		}
	}
}

struct table_column *table_lacks(const struct table *t)
{
	for (size_t i = 0; i < t->ncolumns; i++)
		if (!t->columns[i].seen && !t->columns[i].is_key)
			return &t->columns[i];
	return NULL;
}

int table_find_columns(struct table *t, const struct kv_hit *hit)
{
	collect_members(t, slice_of(hit->value, hit->value_len));
	return table_lacks(t) == NULL;
}

static void append_member(struct buf *out, const struct table_column *c)
{
	buf_append_str(out, c->count == 0 ? "null" : c->count > 1 ? "[" : "");
	append_compact(out, c->first);
	buf_append_slice(out, buf_slice(&c->json));
	buf_append(out, "]", c->count > 1);
}

/* With '*', an empty string is written as in the sheet that it came from. */
static bool is_blank(const struct table *t, const struct table_column *c)
{
	return c->count == 0 ||
	       (c->count == 1 &&
		(slice_eq(c->first, slice_str("null")) ||
		 (t->all.is_closed && slice_eq(c->first, slice_str("\"\"")))));
}

static void put_member(struct table *t, const struct table_column *c)
{
	enum record_format format = t->printer->format;
	struct slice json = c->first;
	struct decimal number;

	t->text.len = 0;
	if (buf_failed(&c->json)) {
		t->text.failed = true;
	} else if (format == RECORD_JSON) {
		struct buf *out = begin_cell(t);

		json_write_string(out, name_of(t, c->path));
		buf_append_char(out, ':');
		append_member(out, c);
	} else if (is_blank(t, c)) {
		/* Readers of CSV skip an empty line, so that one gets "". */
		if (format >= RECORD_CSV && t->ncolumns > 1)
			begin_cell(t);
		else
			put_cell(t, slice_str(""), false);
	} else if (c->count > 1 || json_is_container(json)) {
		append_member(&t->text, c);
		put_cell(t, buf_slice(&t->text), false);
	} else if (json.data[0] == '"') {
		const char *end = json.data + json.len - 1;
		struct slice text = slice_of(json.data + 1, json.len - 2);

		if (byte_scan(text.data, end, json_is_quote_or_backslash) !=
		    end) {
			members_unescape(&t->text, text);
			text = buf_slice(&t->text);
		}
		put_cell(t, text, false);
	} else {
		put_cell(t, json,
			 format != RECORD_LINES &&
				 scalar_parse_decimal(json, &number));
	}
}

/* ---- rows ---- */

/* A single sum needs no other name. It is valid as that of name_of(). */
static struct slice name_of_item(struct table *t, const struct where_item *item)
{
	if (item->function == WHERE_PLAIN)
		return name_of(t, item->path);
	if (item->function == WHERE_SUM && t->summaries.n == 1)
		return slice_str("sum");
	t->text.len = 0;
	buf_printf(&t->text, "%s(", where_function_name(item->function));
	members_name(&t->text, item->path);
	buf_append_char(&t->text, ')');
	return buf_slice(&t->text);
}

void table_print_header(struct table *t)
{
	if (t->has_header || t->printer->format < RECORD_CSV)
		return;
	t->has_header = true;
	if (t->has_bom)
		buf_append_str(&t->printer->out.buf, TEXT_BOM);
	for (size_t i = 0; i < t->ncolumns; i++)
		put_cell(t,
			 t->columns[i].is_key ? slice_str("key")
					      : name_of(t, t->columns[i].path),
			 false);
	if (t->scores)
		put_cell(t, slice_str("score"), false);
	if (t->values)
		put_cell(t, slice_str("value"), false);
	if (t->snippets)
		put_cell(t, slice_str("snippet"), false);
	for (size_t i = 0; i < t->by.n; i++)
		put_cell(t, name_of_item(t, &t->by.items[i]), false);
	if (t->by.n != 0)
		put_cell(t, slice_str("count"), false);
	for (size_t i = 0; i < t->summaries.n; i++)
		put_cell(t, name_of_item(t, &t->summaries.items[i]), false);
	buf_append_char(&t->printer->out.buf, '\n');
}

/* Returns its offset in the output. */
static size_t begin_row(struct table *t)
{
	table_print_header(t);
	t->ncells = 0;
	return t->printer->out.buf.len;
}

static int end_row(struct table *t, size_t from)
{
	struct hit_printer *p = t->printer;

	if (buf_failed(&t->text))
		t->failed = err_set(KV_ENOMEM, "out of memory");
	if (t->failed != 0) {
		p->out.buf.len = from;
		return t->failed;
	}
	p->printed++;
	buf_append(&p->out.buf, "\n", p->format != RECORD_NUL);
	return out_step(&p->out);
}

int table_print_hit(struct table *t, const struct kv_hit *hit)
{
	enum record_format format = t->printer->format;
	struct slice value = slice_of(hit->value, hit->value_len);
	struct buf *out = &t->printer->out.buf;
	int r = t->has_star ? all_members_note(&t->all, value) : 0;
	size_t from;

	if (r != 0)
		return r;
	from = begin_row(t);
	collect_members(t, value);
	buf_append(out, "{", format == RECORD_JSON);
	for (size_t i = 0; i < t->ncolumns; i++) {
		if (t->columns[i].is_key)
			put_text(t, "key", slice_of(hit->key, hit->key_len));
		else
			put_member(t, &t->columns[i]);
	}
	if (t->scores && format != RECORD_NUL)
		buf_printf(begin_cell(t), "%s%.6g",
			   format == RECORD_JSON ? "\"score\":" : "",
			   hit->score);
	if (t->values)
		put_text(t, "value", value);
	if (hit->snippet != NULL && format == RECORD_LINES)
		hit_show_snippet(begin_cell(t), hit);
	else if (t->snippets)
		put_text(t, "snippet",
			 slice_of(hit->snippet, hit->snippet_len));
	if (format == RECORD_JSON) {
		buf_append_char(out, '}');
		record_escape_json(out, from);
	}
	return end_row(t, from);
}

int table_print_group(struct table *t, const struct kv_sum *sum)
{
	const struct kv_group *group = &sum->group;
	struct slice value = slice_of(group->value, group->value_len);
	struct buf *out = &t->printer->out.buf;
	char digits[DIGITS_MAX];
	size_t from = begin_row(t);

	if (t->printer->format == RECORD_JSON) {
		json_sum_write(out, sum);
		record_escape_json(out, from);
		return end_row(t, from);
	}
	if (t->by.n != 0) {
		put_cell(t, value, !group->is_string);
		put_cell(t, u64_digits(group->count, digits), true);
	}
	if (t->summaries.n != 0)
		put_cell(t, slice_of(sum->sum, sum->sum_len), true);
	return end_row(t, from);
}

/* The members "value", which is a list if there are several, and "count"; and
 * one for each summary. */
static void put_json_cell(struct table *t, size_t i,
			  const struct search_cell *cell)
{
	struct buf *out = &t->printer->out.buf;
	size_t n = t->by.n;

	if (i < n) {
		buf_append_str(out, i != 0  ? ","
				    : n > 1 ? "{\"value\":["
					    : "{\"value\":");
	} else if (i == n) {
		buf_append_str(out, n == 0  ? "{\"count\":"
				    : n > 1 ? "],\"count\":"
					    : ",\"count\":");
	} else {
		buf_append_char(out, ',');
		json_write_string(
			out, name_of_item(t, &t->summaries.items[i - n - 1]));
		buf_append_char(out, ':');
	}
	json_cell_write(out, cell);
}

int table_print_row(struct table *t, struct slice cells)
{
	struct buf *out = &t->printer->out.buf;
	size_t from = begin_row(t);
	bool is_json = t->printer->format == RECORD_JSON;
	struct search_cell cell;

	for (size_t i = 0; i <= t->by.n + t->summaries.n; i++) {
		if (!search_cell_take(&cells, &cell))
			t->failed =
				err_set(KV_EPROTO, "the reply has a short row");
		else if (is_json)
			put_json_cell(t, i, &cell);
		else if (cell.kind == CELL_MISSING &&
			 t->printer->format >= RECORD_CSV &&
			 t->by.n + t->summaries.n > 1)
			begin_cell(t);
		else if (i != 0 || t->by.n != 0)
			put_cell(t, cell.text, cell.kind == CELL_LITERAL);
	}
	if (is_json) {
		buf_append_char(out, '}');
		record_escape_json(out, from);
	}
	return end_row(t, from);
}
