/*
 * csv.c - the format csv: makes records of rows. With --numbers it reads the
 * input twice, because the last row can decide the type of a column.
 */
#include "cli/load/csv_layout.h"

#include "cli/load/csv_header.h"
#include "cli/sheet/cell.h"
#include "cli/sheet/column.h"
#include "proto/json/json.h"

#include <bsd/stdlib.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* A smaller sheet is read twice from memory, and needs no temporary file. */
#define BUFFERED_MAX (4u << 20)

/* Lines about the types of columns. */
#define WARNINGS_MAX 4u
#define UNTYPED_LINES 10000u /* that decide csv.untyped */

struct csv {
	struct csv_layout layout;
	struct csv_rows rows;
	struct csv_header header;
	struct csv_row members; /* the names as JSON, with their colons */
	struct buf made_key, object;
	uint64_t skipped_line;	      /* the last that --skip-row has named */
	struct sheet_column *types;   /* with --numbers; or NULL */
	struct sheet_column *untyped; /* the same, as if without --type */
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
			return source_fail(
				s, r, "%s%s", err_text(),
				r == KV_EDATA
					? "; --no-quotes reads quotes as text"
					: "");
		s->lines += r == 1 && used != 0 &&
			    text_unread(&s->in).data[used - 1] == '\r';
		source_skip(s, used);
		if (used == 0)
			break;
	}
	return r;
}

static int next_filled_row(struct source *s, struct csv_rows *rows)
{
	int r;

	do
		r = next_row(s, rows);
	while (r == 1 && slice_trim(buf_slice(&rows->row.bytes)).len == 0);
	for (size_t i = 0; r == 1 && !rows->is_plain && i < rows->row.n; i++)
		if (source_require_text(s, csv_cell(&rows->row, i)) != 0)
			return KV_EDATA;
	return r;
}

/* "--key 1" may be meant as the first column, and have matched a record. */
static bool key_is_position(const struct source *s, const struct csv_header *h)
{
	const char *key = s->options->key_column;

	return key != NULL && strtonum(key, 1, (long long)h->columns, NULL);
}

static int begin(struct source *s, struct csv *c)
{
	int r = 0;

	c->header.value = 1;
	c->header.columns = 2;
	if (s->options->header != NULL)
		r = csv_header_parse(s, &c->header);
	if (r == 0)
		r = csv_layout_find(s, &c->header.names, &c->layout);
	if (r == 0)
		r = csv_rows_open(&c->rows, c->layout.dialect);
	if (r != 0 || !c->layout.has_header)
		return r;
	r = next_filled_row(s, &c->rows);
	if (r != 1)
		return r;
	r = csv_header_take(s, &c->header, &c->rows.row);
	if (r == 0 && (c->layout.is_guess || key_is_position(s, &c->header)))
		csv_header_doubt(s, &c->header, c->layout.header_has_data);
	return r;
}

/* ---- records ---- */

/* Data frames are written with their index in an unnamed first column. */
static bool has_place(const struct source *s, const struct csv *c, size_t i)
{
	return c->header.names.n == 0 ||
	       csv_cell(&c->header.names, i).len != 0 ||
	       s->options->value_column != NULL ||
	       (i == 0 && c->header.value == CSV_WHOLE_ROW);
}

static int check_shape(struct source *s, const struct csv *c)
{
	const struct csv_row *row = &c->rows.row;
	size_t n = row->n, top = c->layout.has_header ? c->header.columns : n;

	while (n > c->header.columns &&
	       slice_trim(csv_cell(row, n - 1)).len == 0)
		n--;
	/* The lines that were searched for it were all blank. */
	if (c->header.names.n == 0 && s->options->key_column != NULL)
		return source_fail(s, KV_EDATA,
				   "no header with a column '%s' at the start "
				   "of the input: remove the blank lines",
				   s->options->key_column);
	if (c->header.names.n == 0 && n > c->header.columns)
		return source_fail(
			s, KV_EDATA,
			"%zu columns instead of a key and a value: "
			"name the key's column with --key (and the columns "
			"with --header, if the first row is data), or quote "
			"cells that contain the delimiter",
			n);
	if ((row->n < c->header.columns && !s->options->ragged) ||
	    n > c->header.columns)
		return source_fail(
			s, KV_EDATA, "%zu column%s instead of %zu%s%s", n,
			n == 1 ? "" : "s", c->header.columns,
			n > c->header.columns
				? ": quote cells that contain "
				  "the delimiter, or set --delimiter"
			: s->records == 0
				? ": set the delimiter with --delimiter, "
				  "or name a header's key with --key; --ragged "
				  "allows short rows"
				: ": --ragged allows short rows",
			top < c->layout.width && (c->layout.has_header ||
						  s->records == 0)
				? "; --skip-lines skips lines above the table"
				: "");
	for (size_t i = 0; i < n; i++)
		if (!has_place(s, c, i) &&
		    slice_trim(csv_cell(row, i)).len != 0)
			return source_fail(
				s, KV_EDATA,
				"column %zu has no name in the header; replace "
				"that with --skip-lines and --header",
				i + 1);
	return 0;
}

