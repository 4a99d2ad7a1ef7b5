/*
 * csv_header.c - see csv_header.h.
 */
#include "cli/load/csv_header.h"

#include "cli/sheet/row_key.h"
#include "search/text/cell.h"

#include <inttypes.h>
#include <strings.h>

static bool is_named(struct slice cell, struct slice name)
{
	return cell.len == name.len &&
	       strncasecmp(cell.data, name.data, name.len) == 0;
}

static uint32_t hash_name(struct slice name)
{
	uint32_t hash = 2166136261u; /* FNV-1a, without the bit for case */

	for (size_t i = 0; i < name.len; i++)
		hash = (hash ^ ((unsigned char)name.data[i] | 0x20u)) *
		       16777619u;
	return hash;
}

size_t csv_column(const struct csv_row *row, struct slice name)
{
	size_t similar = row->n;

	for (size_t i = 0; i < row->n; i++) {
		struct slice cell = slice_trim(csv_cell(row, i));

		if (slice_eq(cell, name))
			return i;
		if (similar == row->n && is_named(cell, name))
			similar = i;
	}
	return similar;
}

int csv_header_find(struct source *s, const struct csv_header *h,
		    struct slice name, size_t *column)
{
	char shown[EXCERPT_MAX];
	struct buf names = {0};
	int r;

	*column = csv_column(&h->names, name);
	if (*column != h->columns)
		return 0;
	for (size_t i = 0; i < h->names.n && names.len < ERR_TEXT_MAX / 2; i++)
		buf_printf(&names, "%s'%s'", i != 0 ? ", " : "",
			   excerpt(csv_cell(&h->names, i), shown));
	r = source_fail(s, KV_EDATA,
			"the header has no column '%.*s', only %.*s",
			(int)name.len, name.data, (int)names.len,
			names.len != 0 ? names.data : "");
	buf_release(&names);
	return r;
}

/* ---- reading it ---- */

static size_t count_named(const struct csv_row *row, size_t before,
			  struct slice name)
{
	size_t n = 0;

	for (size_t i = 0; i < before; i++)
		n += slice_eq(csv_cell(row, i), name);
	return n;
}

/* The second column that is called "total" becomes "total_2". */
static void add_name(struct csv_header *h, size_t column)
{
	struct slice cell = csv_cell(&h->cells, column);
	size_t earlier =
		cell.len != 0 ? count_named(&h->cells, column, cell) : 0;
	struct buf name = {0};

	buf_append_slice(&name, cell);
	while (earlier != 0 && !buf_failed(&name) &&
	       (count_named(&h->cells, h->columns, buf_slice(&name)) != 0 ||
		count_named(&h->names, column, buf_slice(&name)) != 0))
		buf_printf(&name, "_%zu", earlier + 1);
	h->names.bytes.failed |= name.failed;
	csv_row_add(&h->names, buf_slice(&name));
	buf_release(&name);
}

static void warn_of_names(struct source *s, const struct csv_header *h)
{
	char shown[2][EXCERPT_MAX];

	for (size_t i = 0; i < h->columns; i++) {
		struct slice cell = csv_cell(&h->cells, i),
			     name = csv_cell(&h->names, i);

		if (!slice_eq(cell, name) &&
		    (h->value == CSV_WHOLE_ROW ||
		     slice_eq(cell, csv_cell(&h->cells, h->key)) ||
		     slice_eq(cell, csv_cell(&h->cells, h->value))))
			source_warn(s, WARN_NAMES,
				    "repeated names get a suffix: column %zu, "
				    "'%s', becomes '%s'",
				    i + 1, excerpt(cell, shown[0]),
				    excerpt(name, shown[1]));
	}
}

static int choose_key(struct source *s, struct csv_header *h, struct slice list)
{
	int r = 0;

	h->key = csv_column(&h->names, list);
	if (h->key != h->columns)
		return 0;
	while (r == 0 && list.data != NULL) {
		struct slice name = row_key_next_name(&list);
		size_t column;

		r = csv_header_find(s, h, name, &column);
		if (r != 0 && slice_eq(name, slice_str(ROW_KEY_NUMBER))) {
			column = CSV_ROW_NUMBER;
			s->numbers_rows = true;
			r = 0;
		}
		if (h->parts.len == 0)
			h->key = column;
		buf_append(&h->parts, &column, sizeof(column));
	}
	return buf_failed(&h->parts) ? source_no_memory(s) : r;
}

