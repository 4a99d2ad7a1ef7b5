/*
 * csv.c - the format csv: makes records of rows.
 */
#include "cli/load/csv_layout.h"

#include "proto/json/json_read.h"

#include <strings.h>

#define WHOLE_ROW SIZE_MAX

struct csv {
	struct csv_rows rows;
	struct csv_row header; /* without cells: there is none */
	size_t key, value;     /* columns; the value may be WHOLE_ROW */
	size_t columns;
	struct buf object;
};

static int next_row(struct source *s, struct csv_rows *rows)
{
	int r = text_need(&s->in, 1);

	s->line = s->lines + 1;
	if (r == 0 && slice_has_prefix(text_unread(&s->in), slice_str("\xef")))
		r = text_need(&s->in, 3);
	if (slice_has_prefix(text_unread(&s->in), slice_str(TEXT_BOM)))
		text_skip(&s->in, 3);
	while (r == 0) {
		size_t used = 0;

		r = text_need(&s->in, 1);
		if (r != 0)
			return r;
		r = text_unread(&s->in).len != 0
			    ? csv_rows_feed(rows, text_unread(&s->in), &used)
			    : csv_rows_end(rows);
		if (r < 0)
			return source_fail(s, r, "%s", err_text());
		s->lines += r == 1 && used != 0 &&
			    text_unread(&s->in).data[used - 1] == '\r';
		source_skip(s, used);
		if (used == 0)
			break;
	}
	return r;
}

static bool is_blank(const struct csv_row *row)
{
	return slice_trim(buf_slice(&row->bytes)).len == 0;
}

static int next_filled_row(struct source *s, struct csv_rows *rows)
{
	int r;

	do
		r = next_row(s, rows);
	while (r == 1 && is_blank(&rows->row));
	for (size_t i = 0; r == 1 && i < rows->row.n; i++)
		if (source_require_text(s, csv_cell(&rows->row, i)) != 0)
			return KV_EDATA;
	return r;
}

/* ---- the header ---- */

static int check_names(struct source *s, const struct csv *c)
{
	const struct csv_row *header = &c->header;
	char shown[EXCERPT_MAX];

	for (size_t i = 0; i < header->n; i++) {
		struct slice name = csv_cell(header, i);

		for (size_t j = 0; j < i && name.len != 0; j++)
			if ((c->value == WHOLE_ROW || j == c->key ||
			     j == c->value) &&
			    slice_eq(name, csv_cell(header, j)))
				return source_fail(s, KV_EDATA,
						   "columns %zu and %zu are "
						   "both named '%s'",
						   j + 1, i + 1,
						   excerpt(name, shown));
	}
	return 0;
}

static int refuse_column(struct source *s, const struct csv_row *header,
			 const char *name)
{
	char shown[EXCERPT_MAX];
	struct buf names = {0};
	int r;

	for (size_t i = 0; i < header->n && names.len < ERR_TEXT_MAX / 2; i++)
		buf_printf(&names, "%s'%s'", i != 0 ? ", " : "",
			   excerpt(csv_cell(header, i), shown));
	r = source_fail(s, KV_EDATA, "the header has no column '%s', only %.*s",
			name, (int)names.len, names.len != 0 ? names.data : "");
	buf_release(&names);
	return r;
}

static int choose_columns(struct source *s, struct csv *c)
{
	const struct reader_options *o = s->options;
	const char *value = o->key_column != NULL ? o->value_column : "value";
	size_t named = 0;

	c->columns = c->header.n;
	c->key = csv_column(&c->header,
			    o->key_column != NULL ? o->key_column : "key");
	c->value = value != NULL ? csv_column(&c->header, value) : WHOLE_ROW;
	if (c->key == c->columns || c->value == c->columns)
		return refuse_column(s, &c->header,
				     c->value == c->columns ? value : "key");
	for (size_t i = 0; i < c->columns; i++)
		named += csv_cell(&c->header, i).len != 0;
	if (o->key_column == NULL && named > 2)
		return source_fail(
			s, KV_EDATA,
			"the header has %zu columns: --key key stores "
			"each row as JSON, and with --value value only "
			"that column",
			named);
	return check_names(s, c);
}

static int begin(struct source *s, struct csv *c)
{
	const struct csv_row *row = &c->rows.row;
	struct csv_layout layout;
	int r = csv_layout_find(s, &layout);

	c->value = 1;
	c->columns = 2;
	if (r == 0)
		r = csv_rows_open(&c->rows, layout.dialect);
	if (r != 0 || !layout.has_header)
		return r;
	r = next_filled_row(s, &c->rows);
	if (r != 1)
		return r;
	for (size_t i = 0; i < csv_width(row); i++)
		csv_row_add(&c->header, slice_trim(csv_cell(row, i)));
	return csv_row_failed(&c->header) ? source_no_memory(s)
					  : choose_columns(s, c);
}