/* Escapes a word for use between single quotes in a shell. */
static const char *quotable(struct slice word, char room[EXCERPT_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < word.len && n + 5 < EXCERPT_MAX; i++) {
		if (word.data[i] == '\'') {
			room[n++] = '\'';
			room[n++] = '\\';
			room[n++] = '\'';
		}
		room[n++] = word.data[i];
	}
	room[n] = '\0';
	return room;
}

static void warn_of_totals(struct source *s, struct slice label)
{
	char shown[EXCERPT_MAX];

	source_warn(s, WARN_TOTALS,
		    "this looks like a totals row, but is read as a record; "
		    "leave it out with --skip-row '%s'",
		    quotable(label, shown));
}

static struct slice first_label(const struct csv *c)
{
	struct slice first = slice_str("");

	for (size_t i = 0; i < c->rows.row.n && first.len == 0; i++)
		first = cell_trim(csv_cell(&c->rows.row, i));
	return first;
}

static struct slice key_label(const struct csv *c)
{
	return c->header.key == CSV_ROW_NUMBER
		       ? first_label(c)
		       : cell_trim(csv_cell(&c->rows.row, c->header.key));
}

/* A row goes by its key, and by its first cell that is not empty. */
static bool skips_row(struct source *s, struct csv *c)
{
	const struct reader_words *skip = &s->options->skip_rows;
	struct slice key, first;

	if (csv_header_repeats(s, &c->header, &c->rows.row))
		return true;
	if (skip->n == 0 && c->header.value != CSV_WHOLE_ROW)
		return false;
	key = key_label(c);
	first = first_label(c);
	for (size_t i = 0; i < skip->n; i++)
		if (slice_eq(key, slice_str(skip->words[i])) ||
		    slice_eq(first, slice_str(skip->words[i]))) {
			c->skipped_line = s->line;
			return true;
		}
	if (cell_is_total(key))
		warn_of_totals(s, key);
	else if (first.data != key.data && cell_is_total(first))
		warn_of_totals(s, first);
	return false;
}

static int next_record_row(struct source *s, struct csv *c)
{
	int r;

	do
		r = next_filled_row(s, &c->rows);
	while (r == 1 && skips_row(s, c));
	if (r != 1)
		return r;
	if (text_offset(&s->in) == c->layout.own_header_end)
		source_warn(
			s, WARN_HEADER,
			"this looks like a header or title, but is stored "
			"as a record; leave it out with --skip-lines %" PRIu64,
			MAX(s->line, s->lines));
	r = check_shape(s, c);
	if (r == 0 && c->header.value == CSV_WHOLE_ROW &&
	    c->header.parts.len == 0 &&
	    csv_cell(&c->rows.row, c->header.key).len == 0)
		return source_fail(s, KV_EDATA,
				   "the key is empty; leave out such rows, "
				   "as of totals, with --skip-row '', or "
				   "number the rows with --key @row");
	return r != 0 ? r : 1;
}

/* ---- the types of columns ---- */

static int declare_types(struct source *s, struct csv *c)
{
	int r = 0;

	c->types = calloc(c->header.columns, 2 * sizeof(*c->types));
	if (c->types == NULL)
		return source_no_memory(s);
	c->untyped = c->types + c->header.columns;
	for (size_t i = 0; r == 0 && i < s->options->types.n; i++) {
		enum sheet_type type;
		struct slice given;
		size_t column;

		r = sheet_type_parse(s->options->types.words[i], &given, &type);
		if (r == 0)
			r = csv_header_find(s, &c->header, given, &column);
		if (r == 0)
			c->types[column].declared = type;
	}
	return r;
}

