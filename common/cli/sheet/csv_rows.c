/*
 * csv_rows.c - see csv_rows.h. libcsv's lenient mode lets a misplaced quote
 * swallow the following rows, so it runs in strict mode. The exceptions are a
 * quote inside an unquoted cell, as in 5" nail, which can only be literal, and
 * spaces and tabs after a closing quote, which are dropped. From the first \"
 * that has no other reading on, that stands for a quote.
 */
#include "cli/sheet/csv_rows.h"

#include "base/err.h"
#include "base/library.h"
#include "kv.h"

#include <errno.h>
#include <sys/param.h>

#define STRICT (CSV_STRICT | CSV_STRICT_FINI | CSV_REPALL_NL)

/* libcsv grows a cell by this much at a time. */
#define BLOCK_SIZE (1u << 16)
/* A row holds a key and a value, in which every quote is doubled. */
#define ROW_MAX (2 * ((size_t)KV_KEY_MAX + KV_VALUE_MAX) + 1024)

#define LIBCSV_FUNCTIONS(X)   \
	X(csv_init)           \
	X(csv_free)           \
	X(csv_parse)          \
	X(csv_fini)           \
	X(csv_error)          \
	X(csv_set_opts)       \
	X(csv_set_quote)      \
	X(csv_set_delim)      \
	X(csv_set_space_func) \
	X(csv_set_blk_size)

#define POINTER(name) typeof(name) *(name);
static struct libcsv {
	LIBCSV_FUNCTIONS(POINTER)
} lib;

#define SYMBOL(name) {#name, offsetof(struct libcsv, name)},
static const struct library_symbol symbols[] = {LIBCSV_FUNCTIONS(SYMBOL){0}};
static struct library library = {
	.file = "libcsv.so.3", .symbols = symbols, .table = &lib};

/* ---- rows ---- */

size_t csv_width(const struct csv_row *row)
{
	size_t n = row->n;

	while (n != 0 && csv_cell(row, n - 1).len == 0)
		n--;
	return n;
}

void csv_row_add(struct csv_row *row, struct slice cell)
{
	buf_append_slice(&row->bytes, cell);
	buf_append(&row->ends, &row->bytes.len, sizeof(row->bytes.len));
	row->n += !csv_row_failed(row);
}

void csv_row_release(struct csv_row *row)
{
	buf_release(&row->bytes);
	buf_release(&row->ends);
	row->n = 0;
}

/* ---- parsing ---- */

static void on_cell(void *data, size_t len, void *arg)
{
	struct csv_rows *r = arg;

	if (r->row.n <= CSV_COLUMNS_MAX)
		csv_row_add(&r->row, slice_of(data, len));
}

static void on_row(int terminator, void *arg)
{
	struct csv_rows *r = arg;

	(void)terminator;
	r->complete = true;
}

static int is_space(unsigned char c)
{
	return c == ' ';
}

static int is_nothing(unsigned char c)
{
	(void)c;
	return 0;
}

int csv_rows_open(struct csv_rows *r, struct csv_dialect dialect)
{
	const char *failure = library_load(&library);

	*r = (struct csv_rows){.delimiter = dialect.delimiter,
			       .complete = true,
			       .padding = dialect.padding};
	if (failure != NULL)
		return err_set(KV_EUNAVAILABLE,
			       "cannot load libcsv: %s; install libcsv3",
			       failure);
	lib.csv_init(&r->parser, STRICT);
	lib.csv_set_delim(&r->parser, (unsigned char)dialect.delimiter);
	if (dialect.unquoted) /* UTF-8 never has that byte */
		lib.csv_set_quote(&r->parser, 0xff);
	lib.csv_set_space_func(&r->parser, dialect.padding == PAD_CELLS
						   ? is_space
						   : is_nothing);
	lib.csv_set_blk_size(&r->parser, BLOCK_SIZE);
	r->is_open = true;
	return 0;
}

void csv_rows_close(struct csv_rows *r)
{
	if (r->is_open)
		lib.csv_free(&r->parser);
	r->is_open = false;
	csv_row_release(&r->row);
}

static void begin_row(struct csv_rows *r)
{
	if (!r->complete)
		return;
	buf_clear(&r->row.bytes);
	buf_clear(&r->row.ends);
	r->row.n = r->fed = r->flaws = 0;
	r->last = r->delimiter;
	r->complete = r->is_plain = r->has_quotes = false;
}

static int row_result(const struct csv_rows *r)
{
	if (csv_row_failed(&r->row))
		return err_no_memory("a row");
	if (r->row.n > CSV_COLUMNS_MAX)
		return err_set(KV_ETOOBIG, "the row has more than %u columns",
			       CSV_COLUMNS_MAX);
	if (r->fed > ROW_MAX)
		return err_set(KV_ETOOBIG,
			       "the row exceeds the maximum key and "
			       "value size, or lacks a closing quote");
	return r->complete;
}

static size_t parse(struct csv_rows *r, const char *text, size_t len)
{
	size_t done = lib.csv_parse(&r->parser, text, len, on_cell, on_row, r);
	size_t last = done;

	while (last != 0 && text[last - 1] == ' ')
		last--;
	if (last != 0)
		r->last = text[last - 1];
	r->fed += done;
	return done;
}