/* Files that were concatenated repeat it. */
static bool repeats_header(const struct csv *c)
{
	for (size_t i = 0; i < c->header.n; i++) {
		struct slice cell = slice_trim(csv_cell(&c->rows.row, i));
		struct slice name = csv_cell(&c->header, i);

		if (cell.len != name.len ||
		    strncasecmp(cell.data, name.data, name.len) != 0)
			return false;
	}
	return c->header.n != 0;
}

/* ---- records ---- */

/* Data frames are written with their index in an unnamed first column. */
static bool has_place(const struct source *s, const struct csv *c, size_t i)
{
	return c->header.n == 0 || csv_cell(&c->header, i).len != 0 ||
	       s->options->value_column != NULL ||
	       (i == 0 && c->value == WHOLE_ROW);
}

static int check_shape(struct source *s, const struct csv *c)
{
	const struct csv_row *row = &c->rows.row;
	size_t n = row->n < c->columns ? row->n : csv_width(row);

	/* The lines that were searched for it were all blank. */
	if (c->header.n == 0 && s->options->key_column != NULL)
		return source_fail(s, KV_EDATA,
				   "no header with a column '%s' at the start "
				   "of the input: remove the blank lines",
				   s->options->key_column);
	if (c->header.n == 0 && n > c->columns)
		return source_fail(s, KV_EDATA,
				   "%zu columns instead of a key and a value: "
				   "name the key's column with --key, or quote "
				   "cells that contain the delimiter",
				   n);
	if (row->n < c->columns || n > c->columns)
		return source_fail(
			s, KV_EDATA, "%zu column%s instead of %zu%s", n,
			n == 1 ? "" : "s", c->columns,
			n > c->columns ? ": quote cells that contain "
					 "the delimiter"
			: s->records == 0
				? ": set the delimiter with --delimiter, "
				  "or name a header's key with --key"
				: "");
	for (size_t i = 0; i < n; i++)
		if (csv_cell(row, i).len != 0 && !has_place(s, c, i))
			return source_fail(
				s, KV_EDATA,
				"column %zu has no name in the header", i + 1);
	return 0;
}

static bool is_json_number(struct slice cell)
{
	struct json_value v;

	return cell.len != 0 && cell.data[0] <= '9' &&
	       json_read_single(cell, &v) == 0 && v.type == '0' &&
	       v.text.len == cell.len;
}

static void write_object(struct csv *c, bool numbers)
{
	buf_clear(&c->object);
	for (size_t i = 0; i < c->columns; i++) {
		struct slice name = csv_cell(&c->header, i);
		struct slice cell = csv_cell(&c->rows.row, i);

		if (name.len == 0 && cell.len == 0)
			continue;
		buf_append_char(&c->object, c->object.len == 0 ? '{' : ',');
		json_write_string(&c->object, name);
		buf_append_char(&c->object, ':');
		if (numbers && is_json_number(cell))
			buf_append_slice(&c->object, cell);
		else
			json_write_string(&c->object, cell);
	}
	buf_append_char(&c->object, '}');
}

static void inspect_first(struct source *s, const struct change *c)
{
	if (looks_like_header(c) || slice_is_word(c->key, "id"))
		source_warn(s, WARN_HEADER,
			    "this looks like a header, but is stored as a "
			    "record; name its columns with --key and --value");
	if (slice_has_prefix(c->value, slice_str(" ")))
		source_warn(s, WARN_SPACES,
			    "spaces after the delimiter are stored");
}

static int next_csv(struct source *s, void *state, struct change *out)
{
	struct csv *c = state;
	int r = c->rows.is_open ? 0 : begin(s, c);

	if (r != 0)
		return r;
	while ((r = next_filled_row(s, &c->rows)) == 1 && repeats_header(c))
		source_warn(s, WARN_HEADER, "skipping a repeated header");
	if (r != 1)
		return r;
	r = check_shape(s, c);
	if (r != 0)
		return r;
	*out = (struct change){.kind = CHANGE_SET,
			       .key = csv_cell(&c->rows.row, c->key),
			       .value = csv_cell(&c->rows.row, c->value)};
	if (c->header.n == 0 && s->records == 0)
		inspect_first(s, out);
	if (slice_trim(out->key).len != out->key.len)
		source_warn(s, WARN_SPACES, "spaces around the key are stored");
	if (c->value != WHOLE_ROW)
		return 1;
	write_object(c, s->options->numbers);
	out->value = buf_slice(&c->object);
	return buf_failed(&c->object) ? source_no_memory(s) : 1;
}

static void release(void *state)
{
	struct csv *c = state;

	csv_rows_close(&c->rows);
	csv_row_release(&c->header);
	buf_release(&c->object);
}

const struct format format_csv = {sizeof(struct csv), next_csv, release};