static void warn_of_type(struct source *s, const struct csv *c,
			 const struct sheet_doubt *d)
{
	struct slice name = csv_cell(&c->header.names, d->column);
	char column[EXCERPT_MAX], cell[EXCERPT_MAX], word[EXCERPT_MAX];
	char more[48] = "";

	if (d->cells->count > 1)
		snprintf(more, sizeof(more), " (and %" PRIu64 " more)",
			 d->cells->count - 1);
	s->line = d->cells->line;
	source_warn(s, WARN_TYPE,
		    "column '%s': '%s'%s %s; decide with --type '%s=%s' or =%s",
		    excerpt(name, column),
		    excerpt(slice_str(d->cells->cell), cell), more, d->what,
		    quotable(name, word), d->type, d->other_type);
}

static void note_doubt(void *doubts, const struct sheet_doubt *d)
{
	buf_append(doubts, d, sizeof(*d));
}

/* Of many, it shows a few of different kinds. The last ones matter most,
 * because they are about the values of numbers. */
static void warn_of_types(struct source *s, const struct csv *c,
			  const struct buf *doubts)
{
	const struct sheet_doubt *all = (const void *)doubts->data;
	size_t n = doubts->len / sizeof(*all), shown = 0;
	const char *kinds[WARNINGS_MAX - 1];

	if (n <= WARNINGS_MAX || s->options->warns_of_all) {
		for (size_t i = 0; i < n; i++)
			warn_of_type(s, c, &all[i]);
		return;
	}
	for (size_t i = n; i-- > 0 && shown < WARNINGS_MAX - 1;) {
		size_t k = 0;

		while (k < shown && strcmp(kinds[k], all[i].what) != 0)
			k++;
		if (k == shown) {
			kinds[shown++] = all[i].what;
			warn_of_type(s, c, &all[i]);
		}
	}
	err_set(0,
		"warning: %zu more warnings about columns; --check-only lists "
		"them",
		n - shown);
	if (s->options->warn != NULL)
		s->options->warn();
}

struct subtotals {
	uint64_t count, line; /* of the first */
	char advice[ERR_TEXT_MAX / 2];
};

/* A label alone proves nothing: "Total Recall" is a film. */
static void check_subtotal(const struct csv *c, const struct sheet *sheet,
			   uint64_t line, struct subtotals *found)
{
	size_t used = strlen(found->advice);
	char shown[EXCERPT_MAX];
	struct slice label;

	if (!sheet_has_subtotals(sheet, line))
		return;
	label = cell_names_total(key_label(c)) ? key_label(c) : first_label(c);
	if (!cell_names_total(label))
		return;
	sheet_begin_group(sheet);
	if (found->count++ == 0)
		found->line = line;
	if (used + strlen(quotable(label, shown)) + sizeof(" --skip-row ''") <=
	    sizeof(found->advice))
		snprintf(found->advice + used, sizeof(found->advice) - used,
			 " --skip-row '%s'", shown);
}

/* An invalid row only ends this pass. The second reports it, after the chunks
 * before it have been stored. */
static int infer_types(struct source *s, struct csv *c)
{
	struct buf doubts = {0};
	const struct sheet sheet = {c->types, c->header.columns,
				    c->rows.delimiter, note_doubt, &doubts};
	struct subtotals subtotals = {0};
	struct buf keys[2] = {0}; /* of the first row and the last */
	uint64_t lines[2] = {0};
	int r;

	while ((r = next_record_row(s, c)) == 1) {
		size_t end = lines[0] != 0;

		if (c->skipped_line > MAX(lines[0], lines[1]))
			sheet_begin_group(&sheet);
		for (size_t i = 0; i < c->header.columns; i++) {
			struct slice cell = csv_cell(&c->rows.row, i);

			sheet_column_observe(&c->types[i], cell, s->line);
			if (c->types[i].declared != SHEET_INFERRED &&
			    s->line < UNTYPED_LINES)
				sheet_column_observe(&c->untyped[i], cell,
						     s->line);
		}
		check_subtotal(c, &sheet, s->line, &subtotals);
		lines[end] = s->line;
		buf_clear(&keys[end]);
		buf_append_slice(&keys[end], key_label(c));
	}
	if (r == KV_EDATA || r == KV_ETOOBIG)
		r = 0;
	for (size_t i = 0; i < c->header.columns; i++)
		if (c->types[i].declared == SHEET_INFERRED)
			c->untyped[i] = c->types[i];
	sheet_decide(&(struct sheet){c->untyped, sheet.n, sheet.delimiter,
				     note_doubt, &doubts});
	doubts.len = 0;
	sheet_decide(&sheet);
	if (buf_failed(&doubts))
		r = source_no_memory(s);
	if (r != 0)
		doubts.len = subtotals.count = 0;
	warn_of_types(s, c, &doubts);
	buf_release(&doubts);
	s->line = subtotals.line;
	if (subtotals.count != 0)
		source_warn(
			s, WARN_SUBTOTALS,
			"totals rows like this one (%" PRIu64
			" in all) are read as records; leave them out with%s",
			subtotals.count, subtotals.advice);
	for (size_t end = 0; end < 2; end++) {
		s->line = lines[end];
		if (r == 0 && s->line != subtotals.line &&
		    sheet_has_sums(&sheet, s->line))
			warn_of_totals(s, buf_slice(&keys[end]));
		buf_release(&keys[end]);
	}
	return r;
}