/* Values of csv_parser.pstate, which csv.h declares but does not name. */
enum { LIBCSV_IN_CELL = 2, LIBCSV_AFTER_QUOTE = 3 };

/* If a backslash precedes the quote that seems to have closed the cell, drops
 * that backslash and continues the cell. */
static bool unescape_quote(struct csv_rows *r)
{
	struct csv_parser *p = &r->parser;
	size_t quote, backslashes = 0;

	if (p->pstate != LIBCSV_AFTER_QUOTE)
		return false;
	quote = p->entry_pos - p->spaces - 1;
	while (backslashes < quote &&
	       p->entry_buf[quote - backslashes - 1] == '\\')
		backslashes++;
	if (backslashes % 2 == 0)
		return false;
	memmove(p->entry_buf + quote - 1, p->entry_buf + quote, p->spaces + 1);
	p->entry_pos--;
	p->spaces = 0;
	p->pstate = LIBCSV_IN_CELL;
	r->has_escapes = true;
	return true;
}

/* Whether only spaces come before the end of the cell. */
static bool ends_cell(const struct csv_rows *r, struct slice rest)
{
	while (rest.len != 0 && *rest.data == ' ')
		rest = slice_from(rest, 1);
	return rest.len != 0 && (*rest.data == r->delimiter ||
				 *rest.data == '\n' || *rest.data == '\r');
}

/* Strict mode has stopped at `p`. */
static int pass_quote(struct csv_rows *r, const char *p)
{
	int (*space_func)(unsigned char) = r->parser.is_space;
	size_t done;

	if (lib.csv_error(&r->parser) != CSV_EPARSE)
		return err_no_memory("a row");
	if (*p == ' ' || *p == '\t')
		r->flaws |= *p == ' ' ? CSV_SPACE_AFTER : CSV_TAB_AFTER;
	else if (*p != '"' || (r->parser.quoted &&
			       (r->padding == PAD_NONE || r->last == '\t')))
		return err_set(KV_EDATA,
			       "unexpected text after a closing quote; write a "
			       "quote inside a quoted cell as \"\"");
	else if (r->last != r->delimiter)
		r->flaws |= CSV_STRAY_QUOTE;
	else if (r->padding == PAD_QUOTES) /* begin the cell again */
		lib.csv_fini(&r->parser, NULL, NULL, NULL);
	else
		return err_set(KV_EDATA,
			       "a space before an opening quote is ambiguous: "
			       "remove it");
	lib.csv_set_opts(&r->parser, CSV_REPALL_NL);
	lib.csv_set_space_func(&r->parser, NULL); /* spaces and tabs */
	done = parse(r, p, 1);
	lib.csv_set_space_func(&r->parser, space_func);
	lib.csv_set_opts(&r->parser, STRICT);
	return done == 1 ? 0 : err_no_memory("a row");
}

/* A line without quotes needs no parser. Returns its length, or 0. */
static size_t split_line(struct csv_rows *r, struct slice text)
{
	static const bool is_special[256] = {
		['\0'] = 1, ['\r'] = 1, ['"'] = 1, [0xff] = 1};
	const char *at = text.data, *next,
		   *end = memchr(at, '\n', MIN(text.len, CSV_COLUMNS_MAX));
	unsigned special = 0, bits = 0;

	if (end == NULL || end == at || r->padding == PAD_CELLS || r->fed != 0)
		return 0;
	for (; at < end; at++) {
		special |= is_special[(unsigned char)*at];
		bits |= (unsigned char)*at;
	}
	if (special != 0)
		return 0;
	for (at = text.data; at <= end; at = next + 1) {
		next = memchr(at, r->delimiter, (size_t)(end - at));
		next = next != NULL ? next : end;
		csv_row_add(&r->row, slice_of(at, (size_t)(next - at)));
	}
	r->is_plain = bits < 0x80;
	r->complete = true;
	return (size_t)(at - text.data);
}

int csv_rows_feed(struct csv_rows *r, struct slice text, size_t *used)
{
	size_t len = 0;

	begin_row(r);
	*used = split_line(r, text);
	if (*used != 0)
		return row_result(r);
	while (len < text.len && text.data[len] != '\n' &&
	       text.data[len] != '\r')
		len++;
	len += len < text.len;
	r->has_quotes |= memchr(text.data, '"', len) != NULL;
	for (*used = 0; *used < len;) {
		const char *at = text.data + *used;
		const char *quote =
			r->has_escapes ? memchr(at, '"', len - *used) : NULL;
		size_t n =
			quote != NULL ? (size_t)(quote + 1 - at) : len - *used;
		size_t done = parse(r, at, n);

		*used += done;
		if ((quote != NULL ||
		     (done < n &&
		      !ends_cell(r, slice_of(at + done, n - done)))) &&
		    unescape_quote(r))
			continue;
		if (done < n) {
			int code = pass_quote(r, at + done);

			if (code != 0)
				return code;
			++*used;
		}
	}
	return row_result(r);
}

int csv_rows_end(struct csv_rows *r)
{
	begin_row(r);
	if (lib.csv_fini(&r->parser, on_cell, on_row, r) != 0)
		return err_set(KV_EDATA, "missing closing quote");
	return row_result(r);
}
