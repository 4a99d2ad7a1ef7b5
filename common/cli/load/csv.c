/*
 * csv.c - the format csv: makes records of rows. It reads a sheet twice,
 * because the last row can decide the type of a column.
 */
#include "cli/load/csv_layout.h"

#include "cli/load/csv_header.h"
#include "cli/sheet/row_key.h"
#include "cli/sheet/totals.h"
#include "proto/json/json.h"
#include "search/text/cell.h"

#include <bsd/stdlib.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

/* A smaller sheet is read twice from memory, and needs no temporary file. */
#define BUFFERED_MAX (4u << 20)

struct csv {
	struct csv_layout layout;
	struct csv_rows rows;
	struct csv_header header;
	struct csv_row members; /* the names as JSON, with their colons */
	struct buf made_key, object;
	struct sheet_column *types; /* of a sheet; or NULL */
	struct totals totals;
	struct buf totals_lines; /* a uint64_t each, in ascending order */
	size_t next_total;	 /* the first of those that is not behind */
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

/* A file named .tsv with two columns is also what kv-get lists. */
static bool may_be_pairs(const struct source *s, const struct csv *c)
{
	return s->options->named == NAMED_TSV &&
	       s->options->format == INPUT_TSV && c->layout.numbers_rows &&
	       c->header.columns == 2;
}

static int begin(struct source *s, struct csv *c)
{
	int r = 0;

	c->header.value = 1;
	c->header.columns = 2;
	c->header.key_names = s->options->key_column;
	if (s->options->header != NULL)
		r = csv_header_parse(s, &c->header);
	if (r == 0)
		r = csv_layout_find(s, &c->header.names, &c->layout);
	if (c->layout.numbers_rows)
		c->header.key_names = ROW_KEY_NUMBER;
	if (r == 0)
		r = csv_rows_open(&c->rows, c->layout.dialect);
	if (r != 0 || !c->layout.has_header)
		return r;
	r = next_filled_row(s, &c->rows);
	if (r != 1)
		return r;
	r = csv_header_take(s, &c->header, &c->rows.row);
	if (r == 0 && may_be_pairs(s, c))
		return source_fail(s, KV_EDATA,
				   "this row may be a header or a record: add "
				   "--key @row if it is the header of a sheet, "
				   "or --format tsv for keys and values");
	if (r == 0 && (c->layout.is_guess || key_is_position(s, &c->header)))
		r = csv_header_doubt(s, &c->header, c->layout.header_has_data);
	if (r == 0 && c->layout.header_is_plain)
		return source_fail(s, KV_EDATA,
				   "this row may be a header or a record: add "
				   "--key @row if it is the header, or else "
				   "name the columns with --header");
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
		return source_fail(s, KV_EDATA,
				   "%zu columns instead of a key and a value: "
				   "quote cells that contain the delimiter, or "
				   "skip to the header with --skip-lines",
				   n);
	if ((row->n < c->header.columns && !s->options->ragged) ||
	    n > c->header.columns)
		return source_fail(
			s, KV_EDATA, "%zu column%s instead of %zu%s%s", n,
			n == 1 ? "" : "s", c->header.columns,
			n > c->header.columns
				? ": quote cells that contain "
				  "the delimiter, set --delimiter, or name all "
				  "columns with --header"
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

static struct slice first_label(const struct csv *c)
{
	struct slice first = slice_str("");

	for (size_t i = 0; i < c->rows.row.n && first.len == 0; i++)
		first = cell_trim(csv_cell(&c->rows.row, i));
	return first;
}

/* The first cell may be a date or a group that records have too. */
static struct slice summary_label(const struct csv *c)
{
	for (size_t i = 0; i < c->rows.row.n; i++) {
		struct slice cell = cell_trim(csv_cell(&c->rows.row, i));

		if (cell_is_total(cell) || cell_names_total(cell))
			return cell;
	}
	return first_label(c);
}

static struct slice key_label(const struct csv *c)
{
	return c->header.key == CSV_ROW_NUMBER
		       ? first_label(c)
		       : cell_trim(csv_cell(&c->rows.row, c->header.key));
}

static size_t count_delimiters(struct slice line, const struct csv_rows *rows)
{
	size_t n = 0;

	/* One before a space is punctuation. */
	for (size_t i = 0; i < line.len; i++)
		n += line.data[i] == rows->delimiter &&
		     (rows->padding == PAD_CELLS || i + 1 == line.len ||
		      line.data[i + 1] != ' ');
	return n;
}

/* Whether each line of the cell in that column would be a whole row if its
 * quotes were text. */
static bool has_swallowed_rows(const struct csv *c, size_t column)
{
	struct slice rest = csv_cell(&c->rows.row, column);
	size_t last = c->rows.row.n - 1, expected = last - column, lines = 1;
	const char *end;

	if (!c->rows.has_escapes && memchr(rest.data, '"', rest.len) != NULL)
		return false;
	for (; (end = memchr(rest.data, '\n', rest.len)) != NULL; lines++) {
		struct slice line =
			slice_of(rest.data, (size_t)(end - rest.data));

		if (count_delimiters(line, &c->rows) != expected)
			return false;
		rest = slice_from(rest, line.len + 1);
		expected = last;
	}
	return last != 0 && lines > (last == 1 ? 2 : 1) &&
	       count_delimiters(rest, &c->rows) == column;
}

/* Values may be tables themselves, so only a sheet's cells are checked. */
static int check_quotes(struct source *s, const struct csv *c)
{
	if (!c->rows.has_quotes || s->lines < s->line ||
	    c->header.key_names == NULL || s->options->force)
		return 0;
	for (size_t i = 0; i < c->rows.row.n; i++)
		if (has_swallowed_rows(c, i))
			return source_fail(
				s, KV_EDATA,
				"a quote in column %zu seems to swallow the "
				"next "
				"rows: --no-quotes reads quotes as text, and "
				"--force stores the cell",
				i + 1);
	return 0;
}

/* A row goes by its key, its first cell that is not empty, and one that says
 * "total". */
static bool is_skipped(const struct source *s, const struct csv *c)
{
	const struct reader_words *skip = &s->options->skip_rows;

	for (size_t i = 0; i < skip->n; i++)
		if (slice_eq(key_label(c), slice_str(skip->words[i])) ||
		    slice_eq(first_label(c), slice_str(skip->words[i])) ||
		    slice_eq(summary_label(c), slice_str(skip->words[i])))
			return true;
	return false;
}

static bool is_known_total(const struct source *s, struct csv *c)
{
	const uint64_t *lines = (const void *)c->totals_lines.data;

	if (c->next_total == c->totals_lines.len / sizeof(*lines) ||
	    lines[c->next_total] != s->line)
		return false;
	c->next_total++;
	return true;
}

static int next_data_row(struct source *s, struct csv *c)
{
	for (;;) {
		int r = next_filled_row(s, &c->rows);

		if (r != 1)
			return r;
		r = csv_header_repeats(s, &c->header, &c->rows.row);
		if (r < 0)
			return r;
		if (r == 0 && !is_skipped(s, c) && !is_known_total(s, c))
			return 1;
		totals_end_group(&c->totals);
	}
}

/* Spaces around a key are dropped, unless quotes may have protected them. */
static struct slice key_of(struct csv *c, uint64_t number)
{
	struct slice key =
		csv_header_key(&c->header, &c->rows.row, number, &c->made_key);

	return c->rows.has_quotes ? key : slice_trim(key);
}

static int check_row(struct source *s, const struct csv *c)
{
	int r = check_shape(s, c);

	if (r == 0 && c->header.value == CSV_WHOLE_ROW &&
	    c->header.parts.len == 0 &&
	    csv_cell(&c->rows.row, c->header.key).len == 0)
		return source_fail(s, KV_EDATA,
				   "the key is empty; leave out such rows, "
				   "as of totals, with --skip-row '', or "
				   "number the rows with --key @row");
	return r != 0 ? r : check_quotes(s, c);
}

/* ---- the first pass over a sheet ---- */

static int declare_types(struct source *s, struct csv *c)
{
	int r;

	c->types = calloc(c->header.columns, sizeof(*c->types));
	if (c->types == NULL)
		return source_no_memory(s);
	r = totals_init(&c->totals, c->header.columns);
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

/* For the row on s->line. 1: it is to be left out. */
static int take_verdict(struct source *s, struct csv *c,
			enum totals_verdict verdict, struct slice label)
{
	char shown[EXCERPT_MAX];

	if (verdict == TOTALS_NO || s->options->force)
		return 0;
	if (verdict == TOTALS_PERHAPS)
		return source_fail(s, KV_EDATA,
				   "this row looks like a summary: leave it "
				   "out with --skip-row '%s', and so any "
				   "subtotals, or store it with --force",
				   quotable(label, shown));
	source_warn(s, WARN_TOTALS,
		    "skipping this row, and any other that has the sums of the "
		    "rows");
	buf_append(&c->totals_lines, &s->line, sizeof(s->line));
	c->next_total++;
	return buf_failed(&c->totals_lines) ? source_no_memory(s) : 1;
}

static int compare_lines(const void *a, const void *b)
{
	const uint64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

/* The first and the last row. */
struct end_row {
	uint64_t line;
	struct buf label, first;
};

static int judge_ends(struct source *s, struct csv *c, struct end_row ends[2])
{
	int r = 0;

	for (size_t i = 0; i < 2 && r == 0; i++) {
		struct slice label = buf_slice(&ends[i].label);
		enum totals_verdict verdict =
			totals_judge_end(&c->totals, i == 1, label);

		if (i == 1 && verdict == TOTALS_NO &&
		    totals_have_trailer(&c->totals))
			verdict = TOTALS_PERHAPS;
		s->line = ends[i].line;
		if (verdict == TOTALS_NO && cell_is_total(label))
			source_warn(s, WARN_TOTALS,
				    "this row is stored, because it does not "
				    "have the sums of the others");
		r = take_verdict(s, c, verdict, buf_slice(&ends[i].first));
	}
	if (c->next_total > 1)
		qsort(c->totals_lines.data, c->next_total, sizeof(uint64_t),
		      compare_lines);
	c->next_total = 0;
	return MIN(r, 0);
}

/* The first cell, or if that is empty, the first one that is no number. */
static struct slice label_of(const struct csv *c)
{
	struct cell_number unused;

	for (size_t i = 0; i < c->rows.row.n; i++) {
		struct slice cell = cell_trim(csv_cell(&c->rows.row, i));

		if (cell.len != 0 &&
		    (i == 0 || (!cell_number_parse(cell, '.', &unused) &&
				!cell_number_parse(cell, ',', &unused))))
			return cell;
	}
	return slice_str("");
}

static int observe_row(struct source *s, struct csv *c, struct end_row ends[2])
{
	struct end_row *end = &ends[ends[0].line != 0];
	enum totals_verdict verdict;
	int r;

	for (size_t i = 0; i < c->header.columns; i++)
		sheet_column_observe(&c->types[i], csv_cell(&c->rows.row, i),
				     s->line);
	verdict = totals_add(&c->totals, c->types, &c->rows.row);
	r = verdict != TOTALS_NO ? take_verdict(s, c, verdict, summary_label(c))
				 : 0;
	if (r != 0)
		return MIN(r, 0);
	end->line = s->line;
	buf_clear(&end->label);
	buf_clear(&end->first);
	buf_append_slice(&end->first, first_label(c));
	buf_append_slice(&end->label, label_of(c));
	/* The second pass refuses an empty key, unless the row is left out. */
	r = check_shape(s, c);
	if (r == 0)
		r = check_quotes(s, c);
	return r != 0 || s->numbers_rows ? r
					 : source_check_unique(s, key_of(c, 0));
}

static int infer_types(struct source *s, struct csv *c)
{
	const struct sheet_column *ambiguous;
	struct end_row ends[2] = {0};
	char name[EXCERPT_MAX];
	int r;

	while ((r = next_data_row(s, c)) == 1 &&
	       (r = observe_row(s, c, ends)) == 0)
		;
	if (r == 0)
		r = judge_ends(s, c, ends);
	for (size_t i = 0; i < 2; i++) {
		buf_release(&ends[i].label);
		buf_release(&ends[i].first);
	}
	hash_index_release(&s->seen);
	s->is_checked = true;
	ambiguous =
		sheet_decide(c->types, c->header.columns, c->rows.delimiter);
	for (size_t i = 0; r == 0 && i < c->header.columns; i++)
		if (sheet_column_misfits(&c->types[i]))
			r = err_set(
				KV_EDATA,
				"no cell of the column '%s' fits its --type",
				excerpt(csv_cell(&c->header.names, i), name));
	if (r != 0 || ambiguous == NULL)
		return r;
	s->line = ambiguous->ambiguous.line;
	return source_fail(
		s, KV_EDATA,
		"the point in '%s' may mark decimals or thousands: decide with "
		"--type '%s=decimal-point', =decimal-comma or =text",
		ambiguous->ambiguous.cell,
		quotable(csv_cell(&c->header.names,
				  (size_t)(ambiguous - c->types)),
			 name));
}

/* Reads all rows after the header, and goes back there. */
static int survey_sheet(struct source *s, struct csv *c)
{
	int r = text_need(&s->in, BUFFERED_MAX);
	bool is_buffered = s->in.ended;
	uint64_t offset, lines;

	if (r == 0 && !is_buffered)
		r = source_keep(s, "the sheet", true);
	offset = text_offset(&s->in);
	lines = s->lines;
	if (r == 0)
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

static void write_object(struct csv *c)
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
		enum cell_result result;
		size_t before = c->object.len;

		if (name.len == 0 && (cell.len == 0 || i != 0))
			continue;
		if (before > 1)
			buf_append_char(&c->object, ',');
		buf_append_slice(&c->object, csv_cell(&c->members, i));
		result = sheet_column_convert(&c->types[i], cell, &c->object);
		if (result == CELL_IS_TEXT)
			json_write_string(&c->object, cell);
		else if (result == CELL_IS_MISSING)
			c->object.len = before;
	}
	buf_append_char(&c->object, '}');
}

static int next_csv(struct source *s, void *state, struct change *out)
{
	struct csv *c = state;
	int r = 0;

	if (!c->rows.is_open) {
		r = begin(s, c);
		s->is_sheet = c->header.names.n != 0;
		/* Keys and values are assignments if the user has said so. */
		s->has_rows |=
			c->header.key_names != NULL ||
			(!s->options->has_format && c->header.names.n == 0);
		if (r == 0 && c->header.value == CSV_WHOLE_ROW)
			r = survey_sheet(s, c);
	}
	if (r == 0)
		r = next_data_row(s, c);
	if (r != 1)
		return r;
	r = check_row(s, c);
	if (r != 0)
		return r;
	*out = (struct change){.kind = CHANGE_SET,
			       .key = key_of(c, s->records + 1),
			       .value =
				       csv_cell(&c->rows.row, c->header.value)};
	if (buf_failed(&c->made_key))
		return source_no_memory(s);
	if (c->header.value != CSV_WHOLE_ROW)
		return 1;
	write_object(c);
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
	buf_release(&c->totals_lines);
	totals_release(&c->totals);
	free(c->types);
}

const struct format format_csv = {sizeof(struct csv), next_csv, release};