int csv_header_take(struct source *s, struct csv_header *h,
		    const struct csv_row *row)
{
	const char *key = h->key_names;
	const char *value = key != NULL ? s->options->value_column : "value";
	int r = 0;

	h->columns = csv_width(row);
	for (size_t i = 0; i < h->columns; i++)
		csv_row_add(&h->cells, slice_trim(csv_cell(row, i)));
	for (size_t i = 0; i < h->columns; i++)
		add_name(h, i);
	if (csv_row_failed(&h->cells) || csv_row_failed(&h->names) ||
	    hash_index_reserve(&h->index, h->columns, NULL) != 0)
		return source_no_memory(s);
	for (size_t i = 0; i < h->columns; i++)
		hash_index_add(&h->index, hash_name(csv_cell(&h->cells, i)), i);
	h->value = CSV_WHOLE_ROW;
	if (value != NULL)
		r = csv_header_find(s, h, slice_str(value), &h->value);
	if (r == 0)
		r = choose_key(s, h, slice_str(key != NULL ? key : "key"));
	if (r == 0)
		warn_of_names(s, h);
	return r;
}

int csv_header_parse(struct source *s, struct csv_header *h)
{
	struct slice text = slice_str(s->options->header);
	struct csv_rows rows;
	size_t used;
	int r = csv_rows_open(&rows,
			      (struct csv_dialect){',', PAD_CELLS, false});

	s->line = 1;
	if (r == 0 &&
	    (source_require_text(s, text) != 0 ||
	     csv_rows_feed(&rows, text, &used) != 0 || used != text.len ||
	     csv_rows_end(&rows) != 1 || csv_width(&rows.row) == 0))
		r = err_set(KV_EUSAGE, "--header requires one line of names "
				       "with commas, such as id,city,total");
	if (r == 0 && h->key_names == NULL &&
	    (rows.row.n != 2 || csv_column(&rows.row, slice_str("key")) == 2 ||
	     csv_column(&rows.row, slice_str("value")) == 2))
		h->key_names = ROW_KEY_NUMBER;
	if (r == 0)
		r = csv_header_take(s, h, &rows.row);
	csv_rows_close(&rows);
	return r;
}

void csv_header_release(struct csv_header *h)
{
	csv_row_release(&h->cells);
	csv_row_release(&h->names);
	hash_index_release(&h->index);
	buf_release(&h->parts);
}

/* Years are common names, except for the first column. */
int csv_header_doubt(struct source *s, const struct csv_header *h,
		     bool has_data)
{
	struct cell_number n;

	for (size_t i = 0; i < h->columns; i++) {
		struct slice cell = csv_cell(&h->cells, i);

		has_data |= (cell_number_parse(cell, '.', &n) ||
			     cell_number_parse(cell, ',', &n)) &&
			    (i == 0 || cell.len != 4 || n.digits != 4 ||
			     *cell.data > '2');
	}
	if (!has_data)
		return 0;
	return source_fail(
		s, KV_EDATA,
		"this row looks like a record: name the columns with "
		"--header; if it is the header, also add --skip-lines "
		"%" PRIu64,
		s->lines);
}

/* ---- rows ---- */

static bool has_name(const struct csv_header *h, struct slice cell)
{
	uint32_t hash = hash_name(cell);
	size_t probe = 0, i;

	while (cell.len != 0 && hash_index_next(&h->index, hash, &probe, &i))
		if (is_named(cell, csv_cell(&h->cells, i)))
			return true;
	return false;
}

int csv_header_repeats(struct source *s, const struct csv_header *h,
		       const struct csv_row *row)
{
	size_t same = 0, known = 0, other = 0;

	while (same < h->cells.n && is_named(slice_trim(csv_cell(row, same)),
					     csv_cell(&h->cells, same)))
		same++;
	if (same != 0 && same == h->cells.n) {
		source_warn(s, WARN_HEADER, "skipping a repeated header");
		return 1;
	}
	/* One of its columns may be new, or unnamed. */
	for (size_t i = 0; i < row->n && other <= 1; i++)
		*(has_name(h, slice_trim(csv_cell(row, i))) ? &known
							    : &other) += 1;
	if (known < 2 || known + 1 < h->columns || s->options->force)
		return 0;
	return source_fail(
		s, KV_EDATA,
		"this looks like a header with other columns or "
		"another order: import each sheet by itself, or store "
		"it as a record with --force");
}

struct slice csv_header_key(const struct csv_header *h,
			    const struct csv_row *row, uint64_t number,
			    struct buf *room)
{
	const size_t *parts = (const void *)h->parts.data;
	size_t n = h->parts.len / sizeof(*parts);

	if (n == 0)
		return csv_cell(row, h->key);
	buf_clear(room);
	for (size_t i = 0; i < n; i++)
		if (parts[i] == CSV_ROW_NUMBER)
			row_key_add_number(room, number, i + 1 == n);
		else
			row_key_add(room, csv_cell(row, parts[i]), i + 1 == n);
	return buf_slice(room);
}