/* As begin(), but it first reads all rows. */
static int begin_typed(struct source *s, struct csv *c)
{
	int r = text_need(&s->in, BUFFERED_MAX);
	bool is_buffered = s->in.ended;
	uint64_t offset, lines;

	if (r == 0 && !is_buffered)
		r = source_keep(s, "the sheet", true);
	if (r == 0)
		r = begin(s, c);
	if (r != 0 || c->header.names.n == 0)
		return r;
	offset = text_offset(&s->in);
	lines = s->lines;
	r = declare_types(s, c);
	if (r == 0)
		r = infer_types(s, c);
	if (r == 0 && is_buffered)
		text_unskip(&s->in, text_offset(&s->in) - offset);
	else if (r == 0)
		r = source_rewind(s);
	while (r == 0 && text_offset(&s->in) < offset) {
		r = text_need(&s->in, 1);
		if (r == 0 && text_unread(&s->in).len == 0)
			r = source_fail(s, KV_EDATA, "the file was truncated");
		text_skip(&s->in, r == 0);
	}
	s->lines = lines;
	csv_rows_close(&c->rows);
	return r != 0 ? r : csv_rows_open(&c->rows, c->layout.dialect);
}

/* ---- values ---- */

static void write_object(struct csv *c, const struct sheet_column *types)
{
	for (size_t i = c->members.n; i < c->header.columns; i++) {
		json_write_string(&c->members.bytes,
				  csv_cell(&c->header.names, i));
		csv_row_add(&c->members, slice_str(":"));
	}
	buf_clear(&c->object);
	buf_append_char(&c->object, '{');
	for (size_t i = 0; i < c->header.columns; i++) {
		struct slice name = csv_cell(&c->header.names, i);
		struct slice cell = csv_cell(&c->rows.row, i);
		enum cell_result result = CELL_IS_TEXT;
		size_t before = c->object.len;

		if (name.len == 0 && (cell.len == 0 || i != 0))
			continue;
		if (before > 1)
			buf_append_char(&c->object, ',');
		buf_append_slice(&c->object, csv_cell(&c->members, i));
		if (types != NULL)
			result = sheet_column_convert(&types[i], cell,
						      &c->object);
		if (result == CELL_IS_TEXT)
			json_write_string(&c->object, cell);
		else if (result == CELL_IS_MISSING)
			c->object.len = before;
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
	int r = 0;

	if (!c->rows.is_open)
		r = s->options->numbers ? begin_typed(s, c) : begin(s, c);
	if (r == 0)
		r = next_record_row(s, c);
	if (r != 1)
		return r;
	*out = (struct change){
		.kind = CHANGE_SET,
		.key = csv_header_key(&c->header, &c->rows.row, s->records + 1,
				      &c->made_key),
		.value = csv_cell(&c->rows.row, c->header.value)};
	if (buf_failed(&c->made_key))
		return source_no_memory(s);
	if (c->header.names.n == 0 && s->records == 0)
		inspect_first(s, out);
	if (slice_trim(out->key).len != out->key.len)
		source_warn(s, WARN_SPACES, "spaces around the key are stored");
	if (c->header.value != CSV_WHOLE_ROW)
		return 1;
	if (s->options->types.n != 0 && s->records < SAMPLED_ROWS) {
		write_object(c, c->untyped);
		csv_row_add(&s->untyped, buf_slice(&c->object));
	}
	write_object(c, c->types);
	out->value = buf_slice(&c->object);
	return buf_failed(&c->object) || csv_row_failed(&c->members)
		       ? source_no_memory(s)
		       : 1;
}

static void release(void *state)
{
	struct csv *c = state;

	csv_rows_close(&c->rows);
	csv_header_release(&c->header);
	csv_row_release(&c->members);
	buf_release(&c->made_key);
	buf_release(&c->object);
	free(c->types);
}

const struct format format_csv = {sizeof(struct csv), next_csv, release};
